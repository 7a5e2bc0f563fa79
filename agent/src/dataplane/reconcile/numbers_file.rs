//! File of the [`crate::dataplane::inputs::numbers`], written before a map holds a number.
//!
//! ```text
//!   agent/numbers.json   all numbers of a moment
//!   agent/numbers.log    the changes since, a line each; made twice they change nothing
//! ```
//!
//! Each change appends a line, instead of writing a hundred thousand numbers again. The files are
//! not synced, because numbers have no meaning after a reboot.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::{self, BufWriter, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use swarmnet_ebpf::abi::{Node, SVC_USED};
use swarmnet_ebpf::map::{Backends, Svc};

use crate::dataplane::balancer;
use crate::dataplane::inputs::numbers::{
    BackendKey, NODES_MAX, NumberChange, NumberChanges, NumberedKeys, Numbers, SERVICES_MAX,
};
use crate::dataplane::kernel::{ApplyError, Kernel};
use crate::replace_file::replace_unsynced;

/// Numbers of nodes, services and backends in the BPF maps.
pub(crate) const NUMBERS: &str = "numbers.json";
const LOG: &str = "numbers.log";

/// Number of lines by which the log may exceed the count of numbers before all numbers are written
/// anew.
const LINES_MAX: usize = 4_096;
const BUFFER_BYTES: usize = 64 << 10;

/// Numbers in memory and on disk.
#[derive(Debug)]
pub struct NumbersFile {
    directory: PathBuf,
    numbers: Arc<Numbers>,
    /// Number of lines in the log; `None` if the log cannot be appended to.
    lines: Option<usize>,
    /// False until the numbers that only the maps know have been skipped.
    checked: bool,
    /// True if the log already has a warning that numbers are used up.
    warned: bool,
}

/// Reads the numbers that were written last, of any boot; for `swarmnet debug`.
///
/// # Errors
/// A file exists and cannot be read.
pub fn read(directory: &Path) -> io::Result<Numbers> {
    let text = match fs::read(directory.join(NUMBERS)) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Numbers::default()),
        Err(error) => return Err(error),
    };
    let mut numbers = serde_json::from_slice::<Numbers>(&text).unwrap_or_default();
    let log = match fs::read(directory.join(LOG)) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(numbers),
        Err(error) => return Err(error),
    };
    for line in log.split(|byte| *byte == b'\n') {
        // A half-written line was never in use: the process ended while it wrote the line.
        if let Ok(entry) = serde_json::from_slice::<NumberChange>(line) {
            numbers.take(&entry);
        }
    }
    Ok(numbers)
}

impl NumbersFile {
    /// Reads the numbers of this boot. Numbers of another boot, or a damaged file, count as none.
    ///
    /// # Errors
    /// A file exists and cannot be read, or the first one cannot be written.
    pub fn open(directory: &Path, boot_id: &str) -> io::Result<Self> {
        let stored = read(directory)?;
        let fresh = || Numbers { boot_id: boot_id.to_owned(), ..Numbers::default() };
        let numbers = if stored.boot_id == boot_id { stored } else { fresh() };
        let mut file = Self {
            directory: directory.to_path_buf(),
            numbers: Arc::new(numbers),
            lines: None,
            checked: false,
            warned: false,
        };
        fs::create_dir_all(directory)?;
        file.compact()?;
        Ok(file)
    }

    pub fn read(&self) -> Arc<Numbers> {
        Arc::clone(&self.numbers)
    }

    /// Gives numbers to the keys that have none.
    ///
    /// # Errors
    /// The disk or the maps could not be read or written; in this case no new number is in use.
    pub fn assign(
        &mut self,
        kernel: &Kernel,
        wanted: NumberedKeys<impl Iterator<Item = BackendKey>>,
    ) -> Result<(), ApplyError> {
        if !self.checked {
            let services = kernel.maps.entries::<Svc>()?.into_iter();
            let services = services.filter(|(_, service)| service.flags & SVC_USED != 0);
            let services = services.map(|(index, _)| index).collect();
            let backends = kernel.maps.entries::<Backends>()?.into_keys().collect();
            Arc::make_mut(&mut self.numbers).skip_held(&services, &backends);
            self.checked = true;
        }
        let missing = self.numbers.missing(wanted);
        self.warn(missing.without_room);
        self.append(missing.changes).map_err(ApplyError::Journal)
    }

    fn warn(&mut self, without_room: usize) {
        let full = without_room > 0;
        if full && !self.warned {
            let (services, nodes) = (SERVICES_MAX - 1, NODES_MAX - 1);
            tracing::error!(
                without_room,
                "no numbers left: this node's maps hold {services} services (one per network, one \
                 for published ports) and {nodes} other nodes; further ones are not served here"
            );
        }
        self.warned = full;
    }

    /// Forgets the numbers of `gone`, which no map holds any more.
    ///
    /// # Errors
    /// The disk could not be written.
    pub fn forget(&mut self, gone: &NumberedKeys) -> Result<(), ApplyError> {
        let entries = self.numbers.forgotten(gone);
        self.append(NumberChanges { entries, ..NumberChanges::default() })
            .map_err(ApplyError::Journal)
    }

    /// Forgets the numbers that are neither wanted nor in the maps, as read for this round.
    ///
    /// # Errors
    /// The disk could not be written.
    pub fn forget_unwanted(
        &mut self,
        wanted: &NumberedKeys,
        nodes: &BTreeMap<u32, Node>,
        held: &balancer::State,
    ) -> Result<(), ApplyError> {
        let gone = self.numbers.unwanted(wanted, nodes, &held.services, &held.backends);
        self.forget(&gone)
    }

