//! Checks that a task could start on this node, before a volume move stops it elsewhere.
//!
//! The scheduler has already checked constraints, resources, ports, plugins and devices.

use std::sync::Arc;

use swarmnet_model::NodeId;
use swarmnet_model::rules::local_volumes::host_path;
use swarmnet_model::task::container::MountKind;
use swarmnet_model::template::{TemplateContext, expand};
use swarmnet_model::volume_move::TaskCheck;

use super::image_cleanup::ImageCleanup;
use super::images::Logins;
use super::task_images::{ImageError, TaskImages};
use crate::engine::{Engine, EngineError, EngineFacts};

#[derive(Debug, thiserror::Error)]
pub enum PreflightError {
    #[error("the Docker Engine does not answer")]
    NoEngine,
    #[error(
        "its engine maps root to {}:{}, and that of the source to {}:{}, so the task could not read its files: \
         give both engines the same userns-remap range", .own.0, .own.1, .other.0, .other.1
    )]
    UserNamespace { own: (u32, u32), other: (u32, u32) },
    #[error("the bind source {path} does not exist there: copy it first")]
    BindSource { path: String },
    #[error(
        "image {image} cannot be pulled there ({error}): push it to a registry, or load it on that node"
    )]
    Image { image: String, error: EngineError },
    #[error(transparent)]
    Content(ImageError),
}

pub struct Preflight {
    pub(crate) engine: Arc<dyn Engine>,
    pub(crate) facts: Option<EngineFacts>,
    pub(crate) cleanup: Option<Arc<ImageCleanup>>,
    pub(crate) node_id: NodeId,
    pub(crate) hostname: String,
}

impl Preflight {
    /// Returns user and group id of root in this node's containers.
    pub fn root(&self) -> Result<(u32, u32), PreflightError> {
        self.facts.as_ref().map(|facts| facts.root).ok_or(PreflightError::NoEngine)
    }

    pub async fn check(self, check: TaskCheck) -> Result<(), PreflightError> {
        let facts = self.facts.ok_or(PreflightError::NoEngine)?;
        if facts.root != check.root {
            return Err(PreflightError::UserNamespace { own: facts.root, other: check.root });
        }
        let context = TemplateContext {
            task: &check.task,
            node_id: &self.node_id,
            node_hostname: &self.hostname,
            node_os: &facts.os,
            node_architecture: &facts.architecture,
        };
        let container = &check.task.spec.container;
        for mount in &container.mounts {
            let is_created = matches!(mount.kind, MountKind::Bind { create_mountpoint: true, .. });
            let Some(path) = host_path(mount).filter(|_| !is_created) else { continue };
            let path = expand(path, &context).unwrap_or_else(|_| path.to_owned());
            if matches!(tokio::fs::try_exists(&path).await, Ok(false)) {
                return Err(PreflightError::BindSource { path });
            }
        }
        // The pull comes last, because it takes longest.
        if check.pulls {
            let images = TaskImages::new(self.engine, self.cleanup, None);
            let resolved = images.resolve(&context, &Logins::new(check.logins)).await;
            if let Err(ImageError::Engine(error)) = resolved {
                return Err(PreflightError::Image { image: container.image.clone(), error });
            }
            resolved.map_err(PreflightError::Content)?;
        }
        Ok(())
    }
}
