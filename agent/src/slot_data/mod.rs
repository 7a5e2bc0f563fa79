//! Data of slots that has no volume name: anonymous volumes, and bind-mounted directories.
//!
//! A restarted task takes over its predecessor's anonymous volumes, and the task of an update those with a database.
//! The agent creates them under names of its own, so that a prune treats them as named volumes between two tasks. It
//! removes them itself with their last task, except for databases.
//!
//! The records are in a file, because they must outlast the containers. The managers get them in the node's
//! description, and decide where a task waits; see [`swarmnet_model::rules::unnamed_data`].

mod mounts;
mod records;
mod search;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use swarmnet_model::labels::STICKY_VOLUMES;
use swarmnet_model::rules::databases::holds_database;
use swarmnet_model::rules::unnamed_data::anonymous_key;
use swarmnet_model::service::SERVICE_NAME_LABEL;
use swarmnet_model::view::assigned;
use swarmnet_model::{NodeView, Task, TaskId, Timestamp};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use tracing::{debug, warn};

use crate::engine::volumes::Storage;
use crate::engine::{ContainerFacts, ContainerRequest, Engine, EngineError, volumes};
use crate::managers::received_view::ReceivedView;
use crate::replace_file::replace_synced;
pub use records::MountRecords;
use records::{MountRecord, keeps_databases};
use search::has_file;
pub use search::has_sqlite_file;

/// File in the state directory. It outlasts the membership, because the data does.
pub const RECORDS_FILE: &str = "slot-data.json";
const FILE_MODE: u32 = 0o600;
/// Applications create their databases when they start, so a new task's mounts are searched more often.
const NEW_TASK_AGE: Duration = Duration::from_secs(120);
const NEW_TASK_SEARCH_PERIOD: Duration = Duration::from_secs(2);
const SEARCH_PERIOD: Duration = Duration::from_secs(20);

pub struct SlotData {
    engine: Arc<dyn Engine>,
    file: PathBuf,
    records: watch::Sender<MountRecords>,
}

