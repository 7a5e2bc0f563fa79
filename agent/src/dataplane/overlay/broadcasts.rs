//! Broadcasts and multicasts of containers, on their way to other nodes.
//!
//! The programs deliver such a packet to the containers of this node, and send a copy here, which
//! goes to each node with containers of the same network. Only programs that search their peers
//! send such packets, a few in a second; so the kernel needs no table of nodes by network.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use socket2::{Domain, Socket, Type};
use swarmnet_ebpf::abi::{ETH_FLOOD, TOS_OF_CLEAR_TUNNEL};
use swarmnet_ebpf::inject::ETH_IPV4;
use swarmnet_ebpf::netns;
use swarmnet_model::Protocol;
use swarmnet_model::rules::node_encryption::PairEncryption;
use swarmnet_model::view::{Peer, backends, data_path_port, networks, node_addr, peer, peers};
use tokio::net::UdpSocket;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::dataplane::kernel::resolver_namespace::Namespace;
use crate::managers::received_view::ReceivedView;
use crate::netlink::tunnel_namespace::INNER_PORT;
use crate::probe::frame::encapsulated;
use crate::probe::path;

/// Ethernet header, in whose source address the programs put the network's VNI, and 1 if the
/// network is encrypted.
const HEADER: usize = 14;
const ENCRYPTED_AT: usize = 6;
const VNI_AT: usize = 8;
/// Beginning of a destination MAC that names the sending task (`ebpf/bpf/lib/policy/tag.h`).
const TAG_PREFIX: [u8; 2] = [0x06, 0x73];
/// Longest packet: that of a network card with large frames.
const PACKET_MAX: usize = 9_000;
/// Most datagrams to all nodes in a second; more would cost too much of a processor.
const SENT_MAX: usize = 10_000;
/// Pause after a failed reading, so that a lasting failure costs nothing.
const PAUSE: Duration = Duration::from_secs(1);
/// Time for which the nodes of a network count. Another swarm may repeat the generation of a view.
const SERVERS_VALID: Duration = Duration::from_secs(1);

/// Node that gets a copy.
#[derive(Clone, Copy, Debug)]
struct Member {
    addr: SocketAddr,
    /// True if the address is inside WireGuard.
    is_encrypted: bool,
}

/// Servers with containers of the same networks.
#[derive(Debug, Default)]
struct MemberNodes {
    by_vni: BTreeMap<u32, Vec<Member>>,
    read: Option<Instant>,
    /// Generation of the view that was read. A later one may demand encryption.
    generation: u64,
}

impl MemberNodes {
    fn of(&mut self, vni: u32, received: &ReceivedView) -> &[Member] {
        let generation = received.generation();
        if generation != self.generation
            || self.read.is_none_or(|read| read.elapsed() > SERVERS_VALID)
        {
            *self = Self { read: Some(Instant::now()), generation, ..Self::default() };
        }
        self.by_vni.entry(vni).or_insert_with(|| member_nodes(vni, received))
    }
}

/// Returns the other nodes with containers on a network.
fn member_nodes(vni: u32, received: &ReceivedView) -> Vec<Member> {
    let view = &received.view;
    let network = networks(view).find(|network| network.vni.get() == vni);
    let Some((network, own)) = network.zip(peer(view, &received.node_id)) else {
        return Vec::new();
    };
    let on_network = backends(view)
        .filter(|backend| backend.attachments.iter().any(|a| a.network_id == network.id));
    let nodes: BTreeSet<_> = on_network.map(|backend| &backend.node_id).collect();
    let others = peers(view).filter(|peer| peer.node_id != received.node_id);
    let members = others.filter(|peer| nodes.contains(&peer.node_id));
    let member = |other: &Peer| {
        let is_encrypted =
            network.encrypted || PairEncryption::between(view, own, other).is_encrypted();
        let port = if is_encrypted { INNER_PORT } else { data_path_port(view) };
        Member {
            addr: SocketAddr::new(path::address_in_tunnel(other, is_encrypted), port),
            is_encrypted,
        }
    };
    members.map(member).collect()
}

/// Turns a frame from the programs into the payload of a VXLAN datagram. Returns its VNI, too.
fn datagram(frame: &[u8]) -> Option<(u32, Vec<u8>)> {
    let (header, packet) = frame.split_at_checked(HEADER)?;
    let vni = u32::from_ne_bytes(header[VNI_AT..VNI_AT + 4].try_into().ok()?);
    let mut packet = packet.to_vec();
    clear_udp_checksum(&mut packet)?;
    let to = header
        .first_chunk()
        .copied()
        .filter(|mac: &[u8; 6]| mac.starts_with(&TAG_PREFIX))
        .unwrap_or([0xff; 6]);
    Some((vni, encapsulated(vni, to, ETH_IPV4, &packet)))
}

/// Removes the checksum of a UDP packet (0 means none), because the container's kernel has left the
/// checksum to a network card. Returns `None` for a packet that is too short.
fn clear_udp_checksum(packet: &mut [u8]) -> Option<()> {
    let header = usize::from(packet.first()? & 0xf) * 4;
    let fragment_offset = u16::from_be_bytes(packet.get(6..8)?.try_into().ok()?) & 0x1fff;
    if *packet.get(9)? == Protocol::Udp.number() && fragment_offset == 0 {
        packet.get_mut(header + 6..header + 8)?.fill(0);
    }
    Some(())
}

