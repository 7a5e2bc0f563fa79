//! Lists qdiscs and tc filters, and removes our filters, over rtnetlink; aya has no call for the lists.

use std::io;

use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::tc::{
    TcAttribute, TcFilterBpfOption, TcHandle, TcHeader, TcMessage, TcOption,
};
use nix::sys::socket::{setsockopt, sockopt};
use nix::sys::time::TimeVal;
use rtnetlink::packet_core::{
    Emitable as _, NLM_F_ACK, NLM_F_DUMP, NLM_F_DUMP_INTR, NLM_F_REQUEST, NetlinkBuffer,
    NetlinkMessage, NlasIterator, Parseable as _,
};
use rtnetlink::sys::Socket;

use crate::program::Hook;

const INGRESS: TcHandle = TcHandle::new(TcHandle::CLSACT.major, TcHandle::MIN_INGRESS);
const EGRESS: TcHandle = TcHandle::new(TcHandle::CLSACT.major, TcHandle::MIN_EGRESS);
const DATAGRAM_BYTES_MAX: usize = 64 << 10;
const TIMEOUT: TimeVal = TimeVal::new(5, 0);
/// Most attempts at a request that a signal or a concurrent change interrupts.
const ATTEMPTS_MAX: usize = 5;
/// Length of `struct tcmsg`, and the types of the attributes that follow it (linux/rtnetlink.h).
const HEADER_BYTES: usize = 20;
const TCA_KIND: u16 = 1;
const TCA_INGRESS_BLOCK: u16 = 13;
const TCA_EGRESS_BLOCK: u16 = 14;
/// Types and alignment of messages (linux/netlink.h).
const NLMSG_ERROR: u16 = 2;
const NLMSG_DONE: u16 = 3;
const NLMSG_ALIGNTO: u32 = 4;

/// Qdisc that holds the ingress filters of a device: `clsact` or `ingress`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Qdisc {
    pub(crate) ifindex: u32,
    /// False for the qdisc `ingress`, which puts a filter for either side at the ingress.
    pub(crate) has_egress: bool,
    /// True if that side is a block of filters that several devices can share.
    pub(crate) shares_ingress: bool,
    pub(crate) shares_egress: bool,
}

impl Qdisc {
    /// Returns `None` for a qdisc at another place.
    fn parse(body: &[u8]) -> Option<Self> {
        let header = TcHeader::parse(body).ok()?;
        (header.parent == TcHandle::CLSACT).then(|| Self {
            ifindex: header.index.cast_unsigned(),
            has_egress: kind(body) == "clsact",
            shares_ingress: attribute(body, TCA_INGRESS_BLOCK).is_some(),
            shares_egress: attribute(body, TCA_EGRESS_BLOCK).is_some(),
        })
    }
}

/// Filter of any kind that is not ours.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OtherFilter {
    /// Name of the classifier, such as `u32`.
    pub(crate) kind: String,
    pub(crate) preference: u16,
    /// Ethernet type of the frames that the filter sees.
    pub(crate) protocol: u16,
}

