//! Changes the names of the sockets: each step replaces a name atomically, so that a path is never
//! missing.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use nix::unistd::{Gid, Uid, chown};

use super::observe::file;
use super::plan::{Action, FileId, SocketName};
use crate::docker_socket::paths::Paths;

/// Carries out a step.
///
/// # Errors
/// The file system refuses, or another program has just changed a name: then nothing is changed,
/// and the next check makes a new plan.
pub(super) fn apply(paths: &Paths, action: Action) -> anyhow::Result<()> {
    match action {
        Action::TakeUsual => {
            let own = file(&paths.api)?.context("swarmnet has no socket")?;
            name_usual(paths, &paths.api, own)
        }
        Action::LinkEngine(SocketName::Usual, engine) => name_usual(paths, &paths.aside, engine),
        Action::LinkEngine(SocketName::Aside, engine) => {
            let fresh = link(&paths.usual, engine, &paths.aside)?;
            put(&fresh, &paths.aside)
        }
        Action::Remove(SocketName::Usual) => remove(&paths.usual),
        Action::Remove(SocketName::Aside) => remove(&paths.aside),
    }
}

/// Makes the usual path lead to the socket at `from`.
fn name_usual(paths: &Paths, from: &Path, socket: FileId) -> anyhow::Result<()> {
    let fresh = link(from, socket, &paths.usual)?;
    keep_access(&paths.usual, &fresh)?;
    put(&fresh, &paths.usual)
}

/// Creates a further name for the socket at `from`, which must still be the observed socket.
fn link(from: &Path, socket: FileId, to: &Path) -> anyhow::Result<PathBuf> {
    let fresh = sibling(to);
    remove(&fresh)?;
    fs::hard_link(from, &fresh)
        .with_context(|| format!("linking {} to {}", from.display(), fresh.display()))?;
    if file(&fresh)? != Some(socket) {
        remove(&fresh)?;
        bail!("{} was modified concurrently", from.display());
    }
    Ok(fresh)
}

fn put(fresh: &Path, to: &Path) -> anyhow::Result<()> {
    fs::rename(fresh, to).with_context(|| format!("replacing {}", to.display()))?;
    // Renaming has no effect if both names already belong to the same file.
    remove(fresh)
}

/// Copies owner, group and mode of the old socket, so that access to the path does not change.
fn keep_access(path: &Path, socket: &Path) -> anyhow::Result<()> {
    let Ok(present) = fs::metadata(path) else { return Ok(()) };
    if present.file_type().is_socket() {
        let (owner, group) = (Uid::from_raw(present.uid()), Gid::from_raw(present.gid()));
        chown(socket, Some(owner), Some(group))?;
        fs::set_permissions(socket, Permissions::from_mode(present.mode() & 0o777))?;
    }
    Ok(())
}

fn remove(path: &Path) -> anyhow::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(error).with_context(|| format!("removing {}", path.display()))
        }
        _ => Ok(()),
    }
}

/// Returns a temporary name beside `path` that only swarmnet uses; a leftover of a crash is
/// replaced.
fn sibling(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".swarmnet");
    name.into()
}
