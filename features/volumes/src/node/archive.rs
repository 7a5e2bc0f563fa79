//! Archive of changes, from the source of a move to the target: tar, with a pax record that says what to do with
//! each entry. The library reads and writes the format; only `receive.rs` touches files.

use std::cell::Cell;
use std::io::{self, Read, Write};
use std::path::Path;

use serde::{Deserialize, Serialize};
use tar::{Archive, Builder, Header};

use super::handle::{Attributes, about};
use super::walk::{Kind, ROOT};

pub(super) const TAR_BLOCK_BYTES: usize = 512;
const CHANGE_RECORD: &str = "SWARMNET.change";
/// Bytes of an entry with its headers: the library keeps headers in memory.
pub(super) const ENTRY_BYTES_MAX: usize = 16 << 20;

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Change {
    /// Removes a file, or a directory with its content.
    Remove,
    Create(Kind),
    /// Writes the data of the entry.
    Write {
        offset: u64,
    },
    /// Sets the attributes, and the size of a regular file.
    Set {
        size: u64,
        accessed: (i64, i64),
        attributes: Attributes,
    },
    /// Ends the archive, with the source's error if there is one. An archive without this entry is cut off.
    End(Option<String>),
}

pub(super) struct Writer<W: Write>(Builder<W>);

impl<W: Write> Writer<W> {
    pub(super) fn new(output: W) -> Self {
        Self(Builder::new(output))
    }

    pub(super) fn append(&mut self, path: &Path, change: &Change, data: &[u8]) -> io::Result<()> {
        self.0.append_pax_extensions([(CHANGE_RECORD, &*serde_json::to_vec(change)?)])?;
        let mut header = Header::new_gnu();
        header.set_size(data.len() as u64);
        // The data goes past the library, which would copy it in small pieces.
        self.0.append_data(&mut header, path, io::empty())?;
        self.0.get_mut().write_all(data)?;
        let padding = data.len().next_multiple_of(TAR_BLOCK_BYTES) - data.len();
        self.0.get_mut().write_all(&[0; TAR_BLOCK_BYTES][..padding])
    }

    pub(super) fn end(mut self, error: Option<String>) -> io::Result<()> {
        self.append(Path::new(ROOT), &Change::End(error), &[])?;
        self.0.into_inner()?.flush()
    }
}

/// Reader that ends when its budget is used up.
pub(super) struct Budgeted<'b, R>(pub(super) R, pub(super) &'b Cell<usize>);

impl<R: Read> Read for Budgeted<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let allowed = buffer.len().min(self.1.get());
        self.0.read(&mut buffer[..allowed]).inspect(|read| self.1.set(self.1.get() - read))
    }
}

/// Calls `apply` for each change with its path and data, and returns the number of changes.
pub(super) fn read(
    input: impl Read,
    mut apply: impl FnMut(&Path, &Change, &[u8]) -> io::Result<()>,
) -> io::Result<u64> {
    let budget = Cell::new(ENTRY_BYTES_MAX);
    let mut data = Vec::new();
    for (count, entry) in (0..).zip(Archive::new(Budgeted(input, &budget)).entries()?) {
        let mut entry = entry?;
        let path = entry.path()?.into_owned();
        let record = entry
            .pax_extensions()?
            .into_iter()
            .flatten()
            .flatten()
            .find(|record| record.key() == Ok(CHANGE_RECORD));
        let change = serde_json::from_slice(record.map_or(&[], |record| record.value_bytes()))?;
        if let Change::End(error) = change {
            return error.map_or(Ok(count), |reason| {
                Err(io::Error::other(format!("the source cannot be read: {reason}")))
            });
        }
        data.resize(usize::try_from(entry.size()).unwrap_or(usize::MAX).min(ENTRY_BYTES_MAX), 0);
        entry.read_exact(&mut data)?;
        apply(&path, &change, &data).map_err(about(&path))?;
        budget.set(ENTRY_BYTES_MAX);
    }
    Err(io::Error::other("the source closed the connection"))
}
