//! Tests of the time between an append and its flush, on a simulated disk.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::type_config::TypeConfigExt;
use tokio::runtime::Builder;
use tokio::time::{sleep, timeout};

use super::journal_tests::{entry, indexes, killed};
use super::store::LogStore;
use crate::raft::simulated_disk::{self, SimulatedDisk};
use crate::raft::storage_tests::{log_id, open};
use crate::raft::types::{LogId, TypeConfig};

/// Runs `test` with an empty log, in virtual time. The disk belongs to a thread, so each test gets a new one.
fn on_simulated_disk(test: impl AsyncFnOnce(LogStore, &SimulatedDisk, &Path) + Send + 'static) {
    let run = move || {
        let directory = tempfile::tempdir().unwrap();
        let disk = Arc::default();
        simulated_disk::work_with(&disk);
        let runtime = Builder::new_current_thread().enable_time().start_paused(true).build();
        runtime.unwrap().block_on(async {
            let (log, _closed) = open(directory.path()).unwrap();
            test(log, &disk, directory.path()).await;
        });
    };
    std::thread::spawn(run).join().unwrap();
}

/// Appends an entry, and returns a future for the result that the callback gets.
async fn append(log: &mut LogStore, index: u64) -> impl Future<Output = io::Result<()>> + use<> {
    let (flushed_tx, flushed_rx) = TypeConfig::oneshot();
    let appended = log.append([entry(index, 10)], IOFlushed::signal(flushed_tx));
    timeout(Duration::from_millis(1), appended).await.expect("it waits for no disk").unwrap();
    async { flushed_rx.await.expect("the callback is called") }
}

/// Returns the entries and the commit mark that a start after a crash at this moment would find.
async fn after_a_crash(directory: &Path) -> (Vec<u64>, Option<LogId>) {
    let copy = killed(directory);
    let (mut log, _closed) = open(copy.path()).unwrap();
    (indexes(&mut log).await, log.read_committed().await.unwrap())
}

#[test]
fn an_entry_is_readable_at_once_and_reported_after_its_flush() {
    on_simulated_disk(async |mut log, disk, directory| {
        disk.hangs.store(true, Ordering::Relaxed);
        let mut flushed = Box::pin(append(&mut log, 0).await);
        assert_eq!(indexes(&mut log).await, [0]);
        assert!(!log.end().disk_hangs());
        assert!(timeout(Duration::from_secs(60), &mut flushed).await.is_err());
        assert!(log.end().disk_hangs());
        assert_eq!(after_a_crash(directory).await, (vec![], None));

        disk.hangs.store(false, Ordering::Relaxed);
        flushed.await.unwrap();
        assert_eq!(after_a_crash(directory).await, (vec![0], None));
        assert!(!log.end().disk_hangs());
    });
}

#[test]
fn a_failed_write_is_reported_and_no_write_follows_it() {
    on_simulated_disk(async |mut log, disk, _| {
        disk.is_full.store(true, Ordering::Relaxed);
        let error = append(&mut log, 0).await.await.unwrap_err();
        assert!(error.to_string().starts_with("the journal of the Raft log"), "{error}");
        disk.is_full.store(false, Ordering::Relaxed);
        append(&mut log, 1).await.await.unwrap_err();
    });
}

#[test]
fn waiting_entries_share_a_flush_and_the_commit_mark_never_precedes_them() {
    on_simulated_disk(async |mut log, disk, directory| {
        disk.takes.store(100, Ordering::Relaxed);
        let first = append(&mut log, 0).await;
        sleep(Duration::from_millis(10)).await;
        let second = append(&mut log, 1).await;
        // The followers have committed both entries.
        log.save_committed(Some(log_id(3, 1))).await.unwrap();
        let _third = append(&mut log, 2).await;
        first.await.unwrap();
        assert_eq!(after_a_crash(directory).await, (vec![0], None));
        second.await.unwrap();
        assert_eq!(after_a_crash(directory).await, (vec![0, 1, 2], Some(log_id(3, 1))));
    });
}
