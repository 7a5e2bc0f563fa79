//! Simulated database, and its laws: a writer sees every acknowledged write unless the operator has consented
//! to a loss, and two writers never run at once. While the service has further replicas, the laws hold for the
//! first one, and the others write rows of their own.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};

pub(crate) const VOLUME: &str = "data";
const ROWS_FILE: &str = "rows";
const REPLICA_ROWS_FILE: &str = "replica-rows";
const FIRST_SLOT: u64 = 1;

/// What the clients of the database know.
#[derive(Default)]
pub(crate) struct Clients {
    /// A line for each row.
    pub(crate) acknowledged: String,
    /// The rows at each time at which no writer ran.
    pub(crate) rows_at_stops: BTreeSet<String>,
    /// Rows of the archives that the operator has imported since the last change of the data.
    pub(crate) imported: Vec<String>,
    /// True from the operator's consent until a writer has started without the data.
    pub(crate) may_lose_rows: bool,
    /// True from a scale-up until the further replicas should have stopped.
    pub(crate) has_replicas: bool,
    /// True while another host could take the further replica, which must then stay off the first one's files.
    pub(crate) has_room_for_replica: bool,
    last_row: u64,
}

impl Clients {
    /// Checks the laws for the volumes of all running writers, and writes a row.
    pub(crate) fn write(&mut self, writers: &[(u64, PathBuf)]) {
        let directories: BTreeSet<_> = writers.iter().map(|(_, volume)| volume).collect();
        assert!(
            !self.has_room_for_replica || directories.len() == writers.len(),
            "two replicas write the same files: {writers:?}"
        );
        let mut volumes = Vec::new();
        for (slot, volume) in writers {
            if self.has_replicas && *slot != FIRST_SLOT {
                self.append_row(&volume.join(REPLICA_ROWS_FILE));
            } else {
                volumes.push(volume);
            }
        }
        assert!(volumes.len() <= 1, "two writers run at once: {volumes:?}");
        let Some(volume) = volumes.first() else {
            self.rows_at_stops.insert(self.acknowledged.clone());
            return;
        };
        let stored = rows(volume);
        if stored != self.acknowledged && (self.may_lose_rows || self.imported.contains(&stored)) {
            self.acknowledged.clone_from(&stored);
            self.imported.clear();
            self.may_lose_rows = false;
        }
        assert!(
            stored == self.acknowledged,
            "the writer in {volume:?} sees {} rows instead of the {} acknowledged ones",
            stored.lines().count(),
            self.acknowledged.lines().count()
        );
        let row = self.append_row(&volume.join(ROWS_FILE));
        self.acknowledged += &row;
    }

    fn append_row(&mut self, path: &Path) -> String {
        self.last_row += 1;
        let row = format!("{}\n", self.last_row);
        let file = fs::File::options().create(true).append(true).open(path);
        file.unwrap().write_all(row.as_bytes()).unwrap();
        row
    }
}

/// Returns the rows that any replica has written to a volume.
pub(crate) fn rows_of_all_replicas(volume: &Path) -> String {
    rows(volume) + &fs::read_to_string(volume.join(REPLICA_ROWS_FILE)).unwrap_or_default()
}

pub(crate) fn rows(volume: &Path) -> String {
    fs::read_to_string(volume.join(ROWS_FILE)).unwrap_or_default()
}

pub(crate) fn rows_in_archive(archive: &[u8]) -> String {
    let directory = tempfile::tempdir().unwrap();
    tar::Archive::new(archive).unpack(directory.path()).unwrap();
    rows(directory.path())
}
