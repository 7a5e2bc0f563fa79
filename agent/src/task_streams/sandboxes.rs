//! Network namespaces of running tasks, on any kind of network.

use std::fs::File;
use std::sync::Arc;

use swarmnet_model::limits::TASK_STREAMS_PER_NODE_MAX;
use swarmnet_model::{CallError, Code, TaskId, TaskState};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

use crate::engine::{ContainerState, Engine};
use crate::managers::received_view::ReceivedView;
use crate::managers::task_reports::Reporter;

#[derive(Clone)]
pub(super) struct Sandboxes {
    pub(super) hostname: String,
    pub(super) engine: Arc<dyn Engine>,
    pub(super) reporter: Arc<Reporter>,
    pub(super) views: watch::Receiver<ReceivedView>,
    pub(super) places: Arc<Semaphore>,
}

/// Namespace of a task, with the right to one socket there.
pub(super) struct Sandbox {
    pub(super) netns: File,
    pub(super) place: OwnedSemaphorePermit,
}

impl Sandboxes {
    /// Returns the container of a task that starts or runs.
    pub(super) fn container(&self, task: &TaskId) -> Option<String> {
        let status = self
            .reporter
            .status(task)
            .filter(|status| matches!(status.state, TaskState::Starting | TaskState::Running));
        Some(status?.container?.container_id)
    }

    /// Returns `None` unless the container runs. The engine is asked, because a remembered pid may be reused.
    pub(super) async fn open(&self, task: &TaskId) -> Result<Option<Sandbox>, CallError> {
        let refusal = |why: String| {
            CallError::api(Code::FailedPrecondition, format!("node {}: {why}", self.hostname))
        };
        let place = Arc::clone(&self.places).try_acquire_owned().map_err(|_| {
            refusal(format!(
                "{TASK_STREAMS_PER_NODE_MAX} connections and captures are already open"
            ))
        })?;
        let Some(id) = self.container(task) else { return Ok(None) };
        let container =
            self.engine.container(&id).await.map_err(|error| refusal(error.to_string()))?;
        let Some(ContainerState::Running { pid, .. }) = container.map(|container| container.state)
        else {
            return Ok(None);
        };
        match File::open(format!("/proc/{pid}/ns/net")) {
            Ok(netns) => Ok(Some(Sandbox { netns, place })),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(refusal(format!("the task's network namespace: {error}"))),
        }
    }
}
