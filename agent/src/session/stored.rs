//! Latest view and task statuses on disk, so that the node works while no manager is reachable.
//!
//! Layout below the state directory, both mode 0600, replaced whole:
//!
//! ```text
//!   agent/view.json       {"node_id": …, "items": [[key, item], …]}
//!   agent/statuses.json   {"<task id>": status, …}
//! ```
//!
//! A damaged file counts as missing and is reported, never repaired: the managers know all its
//! data, and the engine shows the running containers.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use swarmnet_model::view::{Item, ItemKey};
use swarmnet_model::{NodeId, NodeView, TaskId, TaskStatus};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::managers::task_reports::Reporter;
use crate::replace_file::replace_content_synced;

/// Delay between a change and the write: changes come in bursts, and a write should not compete
/// with the work they cause. The files lag by this time, longer for a large view.
const WRITE_DELAY: Duration = Duration::from_millis(500);
/// Ratio of delay to write time, so that writing a large view takes at most 5 % of a CPU.
const WRITE_SHARE: u32 = 20;
/// Longest delay, for a busy disk: a daemon that is killed goes on from the stored files, and with old
/// ones gives outdated DNS answers until a manager answers.
pub const WRITE_DELAY_MAX: Duration = Duration::from_secs(2);

/// Error of a file of the local state.
#[derive(Debug, thiserror::Error)]
pub enum LocalError {
    #[error("{} cannot be read", path.display())]
    Read { path: PathBuf, source: io::Error },
    #[error("{} is damaged", path.display())]
    Damaged { path: PathBuf, source: serde_json::Error },
    #[error("{} cannot be written", path.display())]
    Write { path: PathBuf, source: io::Error },
}

/// Files of the agent in the state directory.
#[derive(Clone, Debug)]
pub struct LocalState {
    directory: PathBuf,
}

/// Stored form of a view: a list of pairs, because the keys are not text.
#[derive(Serialize, Deserialize)]
struct StoredView {
    node_id: NodeId,
    #[serde(alias = "items_with_policy")]
    items: Vec<(ItemKey, Item)>,
}

impl LocalState {
    pub fn new(state_dir: &Path) -> Self {
        Self { directory: state_dir.join("agent") }
    }

    /// Returns the latest view of this node; empty if no view is stored, or only another node's.
    ///
    /// # Errors
    /// `Read` or `Damaged`.
    pub fn view(&self, node_id: &NodeId) -> Result<NodeView, LocalError> {
        let own = self.last_view()?.filter(|(node, _)| node == node_id);
        Ok(own.map(|(_, view)| view).unwrap_or_default())
    }

    /// Returns the latest stored view with its node id. `swarmnet debug` reads names from the view
    /// while the daemon is down.
    ///
    /// # Errors
    /// `Read` or `Damaged`.
    pub fn last_view(&self) -> Result<Option<(NodeId, NodeView)>, LocalError> {
        let stored: Option<StoredView> = self.read("view.json")?;
        Ok(stored.map(|stored| (stored.node_id, stored.items.into_iter().collect())))
    }

    /// Returns the latest statuses of this node's tasks.
    ///
    /// # Errors
    /// `Read` or `Damaged`.
    pub fn statuses(&self) -> Result<BTreeMap<TaskId, TaskStatus>, LocalError> {
        Ok(self.read("statuses.json")?.unwrap_or_default())
    }

    /// Replaces the stored view.
    ///
    /// # Errors
    /// `Write`; the old file stays.
    pub fn write_view(&self, node_id: &NodeId, view: &NodeView) -> Result<(), LocalError> {
        let items = view.iter().map(|(key, item)| (key.clone(), without_secrets(item))).collect();
        self.write("view.json", &StoredView { node_id: node_id.clone(), items })
    }

    /// Replaces the stored statuses.
    ///
    /// # Errors
    /// `Write`; the old file stays.
    pub fn write_statuses(
        &self,
        statuses: &BTreeMap<TaskId, TaskStatus>,
    ) -> Result<(), LocalError> {
        self.write("statuses.json", statuses)
    }

