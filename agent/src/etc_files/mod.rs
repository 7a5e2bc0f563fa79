//! Files that containers see in `/etc` instead of the engine's.
//!
//! Layout: `<state>/agent/<kind>/<id>`. On disk and not below `/run`, so that a container started
//! by the engine after a reboot finds its file. A file is needed as long as its container exists,
//! running or not; callers know which containers exist.

pub mod engine_dns;
pub mod hosts;
pub mod resolv;

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use crate::replace_file::replace_unsynced;

/// Readable by all: programs in a container may run as any user.
const MODE: u32 = 0o644;

/// Kind of file and of container; each kind has a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    /// `/etc/resolv.conf` of tasks, by task id.
    ResolvOfTasks,
    /// `/etc/resolv.conf` of standalone containers on attachable networks, by attachment id.
    ResolvOfContainers,
    /// `/etc/hosts` of tasks, by task id.
    HostsOfTasks,
}

/// Directory with the files of a kind.
#[derive(Clone, Debug)]
pub struct ContainerFiles {
    directory: PathBuf,
}

/// `/etc` files of tasks.
#[derive(Clone, Debug)]
pub struct TaskFiles {
    pub resolv: ContainerFiles,
    pub hosts: ContainerFiles,
}

impl FileKind {
    fn directory(self) -> &'static str {
        match self {
            Self::ResolvOfTasks => "resolv/tasks",
            Self::ResolvOfContainers => "resolv/containers",
            Self::HostsOfTasks => "hosts/tasks",
        }
    }
}

impl ContainerFiles {
    /// # Errors
    /// The state directory is relative and there is no working directory.
    pub fn of(kind: FileKind, state_dir: &Path) -> io::Result<Self> {
        // The engine accepts only absolute paths.
        let directory = std::path::absolute(state_dir)?.join("agent").join(kind.directory());
        Ok(Self { directory })
    }

    /// Returns the path of a container's file, whether the file exists or not.
    pub fn path(&self, id: &str) -> PathBuf {
        self.directory.join(id)
    }

    /// Writes the file of a container before its creation and returns the path. An existing file is
    /// left alone: a bind mount follows the file, not the name.
    ///
    /// # Errors
    /// The disk is full or the directory cannot be created.
    pub fn write_once(&self, id: &str, text: impl FnOnce() -> String) -> io::Result<PathBuf> {
        let path = self.path(id);
        if !path.exists() {
            write(&path, &text())?;
        }
        Ok(path)
    }

    /// Returns the paths of all files.
    ///
    /// # Errors
    /// The directory cannot be read.
    pub fn all(&self) -> io::Result<BTreeSet<PathBuf>> {
        match fs::read_dir(&self.directory) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BTreeSet::new()),
            entries => entries?.map(|entry| Ok(entry?.path())).collect(),
        }
    }

    /// Removes the file of a removed container; a missing file is no error.
    ///
    /// # Errors
    /// The file cannot be removed.
    pub fn remove(&self, id: &str) -> io::Result<()> {
        match fs::remove_file(self.path(id)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            other => other,
        }
    }

    /// Removes all files except those of the given containers.
    ///
    /// # Errors
    /// A file cannot be removed.
    pub fn keep(&self, ids: &BTreeSet<String>) -> io::Result<()> {
        let is_kept = |path: &PathBuf| {
            path.file_name().and_then(OsStr::to_str).is_some_and(|name| ids.contains(name))
        };
        let mut unused = self.all()?.into_iter().filter(|path| !is_kept(path));
        unused.try_for_each(fs::remove_file)
    }
}

impl TaskFiles {
    /// # Errors
    /// As [`ContainerFiles::of`].
    pub fn of(state_dir: &Path) -> io::Result<Self> {
        let files = |kind| ContainerFiles::of(kind, state_dir);
        Ok(Self { resolv: files(FileKind::ResolvOfTasks)?, hosts: files(FileKind::HostsOfTasks)? })
    }

    /// Removes the files of a removed task.
    ///
    /// # Errors
    /// As [`ContainerFiles::remove`].
    pub fn remove(&self, id: &str) -> io::Result<()> {
        self.resolv.remove(id).and(self.hosts.remove(id))
    }

    /// Removes all files except those of the given tasks.
    ///
    /// # Errors
    /// As [`ContainerFiles::keep`].
    pub fn keep(&self, ids: &BTreeSet<String>) -> io::Result<()> {
        self.resolv.keep(ids).and(self.hosts.keep(ids))
    }
}

/// Writes the file of a container that has not started; replaces an older file.
///
/// # Errors
/// The disk is full or the directory cannot be created.
pub fn write(path: &Path, text: &str) -> io::Result<()> {
    if let Some(directory) = path.parent() {
        fs::create_dir_all(directory)?;
    }
    replace_unsynced(path, text.as_bytes())?;
    fs::set_permissions(path, Permissions::from_mode(MODE))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_stays_as_it_is_until_its_container_is_gone() {
        let state = tempfile::tempdir().unwrap();
        let files = ContainerFiles::of(FileKind::ResolvOfTasks, state.path()).unwrap();
        files.keep(&BTreeSet::new()).unwrap();
        let write_once = |id: &str, text: &str| files.write_once(id, || text.to_owned()).unwrap();
        let path = write_once("task1", "a");
        assert!(path.is_absolute());
        assert_eq!(fs::read_to_string(&path).unwrap(), "a");
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, MODE);
        write_once("task1", "b");
        assert_eq!(fs::read_to_string(&path).unwrap(), "a");
        let other = write_once("task2", "c");
        files.keep(&["task1".to_owned()].into()).unwrap();
        assert!(path.exists() && !other.exists());
        for _ in 0..2 {
            files.remove("task1").unwrap();
        }
        assert!(!path.exists());
    }
}
