//! Snapshot on disk: a single sealed file, replaced atomically.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use serde::{Deserialize, Serialize};
use swarmnet_model::Tables;
use swarmnet_proto::document;

use super::log::{DamagedRecord, RecordKind, RecordPosition, Sealer, write_file};
use super::types::{LogId, Membership, Snapshot, SnapshotMeta};

/// File name of the snapshot in `raft/`.
pub(super) const SNAPSHOT: &str = "snapshot";

/// Error while reading or writing a snapshot.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    #[error("the snapshot file {path} cannot be read or written")]
    Io { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Damaged(#[from] DamagedRecord),
    #[error("the snapshot cannot be decoded")]
    Undecodable(#[source] serde_json::Error),
    #[error("the snapshot task was interrupted")]
    Stopped,
}

/// Metadata of a snapshot on disk and on the wire. Both forms have an id, which openraft leaves empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct NamedMeta {
    last_log_id: Option<LogId>,
    last_membership: Membership,
    pub(super) snapshot_id: String,
}

impl From<SnapshotMeta> for NamedMeta {
    fn from(SnapshotMeta { last_log_id, last_membership }: SnapshotMeta) -> Self {
        // The last entry names the snapshot, because equal entries give equal tables.
        let snapshot_id = last_log_id.map_or_default(|LogId { leader_id, index }| {
            format!("T{}-N{}-{index}", leader_id.term, leader_id.node_id)
        });
        Self { last_log_id, last_membership, snapshot_id }
    }
}

impl From<NamedMeta> for SnapshotMeta {
    fn from(named: NamedMeta) -> Self {
        Self { last_log_id: named.last_log_id, last_membership: named.last_membership }
    }
}

/// Snapshot as it is sent and stored: Raft's metadata, and the tables as an encoded document.
#[derive(Clone, Debug)]
pub(super) struct StoredSnapshot {
    pub(super) meta: SnapshotMeta,
    pub(super) tables: Vec<u8>,
}

impl StoredSnapshot {
    pub(super) fn new(meta: SnapshotMeta, tables: &Tables) -> Self {
        Self { meta, tables: document::encode(tables) }
    }

    pub(super) fn tables(&self) -> Result<Tables, SnapshotError> {
        document::decode_whole(&self.tables).map_err(SnapshotError::Undecodable)
    }

    pub(super) fn into_snapshot(self) -> Snapshot {
        Snapshot { meta: self.meta, snapshot: self.tables }
    }
}

/// File with the newest snapshot; clones share the lock.
#[derive(Clone)]
pub(super) struct SnapshotFile {
    path: PathBuf,
    sealer: Arc<Sealer>,
    /// Last entry that the file covers. Locked while writing, so that a snapshot built here never replaces a newer
    /// snapshot from the leader.
    covers: Arc<Mutex<Option<LogId>>>,
}

impl SnapshotFile {
    pub(super) fn new(directory: &Path, sealer: Arc<Sealer>) -> Self {
        Self { path: directory.join(SNAPSHOT), sealer, covers: Arc::default() }
    }

    /// Reads the snapshot; `None` if the file does not exist. Blocking.
    pub(super) fn load(&self) -> Result<Option<StoredSnapshot>, SnapshotError> {
        let record = match fs::read(&self.path) {
            Ok(record) => record,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(source) => return Err(self.io(source)),
        };
        let damaged = || DamagedRecord { kind: RecordKind::Snapshot, index: 0 };
        let (position, plaintext) =
            self.sealer.open_any(RecordKind::Snapshot, &record).ok_or_else(damaged)?;
        let (length, rest) = plaintext.split_first_chunk::<4>().ok_or_else(damaged)?;
        let length = u32::from_le_bytes(*length) as usize;
        let (meta, tables) = rest.split_at_checked(length).ok_or_else(damaged)?;
        let meta: SnapshotMeta =
            serde_json::from_slice(meta).map_err(SnapshotError::Undecodable)?;
        if position != position_of(&meta) {
            return Err(DamagedRecord { kind: RecordKind::Snapshot, index: position.index }.into());
        }
        *self.covers.lock().expect("no holder of this lock panics") = meta.last_log_id;
        Ok(Some(StoredSnapshot { meta, tables: tables.to_vec() }))
    }

    /// Replaces the file, unless the file already covers the same entries or more. Blocking.
    pub(super) fn save(&self, stored: &StoredSnapshot) -> Result<(), SnapshotError> {
        let mut covers = self.covers.lock().expect("no holder of this lock panics");
        if covers.is_some() && *covers >= stored.meta.last_log_id {
            return Ok(());
        }
        let meta = document::encode(&NamedMeta::from(stored.meta.clone()));
        let length = u32::try_from(meta.len()).expect("a membership has far less than 4 GiB");
        let parts = [&length.to_le_bytes()[..], &meta, &stored.tables];
        let record = self.sealer.seal_parts(position_of(&stored.meta), &parts);
        write_file(&self.path, &record).map_err(|source| self.io(source))?;
        *covers = stored.meta.last_log_id;
        Ok(())
    }

    fn io(&self, source: io::Error) -> SnapshotError {
        SnapshotError::Io { path: self.path.clone(), source }
    }
}

fn position_of(meta: &SnapshotMeta) -> RecordPosition {
    let (index, term) =
        meta.last_log_id.map_or((0, 0), |log_id| (log_id.index, log_id.leader_id.term));
    RecordPosition { kind: RecordKind::Snapshot, index, term }
}
