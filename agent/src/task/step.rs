//! Pure: a step of a task: goal and container state → status and next action.
//!
//! ```text
//!   accepted → preparing → ready → starting → running → complete | failed
//!        └───────┴──────────┴─► rejected          └─► shutdown (see `stop`)
//! ```
//!
//! A step uses only the engine's current answer, so a restart of the daemon changes no task:
//! running containers are adopted, ended containers end their tasks.

use swarmnet_model::limits::TASK_ERROR_LENGTH_MAX;
use swarmnet_model::{ContainerStatus, TaskReason, TaskState, TaskStatus, Timestamp};

use super::step_input::{
    Action, Goal, StepInput, StepResult, advance, container_status, is_running,
};
use super::stop::{self, SHUTDOWN};
use crate::engine::{ContainerFacts, ContainerState, Health, KILLED};

/// Decides the next step of a task.
pub(super) fn step(input: &StepInput<'_>) -> StepResult {
    match input.goal {
        Goal::Vanish => StepResult::only(stop::vanish(input)),
        Goal::Stop { .. } if !input.status.state.is_terminal() => stop::stop(input),
        Goal::Prepare | Goal::Run { .. } | Goal::Stop { .. } => run(input),
    }
}

fn run(input: &StepInput<'_>) -> StepResult {
    if let Some(status) = refreshed_status(input) {
        return StepResult::to(status);
    }
    let next = |state, message| StepResult::to(advance(input, state, message));
    match input.status.state {
        TaskState::New | TaskState::Pending | TaskState::Assigned => {
            next(TaskState::Accepted, "accepted")
        }
        TaskState::Accepted => next(TaskState::Preparing, "preparing"),
        TaskState::Preparing => preparing(input),
        TaskState::Ready => ready(input),
        TaskState::Starting => starting(input),
        TaskState::Running => running(input),
        TaskState::Complete
        | TaskState::Shutdown
        | TaskState::Failed
        | TaskState::Rejected
        | TaskState::Remove
        | TaskState::Orphaned => StepResult::only(ended(input)),
    }
}

/// Completes the preparation. A restarted daemon prepares again: this does no harm, and returns the
/// gateway address.
fn preparing(input: &StepInput<'_>) -> StepResult {
    let Some(prepared) = input.prepared else { return StepResult::only(Action::Prepare) };
    let mut status = advance(input, TaskState::Ready, "prepared");
    status.gateway = prepared.gateway;
    status.image_digest.clone_from(&prepared.image_digest);
    StepResult::to(status)
}

fn ready(input: &StepInput<'_>) -> StepResult {
    match (input.container.map(|container| &container.state), input.goal) {
        (None | Some(ContainerState::Dead), _) => StepResult::to(failed(input, KILLED, "")),
        (Some(ContainerState::Created), Goal::Prepare) => StepResult::only(Action::Rest),
        (Some(_), _) => StepResult::to(advance(input, TaskState::Starting, "starting")),
    }
}

fn starting(input: &StepInput<'_>) -> StepResult {
    let Some(container) = input.container else {
        return StepResult::to(failed(input, KILLED, ""));
    };
    match &container.state {
        // After a reboot the container exists, but the in-memory files to mount do not.
        ContainerState::Created if input.prepared.is_none() => StepResult::only(Action::Prepare),
        ContainerState::Created => {
            StepResult::only(Action::Start { container: container.id.clone() })
        }
        ContainerState::Running { health: Health::Unhealthy, .. } => stop_unhealthy(container),
        ContainerState::Running { health: Health::Starting, .. } => StepResult::only(Action::Rest),
        ContainerState::Running { health: Health::Unchecked, pid } if !input.listens => {
            StepResult::only(Action::AwaitListening { pid: *pid })
        }
        ContainerState::Running { health: Health::Unchecked | Health::Healthy, pid } => {
            let mut status = advance(input, TaskState::Running, "started");
            // The ports were reserved when the container was connected, otherwise the start would
            // have failed.
            status.ports = input.host_ports.to_vec();
            status.container = Some(ContainerStatus {
                container_id: container.id.clone(),
                pid: *pid,
                exit_code: 0,
            });
            StepResult::to(status)
        }
        ContainerState::Exited { .. } | ContainerState::Dead => exited(input, container),
    }
}

