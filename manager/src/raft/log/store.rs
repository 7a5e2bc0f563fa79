//! Raft log: recent entries in memory, all entries on disk, one writer thread.
//!
//! ```text
//!   append, vote, truncate, purge ─► queue ─► writer thread: everything queued, one fsync ─► answers
//!   read ◄─ recent entries (a suffix of the log) ◄─ database for what is older
//! ```
//!
//! Invariants: writes reach the disk in the order in which Raft requested them; an entry can be read as soon as
//! `append` returns, and is reported as flushed after its fsync; an entry leaves memory only when the database has it.
//! The commit mark is written together with other writes, because a restarted manager gets the newest commit from its
//! leader.
//!
//! A leader replicates an entry while its own disk writes it, and a majority need not include that disk. So a manager
//! may apply an entry, or take a snapshot of it, before its log has it on disk. After a crash, `catch_up_with` closes
//! the gap between log and snapshot.

use std::collections::BTreeMap;
use std::error::Error as _;
use std::fmt::Debug;
use std::fs;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{LogState, OptionalSend, RaftLogReader};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::database::{EntryBatch, LogContents, LogDatabase, LogError, LogWrite};
use super::journaled_disk::JournaledDisk;
use super::record::Sealer;
use crate::raft::threads::{self, spawn_blocking};
use crate::raft::types::{Entry, LogId, TypeConfig, Vote};

/// Encoded bytes of entries kept in memory, for the state machine and for replication.
const RECENT_BYTES_MAX: usize = 32 << 20;
/// Encoded bytes of one replication request: a fifth of a second at 20 Mbit/s.
const REPLICATION_BYTES_MAX: usize = 512 << 10;
/// Requests that wait for the writer thread; Raft waits when the queue is full.
const QUEUE_MAX: usize = 1_024;
/// Requests written with one fsync.
const GROUP_MAX: usize = 256;
/// A disk that needs longer than this for one write hangs, and another manager should lead.
const DISK_TIMEOUT: Duration = Duration::from_secs(1);

/// Raft log of one manager; clones share the log.
#[derive(Clone)]
pub(in crate::raft) struct LogStore {
    database: Arc<LogDatabase>,
    state: Arc<Mutex<State>>,
    writer: mpsc::Sender<WriteRequest>,
}

/// State of the log in memory.
struct State {
    contents: LogContents,
    /// Newest entries of the log, by index, without gaps.
    recent: BTreeMap<u64, RecentEntry>,
    recent_bytes: usize,
    /// Index of the last entry that was evicted from memory for lack of room.
    evicted: Option<u64>,
    /// Encoded bytes of all entries ever appended. The size of the file stands for the entries that it held at the
    /// start.
    appended_bytes: u64,
    /// Start of the write that the disk has not finished.
    writing_since: Option<Instant>,
}

struct RecentEntry {
    entry: Arc<Entry>,
    bytes: usize,
    /// Whether the database has the entry; other entries must stay in memory.
    is_stored: bool,
}

/// Request to the writer thread, with the receiver of the result.
struct WriteRequest {
    writes: Vec<LogWrite>,
    /// Commit mark to save with the writes. openraft commits only entries that it has appended, so this mark names an
    /// entry of an earlier request. A newer mark could reach the disk before its entry, and the next start would fail.
    committed: Option<LogId>,
    answer: WriteAnswer,
}

enum WriteAnswer {
    Notify(oneshot::Sender<Result<(), Arc<LogError>>>),
    Flushed(IOFlushed<TypeConfig>),
}

/// Reader of the log's counters that does not keep the file open.
#[derive(Clone)]
pub(in crate::raft) struct LogEnd(Arc<Mutex<State>>);

impl LogEnd {
    /// Returns the last entry; in an empty log, the last purged entry.
    pub(in crate::raft) fn last(&self) -> Option<LogId> {
        self.0.lock().expect("no holder of this lock panics").contents.last
    }

