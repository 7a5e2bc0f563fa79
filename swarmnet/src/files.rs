//! Small files of the state directory, replaced atomically and with the right mode.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use nix::fcntl::{AT_FDCWD, Flock, FlockArg, RenameFlags, renameat2};
use nix::unistd::geteuid;
use serde::de::DeserializeOwned;
use swarmnet_agent::replace_file::replace_synced;

pub(crate) const PUBLIC: u32 = 0o644;
pub(crate) const PRIVATE: u32 = 0o600;
const DIRECTORY: u32 = 0o700;

/// Error of a file in the state directory.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StateError {
    #[error("{path} is a symbolic link: the state directory must be a real directory")]
    Symlink { path: PathBuf },
    #[error("{path} is not a directory")]
    NotADirectory { path: PathBuf },
    #[error("{path} belongs to user {owner}, not to the user of this daemon: chown it")]
    ForeignOwner { path: PathBuf, owner: u32 },
    #[error("{path} can be used by group or others (mode {mode:o}): chmod {fix} {path}")]
    OpenToOthers { path: PathBuf, mode: u32, fix: &'static str },
    #[error("{path} is in use: is a swarmnet daemon already running?")]
    InUse { path: PathBuf },
    #[error("reading {path}")]
    Read { path: PathBuf, source: io::Error },
    #[error("writing {path}")]
    Write { path: PathBuf, source: io::Error },
    #[error("{path} is damaged: {reason}")]
    Damaged { path: PathBuf, reason: String },
}

impl StateError {
    fn write(path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Write { path: path.to_owned(), source }
    }

    fn read(path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Read { path: path.to_owned(), source }
    }
}

/// Creates the directory (0700) if missing.
///
/// # Errors
/// The path is a link, not a directory, belongs to another user, or is writable by group or others: keys are stored
/// below.
pub(crate) fn ensure_directory(path: &Path) -> Result<(), StateError> {
    let metadata = match fs::symlink_metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return fs::DirBuilder::new()
                .recursive(true)
                .mode(DIRECTORY)
                .create(path)
                .map_err(StateError::write(path));
        }
        other => other.map_err(StateError::read(path))?,
    };
    let path = path.to_owned();
    if metadata.file_type().is_symlink() {
        return Err(StateError::Symlink { path });
    }
    if !metadata.is_dir() {
        return Err(StateError::NotADirectory { path });
    }
    if metadata.uid() != geteuid().as_raw() {
        return Err(StateError::ForeignOwner { path, owner: metadata.uid() });
    }
    match metadata.mode() & 0o022 {
        0 => Ok(()),
        _ => Err(StateError::OpenToOthers { path, mode: metadata.mode() & 0o777, fix: "700" }),
    }
}

/// Locks the state directory against other daemons for as long as the result lives.
///
/// # Errors
/// `InUse` if another process holds the lock.
pub(crate) fn lock(state_dir: &Path) -> Result<Flock<File>, StateError> {
    let path = state_dir.join("lock");
    let file = OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(false)
        .mode(PRIVATE)
        .open(&path)
        .map_err(StateError::write(&path))?;
    Flock::lock(file, FlockArg::LockExclusiveNonblock)
        .map_err(|_| StateError::InUse { path: state_dir.to_owned() })
}

/// True if a process holds the lock of this state directory. Reads the kernel's list of locks,
/// because trying to lock could make a starting daemon fail.
pub(crate) fn is_locked(state_dir: &Path) -> bool {
    let file = fs::metadata(state_dir.join("lock"));
    let (Ok(file), Ok(locks)) = (file, fs::read_to_string("/proc/locks")) else { return false };
    let inode = format!(":{} ", file.ino());
    locks.lines().any(|lock| lock.contains("FLOCK") && lock.contains(&inode))
}

/// Reads a text file; `None` if missing.
///
/// # Errors
/// `OpenToOthers` for a private file that group or other users can read.
pub(crate) fn read(path: &Path, mode: u32) -> Result<Option<String>, StateError> {
    let metadata = match fs::symlink_metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        other => other.map_err(StateError::read(path))?,
    };
    if metadata.file_type().is_symlink() {
        return Err(StateError::Symlink { path: path.to_owned() });
    }
    let found = metadata.mode() & 0o777;
    if mode == PRIVATE && found & 0o077 != 0 {
        return Err(StateError::OpenToOthers { path: path.to_owned(), mode: found, fix: "600" });
    }
    fs::read_to_string(path).map(Some).map_err(StateError::read(path))
}

/// Reads a private JSON file; `None` if missing.
///
/// # Errors
/// Errors of [`read`], and `Damaged` for invalid content.
pub(crate) fn read_json<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, StateError> {
    let Some(text) = read(path, PRIVATE)? else { return Ok(None) };
    serde_json::from_str(&text)
        .map(Some)
        .map_err(|error| StateError::Damaged { path: path.to_owned(), reason: error.to_string() })
}

