//! Pure: log stream of the engine → lines.
//!
//! With a terminal, the stream is the container's raw output, split at newlines. Without a
//! terminal, each line is a frame: 1 byte stream, 3 zero bytes, 4 bytes length, text.
//!
//! The engine stores a long line in pieces, and writes the line's time and attributes before each
//! piece. With a terminal, these repetitions are in the middle of the line, and are removed.

use swarmnet_model::limits::{LOG_ATTRIBUTES_BYTES_MAX, LOG_LINE_BYTES_MAX};
use swarmnet_model::{LogSource, Timestamp, diagnostics::logs};

/// Longest accepted frame in bytes: no log driver has longer lines, and a corrupt length must not
/// fill the memory.
const FRAME_BYTES_MAX: usize = 16 << 20;
const HEADER: usize = 8;
/// Stream that carries errors of the engine itself.
const ENGINE_ERRORS: u8 = 3;

/// Fields that the engine writes before each line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LineFormat {
    pub(crate) tty: bool,
    pub(crate) timestamps: bool,
    pub(crate) details: bool,
}

/// Log line with source, time and attributes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DecodedLine {
    pub(crate) source: LogSource,
    pub(crate) time: Timestamp,
    pub(crate) attributes: String,
    pub(crate) text: Vec<u8>,
}

/// The bytes do not follow the engine's format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the engine's log stream cannot be read")]
pub(crate) struct FrameError;

/// Assembles lines from the pieces in which they arrive.
#[derive(Debug)]
pub(crate) struct LogDecoder {
    format: LineFormat,
    /// Incomplete line or frame header.
    rest: Vec<u8>,
    /// Frame being read: source, and bytes still to come.
    frame: Option<(LogSource, usize)>,
    /// Time and attributes of a line whose next piece follows; `None` at the start of a line.
    begun: Option<(Timestamp, String)>,
    /// Bytes before the text of a terminal's current line; empty if the line has no time.
    line_prefix: Vec<u8>,
    has_engine_error: bool,
}

impl LogDecoder {
    pub(crate) fn new(format: LineFormat) -> Self {
        Self {
            format,
            rest: Vec::new(),
            frame: None,
            begun: None,
            line_prefix: Vec::new(),
            has_engine_error: false,
        }
    }

    /// True if the engine has reported that it cannot read the whole log.
    pub(crate) fn has_engine_error(&self) -> bool {
        self.has_engine_error
    }

    /// Takes bytes and returns the completed lines.
    ///
    /// # Errors
    /// The bytes are not in frames.
    pub(crate) fn take(&mut self, bytes: &[u8]) -> Result<Vec<DecodedLine>, FrameError> {
        let mut lines = Vec::new();
        if self.format.tty {
            self.take_raw(bytes, &mut lines);
            return Ok(lines);
        }
        let mut bytes = bytes;
        while !bytes.is_empty() {
            bytes = self.take_framed(bytes, &mut lines)?;
        }
        Ok(lines)
    }

    /// Returns the incomplete last line at the end of the stream.
    pub(crate) fn end(&mut self) -> Option<DecodedLine> {
        let source = match self.frame.take() {
            Some((source, _)) => source,
            None if self.format.tty => {
                self.remove_repeated_prefixes();
                LogSource::Stdout
            }
            None => return None,
        };
        let rest = std::mem::take(&mut self.rest);
        (!rest.is_empty()).then(|| self.line(source, &rest, true))
    }

    fn take_raw(&mut self, bytes: &[u8], lines: &mut Vec<DecodedLine>) {
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.rest.extend_from_slice(piece);
            let ended = piece.ends_with(b"\n");
            if ended || self.rest.len() >= LOG_LINE_BYTES_MAX {
                let text_bytes = self.remove_repeated_prefixes();
                // The last bytes may be the start of a further repetition.
                let held_bytes = if ended { 0 } else { self.line_prefix.len().min(text_bytes) };
                let held = self.rest.split_off(self.rest.len() - held_bytes);
                self.flush(LogSource::Stdout, ended, lines);
                self.rest = held;
            }
        }
    }

    /// Removes the repetitions from the collected bytes of a terminal; returns the length of the text.
    fn remove_repeated_prefixes(&mut self) -> usize {
        let mut start = 0;
        if self.begun.is_none() {
            let (time, _, text) = prefix(&self.rest, self.format);
            start = self.rest.len() - text.len();
            self.line_prefix.clear();
            if time != Timestamp::UNSET {
                self.line_prefix.extend_from_slice(&self.rest[..start]);
            }
        }
        let mut searched = start;
        while let Some(offset) = find(&self.rest[searched..], &self.line_prefix) {
            searched += offset;
            self.rest.drain(searched..searched + self.line_prefix.len());
        }
        self.rest.len() - start
    }

    fn take_framed<'a>(
        &mut self,
        bytes: &'a [u8],
        lines: &mut Vec<DecodedLine>,
    ) -> Result<&'a [u8], FrameError> {
        let Some((source, left)) = self.frame else {
            let (head, after) = bytes.split_at(bytes.len().min(HEADER - self.rest.len()));
            self.rest.extend_from_slice(head);
            if self.rest.len() == HEADER {
                self.frame = Some(header(&self.rest)?).filter(|(_, length)| *length > 0);
                self.has_engine_error |= self.rest.starts_with(&[ENGINE_ERRORS]);
                self.rest.clear();
            }
            return Ok(after);
        };
        let (text, after) = bytes.split_at(bytes.len().min(left));
        self.rest.extend_from_slice(text);
        let left = left - text.len();
        self.frame = (left > 0).then_some((source, left));
        if left == 0 || self.rest.len() >= LOG_LINE_BYTES_MAX {
            self.flush(source, left == 0, lines);
        }
        Ok(after)
    }

    /// Splits the collected bytes into lines of at most [`LOG_LINE_BYTES_MAX`].
    fn flush(&mut self, source: LogSource, ended: bool, lines: &mut Vec<DecodedLine>) {
        let bytes = std::mem::take(&mut self.rest);
        let mut pieces = bytes.chunks(LOG_LINE_BYTES_MAX).peekable();
        while let Some(piece) = pieces.next() {
            lines.push(self.line(source, piece, ended && pieces.peek().is_none()));
        }
    }

    fn line(&mut self, source: LogSource, bytes: &[u8], ended: bool) -> DecodedLine {
        let (time, attributes, text) = match self.begun.take() {
            Some((time, attributes)) => (time, attributes, bytes),
            None => prefix(bytes, self.format),
        };
        if !ended {
            self.begun = Some((time, attributes.clone()));
        }
        DecodedLine { source, time, attributes, text: text.to_vec() }
    }
}

