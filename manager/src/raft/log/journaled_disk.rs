//! Raft log on disk, for the writer thread: entries are written to the journal. The journal's content moves to the
//! database when the journal is full, or when a write is not an append.

use std::mem;
use std::path::Path;
use std::sync::Arc;

use tokio::sync::oneshot;

use super::database::{LogContents, LogDatabase, LogError, LogWrite};
use super::journal::{LogJournal, replay};
use super::record::Sealer;
use crate::ids::fill_random;
use crate::raft::types::LogId;

pub(super) struct JournaledDisk {
    database: Arc<LogDatabase>,
    journal: LogJournal,
    /// Writes that are in the journal and not in the database.
    pending: Vec<LogWrite>,
}

impl JournaledDisk {
    /// Opens or creates the database in `path`, and copies into it the entries that a crash has left in the journal
    /// beside it. All records are read before the first write: if this version refuses a log, the version that wrote
    /// the log can still use it.
    ///
    /// # Errors
    /// `LogError`: a damaged, moved or missing record is named with its index.
    pub(super) fn open(
        path: &Path,
        sealer: Arc<Sealer>,
        closed: oneshot::Sender<()>,
    ) -> Result<(Self, LogContents), LogError> {
        let database = LogDatabase::open(path, Arc::clone(&sealer), closed)?;
        let mut contents = database.contents()?;
        let journal_path = path.with_file_name("journal");
        if let Some(generation) = database.journal()? {
            let mut writes = replay(&journal_path, &sealer, generation)?;
            LogDatabase::check(&mut contents, &writes)?;
            writes.push(LogWrite::Journal(None));
            database.write(&writes)?;
        }
        let generation = new_generation();
        let journal = LogJournal::create(&journal_path, sealer, generation)?;
        // From here on, the log cannot be opened without the journal.
        database.write(&[LogWrite::Journal(Some(generation))])?;
        Ok((Self { database: Arc::new(database), journal, pending: Vec::new() }, contents))
    }

    /// Returns the database, for readers.
    pub(super) fn database(&self) -> Arc<LogDatabase> {
        Arc::clone(&self.database)
    }

    /// Returns when the writes are on disk; a crash leaves all or none. If they went to the database, all earlier
    /// journal entries are in the database, too, and their indexes are returned.
    ///
    /// # Errors
    /// `LogError`; the log accepts no writes after an error.
    pub(super) fn write(
        &mut self,
        writes: Vec<LogWrite>,
        committed: Option<LogId>,
    ) -> Result<Vec<u64>, LogError> {
        let is_in_journal = self.journal.append(&writes, committed)?;
        self.pending.extend(writes);
        if is_in_journal {
            return Ok(Vec::new());
        }
        let generation = new_generation();
        let stored = self.store(committed, Some(generation))?;
        self.journal.begin(generation);
        Ok(stored)
    }

    /// Moves all journal entries to the database and deletes the journal.
    ///
    /// # Errors
    /// `LogError`; the next start reads the journal.
    pub(super) fn close(mut self, committed: Option<LogId>) -> Result<(), LogError> {
        self.store(committed, None)?;
        self.journal.remove()
    }

    fn store(
        &mut self,
        committed: Option<LogId>,
        generation: Option<u64>,
    ) -> Result<Vec<u64>, LogError> {
        self.pending.extend(committed.map(LogWrite::Committed));
        self.pending.push(LogWrite::Journal(generation));
        self.database.write(&self.pending)?;
        Ok(mem::take(&mut self.pending).iter().filter_map(LogWrite::entry).collect())
    }
}

/// Returns a random generation, so that an old journal is never mistaken for the present one.
fn new_generation() -> u64 {
    let mut bytes = [0; 8];
    fill_random(&mut bytes);
    u64::from_le_bytes(bytes)
}