/// Replaces the file whole: after a crash, the file has the old or the new text.
///
/// # Errors
/// `Write`; the old file is unchanged, except if only the last step fails, the sync of the directory: then the new
/// text is in place, but may be lost in a crash.
pub(crate) fn write(path: &Path, mode: u32, text: &str) -> Result<(), StateError> {
    replace_synced(path, text.as_bytes(), mode).map_err(StateError::write(path))
}

/// Renames a file or directory, and writes the new name to the disk.
///
/// # Errors
/// `Write`.
pub(crate) fn rename(from: &Path, to: &Path) -> Result<(), StateError> {
    fs::rename(from, to).map_err(StateError::write(to))?;
    to.parent().map_or(Ok(()), sync_directory)
}

/// Writes the names in a directory to the disk.
///
/// # Errors
/// `Write`.
pub(crate) fn sync_directory(path: &Path) -> Result<(), StateError> {
    File::open(path).and_then(|directory| directory.sync_all()).map_err(StateError::write(path))
}

/// Returns an empty directory beside `directory`, for [`replace_directory`].
///
/// # Errors
/// `Write`.
pub(crate) fn empty_draft(directory: &Path) -> Result<PathBuf, StateError> {
    let draft = directory.with_extension("draft");
    remove(&draft)?;
    ensure_directory(&draft)?;
    Ok(draft)
}

/// Replaces a directory whole: after a crash, the directory has the old or the new files.
///
/// # Errors
/// `Write`.
pub(crate) fn replace_directory(draft: &Path, directory: &Path) -> Result<(), StateError> {
    sync_directory(draft)?;
    if !directory.exists() {
        return rename(draft, directory);
    }
    let exchanged = renameat2(AT_FDCWD, draft, AT_FDCWD, directory, RenameFlags::RENAME_EXCHANGE);
    exchanged.map_err(io::Error::from).map_err(StateError::write(directory))?;
    directory.parent().map_or(Ok(()), sync_directory)?;
    remove(draft)
}

/// Removes a file or directory tree; a missing file is no error.
///
/// # Errors
/// `Write`.
pub(crate) fn remove(path: &Path) -> Result<(), StateError> {
    let removed = match fs::symlink_metadata(path) {
        Ok(metadata) if metadata.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(error) => Err(error),
    };
    match removed {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(StateError::Write { path: path.to_owned(), source: error })
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::fs::Permissions;
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;

    #[test]
    fn a_linked_or_open_state_directory_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let real = dir.path().join("real");
        ensure_directory(&real).unwrap();
        ensure_directory(&real).unwrap();
        assert_eq!(fs::metadata(&real).unwrap().mode() & 0o777, 0o700);
        let link = dir.path().join("link");
        symlink(&real, &link).unwrap();
        assert!(matches!(ensure_directory(&link), Err(StateError::Symlink { .. })));
        fs::set_permissions(&real, Permissions::from_mode(0o777)).unwrap();
        assert!(matches!(ensure_directory(&real), Err(StateError::OpenToOthers { .. })));
        let file = dir.path().join("file");
        fs::write(&file, "").unwrap();
        assert!(matches!(ensure_directory(&file), Err(StateError::NotADirectory { .. })));
    }

    #[test]
    fn a_private_file_that_others_can_read_is_refused_with_the_mend() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("node.key");
        write(&path, PRIVATE, "secret").unwrap();
        assert_eq!(read(&path, PRIVATE).unwrap().as_deref(), Some("secret"));
        fs::set_permissions(&path, Permissions::from_mode(0o640)).unwrap();
        let error = read(&path, PRIVATE).unwrap_err().to_string();
        assert!(error.ends_with(&format!("(mode 640): chmod 600 {}", path.display())), "{error}");
        assert_eq!(read(&dir.path().join("absent"), PRIVATE).unwrap(), None);
    }

    #[test]
    fn a_state_directory_has_one_daemon() {
        let dir = tempfile::tempdir().unwrap();
        assert!(!is_locked(dir.path()));
        let first = lock(dir.path()).unwrap();
        assert!(matches!(lock(dir.path()), Err(StateError::InUse { .. })));
        assert!(is_locked(dir.path()));
        drop(first);
        assert!(!is_locked(dir.path()));
        lock(dir.path()).unwrap();
    }

    #[test]
    fn a_draft_becomes_the_directory_whether_or_not_that_exists() {
        let root = tempfile::tempdir().unwrap();
        let directory = root.path().join("copy");
        for name in ["first", "second"] {
            let draft = empty_draft(&directory).unwrap();
            fs::write(draft.join(name), "").unwrap();
            replace_directory(&draft, &directory).unwrap();
            assert!(directory.join(name).exists() && !draft.exists());
        }
        assert!(!directory.join("first").exists());
    }

    #[test]
    fn removing_a_missing_file_succeeds() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir_all(dir.path().join("raft/x")).unwrap();
        for _ in 0..2 {
            remove(&dir.path().join("raft")).unwrap();
        }
        assert!(!dir.path().join("raft").exists());
    }
}