fn running(input: &StepInput<'_>) -> StepResult {
    let Some(container) = input.container else {
        return StepResult::to(failed(input, KILLED, ""));
    };
    let status = input.status;
    match &container.state {
        ContainerState::Running { health, .. }
            if *health == Health::Unhealthy || status.is_unhealthy() =>
        {
            unhealthy(input, container)
        }
        ContainerState::Running { .. } => StepResult::only(Action::Rest),
        ContainerState::Created | ContainerState::Exited { .. } | ContainerState::Dead => {
            exited(input, container)
        }
    }
}

/// Returns the status updated from a running container, or `None` if unchanged.
///
/// The pid tells log readers that the container has started, and is used to check
/// [`engine_away_status`] tasks.
fn refreshed_status(input: &StepInput<'_>) -> Option<TaskStatus> {
    let status = input.status;
    let runs = input.container.is_some_and(is_running);
    let matters = matches!(status.state, TaskState::Starting | TaskState::Running);
    if !runs || !matters || status.is_unhealthy() {
        return None;
    }
    let container = container_status(input, input.container);
    let err = status.err.clone().filter(|_| !status.is_engine_away());
    let is_unchecked = |it: &ContainerFacts| {
        matches!(it.state, ContainerState::Running { health: Health::Unchecked, .. })
    };
    let lacks_listener =
        status.state == TaskState::Starting && input.container.is_some_and(is_unchecked);
    let reason = lacks_listener.then_some(TaskReason::AwaitsListener);
    let shown = TaskStatus { err, reason, container, ..status.clone() };
    (shown != *status).then_some(shown)
}

/// Reports an unhealthy task first, so that no node sends new flows while the container stops.
fn unhealthy(input: &StepInput<'_>, container: &ContainerFacts) -> StepResult {
    if !input.status.is_unhealthy() {
        return StepResult::to(
            input.status.with_error(TaskReason::Unhealthy, TaskStatus::UNHEALTHY),
        );
    }
    match stop::withdrawal_left(input) {
        Some(at_most) => StepResult::only(Action::AwaitWithdrawal { at_most }),
        None => stop_unhealthy(container),
    }
}

fn stop_unhealthy(container: &ContainerFacts) -> StepResult {
    StepResult::only(Action::StopUnhealthy { container: container.id.clone() })
}

/// Handles a container that ended: by itself, because unhealthy, or together with the engine.
fn exited(input: &StepInput<'_>, container: &ContainerFacts) -> StepResult {
    if input.has_engine_stopped && !input.status.is_unhealthy() {
        return StepResult::to(interrupted(input.status, input.now));
    }
    let ContainerState::Exited { code, error, health } = &container.state else {
        return StepResult::to(failed(input, KILLED, ""));
    };
    let unhealthy = input.unhealthy || input.status.is_unhealthy();
    let status = if unhealthy || *health == Health::Unhealthy {
        // A clean exit after the stop signal must not look like success.
        let code = if *code == 0 { KILLED } else { *code };
        failed(input, code, TaskStatus::UNHEALTHY)
    } else if *code == 0 && error.is_empty() {
        let mut status = advance(input, TaskState::Complete, "finished");
        status.container = container_status(input, Some(container));
        status
    } else {
        failed(input, *code, error)
    };
    StepResult::to(status)
}

/// Cleans up after an ended task: stops the container, releases the addresses. The container itself
/// stays.
fn ended(input: &StepInput<'_>) -> Action {
    match input.container {
        Some(container) if is_running(container) => {
            Action::Stop { container: container.id.clone() }
        }
        _ if input.released => Action::Rest,
        _ => Action::Release,
    }
}

