//! Pure: ends a task: first all nodes stop sending new flows, then the container gets the stop
//! signal.

use std::time::Duration;

use swarmnet_model::TaskState;
use swarmnet_model::limits::WITHDRAW_LOCAL_BOUND;

use crate::task::step_input::{Action, Goal, StepInput, StepResult, advance, is_running};

/// Message of a task that was stopped on request.
pub(super) const SHUTDOWN: &str = "shutdown";

/// Returns the next step of a task that should end but stay visible as history.
pub(super) fn stop(input: &StepInput<'_>) -> StepResult {
    match stop_running(input) {
        Some(action) => StepResult::only(action),
        None => StepResult::to(advance(input, TaskState::Shutdown, SHUTDOWN)),
    }
}

/// Returns the next action for a task that is no longer assigned; the container is removed, too.
pub(super) fn vanish(input: &StepInput<'_>) -> Action {
    if let Some(action) = stop_running(input) {
        return action;
    }
    match input.container {
        Some(container) => Action::Remove { container: container.id.clone() },
        None if input.released => Action::Forget,
        None => Action::Release,
    }
}

/// Returns the action that stops a running container; `None` if no container runs.
fn stop_running(input: &StepInput<'_>) -> Option<Action> {
    let container = input.container.filter(|container| is_running(container))?;
    Some(match withdrawal_left(input) {
        Some(at_most) => Action::AwaitWithdrawal { at_most },
        None => Action::Stop { container: container.id.clone() },
    })
}

/// Returns how long to wait for the withdrawal, or `None` if the container may be stopped.
///
/// Only a task that reported `Running` can be a backend. Without a manager the agent cannot learn
/// that all nodes know of the withdrawal, so the wait is limited.
pub(super) fn withdrawal_left(input: &StepInput<'_>) -> Option<Duration> {
    let withdrawn = match input.goal {
        Goal::Run { withdrawn } | Goal::Stop { withdrawn } => withdrawn,
        Goal::Prepare | Goal::Vanish => false,
    };
    let bound = WITHDRAW_LOCAL_BOUND.saturating_add(input.stop_delay);
    let left = bound.checked_sub(input.waited).filter(|left| !left.is_zero());
    left.filter(|_| input.status.state == TaskState::Running && !withdrawn)
}
