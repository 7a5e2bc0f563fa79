//! Pure: finds a slot's attempt in an update: the first up-to-date task that the slot got since the update started.
//!
//! That task shows the attempt for as long as it matters to its slot. Afterwards, the record of a successor does.

use swarmnet_model::labels::compose::DEPENDS_ON;
use swarmnet_model::rules::up_to_date::is_up_to_date;
use swarmnet_model::rules::{local_volumes, unnamed_data};
use swarmnet_model::task::restart::RestartCondition;
use swarmnet_model::task::slot_history::{Attempt, Outcome};
use swarmnet_model::{Availability, Node, Service, Tables, Task, TaskState, Timestamp};

use super::slot::{Slot, history_of};

/// Progress of an update in a slot.
pub(super) enum SlotUpdate<'a> {
    /// The update has not begun the slot yet.
    Outdated,
    /// The slot has an attempt; `old` tasks may still live beside it. Without `task`, only the record is left.
    Attempted { attempt: Attempt, task: Option<&'a Task>, old: Vec<&'a Task> },
    /// The slot's new task waits for a volume, which is no fault of the new spec.
    Waiting(&'a Task),
    /// The slot was up to date before this update.
    Current,
}

/// Returns the progress of the update that began at the logical time `started_at`.
pub(super) fn slot_update<'a>(
    tables: &Tables,
    service: &Service,
    slot: &Slot<'a>,
    started_at: Timestamp,
) -> SlotUpdate<'a> {
    let current = |task: &&Task| is_up_to_date(task, service, tables);
    let (new, old): (Vec<_>, Vec<_>) = slot.live().partition(current);
    let since = || slot.tasks.iter().copied().filter(|task| task.logical_time() >= started_at);
    let recorded = since().filter(current).find_map(|task| {
        history_of(task)?.attempt.as_ref().filter(|attempt| attempt.logical_time >= started_at)
    });
    if let Some(recorded) = recorded {
        let task = since().find(|task| task.id == recorded.task);
        let attempt = task.map_or_else(|| recorded.clone(), |task| attempt_of(tables, task));
        return SlotUpdate::Attempted { attempt, task, old };
    }
    // A task that was moved to another node before it ran is no attempt; the replacement is.
    let moved = |task: &Task| {
        let stopped = task.status.state == TaskState::Shutdown && !old.is_empty();
        task.desired_state.is_terminal() && (task.status.state < TaskState::Running || stopped)
    };
    // The previous update may have asked for the same task.
    let taken_over = new.last().copied().filter(|_| !old.is_empty());
    match since().find(|task| !moved(task) && current(task)).or(taken_over) {
        Some(task)
            if task.waits_for_volume() && !old.iter().any(|old| is_on_active_node(tables, old)) =>
        {
            SlotUpdate::Waiting(task)
        }
        Some(task) => {
            SlotUpdate::Attempted { attempt: attempt_of(tables, task), task: Some(task), old }
        }
        None if old.is_empty() && (!new.is_empty() || current(&slot.newest())) => {
            SlotUpdate::Current
        }
        None => SlotUpdate::Outdated,
    }
}

fn attempt_of(tables: &Tables, task: &Task) -> Attempt {
    Attempt {
        task: task.id.clone(),
        logical_time: task.logical_time(),
        began_at: wait_end(tables, task),
        ran_at: task.reached_at(TaskState::Running),
        outcome: outcome_of(task),
        outcome_at: task.status.timestamp,
        updated_at: task.updated_at,
    }
}

fn outcome_of(task: &Task) -> Outcome {
    let state = task.status.state;
    let policy = task.spec.restart.as_ref();
    let runs_once = policy.is_some_and(|policy| policy.condition == RestartCondition::None);
    if state < TaskState::Running {
        Outcome::Starting
    } else if state == TaskState::Running {
        Outcome::Running
    } else if !task.status.ended_by_itself() {
        Outcome::Stopped
    } else if state == TaskState::Complete && runs_once {
        Outcome::Finished
    } else {
        Outcome::Failed
    }
}

/// Returns the time from which the deadline of a task counts. A wait for a volume may have taken days, and the
/// migration of a Compose project has only the timeout of its deploy.
pub(super) fn wait_end(tables: &Tables, task: &Task) -> Timestamp {
    let has_unnamed_data =
        |node: &Node| unnamed_data::keys(task).any(|key| node.unnamed_data(&key).is_some());
    let may_have_waited = local_volumes::mounts(&task.spec.container).next().is_some()
        || task.service_labels.contains_key(DEPENDS_ON)
        || tables.node_of(task).is_some_and(has_unnamed_data);
    let last_node = task.slot_facts.last_node.as_ref().and_then(|id| tables.nodes.get(id));
    let returned = last_node.filter(|_| task.waits_for_volume()).map(|node| node.updated_at);
    let end = task.assigned_at().filter(|_| may_have_waited).or(returned);
    end.unwrap_or_default().max(task.created_at)
}

/// True if the task's node takes new tasks: a refusal of the successor is then due to the new spec.
fn is_on_active_node(tables: &Tables, task: &Task) -> bool {
    let node = tables.node_of(task);
    node.is_some_and(|node| node.spec.availability == Availability::Active && node.has_engine())
}
