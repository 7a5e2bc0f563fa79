//! Shows whether a volume changes during an export, with constant memory.
//!
//! The manager compares a digest of all change times (ctime) before and after the export. No program can set that time,
//! and a directory gets a new one with each entry that is added, removed or renamed.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::thread::sleep;
use std::time::Duration;

use swarmnet_model::volume_move::ChangeTimes;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::export::archive_name;
use super::handle::Handle;
use super::notes::printable;
use super::receive::sync;
use super::walk::{Entry, Kind};

/// Twice the longest tick of the kernel's clock.
const FINE_RESOLUTION: Duration = Duration::from_millis(20);
/// Resolution of a file system whose times are whole seconds, plus that tick.
const COARSE_RESOLUTION: Duration = Duration::from_millis(1_020);

pub(super) fn add(times: &mut ChangeTimes, entry: &Entry<'_>) {
    // Traffic through a named pipe or a device changes its times, but no data of the volume.
    if matches!(entry.kind, Kind::Special { .. }) {
        return;
    }
    let metadata = &entry.handle.metadata;
    let changed = (metadata.ctime(), metadata.ctime_nsec());
    let line = format!("{} {} {changed:?}", metadata.ino(), metadata.len());
    times.digest = xxh3_64_with_seed(line.as_bytes(), times.digest);
    // A new file has the same time as its directory, and comes after it.
    if changed >= times.latest {
        times.latest = changed;
        times.latest_path = printable(archive_name(entry.path));
    }
}

/// Makes sure that each later write changes the times that have been read. A write within the same tick of the clock
/// would not, nor would a write to a mapped page that is already dirty.
pub(super) fn flush(times: &ChangeTimes, root: &Handle) -> io::Result<()> {
    let (_, nanoseconds) = times.latest;
    sleep(if nanoseconds == 0 { COARSE_RESOLUTION } else { FINE_RESOLUTION });
    sync(root)
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};
    use std::path::Path;

    use super::*;
    use crate::node::tests::directories;
    use crate::node::walk::walk;

    fn read(directory: &Path) -> ChangeTimes {
        let mut times = ChangeTimes::default();
        let visit = |entry: &Entry<'_>| {
            add(&mut times, entry);
            Ok(())
        };
        walk(&Handle::root(directory).unwrap(), visit).unwrap();
        times
    }

    #[test]
    fn each_kind_of_change_is_seen_and_named() {
        let [volume] = directories();
        let table = volume.path().join("base/table");
        fs::create_dir(volume.path().join("base")).unwrap();
        fs::write(&table, "old").unwrap();
        let changed_by = |change: &dyn Fn()| {
            let before = read(volume.path());
            flush(&before, &Handle::root(volume.path()).unwrap()).unwrap();
            change();
            let after = read(volume.path());
            (after != before).then_some(after.latest_path)
        };
        let overwrite_with_the_same_size_and_time = || {
            let modified = table.metadata().unwrap().modified().unwrap();
            fs::write(&table, "new").unwrap();
            File::open(&table).unwrap().set_modified(modified).unwrap();
        };
        assert_eq!(changed_by(&|| assert_eq!(fs::read(&table).unwrap(), b"old")), None);
        assert_eq!(changed_by(&overwrite_with_the_same_size_and_time).unwrap(), "base/table");
        assert_eq!(changed_by(&|| fs::remove_file(&table).unwrap()).unwrap(), "base");
    }
}