/// Returns the status of a failed task. The message is kept from the previous state, as in Docker.
fn failed(input: &StepInput<'_>, code: i64, cause: &str) -> TaskStatus {
    let text = match cause {
        "" => format!("task: non-zero exit ({code})"),
        cause => format!("task: non-zero exit ({code}): {cause}"),
    };
    let mut status = advance(input, TaskState::Failed, &input.status.message);
    status.err = Some(clipped(&text));
    if let Some(container) = &mut status.container {
        container.exit_code = code;
    }
    status
}

/// Returns the status of a task whose container is out of sight because the engine is unavailable,
/// or `None` if unchanged.
///
/// An engine that stops ends its containers, many of them with exit code 0. So the status records
/// the absence until the engine shows the container again.
pub(super) fn engine_away_status(status: &TaskStatus) -> Option<TaskStatus> {
    let runs = matches!(status.state, TaskState::Starting | TaskState::Running);
    let known = status.is_engine_away() || status.is_unhealthy();
    (runs && !known).then(|| status.with_error(TaskReason::EngineAway, TaskStatus::ENGINE_AWAY))
}

/// Returns the status of a task whose container has ended while the engine is away.
pub(super) fn ended_while_engine_away(
    status: &TaskStatus,
    now: Timestamp,
    goal: Goal,
) -> TaskStatus {
    let ended = interrupted(status, now);
    if !goal.is_end() {
        return ended;
    }
    TaskStatus {
        state: TaskState::Shutdown,
        message: SHUTDOWN.to_owned(),
        err: None,
        reason: None,
        ..ended
    }
}

/// Returns the status of a task whose process has ended by itself, while only the absent engine knows the exit code.
pub(super) fn awaiting_exit_code(status: &TaskStatus) -> TaskStatus {
    let container =
        status.container.clone().map(|container| ContainerStatus { pid: 0, ..container });
    TaskStatus { container, ..status.clone() }
}

/// Returns the status of a task that ended with its engine; the exit code says nothing about the
/// program.
fn interrupted(status: &TaskStatus, now: Timestamp) -> TaskStatus {
    TaskStatus {
        timestamp: now,
        state: TaskState::Failed,
        err: Some(TaskStatus::INTERRUPTED.to_owned()),
        reason: Some(TaskReason::Interrupted),
        gateway: None,
        ports: Vec::new(),
        ..status.clone()
    }
}

/// Returns the status of a task whose preparation or start can never succeed.
pub(super) fn refused(status: &TaskStatus, now: Timestamp, text: &str) -> TaskStatus {
    let (state, err) = if status.state < TaskState::Starting {
        (TaskState::Rejected, text.to_owned())
    } else {
        (TaskState::Failed, format!("starting container failed: {text}"))
    };
    TaskStatus {
        timestamp: now,
        state,
        err: Some(clipped(&err)),
        reason: None,
        gateway: None,
        ports: Vec::new(),
        ..status.clone()
    }
}

/// Returns the status with the reason why the task has to wait, or `None` if unchanged.
///
/// Running tasks are not changed here; see [`engine_away_status`].
pub(super) fn hindered(status: &TaskStatus, now: Timestamp, text: &str) -> Option<TaskStatus> {
    let err = Some(clipped(text));
    let is_known = status.err == err || status.is_engine_away();
    if status.state >= TaskState::Running || is_known {
        return None;
    }
    let hindered = TaskStatus { err, reason: None, ..status.clone() };
    // Managers expect `Accepted` as the first state from an agent.
    Some(if status.state < TaskState::Accepted {
        let message = "accepted".to_owned();
        TaskStatus { state: TaskState::Accepted, message, timestamp: now, ..hindered }
    } else {
        hindered
    })
}

/// Limits the length of an error: engines may answer with pages of text.
fn clipped(text: &str) -> String {
    text.trim().chars().take(TASK_ERROR_LENGTH_MAX).collect()
}

#[cfg(test)]
#[path = "step_tests.rs"]
mod tests;
