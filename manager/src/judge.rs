//! Pure: the facts that the leader collects for `swarmnet status` and the connectivity test.
//!
//! The manager draws no conclusion from them. The program that starts it provides a [`Judge`], from
//! `features/diagnostics`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use swarmnet_model::limits::CONNECTIVITY_NODES_MAX;
use swarmnet_model::{Connectivity, Health, NodeId, ProbeReport, Role, Tables, Timestamp};

/// Most lost sessions of one node whose times are kept.
pub const LOSSES_KEPT: usize = 3;

/// Pure functions that turn the leader's facts into answers.
#[derive(Clone, Copy)]
pub struct Judge {
    /// Returns the result of the connectivity test, from the reports that have arrived.
    pub connectivity: fn(&TestScope<'_>, &BTreeMap<NodeId, ProbeReport>) -> Connectivity,
    /// Returns the health of the swarm, as a node in this role may see it.
    pub health: fn(&HealthInputs<'_>, Role) -> Health,
}

#[cfg(any(test, feature = "testing"))]
impl Judge {
    /// Finds nothing, for tests that ask for no diagnosis.
    pub const SILENT: Self = Self {
        connectivity: |_, _| Connectivity { nodes: Vec::new(), paths: Vec::new() },
        health: |_, _| Health::default(),
    };
}

/// Cluster that is tested, and the nodes that were asked.
pub struct TestScope<'a> {
    pub tables: &'a Tables,
    pub asked: &'a BTreeSet<NodeId>,
}

/// True if the swarm is small enough to test the path between each two nodes.
pub fn is_path_tested(tables: &Tables) -> bool {
    tables.nodes.len() <= CONNECTIVITY_NODES_MAX
}

/// State of the leader, and the answers of all nodes.
pub struct HealthInputs<'a> {
    pub tables: &'a Tables,
    pub now: Timestamp,
    pub leader: &'a NodeId,
    /// Managers that do not answer the leader.
    pub lost_managers: &'a BTreeSet<NodeId>,
    /// Times at which each node has lost its session, the newest first.
    pub lost_sessions: &'a BTreeMap<NodeId, Vec<Timestamp>>,
    /// Nodes whose session has begun after the question, so that they were not asked.
    pub late_nodes: &'a BTreeSet<NodeId>,
    pub clones: &'a [ClonedNode],
    pub connectivity: &'a Connectivity,
    pub found: &'a BTreeMap<NodeId, ProbeReport>,
}

/// Node whose identity two hosts have. The dispatcher refuses the clone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClonedNode {
    pub id: NodeId,
    pub original: IpAddr,
    pub clone: IpAddr,
}
