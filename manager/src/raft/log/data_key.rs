//! Data key of a manager: 32 random bytes in `raft/dek`, in base64, readable by root only; sealed while autolock is on.
//!
//! A file of exactly 32 bytes holds the key without base64.
//!
//! The format of this file also guards the other files of `raft/`, because a manager reads it first. A file layout that
//! this version must not touch adds its number after the key and a space, which this version refuses.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use atomic_write_file::AtomicWriteFile;
use atomic_write_file::unix::OpenOptionsExt as _;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use zeroize::Zeroizing;

use crate::encryption::autolock::{Autolock, Sealed, is_sealed};
use crate::ids::fill_random;

/// Largest file that is read; a sealed key has under 200 bytes.
const FILE_BYTES_MAX: usize = 1_024;
const KEY_BYTES: usize = 32;

/// Error that makes the data key unusable.
#[derive(Debug, thiserror::Error)]
pub enum DataKeyError {
    #[error("the data key {path} is missing, and without it the Raft log cannot be read")]
    Missing { path: PathBuf },
    #[error("the data key {path} can be read by others (mode {mode:o}); it must be 0600")]
    Exposed { path: PathBuf, mode: u32 },
    #[error("the data key {path} does not have 32 bytes in base64")]
    Damaged { path: PathBuf },
    #[error(
        "a newer version of swarmnet has written {path} and the Raft files beside it: install that version again"
    )]
    Newer { path: PathBuf },
    #[error("the data key {path} cannot be used")]
    Locked { path: PathBuf, source: Sealed },
    #[error("the data key {path} cannot be read or written")]
    Io { path: PathBuf, source: io::Error },
}

/// Reads the data key. Creates a new key only if no log exists, since an existing log needs its old key.
///
/// # Errors
/// `DataKeyError` names the fault of the file.
pub(in crate::raft) fn load(
    directory: &Path,
    log_exists: bool,
    lock: &Autolock,
) -> Result<Zeroizing<[u8; 32]>, DataKeyError> {
    let path = directory.join("dek");
    if let Some(content) = read(&path)? {
        let text = open(&path, &content, lock)?;
        if text.contains(' ') {
            return Err(DataKeyError::Newer { path });
        }
        let bytes = STANDARD.decode(text.as_bytes()).map(Zeroizing::new).unwrap_or_default();
        let key = <[u8; 32]>::try_from(bytes.as_slice());
        return key.map(Zeroizing::new).map_err(|_| DataKeyError::Damaged { path });
    }
    if log_exists {
        return Err(DataKeyError::Missing { path });
    }
    let mut key = Zeroizing::new([0; 32]);
    fill_random(key.as_mut());
    let text = lock.write(&Zeroizing::new(STANDARD.encode(*key)));
    write_file(&path, text.as_bytes()).map_err(|source| DataKeyError::Io { path, source })?;
    Ok(key)
}

/// Encrypts or decrypts the manager's data key for the lock `new`; without a data key, nothing changes.
///
/// # Errors
/// `DataKeyError`; the file is unchanged.
pub fn relock(state_dir: &Path, old: &Autolock, new: &Autolock) -> Result<(), DataKeyError> {
    let directory = state_dir.join("raft");
    let path = directory.join("dek");
    let Some(content) = read(&path)? else { return Ok(()) };
    if is_sealed(&content) == new.is_enabled() {
        return Ok(());
    }
    let text = open(&path, &content, old)?;
    write_file(&path, new.write(&text).as_bytes())
        .map_err(|source| DataKeyError::Io { path, source })
}

fn open(path: &Path, content: &str, lock: &Autolock) -> Result<Zeroizing<String>, DataKeyError> {
    lock.read(content).map_err(|source| DataKeyError::Locked { path: path.to_owned(), source })
}

/// Returns the file's text; a key of 32 raw bytes is returned as base64.
fn read(path: &Path) -> Result<Option<Zeroizing<String>>, DataKeyError> {
    let io = |source| DataKeyError::Io { path: path.to_owned(), source };
    let mut file = match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        opened => opened.map_err(io)?,
    };
    let mode = file.metadata().map_err(io)?.mode() & 0o777;
    if mode & 0o077 != 0 {
        return Err(DataKeyError::Exposed { path: path.to_owned(), mode });
    }
    let mut content = Zeroizing::new(Vec::with_capacity(FILE_BYTES_MAX));
    (&mut file).take(FILE_BYTES_MAX as u64).read_to_end(&mut content).map_err(io)?;
    if content.len() == KEY_BYTES {
        return Ok(Some(Zeroizing::new(STANDARD.encode(&*content))));
    }
    let text = str::from_utf8(&content).map(|text| Zeroizing::new(text.to_owned()));
    text.map(Some).map_err(|_| DataKeyError::Damaged { path: path.to_owned() })
}

/// Replaces a file whole, with mode 0600: after a crash, it has the old or the new content.
pub(in crate::raft) fn write_file(path: &Path, content: &[u8]) -> io::Result<()> {
    let mut file = AtomicWriteFile::options()
        .mode(0o600)
        .preserve_mode(false)
        .preserve_owner(false)
        .open(path)?;
    file.write_all(content)?;
    file.commit()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::encryption::autolock::UnlockKey;

    #[test]
    fn the_key_is_made_once_and_kept() {
        let directory = tempfile::tempdir().unwrap();
        let plain = Autolock::default();
        let (closed, _) = plain.enabled_with(&UnlockKey::generate());
        let state_dir = directory.path();
        let directory = state_dir.join("raft");
        fs::create_dir(&directory).unwrap();
        let made = load(&directory, false, &plain).unwrap();
        assert_eq!(load(&directory, true, &plain).unwrap(), made);
        relock(state_dir, &plain, &closed).unwrap();
        assert!(matches!(load(&directory, true, &plain), Err(DataKeyError::Locked { .. })));
        assert_eq!(load(&directory, true, &closed).unwrap(), made);
        let mode = fs::metadata(directory.join("dek")).unwrap().mode();
        assert_eq!(mode & 0o777, 0o600);
    }

    #[test]
    fn a_lost_exposed_or_short_key_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let load = |log_exists| load(directory.path(), log_exists, &Autolock::default());
        assert!(matches!(load(true), Err(DataKeyError::Missing { .. })));
        load(false).unwrap();
        let path = directory.path().join("dek");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).unwrap();
        assert!(matches!(load(true), Err(DataKeyError::Exposed { .. })));
        for damaged in [&b"c2hvcnQ="[..], &[0xff; 31], b""] {
            write_file(&path, damaged).unwrap();
            assert!(matches!(load(true), Err(DataKeyError::Damaged { .. })));
        }
    }

    #[test]
    fn a_key_of_plain_bytes_is_read() {
        let directory = tempfile::tempdir().unwrap();
        let (key, lock) = ([0xf7; KEY_BYTES], Autolock::default());
        let path = directory.path().join("dek");
        write_file(&path, &key).unwrap();
        assert_eq!(*load(directory.path(), true, &lock).unwrap(), key);
    }

    #[test]
    fn a_later_layout_of_the_files_is_refused_with_advice() {
        let directory = tempfile::tempdir().unwrap();
        let later = format!("{} 2", STANDARD.encode([7; KEY_BYTES]));
        write_file(&directory.path().join("dek"), later.as_bytes()).unwrap();
        let error = load(directory.path(), true, &Autolock::default()).unwrap_err();
        assert!(error.to_string().starts_with("a newer version of swarmnet"), "{error}");
    }
}
