//! Simulated agents: each reports the next state of its tasks, and the image decides how a task ends.

use std::collections::BTreeSet;

use swarmnet_manager::store::Change;
use swarmnet_model::{DesiredState, NodeId, Tables, Task, TaskState, TaskStatus, Timestamp};

/// Image that runs until its task is stopped.
pub(super) const SERVER: &str = "server";
/// Image that exits with code 0.
pub(super) const SUCCEEDING: &str = "succeeding";
/// Image that exits with code 1.
pub(super) const FAILING: &str = "failing";
/// Image whose health check never passes.
pub(super) const UNHEALTHY: &str = "unhealthy";
/// Image that no registry has.
pub(super) const MISSING: &str = "missing";

const EXIT_ERROR: &str = "task: non-zero exit (1)";
pub(super) const PULL_ERROR: &str = "No such image: missing";

/// Returns the next reports of all nodes that are not `stalled`.
pub(super) fn reports(tables: &Tables, stalled: &BTreeSet<NodeId>, now: Timestamp) -> Vec<Change> {
    let reports = tables.tasks.values().filter_map(|task| {
        let node_id = task.node_id.clone()?;
        if !tables.nodes.contains_key(&node_id) || stalled.contains(&node_id) {
            return None;
        }
        Some(report(task, next_state(task)?, now))
    });
    reports.collect()
}

pub(super) fn report(task: &Task, state: TaskState, now: Timestamp) -> Change {
    let mut status = TaskStatus::new(now, state, state.as_str());
    if state == TaskState::Failed {
        status.err = Some(EXIT_ERROR.to_owned());
    } else if state == TaskState::Rejected {
        status.err = Some(PULL_ERROR.to_owned());
    }
    let node_id = task.node_id.clone().unwrap();
    Change::ReportTask { id: task.id.clone(), node_id, status: Box::new(status) }
}

fn next_state(task: &Task) -> Option<TaskState> {
    let state = task.status.state;
    if task.desired_state.is_terminal() {
        let is_on_node = (TaskState::Assigned..=TaskState::Running).contains(&state);
        return is_on_node.then_some(TaskState::Shutdown);
    }
    match (state, task.spec.container.image.as_str()) {
        (TaskState::Assigned, _) => Some(TaskState::Accepted),
        (TaskState::Accepted, _) => Some(TaskState::Preparing),
        (TaskState::Preparing, MISSING) => Some(TaskState::Rejected),
        (TaskState::Preparing, _) => Some(TaskState::Ready),
        (TaskState::Ready, _) if task.desired_state == DesiredState::Ready => None,
        (TaskState::Ready, _) => Some(TaskState::Starting),
        (TaskState::Starting, UNHEALTHY) => None,
        (TaskState::Starting, _) => Some(TaskState::Running),
        (TaskState::Running, SUCCEEDING) => Some(TaskState::Complete),
        (TaskState::Running, FAILING) => Some(TaskState::Failed),
        _ => None,
    }
}
