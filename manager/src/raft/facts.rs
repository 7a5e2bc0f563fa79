//! Pure: state of the managers, for the API and for `swarmnet debug raft`.

use std::collections::BTreeMap;

use swarmnet_model::diagnostics::query::RaftFacts;
use swarmnet_model::{NodeId, Tables};

use super::types::Metrics;

/// Whether a manager answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reachability {
    Unknown,
    Unreachable,
    Reachable,
}

/// Leader and reachability of the managers, from this manager's point of view.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RaftView {
    pub leader: Option<NodeId>,
    /// Only the leader has contact with all managers; a follower knows about the leader and itself.
    pub managers: BTreeMap<NodeId, Reachability>,
}

/// Returns Raft's progress, with managers named by hostname.
pub(super) fn facts(metrics: &Metrics, tables: &Tables) -> RaftFacts {
    let membership = metrics.membership_config.membership();
    let name = |id: &u64| {
        let member = membership.get_node(id);
        let node = member.and_then(|member| tables.nodes.get(&member.node_id));
        node.map_or_else(|| format!("manager {id}"), |node| node.hostname().to_owned())
    };
    let index = |log_id: Option<&super::types::LogId>| log_id.map_or(0, |log_id| log_id.index);
    let reached = |id: &u64| {
        let followers = metrics.replication.as_ref()?;
        // The leader does not replicate to itself: the end of its log counts.
        let own = (*id == metrics.id).then(|| metrics.last_log_index.unwrap_or(0));
        own.or_else(|| Some(index(followers.get(id)?.as_ref())))
    };
    RaftFacts {
        leader: metrics.current_leader.as_ref().map(name),
        term: metrics.current_term,
        last: metrics.last_log_index.unwrap_or(0),
        applied: index(metrics.last_applied.as_ref()),
        snapshot: index(metrics.snapshot.as_ref()),
        members: membership.voter_ids().map(|id| (name(&id), reached(&id))).collect(),
    }
}
