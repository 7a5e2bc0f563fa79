//! Checksum and numbers of tar headers, and the errors of reading them. No error quotes the input.

use std::io::{self, ErrorKind, Read};
use std::ops::Range;
use std::str::FromStr;

use super::archive::TAR_BLOCK_BYTES;

const CHECKSUM_FIELD: Range<usize> = 148..156;
/// First bytes of numbers in base 256.
const POSITIVE_MARK: u8 = 0x80;
const NEGATIVE_MARK: u8 = 0xff;

pub(super) fn is_header(block: &[u8]) -> bool {
    let sum = |value: fn(u8) -> i64| {
        let bytes = block.iter().enumerate();
        bytes
            .map(|(index, byte)| value(if CHECKSUM_FIELD.contains(&index) { b' ' } else { *byte }))
            .sum::<i64>()
    };
    // Some old programs add signed bytes.
    block.len() == TAR_BLOCK_BYTES
        && number::<i64>(&block[CHECKSUM_FIELD]).is_ok_and(|stored| {
            stored == sum(i64::from) || stored == sum(|byte| byte.cast_signed().into())
        })
}

/// Reads a field in octal or base 256. A blank field, as in a volume label, is zero.
pub(super) fn number<T: TryFrom<i128>>(field: &[u8]) -> io::Result<T> {
    let append = |value: i128, byte: &u8| (value << u8::BITS) | i128::from(*byte);
    let value = match field {
        [POSITIVE_MARK, rest @ ..] => Some(rest.iter().fold(0, append)),
        [NEGATIVE_MARK, rest @ ..] => Some(rest.iter().fold(-1, append)),
        _ => match until_nul(field).trim_ascii() {
            [] => Some(0),
            digits => i128::from_str_radix(&String::from_utf8_lossy(digits), 8).ok(),
        },
    };
    value.and_then(|value| value.try_into().ok()).ok_or_else(|| invalid("number"))
}

pub(super) fn decimal<T: FromStr>(digits: &[u8]) -> io::Result<T> {
    String::from_utf8_lossy(digits).parse().map_err(|_| invalid("number"))
}

pub(super) fn until_nul(bytes: &[u8]) -> &[u8] {
    bytes.split(|byte| *byte == 0).next().unwrap_or_default()
}

pub(super) fn fill(input: &mut impl Read, buffer: &mut [u8]) -> io::Result<()> {
    input
        .read_exact(buffer)
        .map_err(|error| if error.kind() == ErrorKind::UnexpectedEof { truncated() } else { error })
}

pub(super) fn truncated() -> io::Error {
    io::Error::other("the archive is truncated")
}

pub(super) fn invalid(part: &str) -> io::Error {
    io::Error::other(format!("the archive is damaged: it has an invalid {part}"))
}
