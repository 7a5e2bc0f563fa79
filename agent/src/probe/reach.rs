//! Finds out whether nodes that the managers have lost still answer this node.
//!
//! The probes are those of `ebpf/bpf/lib/node_health.h`. The other node's kernel answers them without a daemon, and
//! they do not disturb a connectivity test.

use std::io;
use std::time::Duration;

use futures::future::join_all;
use swarmnet_ebpf::abi::Be32;
use swarmnet_ebpf::alias::node_alias;
use swarmnet_ebpf::inject::Injector;
use swarmnet_ebpf::map::{Maps, Peers, Unanswered};
use swarmnet_model::NodeId;
use swarmnet_model::view::Peer;
use tokio::time::sleep;
use tracing::warn;

/// Probes of a silent node. They end before the leader repeats its question, after a second.
const PROBES: u32 = 8;
const PAUSE: Duration = Duration::from_millis(100);

/// Returns the peers that answer.
pub(crate) async fn reached(maps: &Maps, peers: Vec<Peer>) -> Vec<NodeId> {
    let mut probes = Vec::new();
    for peer in &peers {
        probes.push(answers(maps, peer));
    }
    let results = join_all(probes).await;
    let mut reached = Vec::new();
    for (peer, result) in peers.iter().zip(results) {
        match result {
            Ok(true) => reached.push(peer.node_id.clone()),
            Ok(false) => {}
            Err(error) => {
                warn!(node.id = %peer.node_id, %error, "cannot probe a lost node; this node does not count as reaching it")
            }
        }
    }
    reached
}

async fn answers(maps: &Maps, peer: &Peer) -> io::Result<bool> {
    let entry = maps.get::<Peers>(&Be32::new(node_alias(peer.addr))).map_err(io::Error::other)?;
    let Some(node) = entry.map(|entry| entry.node) else { return Ok(false) };
    let injector = Injector::open()?;
    let before = maps.get::<Unanswered>(&node).map_err(io::Error::other)?.unwrap_or_default();
    for _ in 0..PROBES {
        injector.send_probe(maps, node)?;
        sleep(PAUSE).await;
        let after = maps.get::<Unanswered>(&node).map_err(io::Error::other)?.unwrap_or_default();
        // A probe that has never left is not unanswered either.
        if after.last_ns != before.last_ns && after.first_ns == 0 {
            return Ok(true);
        }
    }
    Ok(false)
}
