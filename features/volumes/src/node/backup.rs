//! Exchanges the archive of an export or import with the manager.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Seek as _, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::fcntl::{PosixFadviseAdvice, posix_fadvise};
use nix::sys::statvfs::statvfs;
use swarmnet_model::limits::VOLUME_WAIT_MAX;
use swarmnet_model::volume_move::{FRAME_BYTES_MAX, ImportPass};

use super::budget::{Budget, Memory};
use super::export::write_archive;
use super::frames::{FrameReader, FrameWriter};
use super::handle::Handle;
use super::import::{ImportOptions, extract};
use super::receive::{RESERVE_BYTES, sync};

/// Bytes of a spool file between two checks of the disk and of the manager's connection.
const CHECK_INTERVAL_BYTES: usize = 16 << 20;
/// A spool leaves one part in so many of its disk free. It may stay for hours, while the node's tasks write again.
const SPOOL_RESERVE_SHARE: u64 = 10;

/// Returns the space that a spool may take on the disk of a directory.
pub(super) fn spare_bytes(directory: &Path) -> io::Result<u64> {
    let disk = statvfs(directory)?;
    let reserve = RESERVE_BYTES.max(disk.blocks() * disk.fragment_size() / SPOOL_RESERVE_SHARE);
    Ok((disk.blocks_available() * disk.fragment_size()).saturating_sub(reserve))
}

pub(super) fn export(root: &Handle, root_ids: (u32, u32), stream: &UnixStream) -> io::Result<()> {
    let mut output = BufWriter::with_capacity(FRAME_BYTES_MAX, FrameWriter(stream));
    let written = write_archive(root, &mut output, root_ids);
    output.into_inner()?.finish(written)
}

pub(super) fn export_spooled(
    root: &Handle,
    root_ids: (u32, u32),
    stream: &UnixStream,
) -> io::Result<()> {
    let mut output = BufWriter::with_capacity(FRAME_BYTES_MAX, FrameWriter(stream));
    let sent = spool(root, root_ids, stream).and_then(|mut file| io::copy(&mut file, &mut output));
    output.into_inner()?.finish(sent.map(drop))
}

/// Writes the archive to a file beside the volume's data. The file has no name, so a crash leaves nothing behind.
fn spool(root: &Handle, root_ids: (u32, u32), stream: &UnixStream) -> io::Result<File> {
    let directory = root.path().join("..");
    let file = tempfile::tempfile_in(&directory)?;
    let spool = Spool { file, directory, stream, unchecked_bytes: 0 };
    let mut output = BufWriter::with_capacity(FRAME_BYTES_MAX, spool);
    write_archive(root, &mut output, root_ids)?;
    let mut file = output.into_inner()?.file;
    file.rewind()?;
    Ok(file)
}

struct Spool<'s> {
    file: File,
    directory: PathBuf,
    stream: &'s UnixStream,
    unchecked_bytes: usize,
}

impl Write for Spool<'_> {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        self.unchecked_bytes += data.len();
        if self.unchecked_bytes >= CHECK_INTERVAL_BYTES {
            self.unchecked_bytes = 0;
            FrameWriter(self.stream).keep_alive()?;
            if spare_bytes(&self.directory)? < CHECK_INTERVAL_BYTES as u64 {
                return Err(io::ErrorKind::StorageFull.into());
            }
            // The engine syncs this file system when it restarts the writers, so the disk must begin to write now.
            // The advice also keeps the copy from displacing the volume's data in the page cache.
            let _optional =
                posix_fadvise(&self.file, 0, 0, PosixFadviseAdvice::POSIX_FADV_DONTNEED);
        }
        self.file.write(data)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

pub(super) fn import(
    root: &Handle,
    root_ids: (u32, u32),
    pass: &ImportPass,
    budget: &Budget,
    stream: &UnixStream,
) -> io::Result<()> {
    let input = FrameReader::new(BufReader::with_capacity(FRAME_BYTES_MAX, stream));
    let options = ImportOptions {
        strip_components: pass.strip_components,
        allows_missing_files: pass.allows_missing_files,
        root_ids,
    };
    let report_wait = |waited| report_wait(stream, waited);
    let extracted = extract(root, input, options, Memory { budget, report_wait: &report_wait });
    let mut output = FrameWriter(stream);
    for note in extracted.iter().flatten() {
        output.note(note)?;
    }
    output.finish(extracted.and_then(|_| sync(root)))?;
    // Closing a socket with unread data would discard the outcome.
    io::copy(&mut &*stream, &mut io::sink()).map(drop)
}

/// Tells the user that an import waits for memory. Fails if the wait is too long, or the manager has left.
fn report_wait(stream: &UnixStream, waited: Duration) -> io::Result<()> {
    const REASON: &str = "other imports on the node use its memory for decompression";
    if waited >= VOLUME_WAIT_MAX {
        return Err(io::Error::other(format!("{REASON}: pipe the archive through `zstd -dc`")));
    }
    let minutes = (VOLUME_WAIT_MAX - waited).as_secs().div_ceil(60);
    FrameWriter(stream).note(&format!("{REASON}: waiting for up to {minutes} minutes"))
}
