//! `swarmnet backup` and `swarmnet restore`: all objects of the swarm in a sealed file.

use std::fs;
use std::io::{self, IsTerminal, Write, stdout};

use anyhow::{Context, anyhow};
use swarmnet_agent::replace_file::replace_synced;
use swarmnet_engine_api::RestoreRequest;
use swarmnet_manager::encryption::backup::{self, BackupKey};
use swarmnet_model::{NodeId, Tables};

use super::api::ask;
use crate::cli::{BackupArgs, RestoreArgs};
use crate::node::lacks_advertise_addr;

/// Writes the backup and prints the key, without which the file is useless.
pub(super) fn back_up(args: &BackupArgs) -> anyhow::Result<()> {
    let tables: Tables = ask(&args.daemon.socket, "POST /swarm/backup", &[])?;
    let (sealed, key) = backup::seal(&tables)?;
    let file = &args.file;
    replace_synced(file, &sealed, 0o600).with_context(|| format!("writing {}", file.display()))?;
    writeln!(
        stdout(),
        "{}: {}\n\nTo restore it, you need this key. Store it separately. Later backups of this \
         swarm have the same key, until `docker swarm ca --rotate` changes it.\n\n    {key}",
        file.display(),
        contents(&tables),
    )?;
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

/// Reads the key from standard input, so that the key does not appear in a process list.
pub(super) fn restore(args: &RestoreArgs) -> anyhow::Result<()> {
    let file = &args.file;
    let sealed = fs::read(file).with_context(|| format!("reading {}", file.display()))?;
    if io::stdin().is_terminal() {
        eprint!("Key of the backup: ");
    }
    let mut key = String::new();
    io::stdin().read_line(&mut key)?;
    let tables = backup::open(&sealed, &key.parse::<BackupKey>()?)?;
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
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;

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
