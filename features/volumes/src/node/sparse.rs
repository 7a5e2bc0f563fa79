//! Maps of sparse files: where the data is, on the disk and in the forms of tar.

use std::fs::File;
use std::io::{self, Read};
use std::ops::Range;

use nix::errno::Errno;
use nix::unistd::{Whence, lseek};
use tar::{GnuExtSparseHeader, GnuHeader, GnuSparseHeader};

use super::archive::TAR_BLOCK_BYTES;
use super::tar_header::{decimal, fill, invalid, number};

/// Regions of one file; their map takes 64 MiB.
const REGIONS_MAX: usize = 4 << 20;
/// An export writes smaller holes as zeros, because not every tar reads sparse entries.
const HOLE_BYTES_MIN: u64 = 1 << 20;
const DIGITS_MAX: usize = 20;

/// Regions of a file that hold data.
#[derive(Default)]
pub(super) struct DataMap(pub(super) Vec<Range<u64>>);

impl DataMap {
    /// The last region ends at `size` even if it is empty: GNU tar takes the size from it.
    pub(super) fn of_file(file: &File, size: u64) -> io::Result<Self> {
        let seek = |offset: u64, whence| match lseek(file, offset.cast_signed(), whence) {
            Err(Errno::ENXIO) => Ok(size),
            found => found.map(i64::cast_unsigned),
        };
        let block = TAR_BLOCK_BYTES as u64;
        let mut regions = Vec::new();
        let mut last = 0..if size < HOLE_BYTES_MIN { size } else { 0 };
        while last.end < size && regions.len() + 1 < REGIONS_MAX {
            let data = seek(last.end, Whence::SeekData)?.min(size);
            if data - last.end >= HOLE_BYTES_MIN {
                regions.extend((!last.is_empty()).then(|| last.clone()));
                last.start = if data == size { size } else { data - data % block };
            }
            // Advances even if a writer has just punched a hole here.
            last.end = seek(data, Whence::SeekHole)?.max(data + 1).next_multiple_of(block);
        }
        regions.push(last.start..size);
        Ok(Self(regions))
    }

    pub(super) fn data_bytes(&self) -> u64 {
        self.0.iter().map(|region| region.end - region.start).sum()
    }

    pub(super) fn end(&self) -> u64 {
        self.0.last().map_or(0, |region| region.end)
    }

    pub(super) fn push(&mut self, offset: u64, length: u64) -> io::Result<()> {
        if self.0.len() == REGIONS_MAX {
            return Err(io::Error::other(format!(
                "a sparse file has more than {REGIONS_MAX} regions"
            )));
        }
        let end = offset.checked_add(length).filter(|_| offset >= self.end());
        self.0.push(offset..end.ok_or_else(|| invalid("sparse map"))?);
        Ok(())
    }

    /// Writes the old GNU form into a header, and returns the blocks that continue it.
    pub(super) fn write_gnu(&self, header: &mut GnuHeader) -> Vec<u8> {
        let mut regions = self.0.iter();
        let mut write = |slots: &mut [GnuSparseHeader]| {
            for (slot, region) in slots.iter_mut().zip(&mut regions) {
                slot.set_offset(region.start);
                slot.set_length(region.end - region.start);
            }
            regions.len() > 0
        };
        let mut continues = write(&mut header.sparse);
        header.set_is_extended(continues);
        header.set_real_size(self.end());
        let mut blocks = Vec::new();
        while continues {
            let mut block = GnuExtSparseHeader::new();
            continues = write(&mut block.sparse);
            block.set_is_extended(continues);
            blocks.extend(block.as_bytes());
        }
        blocks
    }

    pub(super) fn read_gnu(header: &GnuHeader, input: &mut impl Read) -> io::Result<Self> {
        let mut map = Self::default();
        let mut read = |slots: &[GnuSparseHeader]| {
            let mut used = slots.iter().take_while(|slot| !slot.is_empty());
            used.try_for_each(|slot| map.push(number(&slot.offset)?, number(&slot.numbytes)?))
        };
        read(&header.sparse)?;
        let mut continues = header.is_extended();
        while continues {
            let mut block = GnuExtSparseHeader::new();
            fill(input, block.as_mut_bytes())?;
            read(&block.sparse)?;
            continues = block.is_extended();
        }
        Ok(map)
    }

    /// Reads the pax form 1.0: one number a line, in whole blocks before the data.
    pub(super) fn read_lines(input: &mut impl Read) -> io::Result<Self> {
        let mut block = [0; TAR_BLOCK_BYTES];
        let mut position = 0;
        let mut line = || -> io::Result<u64> {
            let mut digits = Vec::new();
            while digits.len() <= DIGITS_MAX {
                if position == 0 {
                    fill(input, &mut block)?;
                }
                let byte = block[position];
                position = (position + 1) % TAR_BLOCK_BYTES;
                if byte == b'\n' {
                    return decimal(&digits);
                }
                digits.push(byte);
            }
            Err(invalid("sparse map"))
        };
        let mut map = Self::default();
        for _ in 0..line()? {
            map.push(line()?, line()?)?;
        }
        Ok(map)
    }
}