/// Returns the position of the first occurrence of a part that is not empty.
fn find(bytes: &[u8], part: &[u8]) -> Option<usize> {
    if part.is_empty() { None } else { bytes.windows(part.len()).position(|window| window == part) }
}

fn header(bytes: &[u8]) -> Result<(LogSource, usize), FrameError> {
    let [kind, 0, 0, 0, length @ ..] = bytes else { return Err(FrameError) };
    let length = u32::from_be_bytes(length.try_into().map_err(|_| FrameError)?);
    let length = usize::try_from(length).map_err(|_| FrameError)?;
    let source = match kind {
        0 | 1 => LogSource::Stdout,
        2 | &ENGINE_ERRORS => LogSource::Stderr,
        _ => return Err(FrameError),
    };
    if length > FRAME_BYTES_MAX { Err(FrameError) } else { Ok((source, length)) }
}

/// Splits a line of the form `[time ][attributes ]text`.
fn prefix(bytes: &[u8], format: LineFormat) -> (Timestamp, String, &[u8]) {
    let (mut rest, mut time) = (bytes, Timestamp::UNSET);
    if format.timestamps
        && let Some((word, after)) = word(rest)
        && let Some(read) = logs::line_time(word)
    {
        (rest, time) = (after, read);
    }
    if format.details
        && let Some((attributes, after)) = word(rest)
    {
        let fits = attributes.len() <= LOG_ATTRIBUTES_BYTES_MAX;
        return (time, if fits { attributes.to_owned() } else { String::new() }, after);
    }
    (time, String::new(), rest)
}

