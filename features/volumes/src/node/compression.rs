//! Recognizes the compression of an archive by its first bytes, and undoes it.

use std::io::{self, BufRead, BufReader, Chain, Cursor, Read};

use flate2::bufread::GzDecoder;
use swarmnet_model::volume_move::size_text;
use zstd::Decoder;

use super::archive::TAR_BLOCK_BYTES;
use super::budget::{Memory, Reservation};
use super::tar_header::is_header;
use super::walk::BLOCK_BYTES;
use super::zstd_header::FrameHeader;

/// 128 MiB, the most that the program `zstd` accepts by default.
const ZSTD_WINDOW_LOG_MAX: u32 = 27;
/// Memory of a decoder besides its window: tables, and buffers for three blocks.
const ZSTD_STATE_BYTES: u64 = 1 << 20;
/// First bytes of other formats, and the programs that read them.
const OTHER_FORMATS: [(&[u8], &str); 7] = [
    (b"\xfd7zXZ\0", "xz"),
    (b"BZh", "bzip2"),
    (b"\x04\x22\x4d\x18", "lz4"),
    (b"LZIP", "lzip"),
    (b"\x89LZO", "lzop"),
    (b"\x5d\0\0", "lzma"),
    (b"\x1f\x9d", "compress"),
];
const ZIP_MAGIC: &[u8] = b"PK\x03\x04";

/// Returns the plain archive. The last checksum is verified when the reader reaches its end.
pub(super) fn decompress<'i>(
    mut input: impl Read + 'i,
    memory: Memory<'i>,
) -> io::Result<Box<dyn Read + 'i>> {
    let mut start = Vec::new();
    input.by_ref().take(TAR_BLOCK_BYTES as u64).read_to_end(&mut start)?;
    let input = BufReader::with_capacity(BLOCK_BYTES, Cursor::new(start.clone()).chain(input));
    match start[..] {
        // The name of the first file may start with any of these bytes.
        _ if is_header(&start) => Ok(Box::new(input)),
        [0x1f, 0x8b, ..] => Ok(Box::new(Parts { part: Some(Part::gzip(input)), memory })),
        // pzstd starts with a skippable frame.
        [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => {
            Ok(Box::new(Parts { part: Some(Part::zstd(input, memory)?), memory }))
        }
        _ if start.starts_with(ZIP_MAGIC) => {
            Err(io::Error::other("the input is a zip file: unpack it, and pack the files with tar"))
        }
        _ => match OTHER_FORMATS.iter().find(|(magic, _)| start.starts_with(magic)) {
            Some((_, program)) => Err(io::Error::other(format!(
                "the archive is compressed with {program}: pipe it through `{program} -dc`"
            ))),
            None => Ok(Box::new(input)),
        },
    }
}

/// Member of gzip, or frame of zstd.
enum Part<'m, R> {
    Gzip(Box<GzDecoder<R>>),
    /// The decoder reads the frame's header again, and then the rest of the input.
    Zstd(Decoder<'static, Chain<Cursor<Vec<u8>>, R>>, Reservation<'m>),
}

impl<'m, R: BufRead> Part<'m, R> {
    fn gzip(input: R) -> Self {
        Self::Gzip(Box::new(GzDecoder::new(input)))
    }

    fn zstd(mut input: R, memory: Memory<'m>) -> io::Result<Self> {
        let header = FrameHeader::read(&mut input)?;
        if header.window_bytes > 1 << ZSTD_WINDOW_LOG_MAX {
            return Err(io::Error::other(format!(
                "the archive needs {} of memory for its zstd window, and the limit is {}: \
                 pipe it through `zstd -dc --long=31`",
                size_text(header.window_bytes),
                size_text(1 << ZSTD_WINDOW_LOG_MAX)
            )));
        }
        let reservation = memory.reserve(header.window_bytes + ZSTD_STATE_BYTES)?;
        let frame = Cursor::new(header.bytes).chain(input);
        let mut decoder = Decoder::with_buffer(frame)?.single_frame();
        decoder.window_log_max(ZSTD_WINDOW_LOG_MAX)?;
        Ok(Self::Zstd(decoder, reservation))
    }

    fn following(self, memory: Memory<'m>) -> io::Result<Option<Self>> {
        match self {
            Self::Gzip(decoder) => Ok(skip_padding(decoder.into_inner())?.map(Self::gzip)),
            Self::Zstd(decoder, reservation) => {
                let (_, input) = decoder.finish().into_inner();
                // The next frame may need this memory.
                drop(reservation);
                skip_padding(input)?.map(|input| Self::zstd(input, memory)).transpose()
            }
        }
    }
}

/// Skips the zeros that bsdtar appends when it writes to a pipe. Returns the input unless it ends there.
fn skip_padding<R: BufRead>(mut input: R) -> io::Result<Option<R>> {
    loop {
        let buffer = input.fill_buf()?;
        match buffer.iter().take_while(|byte| **byte == 0).count() {
            0 if buffer.is_empty() => return Ok(None),
            0 => return Ok(Some(input)),
            zeros => input.consume(zeros),
        }
    }
}

struct Parts<'m, R> {
    /// `None` at the end of the input.
    part: Option<Part<'m, R>>,
    memory: Memory<'m>,
}

impl<R: BufRead> Read for Parts<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let read = match &mut self.part {
                Some(Part::Gzip(decoder)) => decoder.read(buffer),
                Some(Part::Zstd(decoder, _)) => decoder.read(buffer),
                None => return Ok(0),
            };
            let length = read.map_err(|error| {
                io::Error::new(error.kind(), format!("cannot decompress the archive: {error}"))
            })?;
            if length > 0 || buffer.is_empty() {
                return Ok(length);
            }
            self.part = self.part.take().map_or(Ok(None), |part| part.following(self.memory))?;
        }
    }
}
