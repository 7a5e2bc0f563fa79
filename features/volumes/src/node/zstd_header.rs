//! Reads the header of a zstd frame (RFC 8878, section 3.1.1.1), which tells how much memory its decoder will take.

use std::io::{self, Read};

const MAGIC: &[u8] = b"\x28\xb5\x2f\xfd";
/// Bit of the descriptor: the window is the whole content, whose size the header has instead.
const SINGLE_SEGMENT: u8 = 1 << 5;
/// Lengths of two fields, by the lowest and the highest two bits of the descriptor.
const DICTIONARY_ID_BYTES: [usize; 4] = [0, 1, 2, 4];
const CONTENT_SIZE_BYTES: [usize; 4] = [1, 2, 4, 8];
/// A content size in two bytes counts from this number.
const TWO_BYTE_SIZE_OFFSET: u64 = 256;
const WINDOW_LOG_MIN: u8 = 10;

pub(super) struct FrameHeader {
    /// All bytes that were taken from the input. None of them belongs to a later frame.
    pub(super) bytes: Vec<u8>,
    /// Zero for a skippable frame, and for input that the decoder will refuse as damaged or truncated.
    pub(super) window_bytes: u64,
}

impl FrameHeader {
    pub(super) fn read(input: &mut impl Read) -> io::Result<Self> {
        let mut header = Self { bytes: Vec::new(), window_bytes: 0 };
        if header.field(input, MAGIC.len())? != MAGIC {
            return Ok(header);
        }
        let &[descriptor] = header.field(input, 1)? else { return Ok(header) };
        if descriptor & SINGLE_SEGMENT == 0 {
            let window = header.field(input, 1)?.first();
            header.window_bytes = window.map_or(0, |window| window_bytes(*window));
        } else {
            header.field(input, DICTIONARY_ID_BYTES[usize::from(descriptor & 0b11)])?;
            let size = header.field(input, CONTENT_SIZE_BYTES[usize::from(descriptor >> 6)])?;
            header.window_bytes = content_bytes(size);
        }
        Ok(header)
    }

    /// Reads the next field, which is shorter at the end of the input.
    fn field(&mut self, input: &mut impl Read, length: usize) -> io::Result<&[u8]> {
        let start = self.bytes.len();
        input.take(length as u64).read_to_end(&mut self.bytes)?;
        Ok(&self.bytes[start..])
    }
}

/// The upper five bits are an exponent, and the lower three add eighths.
fn window_bytes(descriptor: u8) -> u64 {
    let base = 1_u64 << (WINDOW_LOG_MIN + (descriptor >> 3));
    base + base / 8 * u64::from(descriptor & 0b111)
}

fn content_bytes(field: &[u8]) -> u64 {
    let number = field.iter().rev().fold(0, |number, byte| (number << u8::BITS) | u64::from(*byte));
    if field.len() == 2 { number + TWO_BYTE_SIZE_OFFSET } else { number }
}
