//! Signature of a copy: a line of JSON for each file and each block, from the target of a move to the source.

use std::ffi::OsString;
use std::io::{self, BufRead, Read as _, Write};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use serde::{Deserialize, Serialize};
use swarmnet_model::MoveId;
use swarmnet_model::volume_move::{Extent, SIGNATURE_LINE_BYTES_MAX};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed, xxh3_128_with_seed};

use super::walk::{Entry, Kind};

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Line {
    /// Equal kinds can be changed in place.
    Entry {
        path: OsString,
        kind: u128,
        attributes: u128,
    },
    /// Block of the last entry that is not all zeros.
    Block {
        offset: u64,
        digest: u128,
    },
    End,
}

/// Digest function of a move. Its seed comes from the move's random id, so that no prepared content collides.
#[derive(Clone, Copy)]
pub(super) struct Digester(u64);

impl Digester {
    pub(super) fn of(id: &MoveId) -> Self {
        Self(xxh3_64(id.as_str().as_bytes()))
    }

    pub(super) fn bytes(self, bytes: &[u8]) -> u128 {
        xxh3_128_with_seed(bytes, self.0)
    }

    pub(super) fn path(self, path: &Path) -> u64 {
        xxh3_64_with_seed(path.as_os_str().as_bytes(), self.0)
    }

    /// True if a pass compares this path.
    pub(super) fn is_in(self, extent: &Extent, path: &Path) -> bool {
        match extent {
            Extent::All | Extent::Baseline => true,
            Extent::Only(paths) => paths.contains(&self.path(path)),
        }
    }

    /// Returns the digests of kind and attributes. A further hard link has no attributes of its own.
    pub(super) fn entry(self, entry: &Entry<'_>) -> io::Result<(u128, u128)> {
        let size = (entry.kind == Kind::File).then_some(entry.handle.metadata.len());
        let attributes =
            (!matches!(entry.kind, Kind::HardLink(_))).then(|| entry.handle.attributes());
        let attributes = serde_json::to_vec(&(size, attributes.transpose()?))?;
        Ok((self.bytes(&serde_json::to_vec(&entry.kind)?), self.bytes(&attributes)))
    }
}

impl Line {
    pub(super) fn write(&self, output: &mut impl Write) -> io::Result<()> {
        serde_json::to_writer(&mut *output, self)?;
        output.write_all(b"\n")
    }

    pub(super) fn read(input: &mut impl BufRead) -> io::Result<Self> {
        let mut line = Vec::new();
        input.take(SIGNATURE_LINE_BYTES_MAX).read_until(b'\n', &mut line)?;
        Ok(serde_json::from_slice(&line)?)
    }
}
