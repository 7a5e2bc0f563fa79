//! Connectivity test of this node: sends frames to every peer and reports the answers.
//!
//! Owns: the frames ([`frame`]), calls of managers to nodes that have lost them ([`call`]), the
//! test of a path to a peer ([`path`]), the count of lost frames (`loss`), the round over all
//! peers. Does not own: when to test (the session), what the results mean (the managers).
//!
//! A frame is a VXLAN datagram to the peer's port, so it meets the same firewalls, routes and guards
//! as frames of tasks; the peer's BPF program returns the frame through its tunnel device, and this
//! node's program records the time (path `probe`).
//!
//! With direct routing, [`routing`] then finds the way to each peer, by the probes of [`direct`].
//!
//! Stays true: one test at a time; a test ends within [`PROBE_BOUND`]; only peers are asked.

pub mod call;
pub(crate) mod direct;
pub mod frame;
mod loss;
pub(crate) mod path;
pub(crate) mod reach;
pub(crate) mod routing;
pub(crate) mod segment;
pub(crate) mod statistics;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream;
use swarmnet_ebpf::inject::Injector;
use swarmnet_ebpf::map::{Heard, MapError, Maps, Probes};
use swarmnet_model::ProbeReport;
use swarmnet_model::diagnostics::connectivity::PathFound;
use swarmnet_model::limits::PROBE_BOUND;
use swarmnet_model::network::encrypted_mtu;
use swarmnet_model::rules::node_encryption::encrypts_nodes;
use swarmnet_model::view::{Peer, data_path_port, networks, node_addr, peer, peers};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::managers::received_view::ReceivedView;
use crate::netlink::tunnel_namespace::INNER_PORT;

/// Delay with which a peer may learn of the test: its frames are not missed until then.
const LATE_PEER: Duration = Duration::from_secs(4);
/// Pause between checks for frames of a late peer.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Most peers tested at a time: each costs a socket, and answers come in bursts.
const PATHS_AT_ONCE: usize = 64;
/// Peers that get a bulk transfer: the next ones by id, so that each node gets as many.
const BULK_PEERS: usize = 2;

/// Request for a test.
#[derive(Debug)]
pub struct TestRequest {
    pub test: u64,
    pub reply: oneshot::Sender<ProbeReport>,
}

/// Inputs of a test.
#[derive(Debug)]
pub struct ProbeInputs {
    pub maps: watch::Receiver<Option<Maps>>,
    pub views: watch::Receiver<Option<ReceivedView>>,
    /// MTU of new attachments.
    pub mtu: watch::Receiver<u32>,
}

/// Returns a function that probes a node, and says whether it is silent. A node that cannot be probed is not.
pub(crate) fn of_silence(maps: Option<watch::Receiver<Option<Maps>>>) -> impl Fn(IpAddr) -> bool {
    let injector = Injector::open().inspect_err(|error| {
        tracing::warn!(
            %error,
            "cannot probe other nodes; this manager notices a lost node only by its missing \
             heartbeats"
        )
    });
    move |addr| match (&injector, maps.as_ref().and_then(|maps| maps.borrow().clone())) {
        (Ok(injector), Some(maps)) => injector.probe(&maps, addr).unwrap_or(false),
        _ => false,
    }
}

/// Runs the requested tests until `stop` is cancelled.
pub async fn run(
    mut requests: mpsc::Receiver<TestRequest>,
    inputs: ProbeInputs,
    stop: CancellationToken,
) {
    loop {
        let request = tokio::select! {
            () = stop.cancelled() => return,
            request = requests.recv() => request,
        };
        let Some(TestRequest { test, reply }) = request else { return };
        let tested = stop.run_until_cancelled(report(&inputs, test)).await;
        let Some(tested) = tested else { return };
        let failed =
            |problem| ProbeReport { test, problem: Some(problem), ..ProbeReport::default() };
        // The requester may have stopped waiting.
        let _ = reply.send(tested.unwrap_or_else(failed));
    }
}

