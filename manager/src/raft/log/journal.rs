//! Journal of the Raft log: holds new entries until the database takes them over. Writing a few neighbouring blocks
//! takes a third of the time of a database transaction, which changes pages all over the file.
//!
//! The file is overwritten from the start again and again. Each round is a generation, and the database stores the
//! number of the present generation. A group of entries is a sealed record, bound to its generation and offset. Each
//! record starts a new block, so that no write touches a block with acknowledged entries.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use swarmnet_proto::document;

use super::database::{LogError, LogWrite};
use super::record::{DamagedRecord, RecordKind, RecordPosition, Sealer};
use crate::raft::types::LogId;

const BLOCK_BYTES: usize = 4 << 10;
/// Size at which the database takes over the journal's entries: after 1,024 groups at the latest.
const JOURNAL_BYTES: usize = 4 << 20;
/// Length prefix of a record, little-endian.
const LENGTH_BYTES: usize = 4;
/// Header of an entry. A record is the length (4, LE) and document of the commit mark, and then entries, each as
/// `index (8, LE) | term (8, LE) | length (4, LE) | document`.
const ENTRY_HEADER_BYTES: usize = 8 + 8 + 4;

/// Open journal file.
pub(super) struct LogJournal {
    file: File,
    path: PathBuf,
    sealer: Arc<Sealer>,
    generation: u64,
    /// Offset of the next record.
    at: usize,
}

impl LogJournal {
    /// Creates an empty journal, replacing any old file.
    pub(super) fn create(
        path: &Path,
        sealer: Arc<Sealer>,
        generation: u64,
    ) -> Result<Self, LogError> {
        let create = || {
            let file = File::create(path)?;
            if let Some(directory) = path.parent() {
                // Without this, a power failure could remove the new file.
                File::open(directory)?.sync_all()?;
            }
            Ok(file)
        };
        let file = create().map_err(unusable(path))?;
        Ok(Self { file, path: path.to_owned(), sealer, generation, at: 0 })
    }

    /// Appends the writes as one record. Returns true when they are on disk; false, without writing, if the journal is
    /// full or a write is not an entry.
    pub(super) fn append(
        &mut self,
        writes: &[LogWrite],
        committed: Option<LogId>,
    ) -> Result<bool, LogError> {
        let Some(group) = encode(writes, committed) else { return Ok(false) };
        let record = self.sealer.seal(position(self.at, self.generation), &group);
        let end = self.at + LENGTH_BYTES + record.len();
        let Ok(length) = u32::try_from(record.len()) else { return Ok(false) };
        if end > JOURNAL_BYTES {
            return Ok(false);
        }
        let framed = [length.to_le_bytes().as_slice(), &record].concat();
        let written = self.file.write_all_at(&framed, self.at as u64);
        #[cfg(test)]
        let written = written.and_then(|()| crate::raft::simulated_disk::check_room());
        written.and_then(|()| self.file.sync_data()).map_err(unusable(&self.path))?;
        self.at = end.next_multiple_of(BLOCK_BYTES);
        Ok(true)
    }

    /// Starts the next generation at the start of the file, when the database has all entries.
    pub(super) fn begin(&mut self, generation: u64) {
        (self.generation, self.at) = (generation, 0);
    }

    /// Deletes the journal, when the database has all entries and no generation.
    pub(super) fn remove(self) -> Result<(), LogError> {
        fs::remove_file(&self.path).map_err(unusable(&self.path))
    }
}

fn unusable(path: &Path) -> impl FnOnce(io::Error) -> LogError {
    |source| LogError::Journal { path: path.to_owned(), source }
}

/// Returns the journal's entries after a crash.
///
/// # Errors
/// `Journal` if the file is missing, `Damaged` if a record before the last is damaged.
pub(super) fn replay(
    path: &Path,
    sealer: &Sealer,
    generation: u64,
) -> Result<Vec<LogWrite>, LogError> {
    let journal = fs::read(path).map_err(unusable(path))?;
    let (mut writes, mut at) = (Vec::new(), 0);
    while let Some((group, end)) = record(&journal, at, sealer, generation) {
        // A stored record may consist of entries only, without a commit mark.
        let decoded = decode(&group).or_else(|| decode_entries(&group));
        writes.extend(decoded.ok_or(damaged(at))?);
        at = end.next_multiple_of(BLOCK_BYTES);
    }
    // A crash may have cut off the last record, which was not acknowledged yet. A valid record behind the gap shows
    // that the damaged record is not the last.
    let mut later = (at..journal.len()).step_by(BLOCK_BYTES).skip(1);
    if later.any(|later| record(&journal, later, sealer, generation).is_some()) {
        return Err(damaged(at).into());
    }
    Ok(writes)
}

