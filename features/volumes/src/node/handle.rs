//! Reference to a file inside a volume. A task may replace any name by a symbolic link at any time, so no
//! function here follows a link or resolves more than one name.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Metadata, OpenOptions, Permissions};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use nix::fcntl::{AT_FDCWD, OFlag, openat, readlinkat};
use nix::libc::{ENOTSUP, O_DIRECTORY, O_NOATIME, O_PATH};
use nix::sys::stat::{Mode, UtimensatFlags, utimensat};
use nix::sys::time::TimeSpec;
use serde::{Deserialize, Serialize};

pub(super) const PERMISSION_BITS: u32 = 0o7777;
/// Unit of `st_blocks`.
const STAT_BLOCK_BYTES: u64 = 512;
/// Extended attributes that belong to a node or its file system: the label that each engine sets, a setting of
/// btrfs, and the second names under which XFS lists ACLs.
const LOCAL_ATTRIBUTES: [&str; 4] =
    ["security.selinux", "btrfs.compression", "trusted.SGI_ACL_FILE", "trusted.SGI_ACL_DEFAULT"];

/// File descriptor with `O_PATH`, and the file's metadata at the time of opening.
pub(super) struct Handle {
    file: File,
    pub(super) metadata: Metadata,
}

/// Seconds and nanoseconds.
pub(super) type Time = (i64, i64);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Attributes {
    pub(super) owner: (u32, u32),
    pub(super) mode: u32,
    pub(super) modified: Time,
    pub(super) extended: Vec<(OsString, Vec<u8>)>,
}

impl Handle {
    /// Opens the directory of a volume.
    pub(super) fn root(path: &Path) -> io::Result<Self> {
        Self::of(OpenOptions::new().read(true).custom_flags(O_PATH | O_DIRECTORY).open(path)?)
    }

    pub(super) fn child(&self, name: &OsStr) -> io::Result<Self> {
        if !self.metadata.is_dir() {
            return Err(io::ErrorKind::NotADirectory.into());
        }
        let flags = OFlag::O_PATH | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
        Self::of(openat(&self.file, name, flags, Mode::empty())?.into())
    }

    fn of(file: File) -> io::Result<Self> {
        Ok(Self { metadata: file.metadata()?, file })
    }

    /// Returns a path that leads to this very file, even if the file is a symbolic link.
    pub(super) fn path(&self) -> PathBuf {
        PathBuf::from(format!("/proc/self/fd/{}", self.file.as_raw_fd()))
    }

    /// Opens the content of a regular file.
    pub(super) fn content(&self, writes: bool) -> io::Result<File> {
        if !self.metadata.is_file() {
            return Err(io::Error::other("is not a regular file"));
        }
        OpenOptions::new().read(true).write(writes).custom_flags(O_NOATIME).open(self.path())
    }

    pub(super) fn link_target(&self) -> io::Result<OsString> {
        Ok(readlinkat(&self.file, "")?)
    }

    pub(super) fn disk_bytes(&self) -> u64 {
        self.metadata.blocks() * STAT_BLOCK_BYTES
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
            xattr::remove_deref(&path, &name).map_err(about_attribute(&name))?;
        }
        for (name, value) in &wanted.extended {
            xattr::set_deref(&path, name, value).map_err(about_attribute(name))?;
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
            names => Ok(names?.filter(|name| !is_local_attribute(name)).collect()),
        }
    }
}

/// Returns a function that adds the name of a file to an error.
pub(super) fn about(path: &Path) -> impl FnOnce(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

pub(super) fn is_local_attribute(name: &OsStr) -> bool {
    LOCAL_ATTRIBUTES.iter().any(|local| name == *local)
}

fn about_attribute(name: &OsStr) -> impl FnOnce(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("attribute {}: {error}", name.display()))
}