async fn report(inputs: &ProbeInputs, number: u64) -> Result<ProbeReport, String> {
    let received = inputs.views.borrow().clone().ok_or("the node is not in a swarm")?;
    let maps = inputs.maps.borrow().clone().ok_or("the data plane is not loaded")?;
    let own = node_addr(&received.view, &received.node_id).ok_or("the node has no address yet")?;
    let view = &received.view;
    let mtu_of = |encrypted, default| {
        let in_tunnel = networks(view).filter(|network| network.encrypted == encrypted);
        in_tunnel.filter_map(|network| network.mtu).fold(default, u32::max)
    };
    let default_mtu = *inputs.mtu.borrow();
    let mtu = mtu_of(false, default_mtu);
    // Between encrypting nodes, the clear networks take the encrypted tunnel, too.
    let carried_mtu = if encrypts_nodes(view) { mtu } else { default_mtu };
    let encrypted_mtu = mtu_of(true, encrypted_mtu(carried_mtu));
    forget_old(&maps).map_err(|error| error.to_string())?;
    let mut others: Vec<_> =
        peers(view).filter(|peer| peer.node_id != received.node_id).cloned().collect();
    // Each node begins with its successor, so that all nodes do not send to the same one at once.
    others.sort_by_key(|peer| peer.node_id < received.node_id);
    let bulk_peers: Vec<_> =
        others.iter().take(BULK_PEERS).map(|peer| peer.node_id.clone()).collect();
    let settings = |encrypted, port, mtu| path::TestSettings {
        bulk_peers: bulk_peers.clone(),
        maps: maps.clone(),
        own,
        encrypted,
        port,
        mtu,
        test: number,
    };
    let has_key = peer(view, &received.node_id).is_some_and(|own| own.tunnel_key.is_some());
    let with_key: Vec<_> =
        others.iter().filter(|peer| has_key && peer.tunnel_key.is_some()).cloned().collect();
    let in_clear_text: Vec<_> =
        others.iter().filter(|peer| !is_encrypted(&maps, peer)).cloned().collect();
    let clear = settings(false, data_path_port(view), mtu);
    let encrypted = settings(true, INNER_PORT, encrypted_mtu);
    // A tunnel without traffic takes no share of the counted frames.
    let mut in_use = with_key.clone();
    if !networks(view).any(|network| network.encrypted) {
        in_use.retain(|peer| is_encrypted(&maps, peer));
    }
    let mut counted = loss::open(&clear, &in_clear_text).await;
    let clear_count = counted.len();
    counted.extend(loss::open(&encrypted, &in_use).await);
    let (mut paths, mut encrypted_paths, counting) = tokio::join!(
        test_all(clear.clone(), in_clear_text),
        test_all(encrypted.clone(), with_key),
        loss::count(&mut counted),
    );
    counting.map_err(|error| error.to_string())?;
    for (index, path) in counted.iter().enumerate() {
        path.add_to(if index < clear_count { &mut paths } else { &mut encrypted_paths });
    }
    Ok(ProbeReport {
        test: number,
        mtu,
        paths,
        encrypted_mtu,
        encrypted_paths,
        ..ProbeReport::default()
    })
}

/// True if the programs encrypt all traffic to a node.
fn is_encrypted(maps: &Maps, peer: &Peer) -> bool {
    direct::Destination::find(maps, peer.addr).is_some_and(|node| node.is_encrypted())
}

async fn test_all(settings: path::TestSettings, peers: Vec<Peer>) -> Vec<PathFound> {
    let settings = Arc::new(settings);
    let tests = stream::iter(peers).map(move |peer| test(Arc::clone(&settings), peer));
    tests.buffer_unordered(PATHS_AT_ONCE).take_until(sleep(PROBE_BOUND)).collect().await
}

/// Tests a peer, and then checks whether the peer's own frames arrive here.
async fn test(settings: Arc<path::TestSettings>, peer: Peer) -> PathFound {
    let Some(node) = settings.node_of(&peer) else {
        let refused = Some("this node does not know that peer yet".to_owned());
        return path::untested(peer.node_id.clone(), refused);
    };
    let mut found = match path::test(&settings, &peer, node).await {
        Ok(found) => found,
        Err(error) => path::untested(peer.node_id.clone(), Some(error.to_string())),
    };
    // WireGuard fails in both directions at once.
    let is_unclear = found.answered == 0 && !settings.encrypted;
    let time_limit = if is_unclear { LATE_PEER } else { Duration::ZERO };
    found.heard = hears(&settings.maps, node, settings.test, time_limit).await;
    found
}

/// Returns whether a frame of this test has arrived from a peer. If answers are missing, this tells
/// which direction fails.
async fn hears(maps: &Maps, node: u32, test: u64, time_limit: Duration) -> bool {
    let deadline = Instant::now() + time_limit;
    loop {
        let last = maps.get::<Heard>(&node).ok().flatten().unwrap_or_default();
        if last == test || Instant::now() >= deadline {
            return last == test;
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Removes the entries of an interrupted test.
fn forget_old(maps: &Maps) -> Result<(), MapError> {
    let left: BTreeSet<u64> = maps.entries::<Probes>()?.into_keys().collect();
    left.iter().try_for_each(|nonce| maps.delete::<Probes>(nonce).map(drop))
}

#[cfg(test)]
mod tests {
    use swarmnet_ebpf::memory::MemoryMaps;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_peer_that_begins_later_is_heard() {
        let maps = MemoryMaps::new().maps();
        maps.set::<Heard>(&3, &6).unwrap();
        let late = maps.clone();
        let (heard, ()) = tokio::join!(hears(&maps, 3, 7, LATE_PEER), async {
            sleep(Duration::from_secs(3)).await;
            late.set::<Heard>(&3, &7).unwrap();
        });
        assert!(heard);
        assert!(!hears(&maps, 4, 7, LATE_PEER).await, "another one was never heard");
    }
}
