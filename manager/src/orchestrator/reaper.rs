//! Pure: deletes ended tasks beyond the history limit, and removed services and networks without tasks.
//!
//! Also ends tasks for which no agent will report the end: tasks without a node that are no longer wanted, and tasks of
//! nodes that were removed or have been down for long. Records the node that has written each volume last, which
//! a deleted task no longer shows.

use std::collections::BTreeMap;

use swarmnet_model::defaults::{ORPHAN_AFTER, TASK_HISTORY_LIMIT};
use swarmnet_model::rules::failover::lost_at;
use swarmnet_model::rules::fixed_address;
use swarmnet_model::rules::task_history::{is_history, is_over};
use swarmnet_model::{
    DesiredState, IdSource, NodeId, ServiceId, Tables, Task, TaskState, TaskStatus, Timestamp,
};

use crate::plan::Plan;
use crate::plan::follow::Follower;
use crate::store::Change;
use crate::volumes::volume_memory::VolumeMemory;

const NODE_REMOVED: &str = "Task belonged to a node that has been deleted";
const NODE_LOST: &str = "Task belonged to a node that has been down for too long";
const ADDRESS_NEEDED: &str =
    "Task belonged to a node that is down, and its fixed address is needed";

/// Slot number, and the node for global services: tasks with the same key follow each other.
type SlotOf<'a> = (u64, Option<&'a NodeId>);

/// Returns the deletions and ends, planned from a single snapshot.
pub fn plan(tables: &Tables, now: Timestamp, ids: &mut dyn IdSource) -> Plan {
    Reaper::default().plan(tables, now, ids)
}

/// Reaper of a leader, which checks only services with changes since the last pass.
pub struct Reaper {
    follower: Follower,
    volumes: VolumeMemory,
}

impl Default for Reaper {
    fn default() -> Self {
        Self { follower: Follower::new(matters), volumes: VolumeMemory::default() }
    }
}

impl Reaper {
    /// Returns the deletions and ends.
    pub fn plan(&mut self, tables: &Tables, now: Timestamp, _ids: &mut dyn IdSource) -> Plan {
        let mut plan = self.follower.pass(tables, now, |id, tasks, plan| {
            service(tables, now, id, tasks, plan);
        });
        // The records of volumes are written before the tasks that prove them are deleted.
        plan.changes.splice(..0, self.volumes.plan(tables));
        let gone = tables.networks.values().filter(|network| network.pending_delete);
        for network in gone.filter(|network| !tables.is_network_held(&network.id)) {
            plan.changes.push(Change::RemoveNetwork { id: network.id.clone() });
        }
        plan
    }
}

/// Returns true if the reaper's plan may depend on the difference between two versions of a task: node, desired state,
/// whether the task was placed, whether it runs, and whether it has ended.
fn matters(old: &Task, new: &Task) -> bool {
    let seen =
        |task: &Task| (is_unplaced(task), task.is_running(), task.status.state.is_terminal());
    (seen(old), old.desired_state, &old.node_id) != (seen(new), new.desired_state, &new.node_id)
}

/// Plans for a service, or for the tasks of a deleted service.
fn service(tables: &Tables, now: Timestamp, id: &ServiceId, tasks: &[&Task], plan: &mut Plan) {
    let mut history: BTreeMap<SlotOf<'_>, Vec<&Task>> = BTreeMap::new();
    for task in tasks {
        let end = end(tables, task, now, plan);
        if is_removed(tables, task) && (end.is_some() || task.status.state.is_terminal()) {
            plan.changes.push(Change::RemoveTask { id: task.id.clone() });
            continue;
        }
        history.entry(slot_of(tables, task)).or_default().push(task);
        if let Some((state, message)) = end {
            let status = Box::new(TaskStatus::new(now, state, message));
            plan.changes.push(Change::EndTask { id: task.id.clone(), status });
        }
    }
    let empty = history.is_empty();
    for tasks in history.into_values() {
        trim(tables, &tasks, plan);
    }
    let gone = tables.services.get(id).is_some_and(|service| service.pending_delete);
    if gone && empty {
        plan.changes.push(Change::RemoveService { id: id.clone() });
    }
}

