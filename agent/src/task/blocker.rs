//! Reasons why a task is not ready yet, or can never be.

use std::time::Duration;

use swarmnet_model::TaskReason;

use super::task_images::ImageError;
use crate::engine::EngineError;
use crate::engine::container::ContainerError;
use crate::files::FilesError;
use crate::wiring::PrepareError;

/// Longest time that a task waits for a temporary error on its node.
///
/// Afterwards the task is rejected, and its replacement may run elsewhere. The scheduler avoids a
/// node after five failures in five minutes, so five such waits must fit into that time, with the
/// restart delay of 5 s.
pub(super) const TIMEOUT: Duration = Duration::from_secs(40);
/// Longest time that a task waits for a container or volume that the engine is still creating:
/// copying the files of a large image to a slow disk.
pub(super) const MAKING_TIMEOUT: Duration = Duration::from_secs(3600);

/// Reason why a task is not ready.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Blocker {
    #[error(transparent)]
    Wiring(#[from] PrepareError),
    #[error(transparent)]
    Container(#[from] ContainerError),
    #[error(transparent)]
    Files(#[from] FilesError),
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// The image is absent, and cannot be obtained.
    #[error(transparent)]
    Image(#[from] ImageError),
    /// Another network, not the agent's, has the name.
    #[error("network with name {name} already exists")]
    ForeignNetwork { name: String },
    /// The engine has reserved the container's name, but not created the container yet.
    #[error("the Docker Engine is still creating the container")]
    Unfinished,
    /// The volume holds only part of the image's files yet.
    #[error("the Docker Engine is still copying the image's files to a volume of the container")]
    VolumeNotFilled,
}

impl Blocker {
    pub(super) fn reason(&self) -> Option<TaskReason> {
        matches!(self, Self::Image(_)).then_some(TaskReason::ImageUnavailable)
    }

    /// Returns how long to retry before the task is rejected; zero if retrying is useless.
    pub(super) fn time_limit(&self) -> Duration {
        let is_temporary = match self {
            Self::Unfinished | Self::VolumeNotFilled => return MAKING_TIMEOUT,
            Self::Wiring(error) => error.is_temporary(),
            Self::Files(error) => error.is_temporary(),
            Self::Engine(error) => error.is_temporary(),
            Self::Image(error) => error.is_temporary(),
            // Rejected at once: the name may be free on another node.
            Self::Container(_) | Self::ForeignNetwork { .. } => false,
        };
        if is_temporary { TIMEOUT } else { Duration::ZERO }
    }
}
