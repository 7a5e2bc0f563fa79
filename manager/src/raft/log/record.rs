//! Encryption of Raft's records on disk, each bound to its position.
//!
//! A record is `version (1) | index (8, LE) | term (8, LE)`, followed by the output of `seal.rs`. The seal's context is
//! cluster, node, kind, index and term. So a record that was altered, or moved to another position, node or cluster,
//! does not open.

use swarmnet_model::{ClusterId, NodeId};
use zeroize::Zeroizing;

use crate::encryption::seal;

const VERSION: u8 = 1;
const HEADER_BYTES: usize = 1 + 8 + 8;

/// Kind of a record on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordKind {
    Entry,
    Vote,
    Committed,
    Purged,
    Journal,
    Snapshot,
}

impl RecordKind {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Entry => "log entry",
            Self::Vote => "vote",
            Self::Committed => "commit mark",
            Self::Purged => "purge mark",
            Self::Journal => "journal",
            Self::Snapshot => "snapshot",
        }
    }
}

/// Position of a record; index and term are 0 for marks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::raft) struct RecordPosition {
    pub(in crate::raft) kind: RecordKind,
    pub(in crate::raft) index: u64,
    pub(in crate::raft) term: u64,
}

/// A record that does not open as a record of this manager at this position.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the {} at index {index} is damaged, moved, or sealed with another key", kind.as_str())]
pub struct DamagedRecord {
    pub kind: RecordKind,
    pub index: u64,
}

/// Encrypts and decrypts the records of one manager.
pub(in crate::raft) struct Sealer {
    data_key: Zeroizing<[u8; 32]>,
    owner: Vec<u8>,
}

impl Sealer {
    /// Creates a sealer with the manager's data key.
    pub(in crate::raft) fn new(data_key: &[u8; 32], cluster: &ClusterId, node: &NodeId) -> Self {
        let mut owner = Vec::new();
        for id in [cluster.as_str(), node.as_str()] {
            owner.extend((id.len() as u64).to_le_bytes());
            owner.extend(id.as_bytes());
        }
        Self { data_key: Zeroizing::new(*data_key), owner }
    }

    /// Encrypts `plaintext` as the record at `position`.
    pub(in crate::raft) fn seal(&self, position: RecordPosition, plaintext: &[u8]) -> Vec<u8> {
        self.seal_parts(position, &[plaintext])
    }

    /// Encrypts the concatenation of `parts` as the record at `position`.
    pub(in crate::raft) fn seal_parts(&self, position: RecordPosition, parts: &[&[u8]]) -> Vec<u8> {
        let (index, term) = (position.index.to_le_bytes(), position.term.to_le_bytes());
        let header = [&[VERSION], index.as_slice(), &term].concat();
        seal::seal(&header, &self.data_key, &self.context(position), parts)
    }

    /// Opens a record that claims to be `kind` at `index`; returns its term and content.
    ///
    /// # Errors
    /// `DamagedRecord` if a byte differs from the record that this manager sealed for this position.
    pub(in crate::raft) fn open(
        &self,
        kind: RecordKind,
        index: u64,
        record: &[u8],
    ) -> Result<(u64, Vec<u8>), DamagedRecord> {
        self.open_any(kind, record)
            .filter(|(position, _)| position.index == index)
            .map(|(position, plaintext)| (position.term, plaintext))
            .ok_or(DamagedRecord { kind, index })
    }

    /// Opens a record of `kind` at the position that its header names.
    pub(in crate::raft) fn open_any(
        &self,
        kind: RecordKind,
        record: &[u8],
    ) -> Option<(RecordPosition, Vec<u8>)> {
        let (header, sealed) = record.split_at_checked(HEADER_BYTES)?;
        let (version, header) = header.split_first()?;
        let (index, header) = header.split_first_chunk::<8>()?;
        let term = <[u8; 8]>::try_from(header).ok()?;
        let (index, term) = (u64::from_le_bytes(*index), u64::from_le_bytes(term));
        let position = RecordPosition { kind, index, term };
        if *version != VERSION {
            return None;
        }
        let plaintext = seal::open(&self.data_key, &self.context(position), sealed)?;
        Some((position, plaintext))
    }

    fn context(&self, position: RecordPosition) -> Vec<u8> {
        let mut context = self.owner.clone();
        context.push(VERSION);
        context.extend(position.kind.as_str().as_bytes());
        context.extend(position.index.to_le_bytes());
        context.extend(position.term.to_le_bytes());
        context
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sealer(key: u8, cluster: &str, node: &str) -> Sealer {
        Sealer::new(&[key; 32], &ClusterId::from_text(cluster), &NodeId::from_text(node))
    }

    const PLACE: RecordPosition = RecordPosition { kind: RecordKind::Entry, index: 7, term: 3 };

    #[test]
    fn a_record_opens_where_it_was_sealed() {
        let sealer = sealer(1, "c", "n");
        let record = sealer.seal(PLACE, b"words");
        assert_eq!(sealer.open(RecordKind::Entry, 7, &record), Ok((3, b"words".to_vec())));
        assert!(!record.windows(5).any(|window| window == b"words"));
    }

    #[test]
    fn any_flipped_bit_is_noticed() {
        let sealer = sealer(1, "c", "n");
        let record = sealer.seal(PLACE, b"words");
        for bit in 0..record.len() * 8 {
            let mut damaged = record.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            let expected = Err(DamagedRecord { kind: RecordKind::Entry, index: 7 });
            assert_eq!(sealer.open(RecordKind::Entry, 7, &damaged), expected, "bit {bit}");
        }
        for length in 0..record.len() {
            assert!(sealer.open(RecordKind::Entry, 7, &record[..length]).is_err());
        }
    }

    #[test]
    fn a_record_does_not_open_in_another_place() {
        let record = sealer(1, "c", "n").seal(PLACE, b"words");
        let own = sealer(1, "c", "n");
        assert!(own.open(RecordKind::Entry, 8, &record).is_err());
        assert!(own.open(RecordKind::Vote, 7, &record).is_err());
        for other in
            [sealer(2, "c", "n"), sealer(1, "x", "n"), sealer(1, "c", "x"), sealer(1, "cn", "")]
        {
            assert!(other.open(RecordKind::Entry, 7, &record).is_err());
        }
    }
}
