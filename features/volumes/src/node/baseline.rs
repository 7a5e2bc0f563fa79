//! Files that a pass has found equal on both nodes, so that the passes after the writers' stop can skip them.
//!
//! A file is skipped only if its inode and its change time (ctime), which no program can set, are as in that pass.
//! Two kinds of writes do not change that time: a write within the same tick of the clock, and a write to a mapped
//! page that is already dirty. So all pages are flushed before the pass, and only files that were last changed
//! well before the flush count as verified.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::time::Duration;

use nix::sys::statfs::{BTRFS_SUPER_MAGIC, EXT4_SUPER_MAGIC, XFS_SUPER_MAGIC, statfs};
use swarmnet_model::Timestamp;
use swarmnet_model::volume_move::ChangedFiles;

use super::handle::Handle;
use super::receive::sync;
use super::signature::Digester;
use super::walk::{Entry, Kind, walk};

/// Most files of a baseline, at about 70 bytes each. A larger volume is always compared in full.
const FILES_MAX: usize = 2_000_000;
/// Most changed paths, which must fit into a request.
const CHANGED_MAX: usize = 100_000;
/// Coarsest resolution of file times.
const TIME_RESOLUTION: Duration = Duration::from_secs(1);
/// Bytes that take as long to compare as a file takes to open.
const COST_OF_FILE: u64 = 64 << 10;
const NANOSECONDS_PER_SECOND: i64 = 1_000_000_000;

#[derive(Clone, Copy, PartialEq, Eq)]
struct Stamp {
    inode: u64,
    changed: Timestamp,
    size: u64,
}

impl Stamp {
    fn of(entry: &Entry<'_>) -> Self {
        let metadata = &entry.handle.metadata;
        let changed = metadata
            .ctime()
            .saturating_mul(NANOSECONDS_PER_SECOND)
            .saturating_add(metadata.ctime_nsec());
        Self { inode: metadata.ino(), changed: Timestamp(changed), size: metadata.len() }
    }
}

pub(super) struct Baseline {
    digester: Digester,
    flushed_at: Timestamp,
    /// All files that the target has, by the digest of their path; with a stamp if they are verified.
    files: BTreeMap<u64, Option<Stamp>>,
}

impl Baseline {
    /// Flushes the volume. Returns `None` on a file system that may not report writes to mapped pages, as tmpfs.
    pub(super) fn begin(root: &Handle, digester: Digester, now: Timestamp) -> Option<Self> {
        let kind = statfs(&root.path()).ok()?.filesystem_type();
        let is_reliable = [EXT4_SUPER_MAGIC, XFS_SUPER_MAGIC, BTRFS_SUPER_MAGIC].contains(&kind);
        (is_reliable && sync(root).is_ok()).then(|| Self::new(digester, now))
    }

    pub(super) fn new(digester: Digester, flushed_at: Timestamp) -> Self {
        Self { digester, flushed_at, files: BTreeMap::new() }
    }

    /// Notes a file of the pass. Its metadata was read before its content.
    pub(super) fn note(&mut self, entry: &Entry<'_>, is_equal: bool) {
        if self.files.len() > FILES_MAX {
            return;
        }
        let stamp = Stamp::of(entry);
        // A pass recognizes hard links only if it visits all their names.
        let is_linked = entry.kind != Kind::Directory && entry.handle.metadata.nlink() > 1;
        let is_verified =
            is_equal && !is_linked && stamp.changed.plus(TIME_RESOLUTION) < self.flushed_at;
        let known = self.files.entry(self.digester.path(entry.path));
        // Two paths with one digest are both compared again.
        known.and_modify(|stamp| *stamp = None).or_insert(is_verified.then_some(stamp));
    }

    /// Returns the files that may differ now; `None` if there are too many.
    pub(super) fn changes(&self, root: &Handle) -> io::Result<Option<ChangedFiles>> {
        if self.files.len() > FILES_MAX {
            return Ok(None);
        }
        let mut scan = Scan::default();
        walk(root, |entry| {
            self.compare(entry, &mut scan);
            Ok(())
        })?;
        // The remaining files have been removed, which has also changed their directory.
        scan.unchanged.sort_unstable();
        let others = self.files.keys().filter(|path| scan.unchanged.binary_search(path).is_err());
        scan.changed.extend(others.take(CHANGED_MAX + 1));
        let per_mille =
            (scan.changed_cost * 1_000 / scan.total_cost).try_into().unwrap_or(u32::MAX);
        Ok((scan.changed.len() <= CHANGED_MAX)
            .then_some(ChangedFiles { paths: scan.changed, per_mille }))
    }

    fn compare(&self, entry: &Entry<'_>, scan: &mut Scan) {
        let path = self.digester.path(entry.path);
        let cost = u128::from(COST_OF_FILE + entry.handle.disk_bytes());
        scan.total_cost += cost;
        if self.files.get(&path) == Some(&Some(Stamp::of(entry))) {
            scan.unchanged.push(path);
        } else if scan.changed.len() <= CHANGED_MAX {
            scan.changed_cost += cost;
            scan.changed.extend(entry.path.ancestors().map(|path| self.digester.path(path)));
        }
    }
}

#[derive(Default)]
struct Scan {
    unchanged: Vec<u64>,
    changed: BTreeSet<u64>,
    changed_cost: u128,
    total_cost: u128,
}
