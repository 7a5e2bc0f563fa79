//! Reference to a file inside a volume. A task may replace any name by a symbolic link at any time, so no
//! function here follows a link or resolves more than one name.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Metadata, OpenOptions, Permissions};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use nix::fcntl::{AT_FDCWD, readlinkat};
use nix::libc::{ENOTSUP, O_DIRECTORY, O_NOATIME, O_NOFOLLOW, O_PATH};
use nix::sys::stat::{UtimensatFlags, utimensat};
use nix::sys::time::TimeSpec;
use serde::{Deserialize, Serialize};

const PERMISSION_BITS: u32 = 0o7777;
/// Extended attribute that the engine of each node sets for itself.
const SELINUX_LABEL: &str = "security.selinux";

/// File descriptor with `O_PATH`, and the file's metadata at the time of opening.
pub(super) struct Handle {
    file: File,
    pub(super) metadata: Metadata,
}

/// Seconds and nanoseconds.
type Time = (i64, i64);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Attributes {
    owner: (u32, u32),
    mode: u32,
    modified: Time,
    extended: Vec<(OsString, Vec<u8>)>,
}

impl Handle {
    /// Opens the directory of a volume.
    pub(super) fn root(path: &Path) -> io::Result<Self> {
        Self::open(path, O_DIRECTORY)
    }

    pub(super) fn child(&self, name: &OsStr) -> io::Result<Self> {
        if !self.metadata.is_dir() {
            return Err(io::ErrorKind::NotADirectory.into());
        }
        Self::open(&self.path().join(name), O_NOFOLLOW)
    }

    fn open(path: &Path, flags: i32) -> io::Result<Self> {
        let file = OpenOptions::new().read(true).custom_flags(O_PATH | flags).open(path)?;
        Ok(Self { metadata: file.metadata()?, file })
    }

    /// Returns a path that leads to this very file, even if the file is a symbolic link.
    pub(super) fn path(&self) -> PathBuf {
        PathBuf::from(format!("/proc/self/fd/{}", self.file.as_raw_fd()))
    }

    /// Opens the content of a regular file.
    pub(super) fn content(&self, writes: bool) -> io::Result<File> {
        if !self.metadata.is_file() {
            return Err(io::Error::other("is no regular file"));
        }
        OpenOptions::new().read(true).write(writes).custom_flags(O_NOATIME).open(self.path())
    }

    pub(super) fn link_target(&self) -> io::Result<OsString> {
        Ok(readlinkat(&self.file, "")?)
    }

    pub(super) fn accessed(&self) -> Time {
        (self.metadata.atime(), self.metadata.atime_nsec())
    }

    pub(super) fn attributes(&self) -> io::Result<Attributes> {
        let metadata = &self.metadata;
        let mut extended = BTreeMap::new();
        for name in self.extended_names()? {
            extended.extend(xattr::get_deref(self.path(), &name)?.map(|value| (name, value)));
        }
        let modified = (metadata.mtime(), metadata.mtime_nsec());
        let extended = Vec::from_iter(extended);
        Ok(Attributes {
            owner: (metadata.uid(), metadata.gid()),
            mode: metadata.mode() & PERMISSION_BITS,
            modified,
            extended,
        })
    }

    /// Sets the attributes. A new owner clears set-id bits and capabilities, so the owner comes first.
    pub(super) fn set(&self, wanted: &Attributes, accessed: Time) -> io::Result<()> {
        let path = self.path();
        std::os::unix::fs::chown(&path, Some(wanted.owner.0), Some(wanted.owner.1))?;
        for name in self.extended_names()? {
            xattr::remove_deref(&path, name)?;
        }
        for (name, value) in &wanted.extended {
            xattr::set_deref(&path, name, value)?;
        }
        if !self.metadata.is_symlink() {
            fs::set_permissions(&path, Permissions::from_mode(wanted.mode))?;
        }
        self.set_times(accessed, wanted.modified)
    }

    /// Sets the times back to those at the time of opening.
    pub(super) fn restore_times(&self) -> io::Result<()> {
        self.set_times(self.accessed(), (self.metadata.mtime(), self.metadata.mtime_nsec()))
    }

    fn set_times(&self, accessed: Time, modified: Time) -> io::Result<()> {
        let [accessed, modified] = [accessed, modified].map(|time| TimeSpec::new(time.0, time.1));
        Ok(utimensat(AT_FDCWD, &self.path(), &accessed, &modified, UtimensatFlags::FollowSymlink)?)
    }

    fn extended_names(&self) -> io::Result<Vec<OsString>> {
        match xattr::list_deref(self.path()) {
            Err(error) if error.raw_os_error() == Some(ENOTSUP) => Ok(Vec::new()),
            names => Ok(names?.filter(|name| name != SELINUX_LABEL).collect()),
        }
    }
}

/// Returns a function that adds the name of a file to an error.
pub(super) fn about(path: &Path) -> impl FnOnce(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}