    /// Returns the encoded bytes of all entries that were ever appended, as a counter that only grows.
    pub(in crate::raft) fn appended_bytes(&self) -> u64 {
        self.0.lock().expect("no holder of this lock panics").appended_bytes
    }

    /// Returns the index of the newest entry that memory had no room for.
    pub(in crate::raft) fn evicted(&self) -> Option<u64> {
        self.0.lock().expect("no holder of this lock panics").evicted
    }

    /// Says whether a write has waited for the disk for longer than `DISK_TIMEOUT`.
    pub(in crate::raft) fn disk_hangs(&self) -> bool {
        let writing_since = self.0.lock().expect("no holder of this lock panics").writing_since;
        writing_since.is_some_and(|start| start.elapsed() > DISK_TIMEOUT)
    }
}

impl LogStore {
    pub(in crate::raft) fn end(&self) -> LogEnd {
        LogEnd(Arc::clone(&self.state))
    }

    /// Opens the log in `path`; the receiver fires when its file has been closed again.
    ///
    /// # Errors
    /// `LogError`: a damaged, moved or missing record is named with its index.
    pub(in crate::raft) fn open(
        path: &Path,
        sealer: Arc<Sealer>,
    ) -> Result<(Self, oneshot::Receiver<()>), LogError> {
        let (closed_tx, closed_rx) = oneshot::channel();
        let (disk, contents) = JournaledDisk::open(path, sealer, closed_tx)?;
        let database = disk.database();
        let state = Arc::new(Mutex::new(State {
            contents,
            recent: BTreeMap::new(),
            recent_bytes: 0,
            evicted: None,
            appended_bytes: fs::metadata(path).map_or(0, |file| file.len()),
            writing_since: None,
        }));
        let (requests_tx, requests_rx) = mpsc::channel(QUEUE_MAX);
        let thread =
            LogWriter { disk, state: Arc::clone(&state), requests: requests_rx, failure: None };
        threads::spawn("raft-log", thread.run()).map_err(redb::Error::Io)?;
        Ok((Self { database, state, writer: requests_tx }, closed_rx))
    }

    /// Returns the indexes of the entries that are neither in the log nor in a snapshot which ends at `applied`.
    pub(in crate::raft) fn missing_after(&self, applied: Option<LogId>) -> Option<Range<u64>> {
        let next = |last: Option<LogId>| last.map_or(0, |last| last.index + 1);
        let missing = next(applied)..next(self.state().contents.purged);
        (!missing.is_empty()).then_some(missing)
    }

    /// Brings the vote and the log up to a snapshot that ends at `applied`, as openraft requires. They are older after
    /// a restore or a migration, which write only a snapshot, and after a crash right after a snapshot was saved.
    pub(in crate::raft) async fn catch_up_with(
        &mut self,
        applied: Option<LogId>,
    ) -> io::Result<()> {
        let Some(applied) = applied else { return Ok(()) };
        let vote = self.state().contents.vote;
        if vote.is_none_or(|vote| vote.leader_id < applied.leader_id) {
            self.save_vote(&Vote::new(applied.leader_id.term, applied.leader_id.node_id)).await?;
        }
        let last = self.state().contents.last;
        if last < Some(applied) {
            self.purge(applied).await?;
        }
        Ok(())
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder of this lock panics")
    }

    async fn send(&self, writes: Vec<LogWrite>, answer: WriteAnswer) -> io::Result<()> {
        let committed = self.state().contents.committed;
        let sent = self.writer.send(WriteRequest { writes, committed, answer }).await;
        sent.map_err(|_| io::Error::other(LogError::Stopped))
    }

    async fn send_and_wait(&self, writes: Vec<LogWrite>) -> io::Result<()> {
        let (answer_tx, answer_rx) = oneshot::channel();
        self.send(writes, WriteAnswer::Notify(answer_tx)).await?;
        let written = answer_rx.await.unwrap_or_else(|_| Err(Arc::new(LogError::Stopped)));
        written.map_err(io::Error::other)
    }

