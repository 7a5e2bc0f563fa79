//! The report of a test run: a folder that outlives the run and its labs.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::PathBuf;

/// Returns the folder that `tests/run.sh` has named, or a folder of this process.
pub fn folder() -> PathBuf {
    let reports = concat!(env!("CARGO_MANIFEST_DIR"), "/../target/test-report");
    let own = || format!("{reports}/pid-{}", std::process::id()).into();
    std::env::var_os("TEST_REPORT").unwrap_or_else(own).into()
}

/// Appends text to a file of the report. An error is only printed: the caller may be a failing test.
pub fn append(file: &str, text: &str) {
    let path = folder().join(file);
    let write = || {
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        File::options().create(true).append(true).open(&path)?.write_all(text.as_bytes())
    };
    if let Err(error) = write() {
        eprintln!("{} is not written: {error}", path.display());
    }
}

/// Notes that the case of this thread depends on a page of the manual, for `tests/results.sh`.
pub fn note_page(page: &str) {
    append("pages.tsv", &format!("{}\t{page}\n", case_of_this_thread()));
}

/// Returns the report's subfolder for the logs of a failure.
pub fn logs_of_this_thread() -> String {
    format!("failed/{}", case_of_this_thread())
}

/// The thread of a case has the case's name.
fn case_of_this_thread() -> String {
    std::thread::current().name().unwrap_or("unnamed").to_owned()
}
