//! Reads what the programs have counted about their own probes (`ebpf/bpf/lib/node_health.h`).

use std::time::Duration;

use swarmnet_ebpf::abi::{Be32, NODE_ENCRYPTED};
use swarmnet_ebpf::alias::node_alias;
use swarmnet_ebpf::map::{Maps, Peers, ProbeStatsMap};
use swarmnet_model::NodeView;
use swarmnet_model::view::{Peer, peers};

use crate::metrics::PeerMetrics;

/// Returns the counters of each peer that has answered a probe.
pub(crate) fn read(maps: &Maps, view: &NodeView) -> Vec<PeerMetrics> {
    peers(view).filter_map(|peer| of_peer(maps, peer)).collect()
}

/// Returns the counters of both tunnels to a peer; `None` until it has answered a probe.
fn of_peer(maps: &Maps, peer: &Peer) -> Option<PeerMetrics> {
    let node = maps.get::<Peers>(&Be32::new(node_alias(peer.addr))).ok()??.node;
    let clear = maps.get::<ProbeStatsMap>(&node).ok()??;
    let encrypted = maps.get::<ProbeStatsMap>(&(node | NODE_ENCRYPTED)).ok()??;
    let answered = clear.answered + encrypted.answered;
    (answered > 0).then(|| PeerMetrics {
        hostname: peer.hostname.clone(),
        answered,
        lost: clear.lost + encrypted.lost,
        round_trips: Duration::from_nanos(clear.round_trips_ns + encrypted.round_trips_ns),
    })
}