impl OtherFilter {
    /// Returns `None` for our own filters, and for the entry without a handle that precedes the
    /// filters of each preference.
    fn parse(body: &[u8]) -> Option<Self> {
        let header = TcHeader::parse(body).ok()?;
        let kind = kind(body);
        let is_own = kind == "bpf"
            && ClsactFilter::parse(body).is_some_and(|filter| filter.hook().is_some());
        let protocol = u16::try_from(header.info & u32::from(u16::MAX)).ok()?;
        (header.handle != TcHandle::UNSPEC && !is_own).then(|| Self {
            kind,
            preference: preference(&header),
            protocol: u16::from_be(protocol),
        })
    }
}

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
    pub(crate) const fn preference(&self) -> u16 {
        preference(&self.header)
    }

    /// Returns `None` for the program of another tool.
    pub(crate) fn hook(&self) -> Option<Hook> {
        Hook::of_program(&self.program)
    }

    /// Removes the filter; it is no error if the filter or its device is gone.
    fn delete(self) -> io::Result<()> {
        let message = TcMessage::from_parts(self.header, Vec::new());
        match request(RouteNetlinkMessage::DelFilter(message), NLM_F_ACK) {
            Err(error) if matches!(error.raw_os_error(), Some(libc::ENOENT | libc::ENODEV)) => {
                Ok(())
            }
            answers => answers.map(drop),
        }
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

/// Returns the upper half of `info`; the lower half is the protocol.
const fn preference(header: &TcHeader) -> u16 {
    (header.info >> u16::BITS) as u16
}

/// Returns the name of a qdisc's or filter's kind.
fn kind(body: &[u8]) -> String {
    let name = attribute(body, TCA_KIND).unwrap_or_default();
    String::from_utf8_lossy(&name).trim_end_matches('\0').to_owned()
}

/// Returns the value of one attribute, without parsing the others.
fn attribute(body: &[u8], wanted: u16) -> Option<Vec<u8>> {
    let mut attributes = NlasIterator::new(body.get(HEADER_BYTES..)?).ok()?;
    let found = attributes.find(|attribute| attribute.kind_bare() == wanted)?;
    Some(found.value().to_vec())
}

/// Lists our filters on every device of this namespace.
pub(crate) fn list() -> io::Result<Vec<ClsactFilter>> {
    let mut out = Vec::new();
    // One list of qdiscs costs less than asking each device.
    for qdisc in qdiscs()? {
        let filters = on_device(qdisc.ifindex)?.into_iter();
        out.extend(filters.filter(|filter| filter.hook().is_some()));
    }
    Ok(out)
}

/// Lists the filters of other tools at the ingress of a device, including those of a shared block.
pub(crate) fn others_at_ingress(ifindex: u32) -> io::Result<Vec<OtherFilter>> {
    Ok(dump(ifindex, INGRESS)?.iter().filter_map(|body| OtherFilter::parse(body)).collect())
}

/// Returns the filter that runs a program on a device.
pub(crate) fn on_interface(ifindex: u32, program: &str) -> io::Result<Option<ClsactFilter>> {
    Ok(on_device(ifindex)?.into_iter().find(|filter| filter.program == program))
}

/// Removes the filters of a program from a device; no error without such filters.
pub(crate) fn remove(ifindex: u32, program: &str) -> io::Result<()> {
    let filters = on_device(ifindex)?.into_iter();
    filters.filter(|filter| filter.program == program).try_for_each(ClsactFilter::delete)
}

/// Returns the qdiscs for ingress filters.
pub(crate) fn qdiscs() -> io::Result<Vec<Qdisc>> {
    let bodies = request(RouteNetlinkMessage::GetQdisc(TcMessage::default()), NLM_F_DUMP)?;
    Ok(bodies.iter().filter_map(|body| Qdisc::parse(body)).collect())
}

fn on_device(ifindex: u32) -> io::Result<Vec<ClsactFilter>> {
    let ingress = on_side(ifindex, INGRESS)?;
    let mut egress = on_side(ifindex, EGRESS)?;
    // The qdisc `ingress` of another tool has one side, and lists it under both names.
    egress.retain(|filter| ingress.iter().all(|other| other.program_id != filter.program_id));
    Ok([ingress, egress].concat())
}

fn on_side(ifindex: u32, side: TcHandle) -> io::Result<Vec<ClsactFilter>> {
    Ok(dump(ifindex, side)?.iter().filter_map(|body| ClsactFilter::parse(body)).collect())
}

/// Returns the messages about the filters on one side of a device.
fn dump(ifindex: u32, side: TcHandle) -> io::Result<Vec<Vec<u8>>> {
    let mut message = TcMessage::with_index(ifindex.cast_signed());
    message.header.parent = side;
    match request(RouteNetlinkMessage::GetFilter(message), NLM_F_DUMP) {
        // The device does not exist or has no clsact qdisc.
        Err(error) if matches!(error.raw_os_error(), Some(libc::ENODEV | libc::EINVAL)) => {
            Ok(Vec::new())
        }
        bodies => bodies,
    }
}

/// Sends one request, and returns the bodies of the answers. They are not parsed here, so that an unknown
/// qdisc or filter of another program cannot fail the list.
fn request(message: RouteNetlinkMessage, flags: u16) -> io::Result<Vec<Vec<u8>>> {
    let mut request = NetlinkMessage::from(message);
    request.header.flags = NLM_F_REQUEST | flags;
    let mut bytes = Vec::new();
    request.emit(&mut bytes).map_err(io::Error::other)?;
    for _ in 1..ATTEMPTS_MAX {
        match exchange(&bytes) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            bodies => return bodies,
        }
    }
    exchange(&bytes)
}

