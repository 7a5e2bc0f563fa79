//! Removes the images that the agent has pulled, when they have been unused for days or the disk fills.
//! Images stay that a container uses, that a spec names, or that a user has pulled, too.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use swarmnet_model::limits::CALL_TIMEOUT;
use swarmnet_model::rules::service_images::pushed_contents;
use swarmnet_model::service::image_name::canonical;
use swarmnet_model::view::tasks;
use swarmnet_model::{Clock, Timestamp};
use swarmnet_proto::v1;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

use super::image_record::ImageRecord;
use super::unused_images::{
    DISK_HIGH, ImageTimes, PulledImage, Removal, by_age, candidates, is_due, removal,
};
use crate::engine::EngineError;
use crate::engine::image_store::ImageStore;
use crate::managers::received_view::ReceivedView;
use crate::managers::{Client, KnownManagers};

/// Time between two checks of the ages and the disk, while images are unused.
const CHECK_PERIOD: Duration = Duration::from_secs(60);
/// Shortest time between two checks of the view.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Most images in one question to the managers, which must stay a short message.
pub(super) const IMAGES_PER_CHECK: usize = 16;

/// Error of a check; the images stay until the next one.
#[derive(Debug, thiserror::Error)]
pub(super) enum CheckError {
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error(transparent)]
    Managers(#[from] tonic::Status),
}

/// Settings of the removal of images.
#[derive(Clone, Debug)]
pub struct ImageCleanupConfig {
    pub store: ImageStore,
    /// Time for which an unused image stays while the disk has room.
    pub max_age: Duration,
    /// False if pulled images stay. The second names of images are removed in any case.
    pub removes_pulled: bool,
}

impl ImageCleanupConfig {
    pub(super) fn check_period(&self) -> Duration {
        CHECK_PERIOD.min(self.max_age / 4)
    }
}

/// Record of the pulled images, and their removal.
pub struct ImageCleanup {
    store: ImageStore,
    max_age: Duration,
    period: Duration,
    clock: Arc<dyn Clock>,
    record: ImageRecord,
    /// Image that is being removed: a task must not count on it meanwhile.
    removing: watch::Sender<Vec<String>>,
    /// References that the agent is pulling, once for each pull.
    pulling: watch::Sender<Vec<String>>,
}

/// Pull by the agent. The engine's events do not tell who has pulled.
pub(super) struct OwnPull<'c> {
    cleanup: &'c ImageCleanup,
    reference: String,
}

impl Drop for OwnPull<'_> {
    fn drop(&mut self) {
        self.cleanup.pulling.send_modify(|all| {
            if let Some(index) = all.iter().position(|it| *it == self.reference) {
                all.swap_remove(index);
            }
        });
    }
}

impl ImageCleanup {
    pub(crate) fn open(
        config: ImageCleanupConfig,
        clock: Arc<dyn Clock>,
        state_dir: &Path,
    ) -> Self {
        Self {
            period: config.check_period(),
            store: config.store,
            max_age: config.max_age,
            clock,
            record: ImageRecord::open(state_dir),
            removing: watch::Sender::default(),
            pulling: watch::Sender::default(),
        }
    }

