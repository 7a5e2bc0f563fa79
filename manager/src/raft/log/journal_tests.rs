//! Tests of the journal after a crash: recovered entries, and damage that stops the start.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::Path;

use openraft::storage::{RaftLogStorage, RaftLogStorageExt};
use openraft::{EntryPayload, RaftLogReader};
use swarmnet_model::{NodeId, NodeState, NodeStatus, Timestamp};
use swarmnet_proto::document;
use tempfile::TempDir;

use super::database::LogError;
use super::record::{DamagedRecord, RecordKind, RecordPosition};
use super::store::LogStore;
use crate::raft::start_error::StartError;
use crate::raft::storage_tests::{log_id, open, sealer, tamper};
use crate::raft::types::{Entry, Vote};
use crate::store::{Change, Transaction};

const BLOCK_BYTES: u64 = 4 << 10;

/// Returns an entry of about `bytes` bytes.
pub(super) fn entry(index: u64, bytes: usize) -> Entry {
    let status = NodeStatus::new(NodeState::Ready, &"x".repeat(bytes), [10, 0, 0, 1].into());
    let change = Change::SetNodeStatus { id: NodeId::from_text("n1"), status };
    let transaction = Transaction::new(Timestamp(1), [change]);
    Entry { log_id: log_id(3, index), payload: EntryPayload::Normal(transaction.into()) }
}

/// Copies the files as a crash at this moment would leave them.
pub(super) fn killed(directory: &Path) -> TempDir {
    let copy = tempfile::tempdir().unwrap();
    for file in fs::read_dir(directory).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), copy.path().join(file.file_name())).unwrap();
    }
    copy
}

/// Returns the files of a manager that was killed after appending `entries` entries of one block each.
async fn killed_after(entries: u64) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let (mut log, _closed) = open(directory.path()).unwrap();
    log.save_vote(&Vote::new_committed(3, 1)).await.unwrap();
    for index in 1..=entries {
        log.blocking_append([entry(index, 10)]).await.unwrap();
    }
    killed(directory.path())
}

pub(super) async fn indexes(log: &mut LogStore) -> Vec<u64> {
    let entries = log.try_get_log_entries(..).await.unwrap();
    entries.iter().map(|entry| entry.log_id.index).collect()
}

fn spoil(directory: &Path, block: u64) {
    let journal = OpenOptions::new().write(true).open(directory.join("journal")).unwrap();
    journal.write_all_at(b"spoilt", block * BLOCK_BYTES + 100).unwrap();
}

#[tokio::test]
async fn a_killed_manager_finds_every_entry_again() {
    let directory = killed_after(5).await;
    // The second start follows an orderly stop.
    for _ in 0..2 {
        let (mut log, closed) = open(directory.path()).unwrap();
        assert_eq!(indexes(&mut log).await, [1, 2, 3, 4, 5]);
        assert_eq!(log.read_vote().await.unwrap(), Some(Vote::new_committed(3, 1)));
        drop(log);
        closed.await.unwrap_err();
    }
}

mod slow {
    use super::*;

    #[tokio::test]
    #[cfg_attr(debug_assertions, ignore = "slow without optimization; run by make test-full")]
    async fn entries_last_when_the_journal_is_full_and_when_they_do_not_fit() {
        let directory = tempfile::tempdir().unwrap();
        let (mut log, _closed) = open(directory.path()).unwrap();
        let sizes = [1 << 20, 1 << 20, 3 << 20, 10, 5 << 20, 10, 10];
        for (index, bytes) in (1..).zip(sizes) {
            log.blocking_append([entry(index, bytes)]).await.unwrap();
            let killed = killed(directory.path());
            let (mut log, _closed) = open(killed.path()).unwrap();
            assert_eq!(indexes(&mut log).await, Vec::from_iter(1..=index));
        }
    }
}

#[tokio::test]
async fn a_truncated_entry_does_not_return() {
    let directory = tempfile::tempdir().unwrap();
    let (mut log, _closed) = open(directory.path()).unwrap();
    log.blocking_append((1..=5).map(|index| entry(index, 10))).await.unwrap();
    log.truncate_after(Some(log_id(3, 2))).await.unwrap();
    let (mut log, _closed) = open(killed(directory.path()).path()).unwrap();
    assert_eq!(indexes(&mut log).await, [1, 2]);
}

#[tokio::test]
async fn a_write_that_was_cut_off_is_no_damage_and_an_earlier_gap_is() {
    let directory = killed_after(5).await;
    spoil(directory.path(), 4);
    let (mut log, _closed) = open(killed(directory.path()).path()).unwrap();
    assert_eq!(indexes(&mut log).await, [1, 2, 3, 4]);

    spoil(directory.path(), 1);
    let error = open(directory.path()).err().expect("acknowledged entries are missing");
    let LogError::Damaged(DamagedRecord { kind: RecordKind::Journal, index }) = error else {
        panic!("{error:?}")
    };
    assert_eq!(index, BLOCK_BYTES);
}

#[tokio::test]
async fn a_log_without_its_journal_is_refused() {
    let directory = killed_after(5).await;
    fs::remove_file(directory.path().join("journal")).unwrap();
    let error = StartError::from(open(directory.path()).err().expect("entries are missing"));
    assert!(error.to_string().contains("files are unusable"), "{error:?}");
}

/// Writes entries straight into the database.
fn write_beside_the_journal(directory: &Path, term: u64, indexes: impl Iterator<Item = u64>) {
    tamper(directory, |table| {
        for index in indexes {
            let entry = Entry { log_id: log_id(term, index), ..entry(index, 10) };
            let position = RecordPosition { kind: RecordKind::Entry, index, term };
            let record = sealer().seal(position, &document::encode(&entry));
            table.insert(index, record.as_slice()).unwrap();
        }
    });
}

#[tokio::test]
async fn a_journal_that_contradicts_the_database_is_refused_and_left_alone() {
    for (written, contradiction) in [(1..=2, 1), (1..=7, 1)] {
        let directory = killed_after(5).await;
        write_beside_the_journal(directory.path(), 4, written);
        let journal = directory.path().join("journal");
        let before = fs::read(&journal).unwrap();
        let error = open(directory.path()).err().expect("older entries replace newer ones");
        assert!(
            matches!(error, LogError::Contradiction { index } if index == contradiction),
            "{error:?}"
        );
        assert!(StartError::from(error).to_string().contains("files are unusable"));
        assert_eq!(fs::read(&journal).unwrap(), before);
    }
}

#[tokio::test]
async fn falling_terms_are_refused() {
    let directory = killed_after(5).await;
    let (log, closed) = open(directory.path()).unwrap();
    drop(log);
    closed.await.unwrap_err();
    write_beside_the_journal(directory.path(), 4, [3].into_iter());
    let error = open(directory.path()).err().expect("a term falls");
    assert!(matches!(error, LogError::Contradiction { index: 4 }), "{error:?}");
}
