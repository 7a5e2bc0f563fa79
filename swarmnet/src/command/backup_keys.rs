//! The key file of `swarmnet backup`: one key in each line, the oldest first.
//!
//! Two files cannot be replaced in one step, and a rotation of the CA changes the key. So a key is only ever appended,
//! before the backup that needs it is written. Wherever a run stops, and however two runs overlap, the file opens
//! the backup.

use std::fs::{self, File, OpenOptions};
use std::io::{BufRead, Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;

use anyhow::ensure;
use swarmnet_manager::encryption::backup::{self, BackupError, BackupKey, KEY_PREFIX};
use swarmnet_model::Tables;

/// Most bytes of keys, enough for 885 rotations of the CA.
const KEYS_BYTES_MAX: u64 = 64 << 10;

/// Makes sure that the key is on disk in the file at `path`, and returns true if it is new there.
pub(super) fn add(path: &Path, key: &BackupKey, backup: &Path) -> anyhow::Result<bool> {
    let mut file =
        OpenOptions::new().read(true).append(true).create(true).mode(0o600).open(path)?;
    let metadata = file.metadata()?;
    ensure!(metadata.is_file(), "it is not a regular file");
    let is_backup = fs::metadata(backup)
        .is_ok_and(|other| (other.dev(), other.ino()) == (metadata.dev(), metadata.ino()));
    ensure!(!is_backup, "it is the same file as the backup");

    let mut content = Vec::new();
    (&file).take(KEYS_BYTES_MAX).read_to_end(&mut content)?;
    let text = String::from_utf8_lossy(&content);
    // A full disk may have cut a key short.
    let is_key = |line: &str| line.starts_with(KEY_PREFIX) || KEY_PREFIX.starts_with(line);
    ensure!(
        text.lines().map(str::trim).all(is_key),
        "it contains something other than backup keys"
    );

    let key = key.to_string();
    let is_new = !text.lines().any(|line| line.trim() == key);
    if is_new {
        let separator = if text.is_empty() || text.ends_with('\n') { "" } else { "\n" };
        let line = format!("{separator}{key}\n");
        ensure!(
            metadata.len() + u64::try_from(line.len())? <= KEYS_BYTES_MAX,
            "it has reached its limit of 64 KiB: remove the first keys, which are the oldest"
        );
        file.write_all(line.as_bytes())?;
    }
    // Also for a known key: the run that wrote it may have stopped before this point.
    file.sync_all()?;
    if let Some(directory) = path.canonicalize()?.parent() {
        File::open(directory)?.sync_all()?;
    }
    Ok(is_new)
}

/// Opens a backup with the first key that fits, and reads no further.
pub(super) fn open_with_any(sealed: &[u8], keys: impl BufRead) -> anyhow::Result<Tables> {
    let mut failure = BackupError::NoKey;
    for line in keys.take(KEYS_BYTES_MAX).split(b'\n') {
        let Ok(key) = String::from_utf8_lossy(&line?).parse::<BackupKey>() else { continue };
        match backup::open(sealed, &key) {
            Err(BackupError::Sealed) => failure = BackupError::Sealed,
            outcome => return Ok(outcome?),
        }
    }
    Err(failure.into())
}

#[cfg(test)]
pub(super) mod tests {
    use std::io::{self, BufReader};
    use std::os::unix::fs::PermissionsExt;

    use swarmnet_model::{Cluster, ClusterId, JoinTokens, RootCa, SecretText};

    use super::*;

    /// Returns a swarm whose CA has this key.
    pub(in crate::command) fn swarm(ca_key: &str) -> Tables {
        swarm_with_id("cluster", ca_key)
    }

    pub(in crate::command) fn swarm_with_id(id: &str, ca_key: &str) -> Tables {
        let key_pem = SecretText::new(ca_key.to_owned());
        let root_ca = RootCa { certificate_pem: String::new(), key_pem };
        let tokens = JoinTokens { worker: SecretText::default(), manager: SecretText::default() };
        let cluster = Cluster::new(ClusterId::from_text(id), root_ca, tokens);
        Tables { cluster: Some(cluster.into()), ..Tables::default() }
    }

    #[test]
    fn a_key_that_was_cut_at_any_byte_harms_no_backup() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("key");
        let backup_path = directory.path().join("backup");
        let (old, old_key) = backup::seal(&swarm("old")).unwrap();
        let (new, new_key) = backup::seal(&swarm("new")).unwrap();
        assert!(add(&path, &old_key, &backup_path).unwrap());
        assert!(!add(&path, &old_key, &backup_path).unwrap());
        assert_eq!(fs::read_to_string(&path).unwrap(), format!("{old_key}\n"));
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);

        let opened = |sealed| open_with_any(sealed, &fs::read(&path).unwrap()[..]).unwrap();
        let line = new_key.to_string();
        for length in 0..=line.len() {
            fs::write(&path, format!("{old_key}\n{}", &line[..length])).unwrap();
            assert_eq!(opened(&old), swarm("old"));
            add(&path, &new_key, &backup_path).unwrap();
            assert_eq!([opened(&old), opened(&new)], [swarm("old"), swarm("new")]);
        }
    }

    #[test]
    fn wrong_and_endless_input_is_refused() {
        let (sealed, _) = backup::seal(&swarm("own")).unwrap();
        let (_, other) = backup::seal(&swarm("other")).unwrap();
        let wrong = open_with_any(&sealed, format!("{other}\nnonsense\n").as_bytes()).unwrap_err();
        assert!(matches!(wrong.downcast(), Ok(BackupError::Sealed)));
        let endless = open_with_any(&sealed, BufReader::new(io::repeat(b'x'))).unwrap_err();
        assert!(matches!(endless.downcast(), Ok(BackupError::NoKey)));
    }
}
