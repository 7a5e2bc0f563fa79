//! Pure: reason codes beside the messages of tasks and nodes. Decisions read the code, people the message.

use serde::Deserialize;

/// Reason for the status of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TaskReason {
    /// The task's node no longer meets its constraints or reservations.
    Enforced,
    /// The container was ended by the stop of its engine or host.
    Interrupted,
    /// The container is out of sight, because the engine is unavailable.
    EngineAway,
    /// The container has failed its health check.
    Unhealthy,
    /// The container runs without a health check, and does not listen on a published port yet.
    AwaitsListener,
    /// The node lacks the image, and cannot pull it.
    ImageUnavailable,
    /// Every node refuses the task.
    NoSuitableNode,
    /// The node with the task's volume refuses the task.
    WaitsForVolume,
    /// Several nodes have a copy of the task's volume, and the newest copy is unknown.
    AmbiguousVolume,
    /// A service in the label `swarmnet.after` is not ready.
    WaitsForService,
    /// A job in the label `swarmnet.after` has failed, or has not completed in time.
    AwaitedJobFailed,
    /// The managers have given the task up, because its node did not answer.
    NodeLost,
}

/// Reason why a node is not ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NodeReason {
    /// The node has left the swarm.
    Left,
    /// The node has yet to move over from Docker Swarm. The node is never taken for down, because
    /// its containers may still run there, beside the volumes of its tasks.
    Moving,
    /// The swarm has moved over from Docker Swarm without the node.
    LeftOut,
    /// The node's heartbeats are missing, but its tasks may still be reached.
    Overdue,
    /// The node's heartbeats are missing, and its BPF programs answer no probe either.
    Silent,
    /// The tables come from a backup, and the node has had no session since.
    Restored,
    /// The node was ready under the previous leader, and has had no session with this one.
    Awaited,
}

impl NodeReason {
    pub fn message(self) -> &'static str {
        match self {
            Self::Left => "node left the swarm",
            Self::Moving => "it has not moved over from Docker Swarm yet",
            Self::LeftOut => "it was left out of the move from Docker Swarm",
            Self::Overdue => "its daemon sends no heartbeats",
            Self::Silent => "it answers neither by heartbeats nor on the data path",
            Self::Restored => "it has not reported since the restore",
            Self::Awaited => "Node moved to \"unknown\" state due to leadership change in cluster",
        }
    }
}
