//! Pure: deletes ended tasks beyond the history limit, and removed services and networks without tasks.
//!
//! Also ends tasks for which no agent will report the end: tasks without a node that are no longer wanted, and tasks of
//! nodes that were removed or have been down for long. Records the node that has written each volume last, which
//! a deleted task no longer shows.

use std::collections::BTreeMap;

use swarmnet_model::defaults::{ORPHAN_AFTER, TASK_HISTORY_LIMIT};
use swarmnet_model::rules::failover::lost_at;
use swarmnet_model::rules::fixed_address;
use swarmnet_model::rules::service_images;
use swarmnet_model::rules::up_to_date::is_up_to_date;
use swarmnet_model::{
    DesiredState, IdSource, NodeId, NodeState, Service, ServiceId, Tables, Task, TaskId, TaskState,
    TaskStatus, Timestamp, UpdateState,
};

use crate::plan::Plan;
use crate::plan::follow::Follower;
use crate::store::Change;
use crate::volumes::volume_memory::VolumeMemory;

const NODE_REMOVED: &str = "Task belonged to a node that has been deleted";
const NODE_LOST: &str = "Task belonged to a node that has been down for too long";
const ADDRESS_NEEDED: &str =
    "Task belonged to a node that is down, and its fixed address is needed";

/// Failed successors after which a task on a drained node stops without a replacement (`orchestrator/drain.rs`).
const FAILED_SUCCESSORS_MAX: usize = 3;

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
/// whether the task was placed, whether it has reported its image, and whether it has ended.
fn matters(old: &Task, new: &Task) -> bool {
    let seen = |task: &Task| {
        (is_unplaced(task), service_images::shows_image(task), task.status.state.is_terminal())
    };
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
    let evidence = image_evidence(tables, id, tasks);
    for tasks in history.into_values() {
        trim(tables, tasks, evidence, plan);
    }
    let gone = tables.services.get(id).is_some_and(|service| service.pending_delete);
    if gone && empty {
        plan.changes.push(Change::RemoveService { id: id.clone() });
    }
}

/// Returns the task that must stay to show the service's image, while no live task shows it.
fn image_evidence<'t>(tables: &Tables, id: &ServiceId, tasks: &[&'t Task]) -> Option<&'t TaskId> {
    let spec = &tables.services.get(id)?.spec.task;
    let evidence = tasks.iter().filter(|task| service_images::is_evidence(task, spec));
    if evidence.clone().any(|task| task.is_live()) {
        return None;
    }
    evidence.max_by_key(|task| task.order()).map(|task| &task.id)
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
    } else if node.status.state == NodeState::Down {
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

/// Deletes the oldest ended tasks of a slot beyond the limit.
fn trim(tables: &Tables, tasks: Vec<&Task>, evidence: Option<&TaskId>, plan: &mut Plan) {
    let Some(limit) = tasks.first().and_then(|task| limit(tables, task)) else { return };
    let live = tasks.iter().filter(|task| task.is_live()).count();
    let limit = limit.saturating_sub(live).max(decisive(tables, &tasks));
    let done = |task: &&Task| {
        let ended = task.status.state.is_terminal() || is_unplaced(task);
        ended && task.desired_state.is_terminal() && !proves_completion(tables, task)
    };
    let needed = [evidence, first_failure_of_update(tables, &tasks)];
    let mut ended: Vec<_> = tasks.into_iter().filter(done).collect();
    ended.sort_by_key(|task| task.order());
    let surplus = ended.len().saturating_sub(limit);
    for task in ended[..surplus].iter().filter(|task| !needed.contains(&Some(&task.id))) {
        plan.changes.push(Change::RemoveTask { id: task.id.clone() });
    }
}

/// Returns the slot's first task that has failed in the running update. The slot's deadline counts from it.
fn first_failure_of_update<'t>(tables: &Tables, tasks: &[&'t Task]) -> Option<&'t TaskId> {
    let service = tables.services.get(&tasks.first()?.service_id)?;
    let started_at = update_start(service)?;
    let failed = tasks.iter().filter(|task| {
        task.logical_time() >= started_at
            && task.status.state.is_terminal()
            && task.status.state != TaskState::Shutdown
            && is_up_to_date(task, service, tables)
    });
    failed.min_by_key(|task| task.order()).map(|task| &task.id)
}

/// Returns the start of the service's update or rollback, if one is running.
fn update_start(service: &Service) -> Option<Timestamp> {
    let status = service.update_status.as_ref()?;
    let is_running = matches!(status.state, UpdateState::Updating | UpdateState::RollbackStarted);
    is_running.then_some(status.started_at)
}

/// Returns true if the task proves that a job's slot is complete: without the task, the job would run again. A younger
/// task of the slot may have been stopped.
fn proves_completion(tables: &Tables, task: &Task) -> bool {
    let job = tables.services.get(&task.service_id).and_then(|service| service.job);
    let is_present = job.is_some_and(|job| Some(job.iteration) == task.job_iteration);
    is_present && task.status.state == TaskState::Complete
}

/// Returns how many tasks of a slot are kept for users, including the live ones; `None` keeps all.
fn limit(tables: &Tables, task: &Task) -> Option<usize> {
    let limit = tables.cluster.as_ref().map_or(TASK_HISTORY_LIMIT, |c| c.spec.task_history_limit);
    let limit = usize::try_from(limit).ok()?;
    tables.services.contains_key(&task.service_id).then_some(limit)
}

/// Returns how many of the newest ended tasks the orchestrator still needs.
///
/// Counters are kept in the slot's record (`SlotRecord`). But a slot without any task would look as if it had never
/// started.
fn decisive(tables: &Tables, tasks: &[&Task]) -> usize {
    let live = tasks.iter().filter(|task| task.is_live());
    let Some(oldest) = live.min_by_key(|task| task.order()) else { return 1 };
    // An old task that still serves is stopped after this many failed successors.
    if tasks.iter().any(|task| !task.is_live() && task.order() > oldest.order()) {
        return FAILED_SUCCESSORS_MAX;
    }
    // The restart delay of a waiting task, and the progress of an update, depend on the task before it.
    let service = tables.services.get(&oldest.service_id);
    let updating = service.is_some_and(|service| update_start(service).is_some());
    usize::from(updating || oldest.desired_state == DesiredState::Ready)
}

#[cfg(test)]
mod tests {
    use expect_test::expect_file;

    use super::*;
    use crate::world::{World, check};

    #[test]
    fn tasks_needed_for_decisions_survive_any_history_limit() {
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
