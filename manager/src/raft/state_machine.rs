//! Raft state machine: the tables in memory, rebuilt from snapshot and log at the start.

use std::io;
use std::sync::Arc;

use futures::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use swarmnet_model::Tables;
use tokio::sync::watch;

use super::snapshot::{SnapshotError, SnapshotFile, StoredSnapshot};
use super::threads::spawn_blocking;
use super::types::{LogId, Membership, Snapshot, SnapshotMeta, TypeConfig};

/// Applies entries in order and publishes the tables after each batch.
pub(super) struct StateMachine {
    tables: watch::Sender<Arc<Tables>>,
    applied: Option<LogId>,
    membership: Membership,
    file: SnapshotFile,
}

impl StateMachine {
    /// Loads the snapshot from disk, if any. Blocking.
    pub(super) fn open(
        file: SnapshotFile,
    ) -> Result<(Self, watch::Receiver<Arc<Tables>>), SnapshotError> {
        let (tables, applied, membership) = match file.load()? {
            None => (Tables::default(), None, Membership::default()),
            Some(stored) => {
                (stored.tables()?, stored.meta.last_log_id, stored.meta.last_membership)
            }
        };
        let (tables_tx, tables_rx) = watch::channel(Arc::new(tables));
        Ok((Self { tables: tables_tx, applied, membership, file }, tables_rx))
    }

    /// Returns the last entry whose changes the tables hold.
    pub(super) fn applied(&self) -> Option<LogId> {
        self.applied
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = Vec<u8>;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, Membership)> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        let before = self.tables.borrow().version;
        let mut tables = Tables::clone(&self.tables.borrow());
        let mut answers = Vec::new();
        while let Some((entry, responder)) = entries.try_next().await? {
            let mut outcome = Vec::new();
            match &entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(transactions) => {
                    (tables, outcome) = transactions.apply(&tables, entry.log_id.index);
                }
                EntryPayload::Membership(membership) => {
                    self.membership = Membership::new(Some(entry.log_id), membership.clone());
                }
            }
            self.applied = Some(entry.log_id);
            answers.extend(responder.map(|responder| (responder, outcome)));
        }
        // Published before the proposers get their answers, because a proposer must see its own write.
        if tables.version != before {
            self.tables.send_replace(Arc::new(tables));
        }
        for (responder, outcome) in answers {
            responder.send(outcome);
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        SnapshotBuilder {
            tables: self.tables.borrow().clone(),
            applied: self.applied,
            membership: self.membership.clone(),
            file: self.file.clone(),
        }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: Vec<u8>) -> io::Result<()> {
        let stored = StoredSnapshot { meta: meta.clone(), tables: snapshot };
        let file = self.file.clone();
        let saving = spawn_blocking(move || {
            let tables = stored.tables()?;
            file.save(&stored)?;
            Ok(tables)
        });
        let tables = flatten(saving.await)?;
        self.applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        self.tables.send_replace(Arc::new(tables));
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        let file = self.file.clone();
        let loaded = flatten(spawn_blocking(move || file.load()).await)?;
        Ok(loaded.map(StoredSnapshot::into_snapshot))
    }
}

/// Writes a snapshot from a copy of the tables, while further entries are applied.
pub(super) struct SnapshotBuilder {
    tables: Arc<Tables>,
    applied: Option<LogId>,
    membership: Membership,
    file: SnapshotFile,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = Vec<u8>;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let meta =
            SnapshotMeta { last_log_id: self.applied, last_membership: self.membership.clone() };
        let (tables, file) = (Arc::clone(&self.tables), self.file.clone());
        let building = spawn_blocking(move || {
            let stored = StoredSnapshot::new(meta, &tables);
            file.save(&stored)?;
            Ok(stored)
        });
        let stored = flatten(building.await)?;
        Ok(stored.into_snapshot())
    }
}

fn flatten<T>(joined: Result<Result<T, SnapshotError>, tokio::task::JoinError>) -> io::Result<T> {
    joined.unwrap_or(Err(SnapshotError::Stopped)).map_err(io::Error::other)
}
