//! Pure: turns the state of each node's session into the status of the node. `run` decides when a session
//! is lost.

use std::net::IpAddr;
use std::time::Duration;

use swarmnet_model::{NodeId, NodeReason, NodeState, NodeStatus, Tables};

use crate::store::Change;

/// Session of a node, as this leader has seen it since the start of its term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionState {
    /// The node has a session.
    Alive { addr: IpAddr },
    /// The session ended for lack of heartbeats, and the node has time to open a new one.
    Overdue,
    /// The node has time to open a session, but its BPF programs do not answer.
    Silent,
    /// No heartbeat within three periods.
    Lost,
    /// The node has announced that it leaves the swarm.
    Left,
    /// No session yet, and still time to open a session.
    Awaited,
    /// The node has ended its session and has time to open a new session: as a rule, the daemon
    /// restarts.
    Away,
    /// No session within the time to open a session.
    Absent,
}

/// Heartbeats per period that users set. So names leave a vanished host out after half a period, long before it
/// is down.
const BEATS_PER_PERIOD: u32 = 6;
/// Share of each node in the heartbeats of a manager, which receives at most 2,000 per second.
const INTERVAL_PER_NODE: Duration = Duration::from_micros(500);
/// Shortest interval, even for a shorter period of users: a busy machine is late by some hundred
/// milliseconds.
const INTERVAL_MIN: Duration = Duration::from_millis(500);

/// Returns the time between heartbeats of a node.
pub fn interval(period: Duration, nodes: usize) -> Duration {
    let nodes = u32::try_from(nodes).unwrap_or(u32::MAX);
    (period / BEATS_PER_PERIOD).max(INTERVAL_MIN).max(INTERVAL_PER_NODE * nodes)
}

/// True if at least two nodes and a quarter of `nodes` are silent at the same time: then the cause
/// is rather the network than the nodes.
pub fn is_widespread(silent: usize, nodes: usize) -> bool {
    silent > 1 && silent * 4 >= nodes
}

/// Node statuses in a single entry, well below the entry's limit in bytes; the next pass writes the
/// rest.
const STATUSES_PER_ENTRY: usize = 2_000;

const AWAY: &str = "its daemon has ended, or restarts";
const LOST: &str = "heartbeat failure";
const SILENT: &str = "heartbeat failure for node in \"unknown\" state";

/// Returns the changes that correct node statuses, as many as fit into a single entry.
pub fn plan(tables: &Tables, mut seen: impl FnMut(&NodeId) -> SessionState) -> Vec<Change> {
    let changed = tables.nodes.values().filter_map(|node| {
        let status = expected_status(&node.status, seen(&node.id))?;
        (status != node.status).then(|| Change::SetNodeStatus { id: node.id.clone(), status })
    });
    changed.take(STATUSES_PER_ENTRY).collect()
}

/// Returns `None` if the status stays.
fn expected_status(status: &NodeStatus, seen: SessionState) -> Option<NodeStatus> {
    let next = |state, message| Some(NodeStatus::new(state, message, status.addr));
    let because = |state, reason| Some(NodeStatus::with_reason(state, reason, status.addr));
    match (seen, status.state) {
        (SessionState::Alive { addr }, _) => Some(NodeStatus::new(NodeState::Ready, "", addr)),
        (SessionState::Awaited, NodeState::Ready | NodeState::Disconnected) => {
            because(NodeState::Unknown, NodeReason::Awaited)
        }
        (SessionState::Away, NodeState::Ready | NodeState::Disconnected) => {
            next(NodeState::Unknown, AWAY)
        }
        (SessionState::Left, _) => because(NodeState::Down, NodeReason::Left),
        (SessionState::Awaited | SessionState::Away, NodeState::Unknown) | (_, NodeState::Down) => {
            None
        }
        _ if status.reason == Some(NodeReason::Moving) => None,
        (SessionState::Silent, _) if status.reason == Some(NodeReason::Restored) => None,
        (SessionState::Overdue, _) => because(NodeState::Unknown, NodeReason::Overdue),
        (SessionState::Silent, _) => because(NodeState::Unknown, NodeReason::Silent),
        (SessionState::Lost, _) => next(NodeState::Down, LOST),
        (SessionState::Absent, _) => next(NodeState::Down, SILENT),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use swarmnet_model::defaults::HEARTBEATS_MISSED_MAX;
    use swarmnet_model::{Node, NodeSpec, Role, Timestamp, Version};

    use super::*;

    fn status_after(state: NodeState, seen: SessionState) -> Option<(NodeState, String)> {
        let id = NodeId::from_text("n");
        let node = Node {
            id: id.clone(),
            version: Version(1),
            spec_version: Version(1),
            created_at: Timestamp::UNSET,
            updated_at: Timestamp::UNSET,
            spec: NodeSpec::default(),
            description: None,
            status: NodeStatus::new(state, "", [10, 0, 0, 1].into()),
            role: Role::Worker,
            keys: Vec::new(),
            manager: None,
            volume_uses: Default::default(),
            lost_labels: Default::default(),
            extensions: Default::default(),
        };
        let mut tables = Tables::default();
        tables.nodes.insert(id, Arc::new(node));
        let Change::SetNodeStatus { status, .. } = plan(&tables, |_| seen).pop()? else {
            panic!("only statuses are written")
        };
        Some((status.state, status.message))
    }

    #[test]
    fn a_lost_host_is_noticed_in_seconds_and_later_if_there_are_many() {
        let silence = |nodes| interval(Duration::from_secs(5), nodes) * HEARTBEATS_MISSED_MAX;
        assert!(silence(1_000) < Duration::from_secs(3));
        assert_eq!(silence(10_000), Duration::from_secs(15));
    }

    #[test]
    fn a_session_makes_a_node_ready_and_its_loss_down() {
        let alive = SessionState::Alive { addr: [10, 0, 0, 1].into() };
        assert_eq!(status_after(NodeState::Ready, alive), None);
        assert_eq!(status_after(NodeState::Down, alive).unwrap().0, NodeState::Ready);
        let down = (NodeState::Down, "heartbeat failure".to_owned());
        assert_eq!(status_after(NodeState::Ready, SessionState::Lost), Some(down));
        assert_eq!(status_after(NodeState::Down, SessionState::Lost), None);
    }

    #[test]
    fn a_node_that_leaves_is_down_at_once_and_says_why() {
        let down = Some((NodeState::Down, "node left the swarm".to_owned()));
        assert_eq!(status_after(NodeState::Ready, SessionState::Left), down);
        assert_eq!(status_after(NodeState::Unknown, SessionState::Left), down);
    }

    #[test]
    fn a_node_whose_daemon_restarts_is_given_time() {
        let away = status_after(NodeState::Ready, SessionState::Away).unwrap();
        assert_eq!(away, (NodeState::Unknown, "its daemon has ended, or restarts".to_owned()));
        assert_eq!(status_after(NodeState::Unknown, SessionState::Away), None);
    }

    #[test]
    fn after_a_leader_change_nodes_are_unknown_then_down() {
        assert_eq!(
            status_after(NodeState::Ready, SessionState::Awaited).unwrap().0,
            NodeState::Unknown
        );
        assert_eq!(status_after(NodeState::Unknown, SessionState::Awaited), None);
        let silent = status_after(NodeState::Unknown, SessionState::Absent).unwrap();
        assert_eq!(silent.1, "heartbeat failure for node in \"unknown\" state");
    }
}