fn word(bytes: &[u8]) -> Option<(&str, &[u8])> {
    let at = bytes.iter().position(|byte| *byte == b' ')?;
    Some((std::str::from_utf8(&bytes[..at]).ok()?, &bytes[at + 1..]))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn frame(kind: u8, text: &str) -> Vec<u8> {
        let length = u32::try_from(text.len()).unwrap().to_be_bytes();
        [&[kind, 0, 0, 0][..], &length, text.as_bytes()].concat()
    }

    fn format(tty: bool) -> LineFormat {
        LineFormat { tty, timestamps: true, details: true }
    }

    fn text(lines: &[DecodedLine]) -> String {
        let line = |line: &DecodedLine| {
            let text = String::from_utf8_lossy(&line.text).into_owned();
            format!("{:?} {} [{}] {text:?}\n", line.source, line.time.0, line.attributes)
        };
        lines.iter().map(line).collect()
    }

    const TIME: &str = "1970-01-01T00:00:01.000000002Z";

    #[test]
    fn frames_are_lines() {
        let mut bytes = frame(1, &format!("{TIME} a=1,b=x+y hello world\n"));
        bytes.extend(frame(2, &format!("{TIME}  no attributes\n")));
        bytes.extend(frame(1, ""));
        bytes.extend(frame(3, "engine says\n"));
        let lines = LogDecoder::new(format(false)).take(&bytes).unwrap();
        let expected = concat!(
            "Stdout 1000000002 [a=1,b=x+y] \"hello world\\n\"\n",
            "Stderr 1000000002 [] \"no attributes\\n\"\n",
            "Stderr 0 [engine] \"says\\n\"\n",
        );
        assert_eq!(text(&lines), expected);
    }

    #[test]
    fn a_terminal_writes_lines_of_its_own() {
        let format = LineFormat { tty: true, timestamps: false, details: false };
        let mut decoder = LogDecoder::new(format);
        let lines = decoder.take(b"one\r\ntwo\r\nthr").unwrap();
        assert_eq!(text(&lines), "Stdout 0 [] \"one\\r\\n\"\nStdout 0 [] \"two\\r\\n\"\n");
        assert_eq!(text(&decoder.take(b"ee\n").unwrap()), "Stdout 0 [] \"three\\n\"\n");
        decoder.take(b"rest").unwrap();
        assert_eq!(text(&[decoder.end().unwrap()]), "Stdout 0 [] \"rest\"\n");
        assert_eq!(decoder.end(), None);
    }

    #[test]
    fn long_lines_come_in_pieces_that_know_their_time() {
        let long = "x".repeat(LOG_LINE_BYTES_MAX * 2 + 10);
        let bytes = frame(1, &format!("{TIME} a=1 {long}\n"));
        let lines = LogDecoder::new(format(false)).take(&bytes).unwrap();
        assert_eq!(lines.len(), 3);
        assert!(lines.iter().all(|line| line.time == Timestamp(1_000_000_002)));
        assert!(lines.iter().all(|line| line.attributes == "a=1"));
        assert!(lines.iter().all(|line| line.text.len() <= LOG_LINE_BYTES_MAX));
        let whole: Vec<u8> = lines.iter().flat_map(|line| line.text.clone()).collect();
        assert_eq!(whole, format!("{long}\n").into_bytes());
    }

    #[test]
    fn a_long_line_of_a_terminal_has_its_time_only_once() {
        let text = "x".repeat(16 << 10);
        let piece = format!("{TIME} a=1 {text}");
        let bytes = format!("{}\n{}", piece.repeat(9), piece.repeat(2));
        // The second size ends the first read within a repetition.
        for size in [usize::MAX, piece.len() * 4 + 10, 1_000, 7] {
            let mut decoder = LogDecoder::new(format(true));
            let reads = bytes.as_bytes().chunks(size);
            let mut lines: Vec<_> = reads.flat_map(|read| decoder.take(read).unwrap()).collect();
            lines.extend(decoder.end());
            assert!(lines.iter().all(|line| line.time == Timestamp(1_000_000_002)), "{size}");
            let whole: Vec<u8> = lines.into_iter().flat_map(|line| line.text).collect();
            assert!(
                whole == format!("{}\n{}", text.repeat(9), text.repeat(2)).as_bytes(),
                "{size}"
            );
        }
    }

    #[test]
    fn a_malformed_frame_is_rejected() {
        let take = |bytes: &[u8]| LogDecoder::new(format(false)).take(bytes);
        assert_eq!(take(b"plain text"), Err(FrameError));
        assert_eq!(take(&[1, 0, 0, 0, 255, 255, 255, 255]), Err(FrameError), "a length that lies");
        assert_eq!(take(&[9, 0, 0, 0, 0, 0, 0, 1]), Err(FrameError));
    }

    proptest! {
        #[test]
        fn pieces_of_any_size_give_the_same_lines(
            texts in prop::collection::vec("[ -~]{0,40}", 1..8),
            cuts in prop::collection::vec(1_usize..30, 1..40),
        ) {
            let bytes: Vec<u8> =
                texts.iter().flat_map(|text| frame(1, &format!("{TIME} k=v {text}\n"))).collect();
            let whole = LogDecoder::new(format(false)).take(&bytes).unwrap();
            let (mut decoder, mut lines, mut rest) =
                (LogDecoder::new(format(false)), Vec::new(), &bytes[..]);
            for cut in cuts.iter().cycle() {
                if rest.is_empty() {
                    break;
                }
                let (piece, after) = rest.split_at((*cut).min(rest.len()));
                lines.extend(decoder.take(piece).unwrap());
                rest = after;
            }
            prop_assert_eq!(whole.len(), texts.len());
            prop_assert_eq!(lines, whole);
        }

        #[test]
        fn no_bytes_make_it_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            let mut decoder = LogDecoder::new(format(false));
            let _ = decoder.take(&bytes);
            let _ = decoder.end();
        }
    }

    /// The first byte chooses the format and the size of the pieces.
    #[test]
    fn fuzz_log_frames() {
        let line = format!("{TIME} a=1,b=x+y hello world\n");
        let seeds = [
            [vec![6], frame(1, &line), frame(2, &line)].concat(),
            [&[7], line.as_bytes()].concat(),
        ];
        swarmnet_fuzz::run(seeds, |input| {
            let Some((choice, bytes)) = input.split_first() else { return false };
            let [tty, timestamps, details] = [1, 2, 4].map(|bit| choice & bit != 0);
            let decode = |size: usize| {
                let mut decoder = LogDecoder::new(LineFormat { tty, timestamps, details });
                let lines: Result<Vec<_>, _> =
                    bytes.chunks(size).map(|piece| decoder.take(piece)).collect();
                lines.map(|lines| (lines.concat(), decoder.end()))
            };
            let whole = decode(usize::MAX);
            assert!(
                bytes.len() >= LOG_LINE_BYTES_MAX || whole == decode(usize::from(choice >> 3) + 1)
            );
            whole.is_ok()
        });
    }
}
