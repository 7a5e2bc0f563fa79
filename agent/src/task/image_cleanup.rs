//! Removes the images that the agent has pulled, when no container uses them and no spec names them.
//!
//! An image has no place for a label, so the pulled images are listed in `agent/pulled-images.json`.
//! If the file is lost, the images stay.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use swarmnet_model::image_name::canonical;
use swarmnet_model::limits::CALL_TIMEOUT;
use swarmnet_model::view::tasks;
use swarmnet_proto::v1;
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

use super::unused_images::{PulledImage, Removal, candidates, removal};
use crate::engine::EngineError;
use crate::engine::image_store::ImageStore;
use crate::managers::received_view::ReceivedView;
use crate::managers::{Client, KnownManagers};
use crate::replace_file::replace_content_synced;

/// Time that an image stays after its last task: a stack may be removed and deployed again.
const GRACE: Duration = Duration::from_secs(20);
/// Time until the next check of an image that had to stay.
const RECHECK: Duration = Duration::from_secs(300);
/// Shortest time between two looks at the view.
const LOOK_PAUSE: Duration = Duration::from_secs(2);
/// Most images in one question to the managers, which must stay a short message.
const IMAGES_PER_CHECK: usize = 16;

/// Error of a check; the images stay until the next one.
#[derive(Debug, thiserror::Error)]
enum CheckError {
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error(transparent)]
    Managers(#[from] tonic::Status),
}

/// Record of the pulled images, and their removal.
pub struct ImageCleanup {
    store: ImageStore,
    file: PathBuf,
    pulled: watch::Sender<BTreeSet<PulledImage>>,
    /// Image that is being removed: a task must not count on it meanwhile.
    removing: watch::Sender<Vec<String>>,
    writing: Mutex<()>,
}

impl ImageCleanup {
    pub(crate) fn open(store: ImageStore, state_dir: &Path) -> Self {
        let file = state_dir.join("agent/pulled-images.json");
        let stored = std::fs::read(&file).ok().and_then(|text| serde_json::from_slice(&text).ok());
        let pulled = watch::Sender::new(stored.unwrap_or_default());
        Self { store, file, pulled, removing: watch::Sender::default(), writing: Mutex::default() }
    }

    /// Waits until the image is not being removed.
    pub(super) async fn settle(&self, image: &str) {
        let reference = canonical(image);
        // The sender lives as long as `self`.
        let _ = self.removing.subscribe().wait_for(|names| !names.contains(&reference)).await;
    }

    /// Notes a pull. A newer image for a tag that the user has brought belongs to the user, too.
    pub(super) async fn note(&self, image: &str, was_absent: bool) {
        let reference = canonical(image);
        if !was_absent && self.pulled.borrow().iter().all(|known| known.reference != reference) {
            return;
        }
        if let Ok(Some(found)) = self.store.inspect(image).await {
            self.edit(|pulled| pulled.insert(PulledImage { reference, id: found.id })).await;
        }
    }

    /// Leaves the images to the user, for a node that leaves its swarm.
    pub(crate) async fn forget_all(&self) {
        self.edit(|pulled| !std::mem::take(pulled).is_empty()).await;
    }

    async fn edit(&self, edit: impl FnOnce(&mut BTreeSet<PulledImage>) -> bool) {
        let _turn = self.writing.lock().await;
        if !self.pulled.send_if_modified(edit) {
            return;
        }
        let (file, pulled) = (self.file.clone(), self.pulled.borrow().clone());
        let write = move || {
            if pulled.is_empty() {
                return std::fs::remove_file(&file);
            }
            file.parent().map_or(Ok(()), std::fs::create_dir_all)?;
            replace_content_synced(&file, &serde_json::to_vec(&pulled)?, 0o600)
        };
        if let Ok(Err(error)) = tokio::task::spawn_blocking(write).await {
            warn!(%error, "list of pulled images not written");
        }
    }

