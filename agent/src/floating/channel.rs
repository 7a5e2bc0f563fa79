//! Messages between nodes about floating addresses. They are frames in the tunnel, like those of the
//! connectivity test: no further port is open, and the programs accept them only from nodes.

use std::io::{self, Read as _};
use std::net::{IpAddr, Ipv4Addr, UdpSocket};

use nix::sys::socket::{setsockopt, sockopt};
use socket2::Socket;
use swarmnet_ebpf::abi::{Be32, ETH_PROBE, Plain as _, ProbeHeader};
use swarmnet_ebpf::packet_socket;

use super::desired::{NodeKey, Tunnel};
use super::frames::ETHERNET_BYTES;
use crate::netlink::tunnel_namespace::INNER_PORT;
use crate::probe::{frame, path};

/// Longest body of a message, which then fits into an IPv6 packet of 1,280 bytes.
pub(super) const BODY_BYTES_MAX: usize = 1_152;
/// Buffer of each socket. Datagrams to a failed node wait in it for ARP, and must not block the others.
const BUFFER_BYTES: usize = 4 << 20;

pub(super) struct Message {
    pub(super) from: NodeKey,
    /// `PROBE_*`.
    pub(super) kind: u8,
    pub(super) body: Vec<u8>,
}

pub(super) struct Sender {
    socket: UdpSocket,
    port: u16,
}

impl Sender {
    pub(super) async fn open(tunnel: Tunnel) -> io::Result<Self> {
        Self::new(path::bind(tunnel.own).await?, tunnel.port)
    }

    /// Opens a sender inside the encrypted tunnel, where nodes have their keys as addresses.
    pub(super) fn encrypted() -> io::Result<Self> {
        Self::new(path::bind_encrypted()?, INNER_PORT)
    }

    fn new(socket: tokio::net::UdpSocket, port: u16) -> io::Result<Self> {
        setsockopt(&socket, sockopt::SndBufForce, &BUFFER_BYTES)?;
        Ok(Self { socket: socket.into_std()?, port })
    }

    /// Sends a message; only a query needs the `key` of its address.
    pub(super) fn send(&self, to: IpAddr, kind: u8, key: Be32, body: &[u8]) {
        let header = frame::datagram(kind, key.addr().to_bits().into(), 0, 0);
        self.send_datagram(to, &[&header, body].concat());
    }

    /// Sends a VXLAN datagram. A refusal counts as a loss on the way.
    pub(super) fn send_datagram(&self, to: IpAddr, datagram: &[u8]) {
        if let Err(error) = self.socket.send_to(datagram, (to, self.port)) {
            tracing::trace!(%error, %to, "sending to a node about a floating address");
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
