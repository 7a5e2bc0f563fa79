//! Free space on the disks of containers and managers.

use std::collections::BTreeSet;
use std::fs::metadata;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use nix::sys::statvfs::statvfs;

use crate::engine::image_store::CONTAINERD_FOLDER;

/// Default folder of the Docker Engine for images and containers.
const ENGINE_FOLDER: &str = "/var/lib/docker";

/// Free bytes of a disk below which writes fail soon.
pub const DISK_FULL: u64 = 50 << 20;

/// Returns a sentence about the disk of a directory if that is full.
pub fn full_disk(path: &Path) -> Option<String> {
    let found = statvfs(path).ok()?;
    let is_full = found.blocks_available() * found.fragment_size() < DISK_FULL
        || found.files() > 0 && found.files_available() == 0;
    is_full.then(|| format!("the disk of {} is full", path.display()))
}

#[derive(Clone, Debug)]
pub struct DiskSpace {
    pub path: PathBuf,
    /// Size in bytes.
    pub size: u64,
    pub used: u64,
    /// Bytes that are available without root's reserve.
    pub free: u64,
    /// Number of files and folders that can still be created; `None` without such a limit.
    pub files_free: Option<u64>,
}

impl DiskSpace {
    /// Returns the disks of the daemon's state and of the engine, whose folder is `engine`; a
    /// shared disk only once.
    pub(super) fn all(state_dir: &Path, engine: Option<&str>) -> Vec<Self> {
        let (mut disks, mut devices) = (Vec::new(), BTreeSet::new());
        let engine = Path::new(engine.unwrap_or(ENGINE_FOLDER));
        // Operators often mount a larger disk there.
        let volumes = engine.join("volumes");
        for path in [state_dir, engine, &volumes, Path::new(CONTAINERD_FOLDER)] {
            let (Ok(file), Ok(found)) = (metadata(path), statvfs(path)) else { continue };
            if devices.insert(file.dev()) {
                let size = found.blocks() * found.fragment_size();
                let used = size.saturating_sub(found.blocks_free() * found.fragment_size());
                let free = found.blocks_available() * found.fragment_size();
                let files_free = (found.files() > 0).then(|| found.files_available());
                disks.push(Self { path: path.to_owned(), size, used, free, files_free });
            }
        }
        disks
    }
}
