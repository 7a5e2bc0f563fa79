//! Reads the list of names that `tar --listed-incremental` stores with each directory.
//!
//! Each name follows a flag, and ends with a zero byte. An archive does not record its level, and tar flags an
//! excluded file like an unchanged one, so the two cases cannot be told apart.

use std::ffi::OsStr;
use std::io::{self, BufRead, Read as _};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use super::notes::printable;
use super::tar_header::until_nul;

/// Type of a tar entry whose data is such a list. In the pax format, the list is a record.
pub(super) const DUMPED_DIRECTORY: u8 = b'D';
/// Flag of a file that was in the directory, but is not in the archive.
const NOT_DUMPED: u8 = b'N';
const NAME_BYTES_MAX: u64 = 255;

/// Returns the first name of a list that the archive does not contain.
pub(super) fn first_missing(mut list: impl BufRead) -> io::Result<Option<Vec<u8>>> {
    while let Some(&flag) = list.fill_buf()?.first() {
        if flag == NOT_DUMPED {
            list.consume(1);
            let mut name = Vec::new();
            list.take(NAME_BYTES_MAX).read_to_end(&mut name)?;
            return Ok(Some(until_nul(&name).to_vec()));
        }
        list.skip_until(0)?;
    }
    Ok(None)
}

pub(super) fn incremental(directory: &[u8], missing: &[u8]) -> io::Error {
    let path = Path::new(OsStr::from_bytes(directory)).join(OsStr::from_bytes(missing));
    io::Error::other(format!(
        "the archive is incremental: it lists {}, but does not contain it. Extract all levels in order with \
         `tar --incremental`, and import a full archive of the result. If this is a full archive that was made with \
         --exclude, add --allow-missing-files",
        printable(path.as_os_str().as_bytes())
    ))
}