fn damaged(at: usize) -> DamagedRecord {
    DamagedRecord { kind: RecordKind::Journal, index: at as u64 }
}

fn position(at: usize, generation: u64) -> RecordPosition {
    RecordPosition { kind: RecordKind::Journal, index: at as u64, term: generation }
}

/// Returns content and end of the record at offset `at`; `None` without a valid record of this generation.
fn record(journal: &[u8], at: usize, sealer: &Sealer, generation: u64) -> Option<(Vec<u8>, usize)> {
    let (length, rest) = journal.get(at..)?.split_first_chunk::<LENGTH_BYTES>()?;
    let length = u32::from_le_bytes(*length) as usize;
    let (term, group) = sealer.open(RecordKind::Journal, at as u64, rest.get(..length)?).ok()?;
    (term == generation).then_some((group, at + LENGTH_BYTES + length))
}

/// Returns `None` if a write is not an entry.
fn encode(writes: &[LogWrite], committed: Option<LogId>) -> Option<Vec<u8>> {
    let committed = document::encode(&committed);
    let mut group = u32::try_from(committed.len()).ok()?.to_le_bytes().to_vec();
    group.extend(committed);
    for write in writes {
        let LogWrite::Append { index, term, encoded } = write else { return None };
        group.extend(index.to_le_bytes());
        group.extend(term.to_le_bytes());
        group.extend(u32::try_from(encoded.len()).ok()?.to_le_bytes());
        group.extend(encoded);
    }
    Some(group)
}

fn decode(group: &[u8]) -> Option<Vec<LogWrite>> {
    let (length, rest) = group.split_first_chunk::<LENGTH_BYTES>()?;
    let (committed, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    let committed: Option<LogId> = document::decode_whole(committed).ok()?;
    let mut writes = Vec::from_iter(committed.map(LogWrite::Committed));
    writes.extend(decode_entries(rest)?);
    Some(writes)
}

fn decode_entries(mut group: &[u8]) -> Option<Vec<LogWrite>> {
    let mut writes = Vec::new();
    while !group.is_empty() {
        let (header, rest) = group.split_first_chunk::<ENTRY_HEADER_BYTES>()?;
        let (index, header) = header.split_first_chunk::<8>()?;
        let (term, length) = header.split_first_chunk::<8>()?;
        let length = u32::from_le_bytes(length.try_into().ok()?);
        let (encoded, rest) = rest.split_at_checked(length as usize)?;
        writes.push(LogWrite::Append {
            index: u64::from_le_bytes(*index),
            term: u64::from_le_bytes(*term),
            encoded: encoded.to_vec(),
        });
        group = rest;
    }
    Some(writes)
}

#[cfg(test)]
mod tests {
    use openraft::EntryPayload;
    use swarmnet_model::Timestamp;

    use super::*;
    use crate::raft::storage_tests::{log_id, sealer};
    use crate::raft::stored_changes::every_change;
    use crate::raft::types::Entry;
    use crate::store::Transaction;

    /// The input is a file, and the clear text of a record: no fuzzer passes the authentication.
    #[test]
    fn fuzz_raft_journal() {
        let seeds = every_change().into_iter().map(|change| {
            let payload = EntryPayload::Normal(Transaction::new(Timestamp(1), [change]).into());
            let encoded = document::encode(&Entry { log_id: log_id(3, 2), payload });
            encode(&[LogWrite::Append { index: 2, term: 3, encoded }], Some(log_id(3, 1))).unwrap()
        });
        let sealer = sealer();
        swarmnet_fuzz::run(seeds, move |input| {
            assert_eq!(record(input, 0, &sealer, 1), None, "a record without the key");
            let writes = decode(input).or_else(|| decode_entries(input)).unwrap_or_default();
            let is_entry = |write: &&LogWrite| matches!(write, LogWrite::Append { encoded, .. } if document::decode_whole::<Entry>(encoded).is_ok());
            writes.iter().filter(is_entry).count() > 0
        });
    }
}