/// Sends broadcasts and multicasts to other nodes until `stop` is cancelled.
pub(crate) async fn run(
    resolver: Arc<Namespace>,
    views: watch::Receiver<Option<ReceivedView>>,
    stop: CancellationToken,
) {
    let frames = match open(&resolver) {
        Ok(frames) => frames,
        Err(error) => {
            tracing::warn!(
                %error,
                "cannot receive the broadcasts of containers; they stay on this node (does the \
                 unit of swarmnet allow AF_PACKET?)"
            );
            return;
        }
    };
    let (mut nodes, mut sender) = (MemberNodes::default(), Sender::default());
    let mut frame = vec![0; HEADER + PACKET_MAX];
    loop {
        let length = tokio::select! {
            () = stop.cancelled() => return,
            length = frames.recv(&mut frame) => length,
            () = tokio::time::sleep(PAUSE), if sender.encrypted.is_some() => {
                sender.encrypted = None;
                continue;
            }
        };
        let Ok(length) = length else {
            tokio::time::sleep(PAUSE).await;
            continue;
        };
        let received = views.borrow().clone();
        let (Some(received), Some((vni, datagram))) = (received, datagram(&frame[..length])) else {
            continue;
        };
        let nodes = nodes.of(vni, &received);
        let own = node_addr(&received.view, &received.node_id);
        let Some(own) = own.filter(|_| !nodes.is_empty()) else { continue };
        sender.send(own, frame[ENCRYPTED_AT] == 1, &datagram, nodes).await;
    }
}

/// Socket for datagrams to other nodes, with the number of datagrams in this second.
#[derive(Default)]
struct Sender {
    socket: Option<(IpAddr, UdpSocket)>,
    /// Socket in the namespace of the encrypted tunnel; closed each second, because it would keep a
    /// deleted namespace alive.
    encrypted: Option<UdpSocket>,
    second: Option<Instant>,
    sent: usize,
}

impl Sender {
    /// Sends a datagram to each node; `encrypted` is true for an encrypted network. A lost datagram is no fault: nobody
    /// waits for an answer.
    async fn send(&mut self, own: IpAddr, encrypted: bool, datagram: &[u8], nodes: &[Member]) {
        if self.second.is_none_or(|second| second.elapsed() > Duration::from_secs(1)) {
            (self.second, self.sent, self.encrypted) = (Some(Instant::now()), 0, None);
        }
        for node in nodes.iter().take(SENT_MAX - self.sent) {
            self.sent += 1;
            let socket = if encrypted || node.is_encrypted {
                self.encrypted_socket(if encrypted { 0 } else { TOS_OF_CLEAR_TUNNEL })
            } else {
                self.clear_socket(own).await
            };
            if let Some(socket) = socket
                && let Err(error) = socket.send_to(datagram, node.addr).await
            {
                tracing::debug!(%error, node = %node.addr, "sending a broadcast");
            }
        }
    }

    fn encrypted_socket(&mut self, tos: u32) -> Option<&UdpSocket> {
        if self.encrypted.is_none() {
            self.encrypted = path::bind_encrypted().ok();
        }
        self.encrypted.as_ref().filter(|socket| socket.set_tos_v4(tos).is_ok())
    }

    async fn clear_socket(&mut self, own: IpAddr) -> Option<&UdpSocket> {
        if self.socket.as_ref().is_none_or(|(addr, _)| *addr != own) {
            self.socket = path::bind(own).await.ok().map(|socket| (own, socket));
        }
        self.socket.as_ref().map(|(_, socket)| socket)
    }
}

/// Opens a socket for the frames that the programs send to the resolver's namespace. Tokio has no
/// type of its own for packet sockets; its UDP socket receives them, too.
fn open(resolver: &Namespace) -> io::Result<UdpSocket> {
    let socket = netns::inside(&resolver.file, || {
        let kind = socket2::Protocol::from(i32::from(ETH_FLOOD.to_be()));
        Socket::new(Domain::PACKET, Type::RAW, Some(kind))
    })?;
    socket.set_nonblocking(true)?;
    UdpSocket::from_std(socket.into())
}

#[cfg(test)]
mod tests {
    use swarmnet_ebpf::abi::VMAC;

    use super::*;

    #[test]
    fn a_frame_of_the_programs_becomes_a_frame_of_the_tunnel() {
        let mut frame = vec![0; HEADER];
        frame[VNI_AT..VNI_AT + 4].copy_from_slice(&4_099_u32.to_ne_bytes());
        let mut packet = vec![0; 30];
        (packet[0], packet[9]) = (0x45, 17);
        packet[20..].fill(7);
        let (vni, bytes) = datagram(&[&frame[..], &packet].concat()).unwrap();
        assert_eq!(vni, 4_099);
        assert_eq!(bytes[..8], [8, 0, 0, 0, 0, 0x10, 3, 0]);
        assert_eq!(bytes[8..22], [&[0xff; 6][..], &VMAC, &[8, 0]].concat());
        assert_eq!(bytes[42..], [7, 7, 7, 7, 7, 7, 0, 0, 7, 7], "without the unfinished checksum");
        // A later fragment has no checksum.
        packet[7] = 9;
        let (_, bytes) = datagram(&[&frame[..], &packet].concat()).unwrap();
        assert_eq!(bytes[42..], [7; 10]);
        assert_eq!(datagram(&frame), None);
    }
}
