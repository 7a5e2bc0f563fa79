//! Pure: separates the tasks on which decisions rest from the history, which exists only for users.
//!
//! The reaper deletes only history, and the orchestrator never reads it. So the history limit changes no decision.
//! What a decision needs of earlier tasks is in the records of the slot's newest task: `SlotRecord` and `SlotHistory`.

use std::collections::BTreeMap;

use crate::{DesiredState, Service, Tables, Task, TaskState};

/// True for a task that has ended and is no longer wanted, unless it shows the state of its slot. The newest task
/// does, and so does the one that has completed the slot in a job's present execution.
pub fn is_history(service: &Service, task: &Task, newest: &Task) -> bool {
    let iteration = service.job.map(|job| job.iteration);
    let completes_slot = iteration.is_some()
        && task.job_iteration == iteration
        && task.status.state == TaskState::Complete;
    is_over(task) && task.id != newest.id && !completes_slot
}

/// True if the task is no longer wanted, and has ended or has never reached a node.
pub fn is_over(task: &Task) -> bool {
    let state = task.status.state;
    task.desired_state.is_terminal() && (state.is_terminal() || state < TaskState::Assigned)
}

/// Returns the tasks that decisions may read, without those of removed slots.
///
/// Until a slot's newest task has a record of its predecessors, they count, too. The migration derives the record from them.
pub fn deciding<'t>(service: &Service, tasks: impl IntoIterator<Item = &'t Task>) -> Vec<&'t Task> {
    let mut tasks = Vec::from_iter(tasks);
    tasks.retain(|task| task.desired_state != DesiredState::Remove);
    if !tasks.iter().any(|task| is_over(task)) {
        return tasks;
    }
    let mut newest_of_slots = BTreeMap::new();
    for task in tasks.iter().copied() {
        let newest = newest_of_slots.entry(service.slot_of(task)).or_insert(task);
        if task.order() > newest.order() {
            *newest = task;
        }
    }
    tasks.retain(|task| {
        let newest = newest_of_slots[&service.slot_of(task)];
        newest.slot_facts.history.is_none() || !is_history(service, task, newest)
    });
    tasks
}

/// Returns [`deciding`] of all tasks of a service.
pub fn deciding_of<'t>(tables: &'t Tables, service: &Service) -> Vec<&'t Task> {
    deciding(service, tables.tasks.of(&service.id))
}
