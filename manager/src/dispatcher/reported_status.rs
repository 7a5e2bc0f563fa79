//! Pure: the part of a task's status that the managers accept from a node.

use std::mem;

use swarmnet_model::limits::{PORTS_PER_SERVICE_MAX, TASK_ERROR_LENGTH_MAX};
use swarmnet_model::{TaskReason, TaskState, TaskStatus, compat};

/// Returns the status within its bounds, as every manager will read it from the log.
pub(super) fn accept(mut status: TaskStatus) -> TaskStatus {
    status.err = status.err.map(shortened);
    // The reason is stored in the texts, so a cut can change it.
    status.message =
        compat::fold_task_reason(&shortened(status.message), status.err.as_deref(), status.reason);
    compat::unfold_task_reason(&mut status);
    status.ports.truncate(PORTS_PER_SERVICE_MAX);
    if let Some(container) = &mut status.container {
        container.container_id = shortened(mem::take(&mut container.container_id));
    }
    status
}

/// Keeps the reason why the managers have given a task up, which its returning node does not know.
pub(super) fn keep_loss(status: TaskStatus, stored: &TaskStatus) -> TaskStatus {
    if stored.reason != Some(TaskReason::NodeLost) || status.state == TaskState::Complete {
        return status;
    }
    TaskStatus { err: stored.err.clone(), reason: stored.reason, ..status }
}

fn shortened(text: String) -> String {
    text.chars().take(TASK_ERROR_LENGTH_MAX).collect()
}

#[cfg(test)]
mod tests {
    use swarmnet_model::Timestamp;

    use super::*;

    #[test]
    fn a_shortened_status_equals_its_stored_form() {
        let message = format!("{:x>TASK_ERROR_LENGTH_MAX$} and more", " [enforced]");
        let accepted = accept(TaskStatus::new(Timestamp::UNSET, TaskState::Running, &message));
        let stored = serde_json::to_vec(&accepted).unwrap();
        assert_eq!(serde_json::from_slice::<TaskStatus>(&stored).unwrap(), accepted);
    }
}