    /// Removes the stored state after the node has left its swarm.
    ///
    /// # Errors
    /// `Write` with the first file that could not be removed.
    pub fn remove(&self) -> Result<(), LocalError> {
        for name in ["view.json", "statuses.json"] {
            let path = self.directory.join(name);
            match fs::remove_file(&path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    return Err(LocalError::Write { path, source: error });
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn read<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, LocalError> {
        let path = self.directory.join(name);
        match fs::read(&path) {
            Ok(text) => serde_json::from_slice(&text)
                .map(Some)
                .map_err(|source| LocalError::Damaged { path, source }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(source) => Err(LocalError::Read { path, source }),
        }
    }

    /// Replaces a file whole: after a power cut, it has the old or the new content.
    fn write<T: Serialize>(&self, name: &str, value: &T) -> Result<(), LocalError> {
        let path = self.directory.join(name);
        let text = serde_json::to_vec(value)
            .expect("model types have string keys and no failing serializers");
        let write = || {
            fs::create_dir_all(&self.directory)?;
            replace_content_synced(&path, &text, 0o600)
        };
        write().map_err(|source| LocalError::Write { path: path.clone(), source })
    }
}

/// Writes the files after changes, until cancelled; writes the final state before returning.
pub async fn keep_written(
    local: LocalState,
    node_id: NodeId,
    mut view: watch::Receiver<Arc<NodeView>>,
    reporter: Arc<Reporter>,
    stop: CancellationToken,
) {
    let mut statuses = reporter.changes();
    let mut delay = WRITE_DELAY;
    loop {
        let changed = tokio::select! {
            _ = view.changed() => Some((true, false)),
            _ = statuses.changed() => Some((false, true)),
            () = stop.cancelled() => None,
        };
        // The final write covers both files, whatever was written before.
        let last = changed.is_none()
            || stop.run_until_cancelled(tokio::time::sleep(delay)).await.is_none();
        let (of_view, of_statuses) = changed.filter(|_| !last).unwrap_or((true, true));
        let view_now = (of_view || view.has_changed().unwrap_or(false))
            .then(|| view.borrow_and_update().clone());
        let of_statuses = of_statuses || statuses.has_changed().unwrap_or(false);
        statuses.mark_unchanged();
        let statuses_now = of_statuses.then(|| reporter.statuses());
        let (local, node_id) = (local.clone(), node_id.clone());
        let began = Instant::now();
        // On a blocking thread, because a disk may be slow.
        let written = tokio::task::spawn_blocking(move || {
            view_now.map_or(Ok(()), |view| local.write_view(&node_id, &view))?;
            statuses_now.map_or(Ok(()), |statuses| local.write_statuses(&statuses))
        });
        match written.await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => {
                warn!(
                    error = &error as &dyn std::error::Error,
                    "cannot store the view and the task statuses; a restarted daemon may begin \
                     with an older state"
                );
            }
            Err(error) => warn!(
                %error,
                "storing the view and the task statuses was interrupted; a restarted daemon may \
                 begin with an older state"
            ),
        }
        if last {
            return;
        }
        delay = (began.elapsed() * WRITE_SHARE).clamp(WRITE_DELAY, WRITE_DELAY_MAX);
    }
}

/// Removes registry credentials, which the managers send again.
fn without_secrets(item: &Item) -> Item {
    let mut item = item.clone();
    if let Item::Task(assigned) = &mut item {
        (assigned.registry_auth, assigned.newest_registry_auth) = (None, None);
    }
    item
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use swarmnet_model::view::{AssignedTask, tasks};
    use swarmnet_model::{SecretText, TaskState, Timestamp};

    use super::*;
    use crate::task::fixture;

    fn view() -> NodeView {
        let task = fixture::task("web", 1);
        let key = ItemKey::Task(task.id.clone());
        NodeView::unit(
            key,
            Item::Task(Box::new(AssignedTask {
                task: task.into(),
                withdrawn: false,
                stop_delay: Default::default(),
                registry_auth: None,
                newest_registry_auth: None,
                policy: Default::default(),
            })),
        )
    }

    #[test]
    fn view_and_statuses_survive_a_restart_for_the_same_node_only() {
        let directory = tempfile::tempdir().unwrap();
        let local = LocalState::new(directory.path());
        let (own, other) = (NodeId::from_text("n1"), NodeId::from_text("n2"));
        assert_eq!(local.view(&own).unwrap(), NodeView::new());
        local.write_view(&own, &view()).unwrap();
        let statuses: BTreeMap<_, _> = [(
            TaskId::from_text("web-1"),
            TaskStatus::new(Timestamp(1), TaskState::Running, "started"),
        )]
        .into();
        local.write_statuses(&statuses).unwrap();
        assert_eq!(local.view(&own).unwrap(), view());
        assert_eq!(local.view(&other).unwrap(), NodeView::new());
        assert_eq!(local.statuses().unwrap(), statuses);
        let mode = fs::metadata(directory.path().join("agent/view.json")).unwrap().permissions();
        assert_eq!(mode.mode() & 0o777, 0o600);
        local.remove().unwrap();
        local.remove().unwrap();
        assert_eq!(local.statuses().unwrap(), BTreeMap::new());
    }

    #[test]
    fn stored_views_and_statuses_are_read() {
        let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("../manager/fixtures/node");
        for stored in fs::read_dir(fixtures).unwrap() {
            let local = LocalState::new(&stored.unwrap().path());
            let (_, view) = local.last_view().unwrap().unwrap();
            assert!(tasks(&view).count() >= 4);
            assert!(local.statuses().unwrap().len() >= 4);
        }
    }

    #[test]
    fn a_view_with_the_other_name_of_its_items_is_read() {
        let directory = tempfile::tempdir().unwrap();
        let local = LocalState::new(directory.path());
        let items = Vec::from_iter(view());
        let stored = serde_json::json!({"node_id": "n1", "items_with_policy": items});
        local.write("view.json", &stored).unwrap();
        assert_eq!(local.view(&NodeId::from_text("n1")).unwrap(), view());
    }

    #[test]
    fn no_credentials_are_stored() {
        let (_, plain) = view().into_iter().next().unwrap();
        let Item::Task(mut assigned) = plain.clone() else { panic!("the view has a task") };
        assigned.registry_auth = Some(SecretText::new("own"));
        assigned.newest_registry_auth = Some(SecretText::new("newest"));
        assert_eq!(without_secrets(&Item::Task(assigned)), plain);
    }

    #[test]
    fn a_damaged_file_is_named() {
        let directory = tempfile::tempdir().unwrap();
        let local = LocalState::new(directory.path());
        local.write_statuses(&BTreeMap::new()).unwrap();
        fs::write(directory.path().join("agent/statuses.json"), "{").unwrap();
        let error = local.statuses().unwrap_err().to_string();
        assert!(error.ends_with("agent/statuses.json is damaged"), "{error}");
    }
}
