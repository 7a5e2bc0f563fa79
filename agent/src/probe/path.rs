//! Tests the path to a peer: reachability, round trip time, largest packet.

use std::io;
use std::net::IpAddr;
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use swarmnet_ebpf::abi::{Be32, NODE_ENCRYPTED, PROBE_REQUEST, PROBE_WHOLE, Probe};
use swarmnet_ebpf::alias::node_alias;
use swarmnet_ebpf::map::{MapError, Maps, Peers, Probes};
use swarmnet_ebpf::probe::{allow_fragments, now_ns};
use swarmnet_model::NodeId;
use swarmnet_model::diagnostics::connectivity::PathFound;
use swarmnet_model::view::Peer;
use tokio::net::UdpSocket;
use tokio::time::{Instant, sleep};

use super::frame::{SIZE_MIN, datagram};
use crate::netlink::tunnel_namespace::TunnelNamespace;

/// Number of small frames that show whether the peer answers.
const SMALL: u32 = 10;
/// Copies of a frame during the size search; a single answer is enough, so that packet loss does
/// not look like a small MTU.
const COPIES: u32 = 5;
/// Time after which an answer counts as lost.
pub(super) const TIMEOUT: Duration = Duration::from_secs(1);
/// Same limit during the size search, when the round trip time is known.
const SEARCH_TIMEOUT: Duration = Duration::from_millis(250);
/// Frames of a bulk transfer, and those that are under way at a time.
const BULK: u32 = 512;
const BULK_WINDOW: u32 = 32;
/// Pause between checks for answers; their times come from the kernel.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Next nonce. Starts with the time since boot, so that answers to an earlier process do not match.
static NONCES: AtomicU64 = AtomicU64::new(0);

/// Settings shared by the tests of all peers.
#[derive(Clone)]
pub(super) struct TestSettings {
    pub(super) maps: Maps,
    pub(super) own: IpAddr,
    /// True for the paths through the encrypted tunnel.
    pub(super) encrypted: bool,
    pub(super) port: u16,
    pub(super) mtu: u32,
    /// Peers that get a bulk transfer.
    pub(super) bulk_peers: Vec<NodeId>,
    /// Number of the test.
    pub(super) test: u64,
}

impl TestSettings {
    /// Returns the number of a peer and this tunnel in the maps.
    pub(super) fn node_of(&self, peer: &Peer) -> Option<u32> {
        let node = self.maps.get::<Peers>(&Be32::new(node_alias(peer.addr))).ok()??.node;
        Some(if self.encrypted { node | NODE_ENCRYPTED } else { node })
    }
}

/// Reason why a path could not be tested.
#[derive(Debug, thiserror::Error)]
pub(super) enum PathError {
    #[error("opening a socket: {0}")]
    Socket(#[from] io::Error),
    #[error(transparent)]
    Map(#[from] MapError),
}

/// Frames sent together.
#[derive(Clone, Copy)]
struct FrameBurst {
    kind: u8,
    size: u32,
    copies: u32,
    /// Number of answers after which to stop waiting.
    enough: u32,
    time_limit: Duration,
}

#[derive(Default)]
struct BurstAnswers {
    count: u32,
    fastest_ns: Option<u64>,
    /// Error of the system when sending.
    refused: Option<io::Error>,
}

/// Returns the result for a path that could not be tested.
pub(super) fn untested(to: NodeId, refused: Option<String>) -> PathFound {
    PathFound {
        to,
        refused,
        sent: 0,
        answered: 0,
        gaps: 0,
        round_trip_us: None,
        heard: false,
        largest: 0,
        whole: false,
        bulk_loss_percent: None,
    }
}

/// Tests the path to a peer; `node` is the peer's number in the maps.
pub(super) async fn test(
    settings: &TestSettings,
    peer: &Peer,
    node: u32,
) -> Result<PathFound, PathError> {
    let way = PathProber::open(settings, peer, node).await?;
    let small = FrameBurst {
        kind: PROBE_REQUEST,
        size: SIZE_MIN,
        copies: SMALL,
        enough: SMALL,
        time_limit: TIMEOUT,
    };
    let mut answers = way.burst(small).await?;
    if answers.count == 0 {
        // The first frames may have been dropped while the kernel resolved the peer's MAC address.
        answers = way.burst(small).await?;
    }
    let mut found = untested(peer.node_id.clone(), answers.refused.map(|error| error.to_string()));
    found.sent = SMALL;
    found.answered = answers.count;
    found.round_trip_us = answers.fastest_ns.map(|ns| ns / 1_000);
    if answers.count > 0 {
        found.largest = way.largest(settings.mtu).await?;
        allow_fragments(way.socket.as_fd(), way.socket.local_addr()?.is_ipv6(), true)?;
        found.whole = way.passes(PROBE_WHOLE, settings.mtu, TIMEOUT).await?;
    }
    if found.whole && found.answered == SMALL && settings.bulk_peers.contains(&peer.node_id) {
        found.bulk_loss_percent = Some(way.bulk_loss_percent(settings.mtu).await?);
    }
    Ok(found)
}

/// Opens a socket for datagrams to peers, which accept only the address that the managers know.
///
/// # Errors
/// The system has no socket left.
pub(crate) async fn bind(own: IpAddr) -> io::Result<UdpSocket> {
    match UdpSocket::bind((own, 0)).await {
        // No device has the address, for example behind NAT: the sender's address is then replaced
        // on the way.
        Err(error) if error.kind() == io::ErrorKind::AddrNotAvailable => {
            UdpSocket::bind(if own.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).await
        }
        bound => bound,
    }
}

/// Opens a socket for datagrams to peers through the encrypted tunnel.
///
/// # Errors
/// This node has no such tunnel.
pub(crate) fn bind_encrypted() -> io::Result<UdpSocket> {
    UdpSocket::from_std(TunnelNamespace::existing()?.udp_socket()?)
}

/// Returns the address of a peer for the clear tunnel, or inside the encrypted one.
pub(crate) fn address_in_tunnel(peer: &Peer, encrypted: bool) -> IpAddr {
    if encrypted { node_alias(peer.addr).into() } else { peer.addr }
}

/// Socket for the frames to one peer.
pub(super) struct PathProber<'a> {
    pub(super) maps: &'a Maps,
    pub(super) socket: UdpSocket,
    pub(super) node: u32,
    pub(super) test: u64,
}

impl<'a> PathProber<'a> {
    pub(super) async fn open(
        settings: &'a TestSettings,
        peer: &Peer,
        node: u32,
    ) -> Result<Self, PathError> {
        // ICMP errors arrive at this socket.
        let socket = if settings.encrypted { bind_encrypted() } else { bind(settings.own).await }?;
        socket.connect((address_in_tunnel(peer, settings.encrypted), settings.port)).await?;
        allow_fragments(socket.as_fd(), socket.local_addr()?.is_ipv6(), false)?;
        Ok(Self { maps: &settings.maps, socket, node, test: settings.test })
    }

