//! Eavesdropper on the network between the servers: searches every packet for known texts.

use std::fs::File;
use std::io::Read as _;
use std::sync::{Arc, Mutex};

use nix::sys::socket::{setsockopt, sockopt};
use socket2::{Domain, Protocol, Socket, Type};
use swarmnet_ebpf::abi::VNI_PROBE;
use swarmnet_ebpf::netns;

use super::swarm::{CLEAR_VNI, DATA_PATH_PORT};

/// Text in all packets of the encrypted network, and in those of the clear one.
pub(super) const SECRET: &[u8] = b"canary-of-the-encrypted-network";
pub(super) const PUBLIC: &[u8] = b"canary-of-the-clear-network";
const ALL_PROTOCOLS: u16 = 3;
/// Room for all packets of a test, so that a slow reader misses none.
const BUFFER_BYTES: usize = 256 << 20;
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
    pub(super) wireguard: usize,
}

pub(super) struct Wire(Arc<Mutex<Seen>>);

impl Wire {
    /// Listens on all devices of a namespace, until the process ends.
    pub(super) fn tap(namespace: &File) -> Self {
        let all = Protocol::from(i32::from(ALL_PROTOCOLS.to_be()));
        let socket = netns::inside(namespace, || Socket::new(Domain::PACKET, Type::RAW, Some(all)));
        let mut socket = socket.unwrap();
        setsockopt(&socket, sockopt::RcvBufForce, &BUFFER_BYTES).unwrap();
        let seen = Arc::new(Mutex::new(Seen::default()));
        let shared = Arc::clone(&seen);
        std::thread::spawn(move || {
            let mut frame = vec![0; 1 << 17];
            loop {
                let length = socket.read(&mut frame).unwrap();
                shared.lock().unwrap().note(&frame[..length]);
            }
        });
        Self(seen)
    }

    /// Forgets the packets that the test has sent in clear text itself.
    pub(super) fn forget_leaks_with(&self, text: &[u8]) {
        let mut seen = self.0.lock().unwrap();
        seen.leaks.retain(|frame| !frame.windows(text.len()).any(|part| part == text));
    }

    pub(super) fn seen(&self) -> Seen {
        self.0.lock().unwrap().clone()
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
        self.wireguard += usize::from(is_to(7946));
    }
}
