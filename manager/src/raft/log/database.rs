//! Database of the Raft log: one redb file in which each value is a sealed record. Blocking; callers choose the thread.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use redb::{Database, ReadableDatabase, ReadableTable, TableDefinition, WriteTransaction};
use serde::Serialize;
use serde::de::DeserializeOwned;
use swarmnet_proto::document;
use tokio::sync::oneshot;

use super::data_key::DataKeyError;
use super::record::{DamagedRecord, RecordKind, RecordPosition, Sealer};
use crate::raft::types::{Entry, LogId, Vote};

const ENTRIES: TableDefinition<u64, &[u8]> = TableDefinition::new("entries");
/// Vote, commit, purge and journal marks, keyed by the name of the record kind.
const MARKS: TableDefinition<&str, &[u8]> = TableDefinition::new("marks");
/// redb's page cache. Small, because entries are also cached decoded.
const PAGE_CACHE_BYTES: usize = 8 << 20;

/// Error that makes the Raft log unusable.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    #[error("the Raft log {path} cannot be opened")]
    Open { path: PathBuf, source: Box<redb::Error> },
    #[error("the journal of the Raft log, {path}, cannot be read or written")]
    Journal { path: PathBuf, source: io::Error },
    #[error("the Raft log cannot be read or written")]
    Database(#[source] Box<redb::Error>),
    #[error(transparent)]
    Damaged(#[from] DamagedRecord),
    #[error("the {} at index {index} cannot be decoded", kind.as_str())]
    Undecodable { kind: RecordKind, index: u64, source: serde_json::Error },
    #[error("the log entry at index {index} is missing")]
    Gap { index: u64 },
    /// Raft never writes such a sequence: the database was written without regard to its journal.
    #[error("the log entry at index {index} does not follow the previous entry")]
    Contradiction { index: u64 },
    #[error(transparent)]
    DataKey(#[from] DataKeyError),
    #[error("the log has stopped")]
    Stopped,
}

impl<E: Into<redb::Error>> From<E> for LogError {
    fn from(error: E) -> Self {
        Self::Database(Box::new(error.into()))
    }
}

/// A write to the log.
pub(super) enum LogWrite {
    Append {
        index: u64,
        term: u64,
        encoded: Vec<u8>,
    },
    Vote(Vote),
    Committed(LogId),
    /// Removes this entry and all later entries.
    TruncateFrom(u64),
    /// Removes all entries up to this entry, inclusive.
    PurgeUpTo(LogId),
    /// Generation of the journal that may hold entries newer than the database; `None` after an orderly stop.
    Journal(Option<u64>),
}

impl LogWrite {
    /// Returns the index of the appended entry.
    pub(super) fn entry(&self) -> Option<u64> {
        match self {
            Self::Append { index, .. } => Some(*index),
            Self::Vote(_)
            | Self::Committed(_)
            | Self::TruncateFrom(_)
            | Self::PurgeUpTo(_)
            | Self::Journal(_) => None,
        }
    }
}

/// Marks and last entry of the log.
#[derive(Debug, Default)]
pub(super) struct LogContents {
    pub(super) vote: Option<Vote>,
    pub(super) committed: Option<LogId>,
    pub(super) purged: Option<LogId>,
    /// Last entry; in an empty log, the last purged entry.
    pub(super) last: Option<LogId>,
}

impl LogContents {
    /// Adds the next entry of the log, which must follow the last.
    fn extend(&mut self, next: LogId) -> Result<(), LogError> {
        if let Some(last) = self.last {
            let index = last.index + 1;
            if next.index > index {
                return Err(LogError::Gap { index });
            }
            if next.index < index || next.leader_id.term < last.leader_id.term {
                return Err(LogError::Contradiction { index: next.index });
            }
        }
        self.last = Some(next);
        Ok(())
    }
}

/// The open database. When the last reference is dropped, the file is closed and `closed` fires.
pub(super) struct LogDatabase {
    database: Database,
    sealer: Arc<Sealer>,
    // After `database`: fields are dropped in this order.
    _closed: oneshot::Sender<()>,
}

impl LogDatabase {
    /// Opens or creates the file.
    pub(super) fn open(
        path: &Path,
        sealer: Arc<Sealer>,
        closed: oneshot::Sender<()>,
    ) -> Result<Self, LogError> {
        let database =
            Database::builder().set_cache_size(PAGE_CACHE_BYTES).create(path).map_err(|error| {
                LogError::Open { path: path.into(), source: Box::new(error.into()) }
            })?;
        let transaction = database.begin_write()?;
        transaction.open_table(ENTRIES)?;
        transaction.open_table(MARKS)?;
        transaction.commit()?;
        Ok(Self { database, sealer, _closed: closed })
    }

    /// Returns the generation of the journal that belongs to this database.
    pub(super) fn journal(&self) -> Result<Option<u64>, LogError> {
        Ok(self.mark(RecordKind::Journal)?.flatten())
    }

    /// Opens every record, so that damage is found at the start.
    pub(super) fn contents(&self) -> Result<LogContents, LogError> {
        let mut contents = LogContents {
            vote: self.mark(RecordKind::Vote)?,
            committed: self.mark(RecordKind::Committed)?.flatten(),
            purged: self.mark(RecordKind::Purged)?,
            last: None,
        };
        contents.last = contents.purged;
        let transaction = self.database.begin_read()?;
        for row in transaction.open_table(ENTRIES)?.iter()? {
            let (index, record) = row?;
            contents.extend(self.entry(index.value(), record.value())?.log_id)?;
        }
        Ok(contents)
    }

    /// Adds the journal's writes to `contents`, without writing to the database.
    ///
    /// # Errors
    /// `Contradiction` and `Gap` if the database was written without the journal; `Undecodable`.
    pub(super) fn check(contents: &mut LogContents, journal: &[LogWrite]) -> Result<(), LogError> {
        for write in journal {
            match write {
                LogWrite::Append { index, term, encoded } => {
                    let entry: Entry = decode(RecordKind::Entry, *index, encoded)?;
                    contents.extend(checked(entry, *index, *term)?.log_id)?;
                }
                LogWrite::Committed(log_id) => contents.committed = Some(*log_id),
                LogWrite::Vote(_)
                | LogWrite::TruncateFrom(_)
                | LogWrite::PurgeUpTo(_)
                | LogWrite::Journal(_) => {}
            }
        }
        Ok(())
    }

    /// Reads entries `from..to` until their records exceed `bytes_max`, at least one.
    pub(super) fn read(
        &self,
        from: u64,
        to: u64,
        bytes_max: usize,
    ) -> Result<EntryBatch, LogError> {
        let mut batch = EntryBatch::default();
        let transaction = self.database.begin_read()?;
        for row in transaction.open_table(ENTRIES)?.range(from..to)? {
            let (index, record) = row?;
            let record = record.value();
            if !batch.admits(record.len(), bytes_max) {
                break;
            }
            batch.entries.push(self.entry(index.value(), record)?);
        }
        Ok(batch)
    }

    fn entry(&self, index: u64, record: &[u8]) -> Result<Entry, LogError> {
        let (term, plaintext) = self.sealer.open(RecordKind::Entry, index, record)?;
        checked(decode(RecordKind::Entry, index, &plaintext)?, index, term)
    }

    fn mark<T: DeserializeOwned>(&self, kind: RecordKind) -> Result<Option<T>, LogError> {
        let transaction = self.database.begin_read()?;
        let table = transaction.open_table(MARKS)?;
        let Some(record) = table.get(kind.as_str())? else { return Ok(None) };
        let (_, plaintext) = self.sealer.open(kind, 0, record.value())?;
        decode(kind, 0, &plaintext).map(Some)
    }

    /// Applies the writes in order and returns once they are on disk, all of them or none.
    pub(super) fn write(&self, writes: &[LogWrite]) -> Result<(), LogError> {
        let transaction = self.database.begin_write()?;
        let mut entries = transaction.open_table(ENTRIES)?;
        for write in writes {
            match write {
                LogWrite::Append { index, term, encoded } => {
                    let position =
                        RecordPosition { kind: RecordKind::Entry, index: *index, term: *term };
                    let record = self.sealer.seal(position, encoded);
                    entries.insert(index, record.as_slice())?;
                }
                LogWrite::Vote(vote) => self.put_mark(&transaction, RecordKind::Vote, vote)?,
                LogWrite::Committed(log_id) => {
                    self.put_mark(&transaction, RecordKind::Committed, log_id)?;
                }
                LogWrite::TruncateFrom(index) => {
                    entries.retain_in(*index.., |_, _| false)?;
                }
                LogWrite::PurgeUpTo(log_id) => {
                    entries.retain_in(..=log_id.index, |_, _| false)?;
                    self.put_mark(&transaction, RecordKind::Purged, log_id)?;
                }
                LogWrite::Journal(generation) => {
                    self.put_mark(&transaction, RecordKind::Journal, generation)?;
                }
            }
        }
        drop(entries);
        Ok(transaction.commit()?)
    }

    fn put_mark<T: Serialize>(
        &self,
        transaction: &WriteTransaction,
        kind: RecordKind,
        mark: &T,
    ) -> Result<(), LogError> {
        let plaintext = document::encode(mark);
        let record = self.sealer.seal(RecordPosition { kind, index: 0, term: 0 }, &plaintext);
        transaction.open_table(MARKS)?.insert(kind.as_str(), record.as_slice())?;
        Ok(())
    }
}

/// Entries read so far, bounded by the size of their records.
#[derive(Default)]
pub(super) struct EntryBatch {
    pub(super) entries: Vec<Entry>,
    bytes: usize,
    pub(super) full: bool,
}

impl EntryBatch {
    /// Says whether one more record fits; the first always does.
    pub(super) fn admits(&mut self, bytes: usize, bytes_max: usize) -> bool {
        self.bytes = self.bytes.saturating_add(bytes);
        self.full = self.full || (self.bytes > bytes_max && !self.entries.is_empty());
        !self.full
    }
}

/// Returns the entry if its index and term match the record's position.
fn checked(entry: Entry, index: u64, term: u64) -> Result<Entry, LogError> {
    if entry.log_id.index == index && entry.log_id.leader_id.term == term {
        Ok(entry)
    } else {
        Err(DamagedRecord { kind: RecordKind::Entry, index }.into())
    }
}

fn decode<T: DeserializeOwned>(
    kind: RecordKind,
    index: u64,
    plaintext: &[u8],
) -> Result<T, LogError> {
    document::decode_whole(plaintext).map_err(|source| LogError::Undecodable {
        kind,
        index,
        source,
    })
}
