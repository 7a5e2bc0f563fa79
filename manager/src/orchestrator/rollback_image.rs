//! Pure: the image that a rollback returns to, if the spec has only a tag. The tag may have moved since.

use swarmnet_model::rules::up_to_date::is_same_but_placement;
use swarmnet_model::{Service, Task, UpdateState};

/// Returns the digest with which the present spec has last run, from a rollback until the next update.
pub(super) fn digest(service: &Service, tasks: &[&Task]) -> Option<String> {
    match service.update_status.as_ref()?.state {
        UpdateState::Updating | UpdateState::Paused | UpdateState::Completed => return None,
        UpdateState::RollbackStarted
        | UpdateState::RollbackPaused
        | UpdateState::RollbackCompleted => {}
    }
    let newest = tasks
        .iter()
        .filter(|task| task.status.image_digest.is_some())
        .filter(|task| is_same_but_placement(&task.spec, &service.spec.task))
        .max_by_key(|task| task.logical_time())?;
    newest.status.image_digest.clone()
}