/// Returns true if the task should be deleted when it has ended.
fn is_removed(tables: &Tables, task: &Task) -> bool {
    task.desired_state == DesiredState::Remove || !tables.services.contains_key(&task.service_id)
}

/// Returns true if the task was never sent to an agent.
fn is_unplaced(task: &Task) -> bool {
    task.status.state < TaskState::Assigned
}

/// Returns the final state of a task for which no agent will report the end.
fn end(
    tables: &Tables,
    task: &Task,
    now: Timestamp,
    plan: &mut Plan,
) -> Option<(TaskState, &'static str)> {
    if task.status.state.is_terminal() {
        return None;
    }
    if is_unplaced(task) {
        let unwanted = task.desired_state.is_terminal() || is_removed(tables, task);
        return unwanted.then_some((TaskState::Shutdown, "shutdown"));
    }
    let Some(node) = tables.nodes.get(task.node_id.as_ref()?) else {
        return Some((TaskState::Orphaned, NODE_REMOVED));
    };
    let (due, reason) = if fixed_address::is_held_by(tables.service_labels(task), task) {
        (lost_at(tables, task)?, ADDRESS_NEEDED)
    } else if tables.is_lost(task) {
        (node.updated_at.plus(ORPHAN_AFTER), NODE_LOST)
    } else {
        return None;
    };
    if now < due {
        plan.wake_by(due);
        return None;
    }
    Some((TaskState::Orphaned, reason))
}

/// Returns the task's slot. A replicated slot is the same on all nodes; a global service has a slot per node.
fn slot_of<'a>(tables: &Tables, task: &'a Task) -> SlotOf<'a> {
    let service = tables.services.get(&task.service_id);
    let per_node = service.is_some_and(|service| service.spec.mode.is_per_node());
    let node = task.node_id.as_ref().filter(|_| per_node);
    (task.slot, node)
}

/// Deletes the oldest ended tasks of a slot beyond the limit, which includes the live tasks.
fn trim(tables: &Tables, tasks: &[&Task], plan: &mut Plan) {
    let kept = tasks.iter().filter(|task| task.desired_state != DesiredState::Remove);
    let Some(newest) = kept.max_by_key(|task| task.order()) else { return };
    let Some(service) = tables.services.get(&newest.service_id) else { return };
    let cluster = tables.cluster.as_ref();
    let limit = cluster.map_or(TASK_HISTORY_LIMIT, |cluster| cluster.spec.task_history_limit);
    // A negative limit keeps all tasks.
    let Ok(limit) = usize::try_from(limit) else { return };
    let live = tasks.iter().filter(|task| task.is_live()).count();
    // While a slot is down, its last task tells users why.
    let least = usize::from(!tasks.iter().any(|task| task.is_running()));
    let mut ended: Vec<_> = tasks.iter().filter(|task| is_over(task)).collect();
    ended.sort_by_key(|task| task.order());
    let surplus = ended.len().saturating_sub(limit.saturating_sub(live).max(least));
    for task in ended[..surplus].iter().filter(|task| is_history(service, task, newest)) {
        plan.changes.push(Change::RemoveTask { id: task.id.clone() });
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect_file;

    use super::*;
    use crate::world::{World, check};

    #[test]
    fn decisions_survive_any_history_limit() {
        check(expect_file!["tests/scenarios/forgotten.txt"]);
    }

    #[test]
    fn a_removed_network_goes_when_its_last_task_has_ended() {
        let mut world = World::given(
            "network net 10.0.1.0/24 removed
             node n1
             service web net=net removed
             task web.1 t1 n1 running desired=remove address=10.0.1.3",
        );
        assert_eq!(world.step(plan), "");
        world.report("t1", "shutdown");
        let text = world.step(plan) + &world.step(plan);
        assert!(text.contains("remove network net"), "{text}");
        assert!(world.tables.networks.is_empty());
        assert_eq!(world.step(plan), "");
    }
}
