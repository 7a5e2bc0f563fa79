//! `swarmnet backup` and `swarmnet restore`: all objects of the swarm in a sealed file.

use std::fs::File;
use std::io::{self, BufReader, IsTerminal, Read, Write, stdout};
use std::path::Path;

use anyhow::{Context, anyhow, ensure};
use swarmnet_agent::replace_file::replace_synced;
use swarmnet_engine_api::{BACKUP_BYTES_MAX, RestoreRequest};
use swarmnet_manager::encryption::backup::{self, BackupError, BackupKey, HEAD, KEY_PREFIX};
use swarmnet_model::{NodeId, Tables};

use super::api::ask;
use super::backup_keys;
use crate::cli::{BackupArgs, RestoreArgs};
use crate::node::lacks_advertise_addr;

const TOO_LARGE: &str = "this is not a swarm backup: a backup has at most 1 GiB";
const OTHER_SWARM: &str = "it is the backup of another swarm, and may have the only copy of its secrets. \
    To bring that swarm back, leave this one, and run `swarmnet restore`. \
    To back up this swarm, move the file away, or choose another name";

pub(super) fn back_up(args: &BackupArgs) -> anyhow::Result<()> {
    let tables: Tables = ask(&args.daemon.socket, "POST /swarm/backup", &[])?;
    let about_key = save(&tables, &args.file, args.key_file.as_deref())?;
    writeln!(stdout(), "{}: {}\n\n{about_key}", args.file.display(), contents(&tables))?;
    Ok(())
}

/// Writes the backup, and returns a text about the key, without which the file is useless.
fn save(tables: &Tables, file: &Path, key_file: Option<&Path>) -> anyhow::Result<String> {
    let (sealed, key) = backup::seal(tables)?;
    // A refusal must leave the key file as it is, too.
    check_replaceable(file, tables, &key, key_file)
        .with_context(|| format!("cannot replace {}", file.display()))?;
    let about_key = match key_file {
        // The key must be on disk before the backup that needs it.
        Some(path) => {
            let name = path.display();
            let is_new = backup_keys::add(path, &key, file)
                .with_context(|| format!("cannot use --key-file {name}"))?;
            if is_new {
                format!("A new key was added to {name}. Store a copy apart from the backup.")
            } else {
                format!("Its key is already in {name}.")
            }
        }
        None => format!(
            "To restore it, you need this key. Store it separately. Later backups of this \
             swarm have the same key, until `docker swarm ca --rotate` changes it.\n\n    {key}"
        ),
    };
    replace_synced(file, &sealed, 0o600).with_context(|| format!("writing {}", file.display()))?;
    Ok(about_key)
}

/// Checks that a file holds neither keys nor the backup of another swarm. A restored swarm keeps its ID.
fn check_replaceable(
    file: &Path,
    tables: &Tables,
    key: &BackupKey,
    key_file: Option<&Path>,
) -> anyhow::Result<()> {
    if !file.is_file() {
        return Ok(());
    }
    let mut old = Vec::new();
    File::open(file)?.take(BACKUP_BYTES_MAX.try_into()?).read_to_end(&mut old)?;
    ensure!(!old.starts_with(KEY_PREFIX.as_bytes()), "it is a key file: choose another name");
    if !old.starts_with(HEAD) || backup::has_mark_of(&old, tables) {
        return Ok(());
    }
    // A backup without a mark shows its swarm only to its key.
    let open_with_key_file = || {
        let keys = File::open(key_file.filter(|path| path.is_file())?).ok()?;
        backup_keys::open_with_any(&old, BufReader::new(keys)).ok()
    };
    let saved = backup::open(&old, key).ok().or_else(open_with_key_file);
    let id = |tables: &Tables| tables.cluster.as_ref().map(|cluster| cluster.id.clone());
    ensure!(saved.as_ref().and_then(id) == id(tables), OTHER_SWARM);
    Ok(())
}

fn contents(tables: &Tables) -> String {
    format!(
        "{} services, {} networks, {} secrets and configs, {} nodes",
        tables.services.len(),
        tables.networks.len(),
        tables.file_objects.len(),
        tables.nodes.len(),
    )
}

/// Adds advice on choosing an address, as the docker command does for `swarm init`.
fn with_advice(error: anyhow::Error) -> anyhow::Error {
    let text = error.to_string();
    if lacks_advertise_addr(&text) {
        anyhow!("{text} - specify one with --advertise-addr")
    } else {
        error
    }
}

/// Reads a backup from a file or a pipe. A wrong file is refused by its size or its first bytes.
fn read_backup(path: &Path) -> anyhow::Result<Vec<u8>> {
    let file = File::open(path)?;
    let bytes_max = u64::try_from(BACKUP_BYTES_MAX)?;
    ensure!(file.metadata()?.len() <= bytes_max, TOO_LARGE);
    read_sealed(file, bytes_max)
}

fn read_sealed(source: impl Read, bytes_max: u64) -> anyhow::Result<Vec<u8>> {
    // A pipe tells no size, so only a further byte shows that it is too long.
    let mut source = source.take(bytes_max + 1);
    let mut sealed = Vec::new();
    source.by_ref().take(HEAD.len().try_into()?).read_to_end(&mut sealed)?;
    ensure!(sealed == HEAD, BackupError::Unknown);
    source.read_to_end(&mut sealed)?;
    ensure!(source.limit() > 0, TOO_LARGE);
    Ok(sealed)
}

