//! Pure: the state of a task, and the desired state.
//!
//! ```text
//!   state        written by   how a task gets there
//!
//!   New          manager      the orchestrator has created the task
//!    ▼
//!   Pending      manager      the allocator has assigned the addresses
//!    ▼
//!   Assigned     manager      the scheduler has chosen the node
//!    ▼
//!   Accepted     agent        the node has received the task
//!    ▼
//!   Preparing    agent        the agent pulls the image, creates networks and container
//!    ▼
//!   Ready        agent        the container exists; waits here while the desired state is `Ready`
//!    ▼
//!   Starting     agent        the agent starts the container and waits until it can serve
//!    ▼
//!   Running      agent        healthy; without a health check: serves its published ports
//!    ▼
//!   an end:      written by   how a task gets there, and from which states
//!
//!   Complete     agent        Starting, Running: the program has exited with code 0
//!   Shutdown     agent        Assigned to Running: stopped, as the desired state says
//!                manager      New, Pending: no longer wanted before a node was chosen
//!   Failed       agent        Ready to Running: the start failed, the program exited with an error,
//!                             or the container was unhealthy, lost, or ended with its engine
//!   Rejected     agent        Accepted to Ready: the node cannot prepare the task
//!                manager      replaces the agent's end of a task that the enforcer has stopped
//!   Remove       nobody       only a desired state; the word exists in Docker's API
//!   Orphaned     manager      Assigned to Running: the node was removed, or down for 24 h
//! ```

use serde::{Deserialize, Serialize};

/// State of a task. Ordered: a task only ever moves to a greater state.
///
/// The drawing at the top of this file shows the way from state to state, and the writer of each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TaskState {
    /// Created by the orchestrator, without addresses.
    New,
    /// Has addresses from the allocator, waits for a node.
    Pending,
    /// Has a node from the scheduler. The last state on the way up that managers write.
    Assigned,
    /// Received by the agent of the node.
    Accepted,
    /// The agent pulls the image and creates networks and container.
    Preparing,
    /// The container exists. The agent starts the container unless the desired state is `Ready`.
    Ready,
    /// The container starts: the agent waits for the health check, or for the published ports.
    Starting,
    /// The container runs and can serve.
    Running,
    /// The program has exited with code 0.
    Complete,
    /// Stopped because the desired state says so, or no longer wanted before a node was chosen.
    Shutdown,
    /// The start failed, or the program or container ended with an error.
    Failed,
    /// The node could not prepare the task, or no longer meets its constraints or reservations.
    Rejected,
    /// Never reported or stored: removal is only a desired state. Docker's API has the word.
    Remove,
    /// The node was removed, or down for `defaults::ORPHAN_AFTER`; no agent reports the end.
    Orphaned,
}

impl TaskState {
    pub const ALL: [Self; 14] = [
        Self::New,
        Self::Pending,
        Self::Assigned,
        Self::Accepted,
        Self::Preparing,
        Self::Ready,
        Self::Starting,
        Self::Running,
        Self::Complete,
        Self::Shutdown,
        Self::Failed,
        Self::Rejected,
        Self::Remove,
        Self::Orphaned,
    ];

    /// Returns the word in Docker's API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::New => "new",
            Self::Pending => "pending",
            Self::Assigned => "assigned",
            Self::Accepted => "accepted",
            Self::Preparing => "preparing",
            Self::Ready => "ready",
            Self::Starting => "starting",
            Self::Running => "running",
            Self::Complete => "complete",
            Self::Shutdown => "shutdown",
            Self::Failed => "failed",
            Self::Rejected => "rejected",
            Self::Remove => "remove",
            Self::Orphaned => "orphaned",
        }
    }

    /// True if the task has ended: no part of the task can run any more.
    pub fn is_terminal(self) -> bool {
        self > Self::Running
    }
}

/// Desired state of a task: how far the task should go. Ordered; written by managers only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DesiredState {
    Ready,
    Running,
    Complete,
    Shutdown,
    Remove,
}

impl DesiredState {
    /// Returns the word in Docker's API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Ready => "ready",
            Self::Running => "running",
            Self::Complete => "complete",
            Self::Shutdown => "shutdown",
            Self::Remove => "remove",
        }
    }

    /// True if the task is meant to stop.
    pub fn is_terminal(self) -> bool {
        self >= Self::Shutdown
    }
}
