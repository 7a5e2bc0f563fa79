//! Exchanges the archive of an export or import with the manager.

use std::io::{self, BufReader, BufWriter};
use std::os::unix::net::UnixStream;

use swarmnet_model::volume_move::FRAME_BYTES_MAX;

use super::export::write_archive;
use super::frames::{FrameReader, FrameWriter};
use super::handle::Handle;
use super::import::{ImportOptions, extract};
use super::receive::sync;

pub(super) fn export(root: &Handle, stream: &UnixStream) -> io::Result<()> {
    let mut output = BufWriter::with_capacity(FRAME_BYTES_MAX, FrameWriter(stream));
    let written = write_archive(root, &mut output, (0, 0));
    output.into_inner()?.finish(written)
}

pub(super) fn import(root: &Handle, stream: &UnixStream) -> io::Result<()> {
    let input = FrameReader::new(BufReader::with_capacity(FRAME_BYTES_MAX, stream));
    FrameWriter(stream)
        .finish(extract(root, input, ImportOptions::default()).and_then(|_| sync(root)))?;
    // Closing a socket with unread data would discard the outcome.
    io::copy(&mut &*stream, &mut io::sink()).map(drop)
}
