//! Searches the mounts of tasks for files.

use std::collections::VecDeque;
use std::fs::{self, OpenOptions};
use std::io::{self, Read as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::time::SystemTime;

use nix::fcntl::OFlag;

use crate::engine::local_volumes::SharedStorage;

/// Beginnings of a database and of its write-ahead log, which may be the only file that has changed.
const SIGNATURES: [&[u8]; 3] = [b"SQLite format 3\0", b"\x37\x7f\x06\x82", b"\x37\x7f\x06\x83"];
const SIGNATURE_BYTES_MAX: usize = 16;
/// Entries that a search reads, those near the top first. Applications keep their databases there.
const ENTRIES_MAX: usize = 2_000;

/// True if the path is or contains an SQLite file that was modified since a time. This blocks for some milliseconds.
pub fn has_sqlite_file(path: &Path, since: SystemTime) -> bool {
    let is_wanted = |file: &Path| is_sqlite(file, since).unwrap_or(false);
    is_wanted(path) || has_file(path, is_wanted)
}

pub(super) fn has_file(directory: &Path, is_wanted: impl Fn(&Path) -> bool) -> bool {
    let shared = SharedStorage::read();
    let mut directories = VecDeque::from([directory.to_owned()]);
    let mut entries_left = ENTRIES_MAX;
    while let Some(directory) = directories.pop_front().filter(|_| entries_left > 0) {
        let entries = fs::read_dir(directory).into_iter().flatten().flatten();
        for entry in entries.take(entries_left) {
            entries_left -= 1;
            let path = entry.path();
            match entry.file_type() {
                // A network file system may hang.
                Ok(kind) if kind.is_dir() && !shared.contains(&path) => directories.push_back(path),
                Ok(kind) if kind.is_file() && is_wanted(&path) => {
                    return true;
                }
                Ok(_) | Err(_) => {}
            }
        }
    }
    false
}

fn is_sqlite(path: &Path, since: SystemTime) -> io::Result<bool> {
    // The container may have replaced the file with a link or a pipe.
    let flags = OFlag::O_NOFOLLOW | OFlag::O_NONBLOCK;
    let mut file = OpenOptions::new().read(true).custom_flags(flags.bits()).open(path)?;
    let metadata = file.metadata()?;
    if !metadata.is_file() || metadata.modified()? < since {
        return Ok(false);
    }
    let mut beginning = [0; SIGNATURE_BYTES_MAX];
    file.read_exact(&mut beginning)?;
    Ok(SIGNATURES.iter().any(|signature| beginning.starts_with(signature)))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn only_a_database_that_was_written_here_is_found() {
        let root = tempfile::tempdir().unwrap();
        let elsewhere = tempfile::tempdir().unwrap();
        fs::write(elsewhere.path().join("rows"), SIGNATURES[0]).unwrap();
        std::os::unix::fs::symlink(elsewhere.path(), root.path().join("link")).unwrap();
        nix::unistd::mkfifo(&root.path().join("pipe"), nix::sys::stat::Mode::S_IRWXU).unwrap();
        fs::write(root.path().join("notes.db"), "a text that is long enough").unwrap();
        assert!(!has_sqlite_file(root.path(), SystemTime::UNIX_EPOCH));

        let file = root.path().join("app/data/rows");
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(&file, SIGNATURES[0]).unwrap();
        let written = file.metadata().unwrap().modified().unwrap();
        assert!(has_sqlite_file(root.path(), written));
        assert!(!has_sqlite_file(root.path(), written + Duration::from_secs(1)));
    }
}
