//! Creates the containers of tasks, one at a time per volume.
//!
//! While creating a container, the engine copies files of the image into new volumes, which takes
//! minutes on slow disks and continues after the caller has gone. A second container created
//! meanwhile would find a volume that is not empty, and run with part of the files. So containers
//! with a common volume are created in turn, even if the first is no longer wanted.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use swarmnet_model::TaskId;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::blocker::Blocker;
use crate::engine::volumes::fillable;
use crate::engine::{ContainerRequest, Engine, EngineError};

/// Time to wait for a volume before the task reports the reason.
const VOLUME_WAIT: Duration = Duration::from_secs(10);

/// Creates containers.
pub(super) struct ContainerCreator {
    engine: Arc<dyn Engine>,
    /// Volumes of the containers that are being created.
    filling: watch::Sender<BTreeSet<String>>,
    calls: Mutex<JoinSet<()>>,
}

/// Exclusive right to create containers with some volumes, returned when dropped.
struct VolumeClaim {
    filling: watch::Sender<BTreeSet<String>>,
    volumes: BTreeSet<String>,
}

impl Drop for VolumeClaim {
    fn drop(&mut self) {
        self.filling.send_modify(|filling| filling.retain(|name| !self.volumes.contains(name)));
    }
}

impl ContainerCreator {
    pub(super) fn new(engine: Arc<dyn Engine>) -> Self {
        Self { engine, filling: watch::Sender::default(), calls: Mutex::default() }
    }

    /// Creates the container of a task, or finds the container of an earlier attempt; returns the
    /// id.
    ///
    /// Dropping the future does not end the call: the container is found by its label later.
    ///
    /// # Errors
    /// Errors of the engine, and `VolumeNotFilled` or `Unfinished` while the engine is busy with an
    /// earlier call.
    pub(super) async fn create(
        &self,
        task: &TaskId,
        request: &ContainerRequest,
    ) -> Result<String, Blocker> {
        let claim = timeout(VOLUME_WAIT, self.claim(fillable(request))).await;
        let claim = claim.map_err(|_| Blocker::VolumeNotFilled)?;
        let (engine, task, request) = (Arc::clone(&self.engine), task.clone(), request.clone());
        let (tell, made) = oneshot::channel();
        self.spawn(async move {
            let outcome = make(engine.as_ref(), &task, &request).await;
            drop(claim);
            // The receiver is dropped if the task is no longer wanted.
            let _ = tell.send(outcome);
        });
        made.await.expect("a call that ends has sent its outcome")
    }

    fn spawn(&self, call: impl Future<Output = ()> + Send + 'static) {
        let mut calls = self.calls.lock().unwrap_or_else(PoisonError::into_inner);
        while calls.try_join_next().is_some() {}
        calls.spawn(call);
    }

    async fn claim(&self, volumes: BTreeSet<String>) -> VolumeClaim {
        let mut changes = self.filling.subscribe();
        loop {
            let is_free = self.filling.send_if_modified(|filling| {
                let is_free = filling.is_disjoint(&volumes);
                if is_free {
                    filling.extend(volumes.iter().cloned());
                }
                is_free
            });
            if is_free {
                return VolumeClaim { filling: self.filling.clone(), volumes };
            }
            changes.changed().await.expect("the sender is ours");
        }
    }
}

async fn make(
    engine: &dyn Engine,
    task: &TaskId,
    request: &ContainerRequest,
) -> Result<String, Blocker> {
    let conflict = match engine.create_container(request).await {
        Ok(id) => return Ok(id),
        Err(EngineError::Conflict { message }) => message,
        Err(error) => return Err(error.into()),
    };
    match engine.container(&request.name).await? {
        // An earlier attempt created the container, but the answer was lost.
        Some(known) if known.task_id.as_ref() == Some(task) => Ok(known.id),
        // The engine reserves the name before creating the container. Other conflicts concern
        // volumes.
        None if conflict.contains(&request.name) => Err(Blocker::Unfinished),
        _ => Err(EngineError::Conflict { message: conflict }.into()),
    }
}
