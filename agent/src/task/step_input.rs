//! Pure: input and result of a task's step.

use std::net::Ipv4Addr;
use std::time::Duration;

use swarmnet_model::view::AssignedTask;
use swarmnet_model::{
    ContainerStatus, DesiredState, PublishedPort, TaskState, TaskStatus, Timestamp,
};

use crate::engine::{ContainerFacts, ContainerState};

/// Goal that the managers set for a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Goal {
    /// Prepare the task without starting it.
    Prepare,
    /// Run the task. `withdrawn` is true if the task was reported as unhealthy and no node sends
    /// new flows.
    Run { withdrawn: bool },
    /// Stop the task. `withdrawn` is true if no node sends new flows any more.
    Stop { withdrawn: bool },
    /// Stop and remove the container: the task is no longer assigned.
    Vanish,
}

impl Goal {
    /// Returns the goal of an assignment; `Vanish` without an assignment.
    pub(super) fn of(assigned: Option<&AssignedTask>) -> Self {
        let Some(assigned) = assigned else { return Self::Vanish };
        match assigned.task.desired_state {
            DesiredState::Ready => Self::Prepare,
            DesiredState::Running | DesiredState::Complete => {
                Self::Run { withdrawn: assigned.withdrawn }
            }
            DesiredState::Shutdown | DesiredState::Remove => {
                Self::Stop { withdrawn: assigned.withdrawn }
            }
        }
    }

    /// True if the task should not run any more.
    pub(super) fn is_end(self) -> bool {
        match self {
            Self::Prepare | Self::Run { .. } => false,
            Self::Stop { .. } | Self::Vanish => true,
        }
    }
}

/// Result of preparing a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PreparedTask {
    pub(super) gateway: Option<Ipv4Addr>,
    pub(super) image_digest: Option<String>,
}

/// Input of a step.
#[derive(Clone, Debug)]
pub(super) struct StepInput<'a> {
    pub(super) goal: Goal,
    pub(super) status: &'a TaskStatus,
    /// `None` if the engine has no container of the task.
    pub(super) container: Option<&'a ContainerFacts>,
    /// `None` until this process has prepared the task.
    pub(super) prepared: Option<&'a PreparedTask>,
    /// Host ports of the task, reported while the task runs.
    pub(super) host_ports: &'a [PublishedPort],
    /// The program listens on a published port, or the time limit for that is over.
    pub(super) listens: bool,
    /// The container was stopped because its health check failed.
    pub(super) unhealthy: bool,
    /// The engine may have ended the container when it stopped, so the exit code says nothing about the program.
    pub(super) has_engine_stopped: bool,
    /// The data plane has released the task's addresses.
    pub(super) released: bool,
    /// Time since the task was asked to end, or the container was reported as unhealthy.
    pub(super) waited: Duration,
    /// As [`AssignedTask::stop_delay`].
    pub(super) stop_delay: Duration,
    pub(super) now: Timestamp,
}

/// Next action of a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// Wait for an event.
    Rest,
    /// Step again: only the status has changed.
    Again,
    /// Create networks and container, pull the image.
    Prepare,
    Start {
        container: String,
    },
    /// Step again when the program listens on a published port, or the time limit is over.
    AwaitListening {
        pid: i64,
    },
    /// Stop the container because the health check failed.
    StopUnhealthy {
        container: String,
    },
    /// Step again after this time, or when all nodes know of the withdrawal.
    AwaitWithdrawal {
        at_most: Duration,
    },
    /// Stop the container: stop signal, grace period, kill.
    Stop {
        container: String,
    },
    /// Tell the data plane that the task's addresses are free.
    Release,
    Remove {
        container: String,
    },
    /// Remove the task's entry: no container is left.
    Forget,
}

/// Result of a step.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct StepResult {
    /// New status; `None` if unchanged.
    pub(super) status: Option<TaskStatus>,
    pub(super) action: Action,
}

impl StepResult {
    pub(super) fn only(action: Action) -> Self {
        Self { status: None, action }
    }

    pub(super) fn to(status: TaskStatus) -> Self {
        Self { status: Some(status), action: Action::Again }
    }
}

pub(super) fn is_running(container: &ContainerFacts) -> bool {
    matches!(container.state, ContainerState::Running { .. })
}

/// Returns the status with a new state and without an error.
pub(super) fn advance(input: &StepInput<'_>, state: TaskState, message: &str) -> TaskStatus {
    let over = state.is_terminal();
    TaskStatus {
        timestamp: input.now,
        state,
        message: message.to_owned(),
        err: None,
        reason: None,
        image_digest: input.status.image_digest.clone(),
        container: container_status(input, input.container),
        gateway: input.status.gateway.filter(|_| !over),
        ports: if over { Vec::new() } else { input.status.ports.clone() },
    }
}

pub(super) fn container_status(
    input: &StepInput<'_>,
    container: Option<&ContainerFacts>,
) -> Option<ContainerStatus> {
    let known = input.status.container.clone();
    let Some(container) = container else { return known };
    let (pid, exit_code) = match &container.state {
        ContainerState::Running { pid, .. } => (*pid, 0),
        ContainerState::Exited { code, .. } => (0, *code),
        ContainerState::Created | ContainerState::Dead => (0, 0),
    };
    Some(ContainerStatus { container_id: container.id.clone(), pid, exit_code })
}
