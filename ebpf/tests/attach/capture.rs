//! Packets with the addresses of tasks, as the switch sees them on the ports of both hosts.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::os::fd::{AsRawFd as _, OwnedFd};

use nix::net::if_::if_nametoindex;
use nix::sys::socket::{MsgFlags, recv, setsockopt, sockopt};
use swarmnet_ebpf::abi::{DirectProbe, ETH_PROBE, Plain as _, VNI_PROBE};
use swarmnet_ebpf::packet_socket;

use crate::lab::{Lab, inside};

const ALL_ETHERTYPES: u16 = 3;
const BUFFER_BYTES: usize = 8 << 20;
/// Longer frames are cut. Probes fit, and of other packets only the headers matter.
const KEPT_BYTES: usize = 1600;
/// Bound for one reading, because a transfer refills the buffer.
const FRAMES_MAX: usize = 20_000;
const ETHERNET: usize = 14;
/// Length of the headers before the inner frame: Ethernet, IP, UDP and VXLAN.
const OUTER_HEADERS: usize = 50;
const VXLAN_PORT: u16 = 4789;
/// Offset of a probe's message after the IP header.
const MESSAGE_AT: usize = 24;
const TCP_CHECKSUM_END: usize = 18;
const TCP: u8 = 6;
const UDP: u8 = 17;
const SYN: u8 = 2;

/// Packet sockets on the ports of both hosts. A frame between the hosts passes both.
pub(crate) struct Capture {
    sockets: [OwnedFd; 2],
}

/// IP packet from or to a task.
pub(crate) struct Packet {
    /// Network of the VXLAN header; `None` for a direct frame.
    pub(crate) vni: Option<u32>,
    /// Destination and source MAC on the wire.
    pub(crate) macs: [u8; 12],
    pub(crate) bytes: Vec<u8>,
}

impl Capture {
    pub(crate) fn start(lab: &Lab) -> Self {
        let open = |port: &str| {
            let socket =
                packet_socket::open(if_nametoindex(port).unwrap(), ALL_ETHERTYPES).unwrap();
            setsockopt(&socket, sockopt::RcvBufForce, &BUFFER_BYTES).unwrap();
            socket
        };
        Self { sockets: inside(&lab.ns("sw"), move || ["p-h1", "p-h2"].map(open)) }
    }

    /// Returns the packets since the last call.
    pub(crate) fn take(&self) -> Vec<Packet> {
        let mut buffer = [0; KEPT_BYTES];
        let mut packets = Vec::new();
        for socket in &self.sockets {
            for _ in 0..FRAMES_MAX {
                let Ok(len) = recv(socket.as_raw_fd(), &mut buffer, MsgFlags::empty()) else {
                    break;
                };
                packets.extend(Packet::of_frame(&buffer[..len]));
            }
        }
        packets
    }
}

/// Returns the ones' complement sum; 0xffff if the bytes contain a right checksum.
pub(crate) fn sum_of(bytes: &[u8]) -> u16 {
    let words = bytes.chunks(2).map(|pair| [pair[0], pair.get(1).copied().unwrap_or(0)]);
    words.map(u16::from_be_bytes).fold(0, |sum, word| {
        let (sum, carry) = sum.overflowing_add(word);
        sum + u16::from(carry)
    })
}

fn is_of_task(addr: IpAddr) -> bool {
    match addr {
        IpAddr::V4(addr) => matches!(addr.octets(), [10, 0, 1, _] | [172, 31, _, _]),
        IpAddr::V6(addr) => addr.segments()[0] == 0xfd01,
    }
}

