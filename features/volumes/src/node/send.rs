//! The source's part of a pass: compares the volume with the target's signature, and sends what differs.

use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use swarmnet_model::volume_move::Extent;

use super::archive::{Change, Writer};
use super::handle::Handle;
use super::signature::{Digester, Line};
use super::walk::{BLOCK_BYTES, Entry, Kind, ZEROS, block_buffer, blocks, walk_part};

/// Bytes of adjacent blocks in one entry of the archive.
const EXTENT_BYTES_MAX: usize = 256 << 10;

struct Sender<R, W: Write> {
    signature: R,
    /// First line of the signature that is not dealt with.
    line: Line,
    archive: Writer<W>,
    digester: Digester,
    /// Offset and data of blocks that are not sent yet.
    extent: (u64, Vec<u8>),
}

/// Sends the changes of a volume. The target learns of an error from the archive.
///
/// `compared` is called for each file, with true if the target had it already.
pub(super) fn send(
    root: &Handle,
    digester: Digester,
    extent: &Extent,
    stream: &UnixStream,
    mut compared: impl FnMut(&Entry<'_>, bool),
) -> io::Result<()> {
    let signature = BufReader::new(stream);
    let archive = Writer::new(BufWriter::with_capacity(BLOCK_BYTES, stream));
    let mut sender =
        Sender { signature, line: Line::End, archive, digester, extent: (0, Vec::new()) };
    let mut buffer = block_buffer();
    let includes = |path: &Path| digester.is_in(extent, path);
    let sent = sender
        .advance()
        .and_then(|()| {
            walk_part(root, &includes, |entry| {
                sender.entry(entry, &mut buffer).map(|is_equal| compared(entry, is_equal))
            })
        })
        .and_then(|()| sender.remove_while(|_| true));
    sender.archive.end(sent.err().map(|error| error.to_string()))?;
    // The target can only write its outcome while the rest of its signature is taken.
    io::copy(&mut sender.signature, &mut io::sink()).map(drop)
}

impl<R: BufRead, W: Write> Sender<R, W> {
    fn advance(&mut self) -> io::Result<()> {
        self.line = Line::read(&mut self.signature)?;
        Ok(())
    }

    /// Returns the path of the current entry of the signature.
    fn path(&self) -> Option<&Path> {
        if let Line::Entry { path, .. } = &self.line { Some(Path::new(path)) } else { None }
    }

    /// Removes the next entries of the target. It has walked past a directory before that is removed.
    fn remove_while(&mut self, is_surplus: impl Fn(&Path) -> bool) -> io::Result<()> {
        while let Some(surplus) = self.path().filter(|path| is_surplus(path)).map(PathBuf::from) {
            while self.path().map_or(self.line != Line::End, |path| path.starts_with(&surplus)) {
                self.advance()?;
            }
            self.archive.append(&surplus, &Change::Remove, &[])?;
        }
        Ok(())
    }

    /// Brings a file up to date; true if it was equal already.
    fn entry(&mut self, entry: &Entry<'_>, buffer: &mut [u8]) -> io::Result<bool> {
        let path = entry.path;
        let (own_kind, own_attributes) = self.digester.entry(entry)?;
        self.remove_while(|other| other < path)?;
        let mut is_equal = false;
        match self.line {
            Line::Entry { kind, attributes, .. }
                if self.path() == Some(path) && kind == own_kind =>
            {
                is_equal = attributes == own_attributes;
                self.advance()?;
            }
            Line::Entry { .. } | Line::Block { .. } | Line::End => {
                self.remove_while(|other| other == path)?;
                self.archive.append(path, &Change::Create(entry.kind.clone()), &[])?;
            }
        }
        if entry.kind == Kind::File {
            is_equal &= !self.content(entry, buffer)?;
        }
        if is_equal || matches!(entry.kind, Kind::HardLink(_)) {
            return Ok(is_equal);
        }
        let size = entry.handle.metadata.len();
        let accessed = entry.handle.accessed();
        self.archive.append(
            path,
            &Change::Set { size, accessed, attributes: entry.handle.attributes()? },
            &[],
        )?;
        Ok(false)
    }

    /// Sends the blocks of a file that differ; true if there were any.
    fn content(&mut self, entry: &Entry<'_>, buffer: &mut [u8]) -> io::Result<bool> {
        let mut differs = false;
        blocks(entry.handle, buffer, |offset, block| {
            self.block(entry, offset, block).map(|is_sent| differs |= is_sent)
        })?;
        differs |= self.clear_before(entry, u64::MAX)?;
        self.flush(entry.path)?;
        Ok(differs)
    }

    /// Brings the target's file up to date as far as this block; true if anything was sent.
    fn block(&mut self, entry: &Entry<'_>, own: u64, block: &[u8]) -> io::Result<bool> {
        let has_cleared = self.clear_before(entry, own)?;
        if let Line::Block { offset, digest } = self.line
            && offset == own
        {
            self.advance()?;
            if digest == self.digester.bytes(block) {
                return Ok(has_cleared);
            }
        }
        self.write(entry.path, own, block)?;
        Ok(true)
    }

    /// Overwrites the target's blocks where the source has zeros; true if there were any.
    fn clear_before(&mut self, entry: &Entry<'_>, end: u64) -> io::Result<bool> {
        let mut differs = false;
        while let Line::Block { offset, .. } = self.line
            && offset < end
        {
            let rest = usize::try_from(entry.handle.metadata.len().saturating_sub(offset))
                .unwrap_or(usize::MAX);
            self.advance()?;
            self.write(entry.path, offset, &ZEROS[..rest.min(BLOCK_BYTES)])?;
            differs = true;
        }
        Ok(differs)
    }

    fn write(&mut self, path: &Path, offset: u64, block: &[u8]) -> io::Result<()> {
        let length = self.extent.1.len();
        if length == 0 || length >= EXTENT_BYTES_MAX || self.extent.0 + length as u64 != offset {
            self.flush(path)?;
            self.extent.0 = offset;
        }
        self.extent.1.extend_from_slice(block);
        Ok(())
    }

    fn flush(&mut self, path: &Path) -> io::Result<()> {
        if !self.extent.1.is_empty() {
            self.archive.append(path, &Change::Write { offset: self.extent.0 }, &self.extent.1)?;
            self.extent.1.clear();
        }
        Ok(())
    }
}