    /// Returns the size of the largest packet, up to `mtu`, that arrives without fragmentation.
    async fn largest(&self, mtu: u32) -> Result<u32, PathError> {
        if self.passes(PROBE_REQUEST, mtu, TIMEOUT).await? {
            return Ok(mtu);
        }
        let (mut good, mut bad) = (SIZE_MIN, mtu);
        while bad > good + 1 {
            let size = good.midpoint(bad);
            match self.passes(PROBE_REQUEST, size, SEARCH_TIMEOUT).await? {
                true => good = size,
                false => bad = size,
            }
        }
        Ok(good)
    }

    /// Sends frames of full size there and back, until [`BULK`] are sent or two windows have had losses.
    /// Returns the lower loss of these two, so that a single hiccup does not count.
    async fn bulk_loss_percent(&self, size: u32) -> Result<u32, PathError> {
        let window = FrameBurst {
            kind: PROBE_WHOLE,
            size,
            copies: BULK_WINDOW,
            enough: BULK_WINDOW,
            time_limit: TIMEOUT,
        };
        let (end, mut first_loss) = (Instant::now() + 2 * TIMEOUT, None);
        for _ in (0..BULK / BULK_WINDOW).take_while(|_| Instant::now() < end) {
            let lost = BULK_WINDOW - self.burst(window).await?.count;
            if lost > 0
                && let Some(first) = first_loss.replace(lost)
            {
                return Ok(100 * lost.min(first) / BULK_WINDOW);
            }
        }
        Ok(0)
    }

    async fn passes(&self, kind: u8, size: u32, time_limit: Duration) -> Result<bool, PathError> {
        let burst = FrameBurst { kind, size, copies: COPIES, enough: 1, time_limit };
        Ok(self.burst(burst).await?.count > 0)
    }

    async fn burst(&self, burst: FrameBurst) -> Result<BurstAnswers, PathError> {
        let mut sent = Vec::new();
        let mut refused = None;
        for _ in 0..burst.copies {
            let nonce = nonce();
            let waiting = Probe { node: self.node, pad: 0, answered_ns: 0 };
            self.maps.set::<Probes>(&nonce, &waiting)?;
            sent.push((nonce, now_ns()));
            let datagram = datagram(burst.kind, self.test, nonce, burst.size);
            refused = self.socket.send(&datagram).await.err().or(refused);
        }
        let mut answers = self.await_answers(&sent, burst).await?;
        for (nonce, _) in &sent {
            self.maps.delete::<Probes>(nonce)?;
        }
        answers.refused = self.socket.take_error()?.or(refused);
        Ok(answers)
    }

    async fn await_answers(
        &self,
        sent: &[(u64, u64)],
        burst: FrameBurst,
    ) -> Result<BurstAnswers, PathError> {
        let deadline = Instant::now() + burst.time_limit;
        loop {
            let late = Instant::now() >= deadline;
            let answers = self.answers(sent)?;
            if late || answers.count >= burst.enough {
                return Ok(answers);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    fn answers(&self, sent: &[(u64, u64)]) -> Result<BurstAnswers, PathError> {
        let mut answers = BurstAnswers::default();
        for (nonce, sent_ns) in sent {
            let probe = self.maps.get::<Probes>(nonce)?.unwrap_or_default();
            if probe.answered_ns != 0 {
                let took = probe.answered_ns.saturating_sub(*sent_ns);
                answers.count += 1;
                answers.fastest_ns = Some(answers.fastest_ns.map_or(took, |ns| ns.min(took)));
            }
        }
        Ok(answers)
    }
}

pub(super) fn nonce() -> u64 {
    // Only the first call finds zero.
    let _ = NONCES.compare_exchange(0, now_ns(), Ordering::Relaxed, Ordering::Relaxed);
    NONCES.fetch_add(1, Ordering::Relaxed)
}