    /// Reads the entries `from..to`, up to `bytes_max` encoded bytes, but at least one; entries that have left memory
    /// are read from disk.
    pub(in crate::raft) async fn read(
        &self,
        from: u64,
        to: u64,
        bytes_max: usize,
    ) -> Result<Vec<Entry>, LogError> {
        let (oldest_recent, recent) = self.state().recent_in(from, to);
        let mut batch = EntryBatch::default();
        if from < oldest_recent {
            let (database, to) = (Arc::clone(&self.database), to.min(oldest_recent));
            let reading = spawn_blocking(move || database.read(from, to, bytes_max));
            batch = reading.await.map_err(|_| LogError::Stopped)??;
        }
        for (entry, bytes) in recent {
            if batch.full || !batch.admits(bytes, bytes_max) {
                break;
            }
            batch.entries.push(Entry::clone(&entry));
        }
        Ok(batch.entries)
    }
}

impl State {
    /// Returns the first index in memory, and the entries of `from..to` that are in memory.
    fn recent_in(&self, from: u64, to: u64) -> (u64, Vec<(Arc<Entry>, usize)>) {
        let next = self.contents.last.map_or(0, |last| last.index + 1);
        let oldest = self.recent.keys().next().copied().unwrap_or(next);
        let part = if from < to { Some(self.recent.range(from..to)) } else { None };
        let entries = part
            .into_iter()
            .flatten()
            .map(|(_, recent)| (Arc::clone(&recent.entry), recent.bytes))
            .collect();
        (oldest, entries)
    }

    fn append(&mut self, entry: Arc<Entry>, bytes: usize) {
        let log_id = entry.log_id;
        self.recent.insert(log_id.index, RecentEntry { entry, bytes, is_stored: false });
        self.recent_bytes += bytes;
        self.appended_bytes += bytes as u64;
        self.contents.last = Some(log_id);
    }

    fn drop_recent(&mut self, gone: impl Fn(u64) -> bool) {
        self.recent.retain(|index, _| !gone(*index));
        self.recent_bytes = self.recent.values().map(|recent| recent.bytes).sum();
    }

    /// Marks entries as stored in the database, and evicts the oldest entries if memory holds too many bytes.
    fn stored(&mut self, indexes: Vec<u64>) {
        for index in indexes {
            if let Some(recent) = self.recent.get_mut(&index) {
                recent.is_stored = true;
            }
        }
        while self.recent_bytes > RECENT_BYTES_MAX {
            let Some(oldest) = self.recent.first_entry().filter(|oldest| oldest.get().is_stored)
            else {
                break;
            };
            self.evicted = Some(*oldest.key());
            self.recent_bytes -= oldest.remove().bytes;
        }
    }
}

/// Writer thread of the log.
struct LogWriter {
    disk: JournaledDisk,
    state: Arc<Mutex<State>>,
    requests: mpsc::Receiver<WriteRequest>,
    /// Error after which the disk gets no more writes.
    failure: Option<Arc<LogError>>,
}

impl LogWriter {
    /// Runs until the last `LogStore` is dropped and all queued requests are written.
    async fn run(mut self) {
        while let Some(first) = self.requests.recv().await {
            let mut group = vec![first];
            while group.len() < GROUP_MAX {
                let Ok(request) = self.requests.try_recv() else { break };
                group.push(request);
            }
            self.write_group(group).await;
        }
        let committed = self.state().contents.committed;
        if self.failure.is_none()
            && let Err(error) = self.disk.close(committed)
        {
            tracing::warn!(
                %error,
                "cannot close the Raft log cleanly; the next start reads the journal"
            );
        }
    }

    /// Writes a group with one fsync.
    async fn write_group(&mut self, group: Vec<WriteRequest>) {
        let committed = group.last().and_then(|request| request.committed);
        let (mut writes, mut answers) = (Vec::new(), Vec::new());
        for request in group {
            writes.extend(request.writes);
            answers.push(request.answer);
        }
        self.state().writing_since = Some(Instant::now());
        threads::disk_turns().await;
        let result = self.write(writes, committed);
        self.state().writing_since = None;
        // Newest first: its report covers all earlier entries, so openraft wakes only once.
        for answer in answers.into_iter().rev() {
            answer.give(&result);
        }
    }

