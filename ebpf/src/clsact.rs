//! Lists and removes our clsact filters over rtnetlink; aya has no call for the list.

use std::io;

use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::tc::{
    TcAttribute, TcFilterBpfOption, TcHandle, TcHeader, TcMessage, TcOption,
};
use nix::sys::socket::{setsockopt, sockopt};
use nix::sys::time::TimeVal;
use rtnetlink::packet_core::{
    NLM_F_ACK, NLM_F_DUMP, NLM_F_REQUEST, NLMSG_ALIGNTO, NLMSG_DONE, NLMSG_ERROR, NetlinkBuffer,
    NetlinkMessage, Parseable as _,
};
use rtnetlink::sys::Socket;
use rtnetlink::sys::protocols::NETLINK_ROUTE;

const INGRESS: TcHandle = TcHandle { minor: TcHandle::MIN_INGRESS, ..TcHandle::CLSACT };
const EGRESS: TcHandle = TcHandle { minor: TcHandle::MIN_EGRESS, ..TcHandle::CLSACT };
const DATAGRAM_BYTES_MAX: usize = 64 << 10;
const TIMEOUT: TimeVal = TimeVal::new(5, 0);

/// Clsact filter that runs a BPF program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ClsactFilter {
    pub(crate) ifindex: u32,
    pub(crate) program: String,
    pub(crate) program_id: u32,
    pub(crate) handle: u32,
    header: TcHeader,
}

impl ClsactFilter {
    /// Returns the upper half of `info`; the lower half is the protocol.
    pub(crate) const fn preference(&self) -> u16 {
        (self.header.info >> u16::BITS) as u16
    }

    /// Returns `None` for a filter of another kind.
    fn parse(body: &[u8]) -> Option<Self> {
        let TcMessage { header, attributes, .. } = TcMessage::parse(body).ok()?;
        let mut program = None;
        let mut program_id = None;
        for attribute in attributes {
            let TcAttribute::Options(options) = attribute else { continue };
            for option in options {
                if let TcOption::Bpf(TcFilterBpfOption::ProgId(id)) = option {
                    program_id = Some(id);
                } else if let TcOption::Bpf(TcFilterBpfOption::ProgName(name)) = option {
                    program = Some(name);
                }
            }
        }
        let ifindex = header.index.cast_unsigned();
        Some(Self {
            ifindex,
            program: program?,
            program_id: program_id?,
            handle: header.handle.into(),
            header,
        })
    }
}

/// Lists the BPF filters of every device of this namespace.
pub(crate) fn list() -> io::Result<Vec<ClsactFilter>> {
    let mut out = Vec::new();
    for ifindex in devices()? {
        out.extend(on_device(ifindex)?);
    }
    Ok(out)
}

/// Returns the filter that runs a program on a device.
pub(crate) fn on_interface(ifname: &str, program: &str) -> io::Result<Option<ClsactFilter>> {
    let ifindex = nix::net::if_::if_nametoindex(ifname).map_err(io::Error::from)?;
    Ok(on_device(ifindex)?.into_iter().find(|filter| filter.program == program))
}

/// Removes the filters of a program from a device; no error without such filters.
pub(crate) fn remove(ifindex: u32, program: &str) -> io::Result<()> {
    for filter in on_device(ifindex)?.into_iter().filter(|filter| filter.program == program) {
        let message = TcMessage::from_parts(filter.header, Vec::new());
        request(RouteNetlinkMessage::DelTrafficFilter(message), NLM_F_ACK)?;
    }
    Ok(())
}

/// Returns the devices with a qdisc for ingress. One list of qdiscs costs less than asking each device.
fn devices() -> io::Result<Vec<u32>> {
    let bodies =
        request(RouteNetlinkMessage::GetQueueDiscipline(TcMessage::default()), NLM_F_DUMP)?;
    let qdiscs = bodies.iter().filter_map(|body| TcHeader::parse(body).ok());
    let for_ingress = qdiscs.filter(|qdisc| qdisc.parent == TcHandle::CLSACT);
    Ok(for_ingress.map(|qdisc| qdisc.index.cast_unsigned()).collect())
}

fn on_device(ifindex: u32) -> io::Result<Vec<ClsactFilter>> {
    let ingress = on_side(ifindex, INGRESS)?;
    let mut egress = on_side(ifindex, EGRESS)?;
    // The qdisc `ingress` of another tool has one side, and lists it under both names.
    egress.retain(|filter| ingress.iter().all(|other| other.program_id != filter.program_id));
    Ok([ingress, egress].concat())
}

fn on_side(ifindex: u32, parent: TcHandle) -> io::Result<Vec<ClsactFilter>> {
    let mut message = TcMessage::with_index(ifindex.cast_signed());
    message.header.parent = parent;
    match request(RouteNetlinkMessage::GetTrafficFilter(message), NLM_F_DUMP) {
        // The device does not exist or has no clsact qdisc.
        Err(error) if matches!(error.raw_os_error(), Some(libc::ENODEV | libc::EINVAL)) => {
            Ok(Vec::new())
        }
        bodies => Ok(bodies?.iter().filter_map(|body| ClsactFilter::parse(body)).collect()),
    }
}

/// Sends one request, and returns the bodies of the answers. They are not parsed here, so that an unknown
/// qdisc or filter of another program cannot fail the list.
fn request(message: RouteNetlinkMessage, flags: u16) -> io::Result<Vec<Vec<u8>>> {
    let mut request = NetlinkMessage::from(message);
    request.header.flags = NLM_F_REQUEST | flags;
    request.finalize();
    let mut bytes = vec![0; request.buffer_len()];
    request.serialize(&mut bytes);
    let socket = Socket::new(NETLINK_ROUTE)?;
    setsockopt(&socket, sockopt::ReceiveTimeout, &TIMEOUT)?;
    socket.send(&bytes, 0)?;
    let mut bodies = Vec::new();
    loop {
        let mut datagram = Vec::with_capacity(DATAGRAM_BYTES_MAX);
        socket.recv(&mut datagram, 0)?;
        let mut rest = datagram.as_slice();
        while let Ok(answer) = NetlinkBuffer::new_checked(rest) {
            let code = answer.payload().first_chunk().map_or(0, |code| i32::from_ne_bytes(*code));
            match answer.message_type() {
                NLMSG_ERROR if code != 0 => return Err(io::Error::from_raw_os_error(-code)),
                NLMSG_ERROR | NLMSG_DONE => return Ok(bodies),
                _ => bodies.push(answer.payload().to_vec()),
            }
            let length = answer.length().next_multiple_of(NLMSG_ALIGNTO.into());
            rest = rest.get(length as usize..).unwrap_or_default();
        }
    }
}
