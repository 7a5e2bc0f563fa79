//! Nodes without a session: since when, why, and whether their BPF programs still answer.
//!
//! A silent node leads to three decisions. Each waits longer than the one before, because a mistake costs more;
//! `docs/concepts/operations.md` lists the times.
//!
//! - New clients go elsewhere when the node's programs answer no probe (`ebpf/bpf/lib/node_health.h`). Names and slots
//!   change when the leader also misses its heartbeats.
//! - Its tasks are replaced after three heartbeat periods without a session, or after the service's own delay
//!   (`model/src/rules/failover.rs`). The replaced tasks end when the node returns. A single writer on shared
//!   storage also waits until no node reaches its node (`witnesses.rs`).
//! - Connections are reset when their task leaves the views, because it has ended or was told to stop while its node is
//!   lost (`discovery/plan.rs`, `agent/src/dataplane/resets`).
//!
//! When the leader fails, nodes open sessions with the new leader after two seconds. Until then, a node is unknown:
//! neither lost nor ready.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use swarmnet_model::defaults::HEARTBEATS_MISSED_MAX;
use swarmnet_model::{NodeId, NodeState, Tables};
use tokio::time::Instant;

use super::liveness::{SessionState, is_widespread};

/// Probes the node at a data path address; returns true if its earlier probes have stayed unanswered.
pub type NodeProbe = Arc<dyn Fn(IpAddr) -> bool + Send + Sync>;

/// Most nodes that a pass probes. Clients avoid the others all the same, by the probes of their own nodes.
const PROBED_MAX: usize = 256;

pub(super) struct Absences {
    probe: NodeProbe,
    nodes: BTreeMap<NodeId, (Instant, SessionState)>,
    silent: BTreeSet<NodeId>,
}

impl Absences {
    pub(super) fn new(probe: NodeProbe) -> Self {
        Self { probe, nodes: BTreeMap::new(), silent: BTreeSet::new() }
    }

    pub(super) fn begin(&mut self, node: NodeId, since: Instant, why: SessionState) {
        self.nodes.insert(node, (since, why));
    }

    pub(super) fn end(&mut self, node: &NodeId) {
        self.nodes.remove(node);
    }

    /// Gives every node its whole time again.
    pub(super) fn restart(&mut self, now: Instant) {
        self.nodes.values_mut().for_each(|(since, _)| *since = now);
    }

    /// Finds the silent nodes. `late` are nodes whose sessions may end soon: the result must be there by then.
    pub(super) fn probe<'a>(
        &'a mut self,
        tables: &Tables,
        late: impl Iterator<Item = &'a NodeId>,
        interval: Duration,
        now: Instant,
    ) {
        self.nodes.retain(|id, _| tables.nodes.contains_key(id));
        let is_overdue =
            |id: &NodeId| matches!(self.nodes.get(id), Some((_, SessionState::Overdue)));
        let has_missed = |id: &NodeId, beats: u32| {
            is_overdue(id)
                || self.nodes.get(id).is_some_and(|(since, _)| now >= *since + interval * beats)
        };
        let suspects = self.nodes.keys().filter(|id| has_missed(id, 1)).chain(late);
        let suspects = suspects
            .filter_map(|id| tables.nodes.get(id))
            .filter(|node| node.status.state != NodeState::Down);
        let silent = Vec::from_iter(
            suspects.take(PROBED_MAX).filter(|node| (self.probe)(node.data_path_addr())),
        );
        // An overdue node has fallen silent alone, or its session would have got more time.
        let blames_network = is_widespread(silent.len(), tables.nodes.len());
        let counts = |id: &NodeId| {
            is_overdue(id) || !blames_network && has_missed(id, HEARTBEATS_MISSED_MAX)
        };
        self.silent = silent.iter().map(|node| node.id.clone()).filter(counts).collect();
    }

    /// Returns the state of a node without a session, which has `grace` to open one.
    pub(super) fn state(&mut self, node: &NodeId, grace: Duration, now: Instant) -> SessionState {
        let (since, why) = *self.nodes.entry(node.clone()).or_insert((now, SessionState::Awaited));
        match (why, now < since + grace) {
            (SessionState::Left, _) => why,
            (_, true) if self.silent.contains(node) => SessionState::Silent,
            (_, true) => why,
            (SessionState::Overdue, false) => SessionState::Lost,
            (_, false) => SessionState::Absent,
        }
    }

    /// Returns the times at which nodes have used up `grace`.
    pub(super) fn deadlines(&self, grace: Duration) -> impl Iterator<Item = Instant> {
        self.nodes.values().map(move |(since, _)| *since + grace)
    }
}
