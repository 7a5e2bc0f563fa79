//! File system for secrets: in memory, never swapped out.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::Path;

use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};

/// Mount flags. Without `noexec`: a config or secret may be a script, and since Docker Engine 25 the mount in
/// a container has the flags of its source.
const FLAGS: MsFlags = MsFlags::MS_NODEV.union(MsFlags::MS_NOSUID);

/// Mounts a tmpfs at the directory, unless already mounted.
pub(super) fn ensure(directory: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o710).create(directory)?;
    if is_mounted(directory)? {
        return Ok(());
    }
    let new = |kind: &str, options: &str| {
        mount(Some("swarmnet"), directory, Some(kind), FLAGS, Some(options))
    };
    match new("tmpfs", "mode=0710,noswap") {
        // Kernels before 6.4 do not know `noswap`; a ramfs is never swapped.
        Err(Errno::EINVAL) => new("ramfs", "mode=0710")?,
        other => other?,
    }
    Ok(())
}

/// Unmounts the file system, even while remaining containers still mount its files.
pub(super) fn remove(directory: &Path) -> io::Result<()> {
    if !directory.exists() {
        return Ok(());
    }
    // Several mounts may lie on top of each other.
    while is_mounted(directory)? {
        umount2(directory, MntFlags::MNT_DETACH)?;
    }
    fs::remove_dir(directory)
}

/// A mount point is on another device than its parent directory.
fn is_mounted(directory: &Path) -> io::Result<bool> {
    let parent = directory.parent().unwrap_or(directory);
    Ok(fs::metadata(directory)?.dev() != fs::metadata(parent)?.dev())
}
