//! Records of the execs whose streams pass through this node, so that a cut stream is a failure.
//!
//! An exec's stream has no mark of its end. Clients read until it closes, and then inspect the exec
//! for the exit code. The engine knows nothing of a cut behind its socket, and reports 0. When the
//! engine itself stops, it forgets its execs and the inspection fails. Here it fails likewise.
//!
//! A record is an empty file. It is created before the exec starts, and removed when the client has
//! the whole output or has disconnected. A file without an open stream therefore means a cut, even
//! if the daemon was killed. For a container of another node, both nodes keep a record.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use http::StatusCode;
use tokio_util::sync::CancellationToken;

use crate::error::ApiError;
use crate::limits::CONNECTIONS_MAX;

/// Most records of cut streams; the oldest are removed. One restart can cut every connection.
const CUT_RECORDS_MAX: usize = CONNECTIONS_MAX;
/// Length of the engine's ids.
const ID_BYTES_MAX: usize = 64;
const DIRECTORY_MODE: u32 = 0o700;

pub(crate) struct ExecRecords {
    directory: PathBuf,
    /// Execs whose stream this process carries now.
    open: Mutex<BTreeSet<String>>,
    /// Cancelled when the server stops, which cuts all streams.
    stop: CancellationToken,
}

/// Record of an exec whose stream is open. Dropping it removes the record, unless the stream was cut.
pub(crate) struct OpenExec {
    records: Arc<ExecRecords>,
    id: String,
    is_cut: bool,
}

impl ExecRecords {
    pub(crate) fn new(directory: PathBuf, stop: CancellationToken) -> Arc<Self> {
        let records = Self { directory, open: Mutex::default(), stop };
        records.remove_oldest(CUT_RECORDS_MAX);
        Arc::new(records)
    }

    /// Records an exec that is about to start. Returns `None` if the engine will refuse the start,
    /// because the id is invalid or the exec has started before.
    ///
    /// # Errors
    /// 500 if the record cannot be created.
    pub(crate) fn begin(self: &Arc<Self>, id: &str) -> Result<Option<OpenExec>, ApiError> {
        let Some(path) = self.path(id) else { return Ok(None) };
        // Locked first, so that an inspection never finds the file without its open stream.
        let mut open = self.open();
        let created = DirBuilder::new()
            .recursive(true)
            .mode(DIRECTORY_MODE)
            .create(&self.directory)
            .and_then(|()| File::create_new(&path));
        match created {
            Ok(_) => {
                open.insert(id.to_owned());
                Ok(Some(OpenExec { records: Arc::clone(self), id: id.to_owned(), is_cut: false }))
            }
            Err(_) if path.exists() => Ok(None),
            Err(error) => {
                let text =
                    format!("cannot record the exec in {}: {error}", self.directory.display());
                Err(ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, text))
            }
        }
    }

    /// Checks that the engine's exit code for an exec can be passed on.
    ///
    /// # Errors
    /// 410 if the exec's stream was cut.
    pub(crate) fn check(&self, id: &str) -> Result<(), ApiError> {
        let open = self.open();
        let is_carried = open.contains(id) && !self.stop.is_cancelled();
        if is_carried || !self.path(id).is_some_and(|path| path.exists()) {
            return Ok(());
        }
        Err(ApiError::new(
            StatusCode::GONE,
            "the connection to the command was interrupted, so its input or output may be \
             incomplete: swarmnet has stopped, or has lost contact with the container's node",
        ))
    }

    fn path(&self, id: &str) -> Option<PathBuf> {
        let is_id = (1..=ID_BYTES_MAX).contains(&id.len())
            && id.bytes().all(|byte| byte.is_ascii_alphanumeric());
        is_id.then(|| self.directory.join(id))
    }

    /// Removes the oldest records of cut streams, so that at most `kept` remain.
    fn remove_oldest(&self, kept: usize) {
        let Ok(entries) = fs::read_dir(&self.directory) else { return };
        let open = self.open();
        let mut cut: Vec<_> = entries
            .flatten()
            .filter(|entry| !open.contains(&*entry.file_name().to_string_lossy()))
            .collect();
        let surplus = cut.len().saturating_sub(kept);
        if surplus == 0 {
            return;
        }
        cut.sort_by_cached_key(|entry| entry.metadata().and_then(|file| file.modified()).ok());
        for entry in cut.iter().take(surplus) {
            report(fs::remove_file(entry.path()));
        }
    }

    fn open(&self) -> MutexGuard<'_, BTreeSet<String>> {
        // Safe after a panic: no operation leaves the set half changed.
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl OpenExec {
    /// Keeps the record, so that inspections of the exec fail from now on.
    pub(crate) fn cut(mut self) {
        self.is_cut = true;
        self.records.remove_oldest(CUT_RECORDS_MAX - 1);
    }
}

impl Drop for OpenExec {
    fn drop(&mut self) {
        let mut open = self.records.open();
        if !self.is_cut && !self.records.stop.is_cancelled() {
            report(fs::remove_file(self.records.directory.join(&self.id)));
        }
        open.remove(&self.id);
    }
}

fn report(removal: io::Result<()>) {
    if let Err(error) = removal {
        tracing::warn!(
            %error,
            "cannot remove the record of an exec; inspecting this exec may fail as if its stream \
             had been cut"
        );
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use super::*;

    fn started(directory: &tempfile::TempDir) -> Arc<ExecRecords> {
        ExecRecords::new(directory.path().join("execs"), CancellationToken::new())
    }

    #[test]
    fn only_a_cut_stream_fails_the_inspection() {
        let directory = tempfile::tempdir().unwrap();
        let records = started(&directory);
        let begin = |id| records.begin(id).unwrap().unwrap();
        drop(begin("ended"));
        begin("cut").cut();
        let running = begin("running");
        assert!(records.begin("running").unwrap().is_none(), "a second start has no record");
        let failing = |records: &ExecRecords| {
            ["ended", "cut", "running", "detached"].map(|id| records.check(id).is_err())
        };
        assert_eq!(failing(&records), [false, true, false, false]);
        assert_eq!(failing(&started(&directory)), [false, true, true, false], "after a kill");
        records.stop.cancel();
        assert_eq!(failing(&records), [false, true, true, false], "while the server stops");
        drop(running);
        assert_eq!(failing(&started(&directory)), [false, true, true, false], "after a restart");
    }

    #[test]
    fn an_id_is_never_a_path() {
        let directory = tempfile::tempdir().unwrap();
        let records = started(&directory);
        drop(records.begin("first").unwrap());
        for id in ["", "..", "../other", &"a".repeat(ID_BYTES_MAX + 1)] {
            assert!(records.begin(id).unwrap().is_none(), "{id}");
            assert!(records.check(id).is_ok(), "{id}");
        }
    }

    #[test]
    fn an_exec_that_cannot_be_recorded_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("execs"), "").unwrap();
        let error = started(&directory).begin("first").err().unwrap();
        assert!(error.message().starts_with("cannot record the exec in "), "{}", error.message());
    }

    #[test]
    fn the_oldest_records_of_cut_streams_are_removed() {
        let directory = tempfile::tempdir().unwrap();
        let records = started(&directory);
        let _running = records.begin("running").unwrap();
        for (second, id) in (0..).zip(["running", "old", "new"]) {
            let file = File::create(records.path(id).unwrap()).unwrap();
            file.set_modified(UNIX_EPOCH + Duration::from_secs(second)).unwrap();
        }
        records.remove_oldest(1);
        let kept = ["running", "old", "new"].map(|id| records.path(id).unwrap().exists());
        assert_eq!(kept, [true, false, true]);
    }
}
