//! Messages between nodes about floating addresses. They are frames in the tunnel, like those of the
//! connectivity test: no further port is open, and the programs accept them only from nodes.

use std::io::{self, Read as _};
use std::net::{IpAddr, Ipv4Addr};

use nix::sys::socket::{setsockopt, sockopt};
use socket2::Socket;
use swarmnet_ebpf::abi::{Be32, ETH_PROBE, IntoBytes as _, Plain as _, ProbeHeader, VNI_MESH_FWD};
use swarmnet_ebpf::inject::Injector;
use swarmnet_ebpf::map::Maps;
use swarmnet_ebpf::packet_socket;

use super::desired::{NodeKey, Tunnel};
use super::frames::ETHERNET_BYTES;

/// Longest body of a message, which then fits into an IPv6 packet of 1,280 bytes.
pub(super) const BODY_BYTES_MAX: usize = 1_152;
/// Buffer for the messages that arrive between two ticks.
const BUFFER_BYTES: usize = 4 << 20;

pub(super) struct Message {
    pub(super) from: NodeKey,
    /// `PROBE_*`.
    pub(super) kind: u8,
    pub(super) body: Vec<u8>,
}

/// Sends through the programs, which know whether the traffic with a node is encrypted. A refusal counts as a loss on
/// the way.
pub(super) struct Sender {
    injector: Injector,
    maps: Maps,
}

impl Sender {
    pub(super) fn open(maps: Maps) -> io::Result<Self> {
        Ok(Self { injector: Injector::open()?, maps })
    }

    /// Sends a message; only a query needs the `key` of its address.
    pub(super) fn send(&self, to: IpAddr, kind: u8, key: Be32, body: &[u8]) {
        let header =
            ProbeHeader { kind, test: key.addr().to_bits().into(), ..ProbeHeader::default() };
        let message = [header.as_bytes(), body].concat();
        if let Err(error) = self.injector.send_message(&self.maps, to, &message) {
            tracing::trace!(%error, %to, "sending to a node about a floating address");
        }
    }

    /// Sends a client's packet to the node with this index, as its entry node.
    pub(super) fn send_to_backend(&self, node: u32, packet: &[u8]) {
        if let Err(error) = self.injector.to_node(&self.maps, node, VNI_MESH_FWD, packet) {
            tracing::trace!(%error, node, "announcing a connection to a floating address");
        }
    }
}

pub(super) struct Receiver(Socket);

impl Receiver {
    pub(super) fn open(tunnel: Tunnel) -> io::Result<Self> {
        let socket = packet_socket::open(tunnel.ifindex, ETH_PROBE)?;
        setsockopt(&socket, sockopt::RcvBufForce, &BUFFER_BYTES)?;
        Ok(Self(socket.into()))
    }

    /// Returns the waiting messages, at most a buffer full.
    pub(super) fn drain(&self) -> Vec<Message> {
        let mut frame = [0; ETHERNET_BYTES + size_of::<ProbeHeader>() + BODY_BYTES_MAX];
        let next = |_| (&self.0).read(&mut frame).ok().map(|length| parse(&frame[..length]));
        (0..BUFFER_BYTES / BODY_BYTES_MAX).map_while(next).flatten().collect()
    }
}

fn parse(frame: &[u8]) -> Option<Message> {
    let (header, body) = frame.get(ETHERNET_BYTES..)?.split_at_checked(size_of::<ProbeHeader>())?;
    let ProbeHeader { kind, nonce, .. } = ProbeHeader::from_bytes(header)?;
    Some(Message {
        from: Ipv4Addr::from_bits(nonce.try_into().ok()?).into(),
        kind,
        body: body.to_vec(),
    })
}
