//! Exchanges the archive of an export or import with the manager.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Seek as _, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;

use nix::fcntl::{PosixFadviseAdvice, posix_fadvise};
use swarmnet_model::volume_move::{FRAME_BYTES_MAX, ImportPass};

use super::export::write_archive;
use super::frames::{FrameReader, FrameWriter};
use super::handle::Handle;
use super::import::{ImportOptions, extract};
use super::receive::{RESERVE_BYTES, free_bytes, sync};

/// Bytes of a spool file between two checks of the disk and of the manager's connection.
const CHECK_INTERVAL_BYTES: usize = 16 << 20;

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
            if free_bytes(&self.directory)? < RESERVE_BYTES {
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
    stream: &UnixStream,
) -> io::Result<()> {
    let input = FrameReader::new(BufReader::with_capacity(FRAME_BYTES_MAX, stream));
    let extracted =
        extract(root, input, ImportOptions { strip_components: pass.strip_components, root_ids });
    let mut output = FrameWriter(stream);
    for note in extracted.iter().flatten().filter(|_| pass.wants_notes) {
        output.note(note)?;
    }
    output.finish(extracted.and_then(|_| sync(root)))?;
    // Closing a socket with unread data would discard the outcome.
    io::copy(&mut &*stream, &mut io::sink()).map(drop)
}
