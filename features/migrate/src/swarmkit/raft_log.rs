//! Pure: entries in the files of etcd's write-ahead log, which Docker Swarm uses.

use std::collections::BTreeMap;
use std::ops::Range;

use prost::Message;

use super::error::DockerFileError;
use super::messages::{LogEntry, LogRecord};

/// `LogRecord::kind` of a Raft entry.
pub(super) const ENTRY: u64 = 2;
/// `LogRecord::kind` of the first record in a file, with the checksum of the files before.
const CHECKSUM: u64 = 4;
/// A frame begins with 56 bits for the record's length; the bits above count the padding.
const LENGTH_BITS: u32 = 56;
/// Longest record that etcd writes.
const RECORD_BYTES_MAX: usize = 10 << 20;

/// Returns the entries by index. Entries that were not committed count, too, because the commit
/// index on disk may lag behind.
///
/// # Errors
/// A record is damaged. Only the very last one may be half written.
pub(super) fn entries(files: &[Vec<u8>]) -> Result<BTreeMap<u64, LogEntry>, DockerFileError> {
    let (mut entries, mut crc) = (BTreeMap::new(), 0);
    for (number, file) in files.iter().enumerate() {
        // The zeros at the end of a file are reserved space.
        let written = file.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        let mut offset = 0;
        while offset < written {
            let damaged = DockerFileError::DamagedLog {
                after: entries.last_key_value().map_or(0, |(index, _)| *index),
            };
            let (range, next) = frame(file, offset);
            let is_torn =
                number + 1 == files.len() && range.end > written && range.len() <= RECORD_BYTES_MAX;
            let Some(record) = file.get(range).and_then(|bytes| checked(bytes, crc)) else {
                return if is_torn { Ok(entries) } else { Err(damaged) };
            };
            (crc, offset) = (record.crc, next);
            if record.kind == ENTRY {
                let entry = LogEntry::decode(&*record.data).map_err(|_| damaged)?;
                // A new leader has replaced this entry and all later ones.
                entries.split_off(&entry.index);
                entries.insert(entry.index, entry);
            }
        }
    }
    Ok(entries)
}

/// Returns the place of the record in the frame at `offset`, and the offset of the next frame.
fn frame(file: &[u8], offset: usize) -> (Range<usize>, usize) {
    let head = file[offset..].first_chunk().map_or(0, |bytes| u64::from_le_bytes(*bytes));
    let [length, padding] = [head % (1 << LENGTH_BITS), (head >> LENGTH_BITS) % 8]
        .map(|it| usize::try_from(it).unwrap_or(usize::MAX));
    let start = offset + size_of::<u64>();
    let end = start.saturating_add(length);
    (start..end, end.saturating_add(padding))
}

/// Decodes a record whose checksum continues `crc`, the CRC-32C of all data before.
fn checked(bytes: &[u8], crc: u32) -> Option<LogRecord> {
    let record = LogRecord::decode(bytes).ok().filter(|record| record.kind != 0)?;
    let begins_log = record.kind == CHECKSUM && crc == 0;
    (begins_log || record.crc == crc32c::crc32c_append(crc, &record.data)).then_some(record)
}
