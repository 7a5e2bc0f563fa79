//! Creates listening Unix sockets with owner and mode.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::os::unix::net::UnixListener as StdListener;
use std::path::Path;

use anyhow::{Context, bail};
use nix::sys::stat::{Mode, umask};
use nix::unistd::{Gid, chown};
use tokio::net::UnixListener;

/// Mode of sockets for the engine and other root programs.
pub(crate) const ROOT_ONLY: u32 = 0o600;

/// Registers a socket with the tokio runtime.
pub(crate) fn listener(listener: StdListener) -> anyhow::Result<UnixListener> {
    listener.set_nonblocking(true)?;
    Ok(UnixListener::from_std(listener)?)
}

/// Binds a socket with group and mode. Until both are set, only the daemon's user can connect. Creates a missing
/// directory.
pub(crate) fn bind(path: &Path, mode: u32, group: Option<Gid>) -> anyhow::Result<StdListener> {
    let directory = path.parent().context("a socket needs a directory")?;
    fs::create_dir_all(directory).with_context(|| format!("making {}", directory.display()))?;
    remove_stale(path)?;
    // The umask prevents connections between bind and chmod. Call before other threads create
    // files.
    let before = umask(Mode::from_bits_truncate(0o177));
    let bound = StdListener::bind(path);
    umask(before);
    let bound = bound.with_context(|| format!("listening on {}", path.display()))?;
    chown(path, None, group).with_context(|| format!("owner of {}", path.display()))?;
    fs::set_permissions(path, Permissions::from_mode(mode))?;
    Ok(bound)
}

/// Removes a socket without a listener.
fn remove_stale(path: &Path) -> anyhow::Result<()> {
    let metadata = match fs::symlink_metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        other => other.with_context(|| format!("looking at {}", path.display()))?,
    };
    if !metadata.file_type().is_socket() {
        bail!("{} is in the way: it is not a socket", path.display());
    }
    if std::os::unix::net::UnixStream::connect(path).is_ok() {
        bail!(
            "another process listens on {}: is a swarmnet daemon already running?",
            path.display()
        );
    }
    fs::remove_file(path).with_context(|| format!("removing the stale {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_socket_has_its_mode_and_replaces_a_stale_one() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("sub/api.sock");
        for _ in 0..2 {
            drop(bind(&path, 0o660, None).unwrap());
            let mode = fs::metadata(&path).unwrap().permissions().mode();
            assert_eq!(mode & 0o777, 0o660);
        }
    }

    #[test]
    fn a_socket_in_use_and_a_file_in_the_way_are_left_alone() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("api.sock");
        let _first = bind(&path, 0o660, None).unwrap();
        let error = bind(&path, 0o660, None).unwrap_err().to_string();
        assert!(error.contains("another process listens"), "{error}");
        let file = dir.path().join("file");
        fs::write(&file, "x").unwrap();
        assert!(bind(&file, 0o660, None).unwrap_err().to_string().contains("not a socket"));
        assert_eq!(fs::read_to_string(&file).unwrap(), "x");
    }
}