impl Packet {
    fn of_frame(frame: &[u8]) -> Option<Self> {
        let is_tunnel = frame.len() > OUTER_HEADERS + ETHERNET
            && frame[12..14] == [8, 0]
            && frame[23] == UDP
            && frame[36..38] == VXLAN_PORT.to_be_bytes();
        let vni = is_tunnel.then(|| u32::from_be_bytes([0, frame[46], frame[47], frame[48]]));
        let inner = if is_tunnel { &frame[OUTER_HEADERS..] } else { frame };
        if !matches!(inner[12..14], [8, 0] | [0x86, 0xdd]) {
            return None;
        }
        let macs = frame[..12].try_into().unwrap();
        let packet = Self { vni, macs, bytes: inner[ETHERNET..].to_vec() };
        packet.addresses().into_iter().any(is_of_task).then_some(packet)
    }

    fn is_ipv6(&self) -> bool {
        self.bytes[0] >> 4 == 6
    }

    /// Returns the bytes of source and destination address.
    fn address_bytes(&self) -> &[u8] {
        if self.is_ipv6() { &self.bytes[8..40] } else { &self.bytes[12..20] }
    }

    fn addresses(&self) -> Vec<IpAddr> {
        let bytes = self.address_bytes();
        let parse = |octets: &[u8]| match <[u8; 4]>::try_from(octets) {
            Ok(octets) => Ipv4Addr::from(octets).into(),
            Err(_) => Ipv6Addr::from(<[u8; 16]>::try_from(octets).unwrap()).into(),
        };
        bytes.chunks(bytes.len() / 2).map(parse).collect()
    }

    fn protocol(&self) -> u8 {
        self.bytes[if self.is_ipv6() { 6 } else { 9 }]
    }

    fn ttl(&self) -> u8 {
        self.bytes[if self.is_ipv6() { 7 } else { 8 }]
    }

    fn header_len(&self) -> usize {
        if self.is_ipv6() { 40 } else { usize::from(self.bytes[0] & 0xf) * 4 }
    }

    fn payload(&self) -> &[u8] {
        &self.bytes[self.header_len()..]
    }

    pub(crate) fn is_direct(&self) -> bool {
        self.vni.is_none()
    }

    /// True for a packet that may take a direct path: neither a probe nor a SYN.
    pub(crate) fn is_data(&self) -> bool {
        let is_syn = self.protocol() == TCP && self.payload()[13] & SYN != 0;
        !is_syn && self.message().is_none()
    }

    /// Returns the message of a probe; `None` for other packets.
    pub(crate) fn message(&self) -> Option<DirectProbe> {
        let is_probe = self.vni.map_or(self.ttl() == 1, |vni| vni == VNI_PROBE);
        let range = MESSAGE_AT..MESSAGE_AT + size_of::<DirectProbe>();
        is_probe.then(|| DirectProbe::from_bytes(&self.payload()[range]).unwrap())
    }

    /// Checks the lengths and checksums of a probe, and that it has only zeros around its message.
    pub(crate) fn assert_is_sound_probe(&self) {
        let payload = self.payload();
        let shown = &self.bytes[..self.bytes.len().min(128)];
        let payload_len = u16::try_from(payload.len()).unwrap().to_be_bytes();
        if self.is_ipv6() {
            assert_eq!(self.bytes[4..6], payload_len, "length of {shown:x?}");
        } else {
            let len = u16::try_from(self.bytes.len()).unwrap().to_be_bytes();
            assert_eq!(self.bytes[2..4], len, "length of {shown:x?}");
            assert_eq!(sum_of(&self.bytes[..self.header_len()]), 0xffff, "IP sum of {shown:x?}");
        }
        let summed = [self.address_bytes(), &payload_len, &[0, TCP], payload].concat();
        assert_eq!(sum_of(&summed), 0xffff, "checksum of {shown:x?}");
        assert_eq!(self.message().map(|message| message.magic), Some(ETH_PROBE), "{shown:x?}");
        let before = &payload[TCP_CHECKSUM_END..MESSAGE_AT];
        let after = &payload[MESSAGE_AT + size_of::<DirectProbe>()..];
        assert!(before.iter().chain(after).all(|byte| *byte == 0), "padding of {shown:x?}");
    }
}