    /// Forgets all numbers, after the maps have been removed.
    pub fn clear(&mut self) {
        let boot_id = self.numbers.boot_id.clone();
        self.numbers = Arc::new(Numbers { boot_id, ..Numbers::default() });
        self.checked = false;
        if let Err(error) = self.compact() {
            tracing::warn!(
                %error,
                directory = %self.directory.display(),
                "cannot empty {NUMBERS}; it keeps numbers that are no longer in use"
            );
        }
    }

    fn append(&mut self, changes: NumberChanges) -> io::Result<()> {
        if changes.count() == 0 {
            return Ok(());
        }
        let known = self.numbers.services.len() + self.numbers.backends.len();
        match self.lines.filter(|lines| *lines <= known + LINES_MAX) {
            Some(lines) => {
                // `None` until the write has succeeded: after a failure, the end of the log is
                // unknown.
                self.lines = None;
                self.write_log(&changes)?;
                self.lines = Some(lines + changes.count());
                self.take(changes);
                Ok(())
            }
            None => {
                let before = Arc::clone(&self.numbers);
                self.take(changes);
                self.compact().inspect_err(|_| self.numbers = before)
            }
        }
    }

    fn take(&mut self, changes: NumberChanges) {
        Arc::make_mut(&mut self.numbers).take_all(changes);
    }

    fn write_log(&self, changes: &NumberChanges) -> io::Result<()> {
        let file = OpenOptions::new().append(true).create(true).open(self.directory.join(LOG))?;
        let mut log = BufWriter::with_capacity(BUFFER_BYTES, file);
        let services =
            changes.services.iter().map(|(key, index)| NumberChange::Service(key.clone(), *index));
        let backends =
            changes.backends.iter().map(|(key, id)| NumberChange::Backend(key.clone(), *id));
        for entry in changes.entries.iter().cloned().chain(services).chain(backends) {
            serde_json::to_writer(&mut log, &entry)?;
            log.write_all(b"\n")?;
        }
        log.flush()
    }

    /// Writes all numbers, then removes the log. If the process ends in between, applying the old
    /// lines again changes nothing.
    fn compact(&mut self) -> io::Result<()> {
        self.lines = None;
        let text = serde_json::to_vec(&*self.numbers).map_err(io::Error::other)?;
        replace_unsynced(&self.directory.join(NUMBERS), &text)?;
        match fs::remove_file(self.directory.join(LOG)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        self.lines = Some(0);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use swarmnet_model::{ServiceId, TaskId};

    use super::*;

    use crate::dataplane::inputs::numbers::ServiceKey;

    fn wanted(services: &[&str]) -> NumberedKeys {
        let key = |name: &&str| ServiceKey::Mesh(ServiceId::from_text(*name));
        NumberedKeys { services: services.iter().map(key).collect(), ..NumberedKeys::default() }
    }

    fn give(file: &mut NumbersFile, services: &[&str]) {
        let changes = file.read().missing(wanted(services)).changes;
        file.append(changes).unwrap();
    }

    #[test]
    fn numbers_survive_a_process_that_died_while_it_wrote_and_end_with_the_boot() {
        let directory = tempfile::tempdir().unwrap();
        let mut file = NumbersFile::open(directory.path(), "boot").unwrap();
        give(&mut file, &["a", "b"]);
        file.forget(&wanted(&["a"])).unwrap();
        let mut log = OpenOptions::new().append(true).open(directory.path().join(LOG)).unwrap();
        log.write_all(b"{\"Service\":[\"mesh c").unwrap();
        let numbers = NumbersFile::open(directory.path(), "boot").unwrap().read();
        assert_eq!(numbers.services.len(), 1);
        assert_eq!((numbers.last_service, &*numbers), (2, &*file.read()));
        let next = NumbersFile::open(directory.path(), "next boot").unwrap();
        assert_eq!(next.read().last_service, 0);
    }

    #[test]
    fn numbers_of_earlier_versions_are_read() {
        let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("../manager/fixtures/node");
        for stored in fs::read_dir(fixtures).unwrap() {
            let numbers = read(&stored.unwrap().path().join("agent")).unwrap();
            assert!(numbers.services.len() >= 7 && numbers.backends.len() >= 10);
        }
    }

    #[test]
    fn the_log_is_bounded() {
        let directory = tempfile::tempdir().unwrap();
        let mut file = NumbersFile::open(directory.path(), "boot").unwrap();
        for _ in 0..LINES_MAX {
            give(&mut file, &["a"]);
            file.forget(&wanted(&["a"])).unwrap();
        }
        assert!(file.lines.unwrap() <= LINES_MAX + 1);
        assert_eq!(*NumbersFile::open(directory.path(), "boot").unwrap().read(), *file.read());
    }

    #[test]
    fn lines_of_backends_are_those_that_every_version_reads() {
        let key = BackendKey { task: TaskId::from_text("a1"), vni: 4096 };
        let line = serde_json::to_string(&NumberChange::Backend(key, 7)).unwrap();
        assert_eq!(line, r#"{"Backend":["a1 4096",7]}"#);
    }

    #[test]
    fn a_task_with_mesh_and_host_ports_has_the_same_id_after_a_restart() {
        let directory = tempfile::tempdir().unwrap();
        let mut file = NumbersFile::open(directory.path(), "boot").unwrap();
        let key = |task| BackendKey { task: TaskId::from_text(task), vni: 0 };
        // The first list builds the map of ids, and the second one extends it.
        for tasks in [vec!["a", "b", "c", "a"], vec!["a", "d", "d"]] {
            let backends: Vec<_> = tasks.into_iter().map(key).collect();
            let changes = file.read().missing(NumberedKeys { backends, ..wanted(&[]) }).changes;
            file.append(changes).unwrap();
            assert_eq!(read(directory.path()).unwrap(), *file.read());
        }
        assert_eq!(file.read().backends.len(), 4);
    }
}
