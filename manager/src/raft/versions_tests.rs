//! Compatibility of the stored Raft format: this version reads the files of all earlier versions without loss.
//!
//! `manager/fixtures/raft/FORMAT` holds the Raft files of a manager with this format, with an object and a change of
//! every kind. When this version stores a new field or kind, the test creates the next folder.

use std::collections::BTreeMap;
use std::error::Error as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use openraft::storage::{RaftLogStorage, RaftLogStorageExt};
use openraft::{EntryPayload, RaftLogReader, StoredMembership};
use redb::{CompactionMode, Database, ReadableDatabase, ReadableTable};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use swarmnet_model::{Tables, Timestamp};
use swarmnet_proto::document;
use tempfile::TempDir;

use super::log::{RecordKind, RecordPosition};
use super::snapshot::{SnapshotFile, StoredSnapshot};
use super::start_error::StartError;
use super::storage_tests::{ENTRIES, log_id, open, sealer, tamper};
use super::stored_changes::{every_change, tables};
use super::types::{Entry, SnapshotMeta, Vote};
use crate::store::Transaction;

/// Newest released format; its files and all earlier ones never change.
const RELEASED: u32 = 8;
/// Fields and changes of earlier formats that were renamed or dropped.
const GONE: [&str; 2] = ["SetNodeRole", "removed_nodes"];

/// Returns the fixture folders, by format.
fn fixtures() -> BTreeMap<u32, PathBuf> {
    let folders = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures/raft"));
    let paths = folders.unwrap().map(|folder| folder.unwrap().path());
    let number = |path: &Path| path.file_name()?.to_str()?.parse().ok();
    paths.map(|path| (number(&path).expect("a folder is named by its format"), path)).collect()
}

/// Returns an entry for every kind of change.
fn entries() -> impl Iterator<Item = Entry> {
    every_change().into_iter().zip(1..).map(|(change, index)| Entry {
        log_id: log_id(3, index),
        payload: EntryPayload::Normal(
            Transaction::new(Timestamp(1_700_000_000_000_000_000), Arc::from([change])).into(),
        ),
    })
}

async fn write(directory: &Path) {
    fs::create_dir_all(directory).unwrap();
    let (mut log, closed) = open(directory).unwrap();
    log.save_vote(&Vote::new_committed(3, 1)).await.unwrap();
    log.blocking_append(entries()).await.unwrap();
    drop(log);
    closed.await.unwrap_err();
    Database::open(directory.join("log.redb")).unwrap().compact(CompactionMode::Balanced).unwrap();

    let meta = SnapshotMeta {
        last_log_id: Some(log_id(2, 9)),
        last_membership: StoredMembership::default(),
    };
    let file = SnapshotFile::new(directory, sealer());
    file.save(&StoredSnapshot::new(meta, &tables())).unwrap();
}

/// Returns the documents of the log's entries, by index.
fn stored_entries(directory: &Path) -> Vec<(u64, Vec<u8>)> {
    let database = Database::open(directory.join("log.redb")).unwrap();
    let transaction = database.begin_read().unwrap();
    let entries = transaction.open_table(ENTRIES).unwrap();
    let rows = entries.iter().unwrap().map(Result::unwrap);
    let open = |index, record: &[u8]| sealer().open(RecordKind::Entry, index, record).unwrap().1;
    rows.map(|(index, record)| (index.value(), open(index.value(), record.value()))).collect()
}

/// Decodes and encodes a document, and fails if a field is lost. With `both_ways`, fails also if a field is added: the
/// release before this one refuses unknown fields, so a field with its default value must be left out.
fn read_all<T: Serialize + DeserializeOwned>(document: &[u8], what: &str, both_ways: bool) -> T {
    let before: Value = serde_json::from_slice(document).unwrap();
    let object: T = document::decode_whole(document).unwrap_or_else(|e| panic!("{what}: {e}"));
    let after = serde_json::to_value(&object).unwrap();
    assert_kept(&before, &after, what);
    if both_ways {
        assert_kept(&after, &before, &format!("for the release before, {what}"));
    }
    object
}

fn assert_kept(before: &Value, after: &Value, path: &str) {
    match (before, after) {
        (Value::Object(before), Value::Object(after)) => {
            for (key, value) in before.iter().filter(|(key, _)| !GONE.contains(&key.as_str())) {
                let path = format!("{path}.{key}");
                let kept = after.get(key).unwrap_or_else(|| panic!("{path} is lost"));
                assert_kept(value, kept, &path);
            }
        }
        (Value::Array(before), Value::Array(after)) if before.len() == after.len() => {
            for (index, (before, after)) in before.iter().zip(after).enumerate() {
                assert_kept(before, after, &format!("{path}.{index}"));
            }
        }
        _ => assert_eq!(before, after, "{path} has changed"),
    }
}

#[tokio::test]
async fn the_current_format_has_fixtures() {
    let (newest, directory) = fixtures().pop_last().unwrap();
    let copy = copy_of(&directory);
    let stored: Vec<Value> = stored_entries(copy.path())
        .iter()
        .map(|(_, document)| serde_json::from_slice(document).unwrap())
        .collect();
    let wanted: Vec<_> = entries().map(|entry| serde_json::to_value(entry).unwrap()).collect();
    if stored != wanted {
        let next = directory.with_file_name(newest.max(RELEASED + 1).to_string());
        let _ = fs::remove_dir_all(&next);
        write(&next).await;
        panic!("this version stores something new: {} was made, commit it", next.display());
    }
}

/// Copies the fixture, because opening a log writes to its files.
fn copy_of(stored: &Path) -> TempDir {
    let copy = tempfile::tempdir().unwrap();
    for file in ["log.redb", "snapshot"] {
        fs::copy(stored.join(file), copy.path().join(file)).unwrap();
    }
    copy
}

#[tokio::test]
async fn a_newer_format_is_refused_with_advice() {
    let directory = tempfile::tempdir().unwrap();
    write(directory.path()).await;
    let (index, document) = stored_entries(directory.path()).remove(0);
    let newer = String::from_utf8(document).unwrap().replacen("\"now\":", "\"tide\":1,\"now\":", 1);
    let position = RecordPosition { kind: RecordKind::Entry, index, term: 3 };
    tamper(directory.path(), |table| {
        table.insert(index, sealer().seal(position, newer.as_bytes()).as_slice()).unwrap();
    });
    let error = open(directory.path()).err().expect("the entry was taken without its tide");
    assert!(error.source().unwrap().to_string().contains("tide"), "{error:?}");
    assert!(StartError::from(error).to_string().starts_with("a newer version of swarmnet"));
}

#[tokio::test]
async fn earlier_formats_are_read_whole() {
    for (format, stored) in fixtures() {
        let both_ways = format == RELEASED;
        let copy = copy_of(&stored);
        let (mut log, closed) = open(copy.path()).unwrap();
        assert_eq!(log.read_vote().await.unwrap(), Some(Vote::new_committed(3, 1)));
        drop(log);
        closed.await.unwrap_err();
        for (index, document) in stored_entries(copy.path()) {
            read_all::<Entry>(&document, &format!("format {format} entry {index}"), both_ways);
        }
        let snapshot = SnapshotFile::new(copy.path(), sealer()).load().unwrap().unwrap();
        let tables: Tables =
            read_all(&snapshot.tables, &format!("format {format} tables"), both_ways);
        assert_eq!(tables.services.len(), 1);
    }
}
