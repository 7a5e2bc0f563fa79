//! The files of a volume in the order of their paths, and the blocks of a file. Both nodes of a move walk in the
//! same order, so that neither keeps a list of the volume.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::libc::S_IFMT;
use nix::unistd::{Whence, lseek};
use serde::{Deserialize, Serialize};

use super::handle::{Handle, about};

/// First component of all paths: the directory of the volume.
pub(super) const ROOT: &str = "_data";
pub(super) const BLOCK_BYTES: usize = 32 << 10;
pub(super) static ZEROS: [u8; BLOCK_BYTES] = [0; BLOCK_BYTES];
/// Levels of directories; each holds a file descriptor and a stack frame.
pub(super) const DEPTH_MAX: usize = 256;
/// Bytes of the names in open directories, and of the paths of files whose further hard links are still to come.
const NAMES_BYTES_MAX: usize = 512 << 20;
const BYTES_PER_NAME: usize = 64;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Kind {
    Directory,
    File,
    Symlink(OsString),
    /// Further name of the file at an earlier path.
    HardLink(OsString),
    /// Named pipe, socket or device.
    Special {
        format: u32,
        device: u64,
    },
}

pub(super) struct Entry<'w> {
    pub(super) path: &'w Path,
    pub(super) kind: Kind,
    pub(super) handle: &'w Handle,
}

struct Walk<'w, F> {
    visit: F,
    includes: &'w dyn Fn(&Path) -> bool,
    device: u64,
    /// First path and number of missing links, by inode.
    linked: BTreeMap<u64, (OsString, u64)>,
    names_bytes: usize,
}

/// Visits each file, a directory before its content. A file that vanishes meanwhile is left out.
pub(super) fn walk(
    root: &Handle,
    visit: impl FnMut(&Entry<'_>) -> io::Result<()>,
) -> io::Result<()> {
    walk_part(root, &|_| true, visit)
}

/// Like [`walk`], but skips each path below the root that is not included, with its content.
pub(super) fn walk_part(
    root: &Handle,
    includes: &dyn Fn(&Path) -> bool,
    visit: impl FnMut(&Entry<'_>) -> io::Result<()>,
) -> io::Result<()> {
    let mut walk = Walk {
        visit,
        includes,
        device: root.metadata.dev(),
        linked: BTreeMap::new(),
        names_bytes: 0,
    };
    walk.enter(root, &mut PathBuf::from(ROOT))
}

impl<F: FnMut(&Entry<'_>) -> io::Result<()>> Walk<'_, F> {
    fn enter(&mut self, handle: &Handle, path: &mut PathBuf) -> io::Result<()> {
        // The names are read before the visit: the target of a move adds files as soon as it has named a directory.
        let names = self.names(handle, path).map_err(about(path))?;
        let kind = self.kind(handle, path).map_err(about(path))?;
        (self.visit)(&Entry { path, kind, handle }).map_err(about(path))?;
        for name in names {
            self.names_bytes -= name.len() + BYTES_PER_NAME;
            path.push(&name);
            match handle.child(&name) {
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                child => self.enter(&child.map_err(about(path))?, path)?,
            }
            path.pop();
        }
        Ok(())
    }

    fn names(&mut self, handle: &Handle, path: &Path) -> io::Result<Vec<OsString>> {
        let mut names = Vec::new();
        if !handle.metadata.is_dir() {
            return Ok(names);
        }
        if handle.metadata.dev() != self.device {
            return Err(io::Error::other("another file system is mounted here"));
        }
        if path.components().count() > DEPTH_MAX {
            return Err(io::Error::other(format!("more than {DEPTH_MAX} levels of directories")));
        }
        for entry in fs::read_dir(handle.path())? {
            let name = entry?.file_name();
            if (self.includes)(&path.join(&name)) {
                names.push(self.keep(name)?);
            }
        }
        names.sort_unstable();
        Ok(names)
    }

    fn keep(&mut self, name: OsString) -> io::Result<OsString> {
        self.names_bytes += name.len() + BYTES_PER_NAME;
        if self.names_bytes > NAMES_BYTES_MAX {
            return Err(io::Error::other("too many files in one directory, or with hard links"));
        }
        Ok(name)
    }

    fn kind(&mut self, handle: &Handle, path: &Path) -> io::Result<Kind> {
        let metadata = &handle.metadata;
        Ok(if metadata.is_dir() {
            Kind::Directory
        } else if metadata.is_symlink() {
            Kind::Symlink(handle.link_target()?)
        } else if !metadata.is_file() {
            Kind::Special { format: metadata.mode() & S_IFMT, device: metadata.rdev() }
        } else if let Some((first, missing)) = self.linked.remove(&metadata.ino()) {
            match missing {
                1 => self.names_bytes -= first.len() + BYTES_PER_NAME,
                _ => drop(self.linked.insert(metadata.ino(), (first.clone(), missing - 1))),
            }
            Kind::HardLink(first)
        } else {
            if metadata.nlink() > 1 {
                let first = self.keep(path.into())?;
                self.linked.insert(metadata.ino(), (first, metadata.nlink() - 1));
            }
            Kind::File
        })
    }
}

/// Visits each block of a regular file that is not all zeros, with its offset. Holes are not read.
pub(super) fn blocks(
    handle: &Handle,
    buffer: &mut [u8],
    mut visit: impl FnMut(u64, &[u8]) -> io::Result<()>,
) -> io::Result<()> {
    let file = handle.content(false)?;
    let size = handle.metadata.len();
    let mut offset = 0;
    while offset < size {
        offset = match lseek(&file, offset.cast_signed(), Whence::SeekData) {
            Err(Errno::ENXIO) => break,
            data => data?.cast_unsigned() / BLOCK_BYTES as u64 * BLOCK_BYTES as u64,
        };
        let wanted =
            usize::try_from(size.saturating_sub(offset)).unwrap_or(usize::MAX).min(buffer.len());
        match file.read_exact_at(&mut buffer[..wanted], offset) {
            // The writer has shortened the file; the next pass sees its new size.
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => break,
            read => read?,
        }
        for block in buffer[..wanted].chunks(BLOCK_BYTES) {
            if *block != ZEROS[..block.len()] {
                visit(offset, block)?;
            }
            offset += block.len() as u64;
        }
    }
    Ok(())
}

/// Returns a buffer for [`blocks`] that fits the processor's cache.
pub(super) fn block_buffer() -> Vec<u8> {
    vec![0; 4 * BLOCK_BYTES]
}