/// Reads the key from standard input, so that the key does not appear in a process list.
pub(super) fn restore(args: &RestoreArgs) -> anyhow::Result<()> {
    let file = &args.file;
    let sealed = read_backup(file).with_context(|| format!("reading {}", file.display()))?;
    let tables = if io::stdin().is_terminal() {
        eprint!("Key of the backup: ");
        let mut key = String::new();
        io::stdin().read_line(&mut key)?;
        backup::open(&sealed, &key.parse()?)?
    } else {
        backup_keys::open_with_any(&sealed, io::stdin().lock())?
    };
    let found = contents(&tables);
    let advertise_addr = args.advertise_addr.clone().unwrap_or_default();
    let request = serde_json::to_vec(&RestoreRequest { advertise_addr, tables })?;
    let restored = ask(&args.daemon.socket, "POST /swarm/restore", &request);
    let node: NodeId = restored.map_err(with_advice)?;
    writeln!(
        stdout(),
        "Swarm restored: {found}. This node ({node}) is its only manager.\n\n\
         Running workers reconnect within 30 seconds, and their containers keep running."
    )?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;
    use crate::command::backup_keys::tests::{swarm, swarm_with_id};

    #[test]
    fn a_failed_run_after_a_rotation_leaves_a_backup_that_its_key_file_opens() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("swarm.backup");
        let keys = directory.path().join("swarm.key");
        let missing = directory.path().join("missing/file");
        let unused = directory.path().join("unused");
        let restored = || {
            let sealed = read_backup(&file).unwrap();
            backup_keys::open_with_any(&sealed, &fs::read(&keys).unwrap()[..]).unwrap()
        };
        let printed = save(&swarm("old"), &file, Some(&keys)).unwrap();
        assert!(!printed.contains(KEY_PREFIX), "{printed}");
        for (file, keys, cause) in [
            (&file, &missing, "No such file"),
            (&missing, &keys, "No such file"),
            (&keys, &keys, "it is a key file"),
            (&keys, &file, "it is a key file"),
            (&unused, &unused, "the same file"),
            (&unused, &file, "something other than backup keys"),
        ] {
            let error = save(&swarm("new"), file, Some(keys)).unwrap_err();
            assert!(format!("{error:#}").contains(cause), "{error:#}");
            assert_eq!(restored(), swarm("old"));
        }
        save(&swarm("new"), &file, Some(&keys)).unwrap();
        assert_eq!(restored(), swarm("new"));
    }

    #[test]
    fn only_its_own_swarm_replaces_a_backup() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("swarm.backup");
        let keys = directory.path().join("swarm.key");
        let files = || [fs::read(&file).unwrap(), fs::read(&keys).unwrap()];
        save(&swarm("old"), &file, Some(&keys)).unwrap();
        let before = files();
        // Two swarms can have the same CA.
        for other in [swarm_with_id("other", "new"), swarm_with_id("other", "old")] {
            for key_file in [None, Some(keys.as_path())] {
                let error = save(&other, &file, key_file).unwrap_err();
                assert!(format!("{error:#}").contains(OTHER_SWARM), "{error:#}");
                assert_eq!(files(), before);
            }
        }
        // The swarm needs no old key after a rotation of its CA, and replaces a damaged backup.
        fs::write(&file, &before[0][..before[0].len() / 2]).unwrap();
        save(&swarm("new"), &file, None).unwrap();
    }

    #[test]
    fn a_wrong_file_is_refused_before_it_is_read() {
        let mut pipe = io::repeat(0).take(u64::MAX);
        let error = read_sealed(&mut pipe, 1_000).unwrap_err();
        assert!(matches!(error.downcast(), Ok(BackupError::Unknown)));
        assert_eq!(usize::try_from(u64::MAX - pipe.limit()).unwrap(), HEAD.len());

        let endless = || HEAD.chain(io::repeat(0));
        assert_eq!(read_sealed(endless(), 1_000).unwrap_err().to_string(), TOO_LARGE);
        assert_eq!(read_sealed(endless().take(1_000), 1_000).unwrap().len(), 1_000);

        let sparse = tempfile::NamedTempFile::new().unwrap();
        sparse.as_file().set_len(6 << 30).unwrap();
        assert_eq!(read_backup(sparse.path()).unwrap_err().to_string(), TOO_LARGE);
    }

    #[test]
    fn a_draft_of_somebody_else_is_not_written_to() {
        let directory = tempfile::tempdir().unwrap();
        let at = |name| directory.path().join(name);
        let (backup, draft, other) = (at("swarm"), at("swarm.part"), at("other"));
        fs::write(&other, "theirs").unwrap();
        for is_link in [true, false] {
            // The link would lead the next write to the other file.
            let _ = fs::remove_file(&draft);
            match is_link {
                true => symlink(&other, &draft).unwrap(),
                false => {
                    fs::write(&draft, "").unwrap();
                    fs::set_permissions(&draft, fs::Permissions::from_mode(0o644)).unwrap();
                }
            }
            replace_synced(&backup, b"sealed", 0o600).unwrap();
            let written = fs::symlink_metadata(&backup).unwrap();
            assert!(written.is_file() && written.permissions().mode() & 0o777 == 0o600);
            assert_eq!(fs::read_to_string(&other).unwrap(), "theirs");
        }
    }
}
