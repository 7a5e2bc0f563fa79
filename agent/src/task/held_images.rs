//! Removes the second names that `task_images.rs` gives to images, once no container and no version of a service needs
//! them. The engine deletes an image with its last name. Also restores the names that a prune takes from images in use.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use swarmnet_model::service::image_name::{held_digest, is_held};
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

use super::image_cleanup::{CheckError, IMAGES_PER_CHECK, ImageCleanupConfig, named_images};
use crate::engine::EngineError;
use crate::engine::image_store::{ImageEvent, ImageStore};
use crate::managers::KnownManagers;
use crate::managers::received_view::ReceivedView;

#[derive(Clone)]
pub(crate) struct HeldImages {
    store: ImageStore,
    period: Duration,
}

impl HeldImages {
    pub(crate) fn new(config: &ImageCleanupConfig) -> Self {
        Self { store: config.store.clone(), period: config.check_period() }
    }

    /// Removes names until cancelled. Has no timer while containers use all held images.
    pub(crate) async fn run(
        self,
        views: watch::Receiver<ReceivedView>,
        managers: Arc<KnownManagers>,
        stop: CancellationToken,
    ) {
        tokio::select! {
            () = self.follow(views, &managers) => {}
            () = self.protect() => {}
            () = stop.cancelled() => {}
        }
    }

    /// Removes all names, for a node that leaves its swarm.
    pub(crate) async fn release_all(&self) {
        match self.store.held().await {
            Ok(held) => self.release(held.keys()).await,
            Err(error) => {
                warn!(%error, "cannot list the images that were held for a rollback; remove the names that contain swarmnet.invalid/held with `docker rmi NAME`")
            }
        }
    }

    async fn protect(&self) {
        loop {
            if let Err(error) = self.store.rename_held().await {
                debug!(%error, "failed to rename the held images");
            } else if let Err(error) = self.store.events("untag", |event| self.restore(event)).await
            {
                debug!(%error, "failed to watch the names of held images");
            }
            sleep(self.period).await;
        }
    }

    /// Restores a held name of an image in use, which the next build would otherwise delete from containerd's store.
    /// Never acts on the classic store, where a name that returns during a prune would cost the user's tag.
    async fn restore(&self, event: ImageEvent) -> Result<(), EngineError> {
        if !is_held(&event.name) || !self.store.used().await?.contains(&event.image) {
            return Ok(());
        }
        match self.store.tag(&event.image, &event.name).await {
            // The name was the image's last.
            Err(EngineError::Missing { .. }) => Ok(()),
            result => result,
        }
    }

    async fn follow(&self, mut views: watch::Receiver<ReceivedView>, managers: &KnownManagers) {
        let mut unused_before = BTreeSet::new();
        loop {
            views.mark_unchanged();
            sleep(self.period).await;
            match self.check(&unused_before, managers).await {
                Ok(unused) => unused_before = unused,
                Err(error) => {
                    debug!(%error, "failed to check the held images");
                    continue;
                }
            }
            if unused_before.is_empty() && views.changed().await.is_err() {
                return;
            }
        }
    }

    /// Returns the names of the images that no container uses. Removes those that no service needs, if they were
    /// unused at the last check, too: a new name precedes its container.
    async fn check(
        &self,
        unused_before: &BTreeSet<String>,
        managers: &KnownManagers,
    ) -> Result<BTreeSet<String>, CheckError> {
        let mut held = self.store.held().await?;
        if !held.is_empty() {
            let used = self.store.used().await?;
            held.retain(|_, id| !used.contains(id));
        }
        let unused: BTreeSet<String> = held.into_keys().collect();
        let due: Vec<&String> = unused.intersection(unused_before).collect();
        for names in due.chunks(IMAGES_PER_CHECK) {
            let digests = names.iter().filter_map(|name| held_digest(name)).collect();
            let needed = named_images(managers, digests).await?;
            let is_free =
                |name: &&String| held_digest(name).is_some_and(|digest| !needed.contains(&digest));
            let free: Vec<&String> = names.iter().copied().filter(is_free).collect();
            self.release(free).await;
        }
        Ok(unused)
    }

    async fn release(&self, names: impl IntoIterator<Item = &String>) {
        for name in names {
            match self.store.remove(name).await {
                Ok(()) => info!(name, "image released: no rollback needs it"),
                Err(error @ (EngineError::Conflict { .. } | EngineError::Missing { .. })) => {
                    debug!(name, %error, "image not released");
                }
                Err(error) => {
                    warn!(name, %error, "cannot remove the second name of an image; to free its space, run `docker rmi NAME`")
                }
            }
        }
    }
}
