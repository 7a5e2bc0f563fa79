//! Finds the processes of this host, and tells whether one has started after the last change of a file.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

/// Unit of the times in `/proc` (`USER_HZ`).
const TICKS_PER_SECOND: i64 = 100;
/// Position of `starttime` among the fields that follow the name in `/proc/PID/stat`.
const START_FIELD: usize = 19;

/// Start of a process in seconds since 1970, rounded down.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct StartTime(i64);

impl StartTime {
    /// True if a file is unchanged since before the start. Packages preserve the modification time of their files,
    /// so this compares the time of the last status change.
    pub(super) fn is_after_change_of(self, path: &Path) -> bool {
        let link_and_target = [fs::symlink_metadata(path), fs::metadata(path)];
        link_and_target.into_iter().all(|file| file.is_ok_and(|file| file.ctime() < self.0))
    }
}

/// Returns the start of the oldest process of each name in this network namespace. Those in containers do not count.
pub(super) fn start_times() -> BTreeMap<String, StartTime> {
    let namespace = |process: &Path| fs::read_link(process.join("ns/net")).ok();
    let own_namespace = namespace(Path::new("/proc/self"));
    // Without the time of the boot, every process appears older than every file.
    let boot = boot_time().unwrap_or_default();
    let mut oldest = BTreeMap::new();
    for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let process = entry.path();
        if namespace(&process) == own_namespace
            && let Ok(stat) = fs::read_to_string(process.join("stat"))
            && let Some((name, start)) = parse_stat(&stat, boot)
        {
            let earliest = oldest.entry(name.to_owned()).or_insert(start);
            *earliest = start.min(*earliest);
        }
    }
    oldest
}

fn boot_time() -> Option<i64> {
    let stat = fs::read_to_string("/proc/stat").ok()?;
    stat.lines().find_map(|line| line.strip_prefix("btime ")?.parse().ok())
}

/// Returns the name and the start of a process. The name may contain spaces and parentheses.
fn parse_stat(stat: &str, boot: i64) -> Option<(&str, StartTime)> {
    let (_, after_id) = stat.split_once('(')?;
    let (name, fields) = after_id.rsplit_once(')')?;
    let ticks: i64 = fields.split_whitespace().nth(START_FIELD)?.parse().ok()?;
    Some((name, StartTime(boot + ticks / TICKS_PER_SECOND)))
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;

    #[test]
    fn the_start_counts_from_the_boot() {
        let stat = "7 (a (b) c) S 1 7 7 0 -1 4194560 90 0 0 0 3 4 0 0 20 0 1 0 1299 8192 2";
        assert_eq!(parse_stat(stat, 1000), Some(("a (b) c", StartTime(1012))));
        assert_eq!(parse_stat("7 (a) S 1", 1000), None);
    }

    #[test]
    fn a_process_has_not_read_a_file_that_was_installed_later() {
        let name = fs::read_to_string("/proc/self/comm").unwrap();
        let own_start = start_times()[name.trim_end()];
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_modified(SystemTime::UNIX_EPOCH).unwrap();
        let changed = file.as_file().metadata().unwrap().ctime();
        assert!(own_start.0 >= boot_time().unwrap());
        assert!(!own_start.is_after_change_of(file.path()));
        assert!(StartTime(changed + 1).is_after_change_of(file.path()));
        assert!(!StartTime(changed + 1).is_after_change_of(&file.path().join("missing")));
    }
}
