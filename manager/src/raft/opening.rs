//! Opens a manager's files in `raft/` and checks that log and snapshot fit together.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::sync::Arc;

use swarmnet_model::{ClusterId, NodeId, Tables};
use tokio::sync::{oneshot, watch};

use super::log::{LogStore, Sealer, load_data_key};
use super::snapshot::{SNAPSHOT, SnapshotFile};
use super::start_error::StartError;
use super::state_machine::StateMachine;
use super::threads::spawn_blocking;
use crate::encryption::autolock::Autolock;

/// File name of the log in `raft/`.
const LOG: &str = "log.redb";
/// Folder in `raft/` for a log and a snapshot with missing entries between them.
const ASIDE: &str = "incomplete";

/// Open files of a manager, and the tables from the snapshot.
pub(super) struct Opened {
    pub(super) log: LogStore,
    pub(super) closed: oneshot::Receiver<()>,
    pub(super) snapshot: SnapshotFile,
    pub(super) machine: StateMachine,
    pub(super) tables: watch::Receiver<Arc<Tables>>,
}

/// Says whether the state directory holds the log of a manager.
pub fn has_log(state_dir: &Path) -> bool {
    state_dir.join("raft").join(LOG).exists()
}

/// Opens log and snapshot, and reads every record.
///
/// # Errors
/// `StartError` names the file or record that cannot be used; `Incomplete` if entries are missing between the snapshot
/// and the log. The files are closed after an error.
pub(super) async fn open(
    state_dir: &Path,
    cluster: ClusterId,
    node: NodeId,
    lock: Autolock,
) -> Result<Opened, StartError> {
    let directory = state_dir.join("raft");
    let (aside, had_log) = (directory.join(ASIDE), has_log(state_dir));
    let opening = spawn_blocking(move || open_files(&directory, &cluster, &node, &lock));
    let opened = opening.await.map_err(|_| StartError::CutOff)??;
    let Some(missing) = opened.log.missing_after(opened.machine.applied()) else {
        if had_log {
            // A complete log replaces the log that was set aside.
            let _ = fs::remove_dir_all(aside);
        }
        return Ok(opened);
    };
    let Opened { log, machine, closed, .. } = opened;
    drop((log, machine));
    // An error means that the file is closed.
    let _ = closed.await;
    Err(StartError::Incomplete { from: missing.start, to: missing.end - 1 })
}

/// Removes files that a crash has left half-written. A draft of the data key may be unencrypted.
fn remove_drafts(directory: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let is_draft = [".snapshot.", ".dek."].iter().any(|draft| name.starts_with(draft));
        if is_draft || name.ends_with(".draft") {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

fn open_files(
    directory: &Path,
    cluster: &ClusterId,
    node: &NodeId,
    lock: &Autolock,
) -> Result<Opened, StartError> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory)
        .map_err(|source| StartError::Directory { path: directory.to_owned(), source })?;
    remove_drafts(directory)
        .map_err(|source| StartError::Directory { path: directory.to_owned(), source })?;
    let path = directory.join(LOG);
    let key = load_data_key(directory, path.exists(), lock)?;
    let sealer = Arc::new(Sealer::new(&key, cluster, node));
    let (log, closed) = LogStore::open(&path, Arc::clone(&sealer))?;
    let snapshot = SnapshotFile::new(directory, sealer);
    let (machine, tables) = StateMachine::open(snapshot.clone())?;
    Ok(Opened { log, closed, snapshot, machine, tables })
}

/// Moves an incomplete log to `incomplete/`. The manager then joins the other managers with a new Raft id: with the old
/// id, it could vote for a leader that lacks entries which this manager has confirmed and lost.
///
/// # Errors
/// `Directory` names the folder that cannot be written.
pub(super) fn set_aside(state_dir: &Path) -> Result<(), StartError> {
    let directory = state_dir.join("raft");
    let aside = directory.join(ASIDE);
    let move_files = || -> io::Result<()> {
        fs::create_dir_all(&aside)?;
        // The log moves last: until then, the next start finds the gap again.
        for file in [SNAPSHOT, LOG] {
            if directory.join(file).exists() {
                fs::rename(directory.join(file), aside.join(file))?;
            }
        }
        fs::File::open(&directory)?.sync_all()
    };
    move_files().map_err(|source| StartError::Directory { path: aside.clone(), source })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_written_files_are_removed_and_nothing_else() {
        let directory = tempfile::tempdir().unwrap();
        let kept = ["dek", LOG, SNAPSHOT];
        for name in [".dek.x1", ".snapshot.x1", "dek.draft"].iter().chain(&kept) {
            fs::write(directory.path().join(name), "").unwrap();
        }
        remove_drafts(directory.path()).unwrap();
        let left = fs::read_dir(directory.path()).unwrap().map(|entry| entry.unwrap().file_name());
        let mut left: Vec<_> = left.map(|name| name.into_string().unwrap()).collect();
        left.sort();
        assert_eq!(left, kept);
    }
}
