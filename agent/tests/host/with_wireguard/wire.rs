//! Eavesdropper on the network between the servers: searches every packet for known texts.

use std::cell::RefCell;
use std::fs::File;
use std::io::Read as _;

use nix::sys::socket::{setsockopt, sockopt};
use socket2::{Domain, Protocol, Socket, Type};
use swarmnet_ebpf::abi::VNI_PROBE;
use swarmnet_ebpf::netns;

use super::swarm::{CLEAR_VNI, DATA_PATH_PORT};

/// Text in all packets that must be encrypted, and in those that may be clear.
pub(super) const SECRET: &[u8] = b"canary-of-the-encrypted-network";
pub(super) const PUBLIC: &[u8] = b"canary-of-the-clear-network";
const ALL_PROTOCOLS: u16 = 3;
/// Room for all packets between two looks at the wire.
const BUFFER_BYTES: usize = 256 << 20;
const FRAME_BYTES_MAX: usize = 1 << 17;
/// Offsets in a frame with a UDP datagram without IP options.
const PROTOCOL_AT: usize = 23;
const PORT_AT: usize = 36;
const VNI_AT: usize = 46;
const UDP: u8 = 17;
const PROTOCOL6_AT: usize = 20;
const IPV6_GROWTH: usize = 20;

/// Packets that were seen.
#[derive(Clone, Debug, Default)]
pub(super) struct Seen {
    /// Beginnings of packets with the secret text, and of VXLAN packets that are neither tests nor
    /// of the clear network.
    pub(super) leaks: Vec<Vec<u8>>,
    pub(super) public: usize,
    pub(super) vxlan: usize,
    pub(super) wireguard: usize,
}

pub(super) struct Wire {
    socket: Socket,
    seen: RefCell<Seen>,
}

impl Wire {
    /// Listens on all devices of a namespace.
    pub(super) fn tap(namespace: &File) -> Self {
        let all = Protocol::from(i32::from(ALL_PROTOCOLS.to_be()));
        let socket = netns::inside(namespace, || Socket::new(Domain::PACKET, Type::RAW, Some(all)));
        let socket = socket.unwrap();
        setsockopt(&socket, sockopt::RcvBufForce, &BUFFER_BYTES).unwrap();
        socket.set_nonblocking(true).unwrap();
        Self { socket, seen: RefCell::default() }
    }

    /// Forgets all packets until now.
    pub(super) fn forget(&self) {
        self.read_waiting(|_| {});
        *self.seen.borrow_mut() = Seen::default();
    }

    /// Forgets the packets that the test has sent in clear text itself.
    pub(super) fn forget_leaks_with(&self, text: &[u8]) {
        let mut leaks = self.seen().leaks;
        leaks.retain(|frame| !frame.windows(text.len()).any(|part| part == text));
        self.seen.borrow_mut().leaks = leaks;
    }

    /// Returns all packets until now.
    pub(super) fn seen(&self) -> Seen {
        let mut seen = self.seen.borrow_mut();
        self.read_waiting(|frame| seen.note(frame));
        seen.clone()
    }

    fn read_waiting(&self, mut note: impl FnMut(&[u8])) {
        let mut frame = vec![0; FRAME_BYTES_MAX];
        while let Ok(length) = (&self.socket).read(&mut frame) {
            note(&frame[..length]);
        }
    }
}

impl Seen {
    fn note(&mut self, frame: &[u8]) {
        let has = |text: &[u8]| frame.windows(text.len()).any(|part| part == text);
        let number = |at: usize, bytes: usize| {
            let digits = frame.get(at..at + bytes).unwrap_or_default();
            digits.iter().fold(0, |number, byte| number << 8 | u32::from(*byte))
        };
        let is_ipv6 = number(12, 2) == 0x86dd;
        let (protocol_at, more) =
            if is_ipv6 { (PROTOCOL6_AT, IPV6_GROWTH) } else { (PROTOCOL_AT, 0) };
        let is_to = |port: u16| {
            frame.get(protocol_at) == Some(&UDP) && number(PORT_AT + more, 2) == u32::from(port)
        };
        let is_vxlan = is_to(4789) || is_to(DATA_PATH_PORT);
        if has(SECRET) || is_vxlan && ![CLEAR_VNI, VNI_PROBE].contains(&number(VNI_AT + more, 3)) {
            self.leaks.push(frame.iter().take(100).copied().collect());
        }
        self.public += usize::from(has(PUBLIC));
        self.vxlan += usize::from(is_vxlan);
        self.wireguard += usize::from(is_to(7946));
    }
}