    /// Removes unused images until cancelled. Has no timer while tasks use all pulled images.
    pub(crate) async fn run(
        self: Arc<Self>,
        mut views: watch::Receiver<ReceivedView>,
        managers: Arc<KnownManagers>,
        stop: CancellationToken,
    ) {
        let (mut pulled, mut due) = (self.pulled.subscribe(), BTreeMap::new());
        let work = async {
            loop {
                let now = Instant::now();
                let of_tasks = images_of_tasks(&views.borrow_and_update());
                let time = |image: &PulledImage| {
                    (image.clone(), due.get(image).copied().unwrap_or(now + GRACE))
                };
                due = candidates(&pulled.borrow_and_update(), &of_tasks)
                    .into_iter()
                    .map(time)
                    .collect();
                let ripe = due.iter().filter(|(_, at)| **at <= now).map(|(image, _)| image.clone());
                let ripe: Vec<_> = ripe.take(IMAGES_PER_CHECK).collect();
                if let Err(error) = self.check(&ripe, &views, &managers).await {
                    debug!(%error, "images not checked");
                }
                due.extend(ripe.into_iter().map(|image| (image, now + RECHECK)));
                let (next, has_images) = (due.values().min().copied(), !pulled.borrow().is_empty());
                tokio::select! {
                    changed = views.changed(), if has_images => if changed.is_err() { return },
                    _ = pulled.changed() => {}
                    () = sleep_until(next.unwrap_or(now)), if next.is_some() => {}
                }
                sleep(LOOK_PAUSE).await;
            }
        };
        stop.run_until_cancelled(work).await;
    }

    /// Removes the images that no container uses and no spec names.
    async fn check(
        &self,
        images: &[PulledImage],
        views: &watch::Receiver<ReceivedView>,
        managers: &KnownManagers,
    ) -> Result<(), CheckError> {
        let removals = self.unused(images).await?;
        if removals.is_empty() {
            return Ok(());
        }
        let references: Vec<_> = removals.iter().flat_map(|(_, it)| it.names.clone()).collect();
        let ask = |mut client: Client| {
            let request = v1::Images { references: references.clone() };
            async move { client.named_images(request).await }
        };
        let named = managers.ask(CALL_TIMEOUT, ask).await?.into_inner().references;
        for (image, Removal { target, names }) in removals {
            if names.iter().any(|name| named.contains(name)) {
                continue;
            }
            // Before the last look at the view: a later task waits for the removal, and pulls again.
            let names: Vec<_> = names.iter().map(|name| canonical(name)).collect();
            self.removing.send_replace(names.clone());
            let of_tasks = images_of_tasks(&views.borrow());
            if names.iter().all(|name| !of_tasks.contains(name)) {
                self.remove(image, &target).await;
            }
            self.removing.send_replace(Vec::new());
        }
        Ok(())
    }

    /// Returns the images without a container, and forgets images that are gone.
    async fn unused<'p>(
        &self,
        images: &'p [PulledImage],
    ) -> Result<Vec<(&'p PulledImage, Removal)>, EngineError> {
        let used = if images.is_empty() { BTreeSet::new() } else { self.store.used().await? };
        let mut removals = Vec::new();
        for image in images.iter().filter(|image| !used.contains(&image.id)) {
            let meant = self.store.inspect(&image.reference).await?.map(|found| found.id);
            match removal(image, self.store.inspect(&image.id).await?, meant.as_deref()) {
                Some(removal) => removals.push((image, removal)),
                None => self.edit(|pulled| pulled.remove(image)).await,
            }
        }
        Ok(removals)
    }

    async fn remove(&self, image: &PulledImage, target: &str) {
        match self.store.remove(target).await {
            Ok(()) => {
                info!(image = image.reference, id = image.id, "unused image removed");
                self.edit(|pulled| pulled.remove(image)).await;
            }
            Err(error @ EngineError::Conflict { .. }) => {
                debug!(image = image.reference, %error, "image stays: it is in use");
            }
            Err(error) => warn!(image = image.reference, %error, "unused image not removed"),
        }
    }
}

fn images_of_tasks(received: &ReceivedView) -> BTreeSet<String> {
    tasks(&received.view).map(|assigned| canonical(&assigned.task.spec.container.image)).collect()
}
