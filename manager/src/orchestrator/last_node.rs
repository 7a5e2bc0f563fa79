//! Pure: tells new tasks with local volumes where their slot has run last, for the scheduler.
//!
//! The node is a label of the new task, because ended tasks may be forgotten while the task waits.

use std::collections::BTreeMap;

use swarmnet_model::{NodeId, Service, Task, TaskState, local_volumes};

use crate::store::Change;

/// Labels the tasks that `changes` create; `tasks` are the service's present tasks.
pub(super) fn pass_on(service: &Service, tasks: &[&Task], changes: &mut [Change]) {
    let has_volumes = local_volumes::names(&service.spec.task.container).next().is_some();
    if changes.is_empty() || !has_volumes || service.spec.mode.is_per_node() {
        return;
    }
    let mut oldest_first = tasks.to_vec();
    oldest_first.sort_by_key(|task| (task.created_at, &task.id));
    let last: BTreeMap<_, _> =
        oldest_first.iter().filter_map(|it| Some((it.slot, last_node(it)?))).collect();
    for change in changes {
        if let Change::CreateTask(task) = change
            && let Some(node) = last.get(&task.slot)
        {
            task.slot_facts.last_node = Some((*node).clone());
        }
    }
}

/// Returns the task's node if its program may have written there, else the node of its predecessors.
fn last_node(task: &Task) -> Option<&NodeId> {
    let mut states = task.history.iter().map(|(state, _)| *state).chain([task.status.state]);
    let has_run = states.any(|state| (TaskState::Starting..=TaskState::Complete).contains(&state))
        || task.status.state == TaskState::Failed;
    task.node_id.as_ref().filter(|_| has_run).or(task.slot_facts.last_node.as_ref())
}