/// Makes one attempt at a request. Its socket is new, so it holds no rest of an earlier answer.
fn exchange(request: &[u8]) -> io::Result<Vec<Vec<u8>>> {
    let socket = Socket::new(libc::NETLINK_ROUTE)?;
    setsockopt(&socket, sockopt::ReceiveTimeout, &TIMEOUT)?;
    socket.send(request, 0)?;
    let mut bodies = Vec::new();
    let mut datagram = vec![0; DATAGRAM_BYTES_MAX];
    loop {
        let length = socket.recv(&mut datagram, 0)?;
        if collect_answers(&datagram[..length], &mut bodies)? {
            return Ok(bodies);
        }
    }
}

/// Adds the bodies of a datagram's answers to a list. Returns true if the list is complete.
fn collect_answers(datagram: &[u8], bodies: &mut Vec<Vec<u8>>) -> io::Result<bool> {
    let mut rest = datagram;
    while let Ok(answer) = NetlinkBuffer::new(rest) {
        if answer.flags() & NLM_F_DUMP_INTR != 0 {
            let reason = "the tc objects changed while they were listed";
            return Err(io::Error::new(io::ErrorKind::Interrupted, reason));
        }
        let code = answer.payload().first_chunk().map_or(0, |code| i32::from_ne_bytes(*code));
        match answer.message_type() {
            NLMSG_ERROR | NLMSG_DONE if code < 0 => {
                return Err(io::Error::from_raw_os_error(-code));
            }
            NLMSG_ERROR | NLMSG_DONE => return Ok(true),
            _ => bodies.push(answer.payload().to_vec()),
        }
        let length = answer.length().next_multiple_of(NLMSG_ALIGNTO);
        rest = rest.get(length as usize..).unwrap_or_default();
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a message whose body is one number.
    fn message(kind: u16, flags: u16, code: i32) -> Vec<u8> {
        const LENGTH: u32 = 20;
        let mut bytes = LENGTH.to_ne_bytes().to_vec();
        bytes.extend(kind.to_ne_bytes());
        bytes.extend(flags.to_ne_bytes());
        // The sequence number and the port.
        bytes.extend([0; 8]);
        bytes.extend(code.to_ne_bytes());
        bytes
    }

    #[test]
    fn an_incomplete_list_is_an_error() {
        let collect = |filter_flags, end_flags, code| {
            let filter = message(libc::RTM_NEWTFILTER, filter_flags, 0);
            let datagram = [filter, message(NLMSG_DONE, end_flags, code)].concat();
            collect_answers(&datagram, &mut Vec::new())
        };
        assert!(collect(0, 0, 0).unwrap());
        let failure = collect(0, 0, -libc::EMSGSIZE).unwrap_err();
        assert_eq!(failure.raw_os_error(), Some(libc::EMSGSIZE));
        for interrupted in [collect(NLM_F_DUMP_INTR, 0, 0), collect(0, NLM_F_DUMP_INTR, 0)] {
            assert_eq!(interrupted.unwrap_err().kind(), io::ErrorKind::Interrupted);
        }
    }
}