    fn write(
        &mut self,
        writes: Vec<LogWrite>,
        committed: Option<LogId>,
    ) -> Result<(), Arc<LogError>> {
        // Entries behind a gap could not be read after a restart.
        if let Some(failure) = &self.failure {
            return Err(Arc::clone(failure));
        }
        let stored = self.disk.write(writes, committed).map_err(|error| {
            let cause = error.source().map(ToString::to_string);
            tracing::error!(
                %error,
                cause,
                "cannot write the Raft log; this manager cannot participate in Raft until this is \
                 fixed"
            );
            Arc::clone(self.failure.insert(Arc::new(error)))
        })?;
        self.state().stored(stored);
        Ok(())
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder of this lock panics")
    }
}

impl WriteAnswer {
    fn give(self, result: &Result<(), Arc<LogError>>) {
        match self {
            // The requester may be gone; the write stays.
            Self::Notify(requester) => drop(requester.send(result.clone())),
            // An error ends Raft.
            Self::Flushed(callback) => {
                callback.io_completed(result.clone().map_err(io::Error::other));
            }
        }
    }
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<Entry>> {
        let from = match range.start_bound() {
            Bound::Included(from) => *from,
            Bound::Excluded(before) => before + 1,
            Bound::Unbounded => 0,
        };
        let to = match range.end_bound() {
            Bound::Included(last) => last + 1,
            Bound::Excluded(to) => *to,
            Bound::Unbounded => u64::MAX,
        };
        self.read(from, to, usize::MAX).await.map_err(io::Error::other)
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.state().contents.vote)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        self.read(start, end, REPLICATION_BYTES_MAX).await.map_err(io::Error::other)
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let state = self.state();
        Ok(LogState { last_purged_log_id: state.contents.purged, last_log_id: state.contents.last })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        self.send_and_wait(vec![LogWrite::Vote(*vote)]).await?;
        self.state().contents.vote = Some(*vote);
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        // The writer thread saves the mark with the next writes; a separate write for each commit would slow all writes
        // down.
        self.state().contents.committed = committed;
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.state().contents.committed)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut writes = Vec::new();
        for entry in entries {
            let encoded = swarmnet_proto::document::encode(&entry);
            let (index, term, bytes) =
                (entry.log_id.index, entry.log_id.leader_id.term, encoded.len());
            self.state().append(Arc::new(entry), bytes);
            writes.push(LogWrite::Append { index, term, encoded });
        }
        #[cfg(test)]
        let callback = crate::raft::simulated_disk::with_planted_bug(callback);
        self.send(writes, WriteAnswer::Flushed(callback)).await
    }

    async fn truncate_after(&mut self, kept: Option<LogId>) -> io::Result<()> {
        let from = kept.map_or(0, |log_id| log_id.index + 1);
        let writes = vec![LogWrite::TruncateFrom(from)];
        self.send_and_wait(writes).await?;
        let mut state = self.state();
        state.drop_recent(|index| index >= from);
        state.contents.last = state.contents.last.min(kept).or(state.contents.purged);
        Ok(())
    }

    async fn purge(&mut self, log_id: LogId) -> io::Result<()> {
        // A snapshot that is later than the log: entries with higher indexes were never committed.
        let is_later = self.state().contents.last < Some(log_id);
        let mut writes = vec![LogWrite::PurgeUpTo(log_id)];
        writes.extend(is_later.then_some(LogWrite::TruncateFrom(log_id.index + 1)));
        self.send_and_wait(writes).await?;
        let mut state = self.state();
        state.drop_recent(|index| is_later || index <= log_id.index);
        state.contents.purged = Some(log_id);
        state.contents.last = state.contents.last.max(Some(log_id));
        Ok(())
    }
}