    /// Waits until the image is not being removed, and begins a pull.
    pub(super) async fn begin_pull(&self, image: &str) -> OwnPull<'_> {
        let reference = canonical(image);
        // The sender lives as long as `self`.
        let _ = self.removing.subscribe().wait_for(|names| !names.contains(&reference)).await;
        self.pulling.send_modify(|all| all.push(reference.clone()));
        OwnPull { cleanup: self, reference }
    }

    /// Notes a pull or a push. A newer image for a tag that the user has brought belongs to the user, too.
    pub async fn note(&self, image: &str, was_absent: bool) {
        let reference = canonical(image);
        if !was_absent && self.record.get().keys().all(|known| known.reference != reference) {
            return;
        }
        if let Ok(Some(found)) = self.store.inspect(image).await {
            let times = ImageTimes { pulled_at: self.clock.now(), unused_since: None };
            self.record
                .edit(|pulled| pulled.extend([(PulledImage { reference, id: found.id }, times)]))
                .await;
        }
    }

    /// Leaves the images to the user, for a node that leaves its swarm.
    pub(crate) async fn forget_all(&self) {
        self.record.edit(|pulled| pulled.clear()).await;
    }

    /// Removes unused images until cancelled. Has no timer while tasks use all pulled images.
    pub(crate) async fn run(
        self: Arc<Self>,
        views: watch::Receiver<ReceivedView>,
        managers: Arc<KnownManagers>,
        stop: CancellationToken,
    ) {
        tokio::select! {
            () = self.follow_tasks(views, &managers) => {}
            () = self.follow_pulls() => {}
            () = stop.cancelled() => {}
        }
    }

    async fn follow_pulls(&self) {
        while self.record.watch().wait_for(|pulled| !pulled.is_empty()).await.is_ok() {
            let pulls = self.store.events("pull", |pull| self.leave_to_user(pull.image, pull.at));
            if let Err(error) = pulls.await {
                debug!(%error, "failed to watch image pulls by users");
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Takes a pulled image out of the record, unless the pull was the agent's own.
    async fn leave_to_user(&self, image: String, at: Timestamp) -> Result<(), EngineError> {
        let reference = canonical(&image);
        let is_pulling = self.pulling.borrow().contains(&reference);
        let own = self.record.get().into_iter().filter(|(known, _)| known.reference == reference);
        if is_pulling || own.map(|(_, times)| times.pulled_at).max() >= Some(at) {
            return Ok(());
        }
        let id = self.store.inspect(&image).await?.map(|found| found.id);
        let stays =
            |known: &PulledImage| known.reference != reference && Some(&known.id) != id.as_ref();
        self.record.edit(|pulled| pulled.retain(|known, _| stays(known))).await;
        Ok(())
    }

    async fn follow_tasks(
        &self,
        mut views: watch::Receiver<ReceivedView>,
        managers: &KnownManagers,
    ) {
        let mut pulled = self.record.watch();
        let mut next_check = Instant::now() + self.period;
        loop {
            let of_tasks = images_of_tasks(&views.borrow_and_update());
            let idle: BTreeSet<_> =
                candidates(&pulled.borrow_and_update(), &of_tasks).into_iter().cloned().collect();
            self.note_use(|image| (!idle.contains(image)).then_some(true)).await;
            if !idle.is_empty() && Instant::now() >= next_check {
                if let Err(error) = self.sweep(&idle, &views, managers).await {
                    debug!(%error, "failed to check images");
                }
                next_check = Instant::now() + self.period;
            }
            let has_images = !pulled.borrow().is_empty();
            tokio::select! {
                changed = views.changed(), if has_images => if changed.is_err() { return },
                _ = pulled.changed() => {}
                () = sleep_until(next_check), if !idle.is_empty() => {}
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Starts or resets the age of each image for which `is_used` has an answer.
    async fn note_use(&self, is_used: impl Fn(&PulledImage) -> Option<bool>) {
        let now = self.clock.now();
        let note = |(image, times): (&PulledImage, &mut ImageTimes)| {
            if let Some(is_used) = is_used(image) {
                times.unused_since = (!is_used).then(|| times.unused_since.unwrap_or(now));
            }
        };
        self.record.edit(|pulled| pulled.iter_mut().for_each(note)).await;
    }

    /// Removes the images that are due among those without a task. On a full disk they go one by one.
    async fn sweep(
        &self,
        idle: &BTreeSet<PulledImage>,
        views: &watch::Receiver<ReceivedView>,
        managers: &KnownManagers,
    ) -> Result<(), CheckError> {
        let used = self.store.used().await?;
        self.note_use(|image| idle.contains(image).then(|| used.contains(&image.id))).await;
        let is_full = self.store.disk_use().await? >= DISK_HIGH;
        let aged = by_age(&self.record.get(), self.clock.now());
        for batch in aged.chunks(if is_full { 1 } else { IMAGES_PER_CHECK }) {
            let disk = if is_full { Some(self.store.disk_use().await?) } else { None };
            let due = batch.iter().filter(|(age, _)| is_due(*age, self.max_age, disk));
            let due: Vec<_> = due.map(|(_, image)| image.clone()).collect();
            if due.is_empty() {
                break;
            }
            self.check(&due, views, managers).await?;
        }
        Ok(())
    }

    /// Removes the images that no spec names.
    async fn check(
        &self,
        images: &[PulledImage],
        views: &watch::Receiver<ReceivedView>,
        managers: &KnownManagers,
    ) -> Result<(), CheckError> {
        let removals = self.removals(images).await?;
        if removals.is_empty() {
            return Ok(());
        }
        let references: Vec<_> = removals.iter().flat_map(|(_, it)| it.names.clone()).collect();
        let named = named_images(managers, references).await?;
        for (image, Removal { target, names }) in removals {
            if names.iter().any(|name| named.contains(name)) {
                continue;
            }
            // Before the last check of the view: a later task waits for the removal, and pulls again.
            let names: Vec<_> = names.iter().map(|name| canonical(name)).collect();
            self.removing.send_replace(names.clone());
            let of_tasks = images_of_tasks(&views.borrow());
            if names.iter().all(|name| !of_tasks.contains(name))
                && self.record.get().contains_key(image)
            {
                self.remove(image, &target).await;
            }
            self.removing.send_replace(Vec::new());
        }
        Ok(())
    }

    /// Returns how to remove each image, and forgets images that are gone.
    async fn removals<'p>(
        &self,
        images: &'p [PulledImage],
    ) -> Result<Vec<(&'p PulledImage, Removal)>, EngineError> {
        let mut removals = Vec::new();
        for image in images {
            let meant = self.store.inspect(&image.reference).await?.map(|found| found.id);
            match removal(image, self.store.inspect(&image.id).await?, meant.as_deref()) {
                Some(removal) => removals.push((image, removal)),
                None => self.record.edit(|pulled| pulled.retain(|known, _| known != image)).await,
            }
        }
        Ok(removals)
    }

    async fn remove(&self, image: &PulledImage, target: &str) {
        match self.store.remove(target).await {
            Ok(()) => {
                info!(image = image.reference, id = image.id, "unused image removed");
                self.record.edit(|pulled| pulled.retain(|known, _| known != image)).await;
            }
            Err(error @ EngineError::Conflict { .. }) => {
                debug!(image = image.reference, %error, "image kept: it is in use");
            }
            Err(error) => {
                warn!(
                    image = image.reference,
                    %error,
                    "cannot remove an unused image; a later cleanup tries again"
                )
            }
        }
    }
}

/// Returns those of the references that the present or previous version of a service needs.
pub(super) async fn named_images(
    managers: &KnownManagers,
    references: Vec<String>,
) -> Result<Vec<String>, tonic::Status> {
    let ask = |mut client: Client| {
        let request = v1::Images { references: references.clone() };
        async move { client.named_images(request).await }
    };
    Ok(managers.ask(CALL_TIMEOUT, ask).await?.into_inner().references)
}

fn images_of_tasks(received: &ReceivedView) -> BTreeSet<String> {
    let mut images = BTreeSet::new();
    for assigned in tasks(&received.view) {
        images.insert(canonical(&assigned.task.spec.container.image));
        images.extend(
            pushed_contents(&assigned.task.slot_facts.images).map(|pushed| pushed.kept_name()),
        );
    }
    images
}
