//! Pure: the time after which the tasks of a node without heartbeats are replaced.

use std::time::Duration;

use super::shared_writers::is_held;
use crate::clock::Timestamp;
use crate::cluster::tables::Tables;
use crate::defaults::{HEARTBEAT_PERIOD, HEARTBEATS_MISSED_MAX};
use crate::node::NodeState;
use crate::task::Task;
use crate::task::state::TaskState;

impl Tables {
    /// True if the task's node cannot carry out orders, because the node is down or was removed. A single writer on
    /// shared storage is not lost while other nodes reach its node.
    pub fn is_lost(&self, task: &Task) -> bool {
        let node = task.node_id.as_ref().map(|id| self.nodes.get(id));
        node.is_some_and(|node| node.is_none_or(|node| node.status.state == NodeState::Down))
            && !is_held(self, task)
    }

    /// True if the task does the work of its slot. A task on a lost node does not, if another node
    /// can take over the slot.
    pub fn serves(&self, task: &Task) -> bool {
        let is_per_node = task.slot == 0;
        task.is_live()
            && task.status.state == TaskState::Running
            && (is_per_node || !self.is_lost(task))
    }
}

/// Returns the time from which a task counts as lost with its node, unless the node's status changes before.
pub fn lost_at(tables: &Tables, task: &Task) -> Option<Timestamp> {
    let Some(node) = tables.nodes.get(task.node_id.as_ref()?) else {
        return Some(Timestamp::UNSET);
    };
    if is_held(tables, task) {
        return None;
    }
    let swarm = tables.cluster.as_ref().map(|cluster| &cluster.spec);
    let period = swarm.map_or(HEARTBEAT_PERIOD, |spec| spec.heartbeat_period);
    let until_down = period.saturating_mul(HEARTBEATS_MISSED_MAX);
    let own = || tables.service_labels(task).options().failover_after;
    let after = || own().or(tables.swarm_options().failover_after);
    let rest = match (node.status.state, node.status.reason) {
        (NodeState::Down, None) => after().unwrap_or_default().saturating_sub(until_down),
        // The node has left the swarm.
        (NodeState::Down, Some(_)) => Duration::ZERO,
        _ if node.status.is_overdue() => {
            after().filter(|it| *it < until_down)?.saturating_sub(period / 2)
        }
        _ => return None,
    };
    // The time of the status may come from the clock of another leader.
    Some(if rest.is_zero() { Timestamp::UNSET } else { node.updated_at.plus(rest) })
}