impl SlotData {
    pub fn open(engine: Arc<dyn Engine>, file: PathBuf) -> Self {
        let read = std::fs::read(&file).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
        let records = read.unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                warn!(%error, ?file, "cannot read the records of anonymous volumes; only those of existing containers are known");
            }
            MountRecords::default()
        });
        Self { engine, file, records: watch::Sender::new(records) }
    }

    pub(crate) fn records(&self) -> watch::Receiver<MountRecords> {
        self.records.subscribe()
    }

    /// Gives each anonymous volume of a new container its name: that of the predecessor's volume, or a new one.
    pub(crate) async fn name_volumes(
        &self,
        task: &Task,
        request: &mut ContainerRequest,
        view: &NodeView,
    ) -> Result<(), EngineError> {
        // Each run of a job begins anew.
        if task.job_iteration.is_some() {
            return Ok(());
        }
        let image = self.engine.image(request.body.image.as_deref().unwrap_or_default()).await?;
        let image = image.unwrap_or_default();
        let key = anonymous_key(task);
        // The last periodic search may be older than the predecessor's database.
        self.search(|record| record.key == key).await;
        volumes::add_declared(request, &image);
        let databases = self.records.borrow().current_databases(task);
        for database in databases {
            check_replacement(&database, request).await?;
        }
        let volumes = volumes::anonymous(request);
        if volumes.is_empty() {
            return Ok(());
        }
        self.records.send_modify(|records| {
            for mount in volumes {
                let target = mount.target.as_deref().unwrap_or_default();
                let kept = records.volume_for(task, target, view).map(str::to_owned);
                let name = kept.unwrap_or_else(new_volume_name);
                records.add(task, &key, &name, target);
                mount.source = Some(name);
                // The label keeps the volume from the prune of swarmnet's API, which serves older engines.
                let labels =
                    mount.volume_options.get_or_insert_default().labels.get_or_insert_default();
                labels.insert(SERVICE_NAME_LABEL.to_owned(), task.service_name.clone());
            }
        });
        Ok(())
    }

    /// Records the mounts of a container that is about to start, or has started.
    pub(crate) async fn note_start(&self, task: &Task, container: &ContainerFacts) {
        let found = mounts::data_mounts(task, container).await;
        let key = anonymous_key(task);
        self.records.send_if_modified(|records| {
            let is_concerned =
                !found.is_empty() || records.mounts.iter().any(|record| record.key == key);
            for (key, source, mount) in &found {
                let record = records.add(task, key, source, &mount.target);
                record.path.clone_from(&mount.path);
                record.expects_database = keeps_databases(task)
                    && holds_database(&task.spec.container, &mount.target, false);
                // Images declare volumes that stay empty if the user mounts the data elsewhere.
                record.is_database |= record.expects_database && !record.is_volume();
            }
            if is_concerned {
                records.note_start(task);
            }
            is_concerned
        });
    }

    /// True if another task runs with one of the container's anonymous volumes.
    pub(crate) async fn is_volume_in_use(&self, task: &TaskId) -> Result<bool, EngineError> {
        let is_shared = |record: &MountRecord| {
            record.is_volume() && record.tasks.contains(task) && record.tasks.len() > 1
        };
        for record in self.select(is_shared) {
            if self
                .engine
                .running_tasks_with(&record.source)
                .await?
                .iter()
                .any(|other| other != task)
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// True if the task has anonymous volumes that only [`Self::forget`] may remove.
    pub(crate) fn has_volumes_of(&self, task: &TaskId) -> bool {
        !self.select(|record| record.is_volume() && record.tasks.contains(task)).is_empty()
    }

    /// Notes that tasks are gone, and removes the volumes that no other task needs.
    pub(crate) async fn forget(&self, is_gone: impl Fn(&TaskId) -> bool) {
        self.records.send_if_modified(|records| {
            let removed = records
                .mounts
                .iter_mut()
                .map(|record| record.tasks.extract_if(.., &is_gone).count());
            removed.sum::<usize>() > 0
        });
        // A database is never removed, however new it is. So a volume that another caller releases during this
        // search is left to that caller.
        let released = self.select(MountRecord::is_unneeded);
        self.search(|record| released.contains(record)).await;
        for MountRecord { source, .. } in self.select(|record| released.contains(record)) {
            match self.engine.remove_volume(&source).await {
                Ok(()) => self
                    .records
                    .send_modify(|records| records.mounts.retain(|record| record.source != source)),
                Err(error) => {
                    debug!(%error, volume = source, "the volume stays until the next attempt")
                }
            }
        }
    }

    /// Stores the records, searches for databases, and removes what tasks have left.
    pub(crate) async fn run(self: Arc<Self>, views: watch::Receiver<ReceivedView>) -> Infallible {
        tokio::select! {
            never = self.keep_stored() => never,
            never = self.keep_current(views) => never,
        }
    }

    async fn keep_stored(&self) -> Infallible {
        let mut records = self.records.subscribe();
        let mut stored = MountRecords::default();
        loop {
            let present = records.borrow_and_update().clone();
            if present != stored {
                let bytes = serde_json::to_vec(&present).expect("the paths come from JSON");
                let file = self.file.clone();
                let written =
                    spawn_blocking(move || replace_synced(&file, &bytes, FILE_MODE)).await;
                if let Err(error) = written.unwrap_or_else(|error| Err(error.into())) {
                    warn!(%error, "cannot store the records of anonymous volumes; trying again shortly");
                    sleep(SEARCH_PERIOD).await;
                    continue;
                }
                stored = present;
            }
            records.changed().await.expect("the sender is ours");
        }
    }

    async fn keep_current(&self, views: watch::Receiver<ReceivedView>) -> Infallible {
        let mut records = self.records.subscribe();
        let mut seen_at: BTreeMap<Timestamp, Instant> = BTreeMap::new();
        let mut next_pass = Instant::now();
        let is_open = |record: &MountRecord| !record.tasks.is_empty() || record.is_unneeded();
        loop {
            let has_work = |records: &MountRecords| records.mounts.iter().any(is_open);
            records.wait_for(has_work).await.map(drop).expect("the sender is ours");
            sleep(NEW_TASK_SEARCH_PERIOD).await;

            let now = Instant::now();
            let is_watched = |record: &MountRecord| record.is_current && !record.tasks.is_empty();
            let times =
                records.borrow().mounts.iter().map(|record| record.written_at).collect::<Vec<_>>();
            seen_at =
                times.into_iter().map(|time| (time, *seen_at.get(&time).unwrap_or(&now))).collect();
            let is_new = |record: &MountRecord| {
                seen_at.get(&record.written_at).is_none_or(|seen| now < *seen + NEW_TASK_AGE)
            };
            let is_due = next_pass <= now;
            self.search(|record| is_watched(record) && (is_due || is_new(record))).await;
            if is_due {
                next_pass = now + SEARCH_PERIOD;
                // The view is read last, so that it is no older than any task in the records.
                let received = views.borrow().clone();
                self.forget(|task| {
                    received.is_complete() && assigned(&received.view, task).is_none()
                })
                .await;
            }
        }
    }

    /// Searches some mounts for databases.
    async fn search(&self, is_wanted: impl Fn(&MountRecord) -> bool) {
        let mut wanted = self.select(|record| record.is_undecided() && is_wanted(record));
        if wanted.is_empty() {
            return;
        }
        let found = spawn_blocking(move || {
            wanted.retain(has_database);
            wanted
        });
        let found = found.await.unwrap_or_default();
        self.records.send_if_modified(|records| {
            for record in &mut records.mounts {
                record.is_database |= found.iter().any(|other| other.source == record.source);
            }
            !found.is_empty()
        });
    }

    fn select(&self, is_wanted: impl Fn(&MountRecord) -> bool) -> Vec<MountRecord> {
        self.records.borrow().mounts.iter().filter(|record| is_wanted(record)).cloned().collect()
    }
}

/// Refuses a container that would start without a database of its slot, unless it has other files in that place.
async fn check_replacement(
    database: &MountRecord,
    request: &ContainerRequest,
) -> Result<(), EngineError> {
    // The engine keeps each volume in `NAME/_data`.
    let volumes_folder = database.path.ancestors().nth(2).unwrap_or(&database.path);
    let has_files = match volumes::storage_at(request, &database.target, volumes_folder) {
        Storage::Local(path) => {
            spawn_blocking(move || has_file(&path, |_| true)).await.unwrap_or(false)
        }
        Storage::Anonymous | Storage::Remote => true,
        Storage::Temporary => false,
    };
    let message = format!(
        "the previous task has a database in the anonymous volume {} at {}, which this task would not get. Copy its \
         files into a named volume, and mount that there. To start without them, set the label {STICKY_VOLUMES}=false",
        database.source,
        database.target.display()
    );
    if has_files { Ok(()) } else { Err(EngineError::Refused { message }) }
}

/// Returns a name in the form that the engine gives anonymous volumes.
fn new_volume_name() -> String {
    format!("{:032x}{:032x}", rand::random::<u128>(), rand::random::<u128>())
}

/// Files that the engine has copied from the image keep their times. They are code, which an update must renew.
fn has_database(record: &MountRecord) -> bool {
    let created = record.path.metadata().and_then(|directory| directory.created());
    let since = created.ok().filter(|_| record.is_volume()).unwrap_or(SystemTime::UNIX_EPOCH);
    if record.expects_database {
        has_file(&record.path, |_| true)
    } else {
        has_sqlite_file(&record.path, since)
    }
}

#[cfg(test)]
mod tests;
