//! Pure: the label for the time after which the tasks of a node without heartbeats are replaced.

use std::time::Duration;

use super::value::{self, BadLabel, Labels};
use crate::clock::Timestamp;
use crate::cluster::tables::Tables;
use crate::defaults::{HEARTBEAT_PERIOD, HEARTBEATS_MISSED_MAX, ORPHAN_AFTER};
use crate::moment;
use crate::node::NodeState;
use crate::task::Task;

/// Label of a service, or of the swarm for all services.
pub const FAILOVER_LABEL: &str = "swarmnet.failover.after";

pub(super) fn read(labels: &Labels) -> Result<Option<Duration>, BadLabel> {
    value::read(labels, FAILOVER_LABEL, "a duration of up to 24h, such as 2s or 5m", |text| {
        moment::duration(text).filter(|after| *after <= ORPHAN_AFTER)
    })
}

/// True if the label asks for more patience than managers have that do not know it.
pub fn needs_feature(labels: &Labels) -> bool {
    read(labels).is_ok_and(|after| after > Some(Duration::from_secs(2)))
}

/// Returns the time from which a task counts as lost with its node, unless the node's status changes before.
pub fn lost_at(tables: &Tables, task: &Task) -> Option<Timestamp> {
    let Some(node) = tables.nodes.get(task.node_id.as_ref()?) else {
        return Some(Timestamp::UNSET);
    };
    let swarm = tables.cluster.as_ref().map(|cluster| &cluster.spec);
    let period = swarm.map_or(HEARTBEAT_PERIOD, |spec| spec.heartbeat_period);
    let until_down = period.saturating_mul(HEARTBEATS_MISSED_MAX);
    let of = |labels| read(labels).ok().flatten();
    let after = || of(tables.service_labels(task)).or_else(|| of(&swarm?.labels));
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
