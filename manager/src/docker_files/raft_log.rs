//! Pure: entries in the files of etcd's write-ahead log, which Docker Swarm uses.

use std::collections::BTreeMap;

use prost::Message;

use super::messages::{LogEntry, LogRecord};

/// `LogRecord::kind` of a Raft entry.
pub(super) const ENTRY: u64 = 2;
/// A frame begins with 56 bits for the record's length; the bits above count the padding.
const LENGTH_BITS: u32 = 56;

/// Returns the entries by index. Entries that were not committed count, too, because the commit
/// index on disk may lag behind.
pub(super) fn entries(files: &[Vec<u8>]) -> BTreeMap<u64, LogEntry> {
    let mut entries = BTreeMap::new();
    let records = files.iter().flat_map(|file| records(file)).filter(|record| record.kind == ENTRY);
    for entry in records.map_while(|record| LogEntry::decode(&*record.data).ok()) {
        // A new leader has replaced this entry and all later ones.
        entries.split_off(&entry.index);
        entries.insert(entry.index, entry);
    }
    entries
}

/// Returns the records of a file, up to the zeros at its end or a record that is half written.
fn records(mut rest: &[u8]) -> impl Iterator<Item = LogRecord> {
    std::iter::from_fn(move || {
        let (frame, after) = rest.split_first_chunk()?;
        let frame = u64::from_le_bytes(*frame);
        let length = usize::try_from(frame % (1 << LENGTH_BITS)).ok().filter(|bytes| *bytes > 0)?;
        let (record, after) = after.split_at_checked(length)?;
        let padding = usize::try_from((frame >> LENGTH_BITS) % 8).ok()?;
        rest = after.get(padding..).unwrap_or_default();
        LogRecord::decode(record).ok()
    })
}
