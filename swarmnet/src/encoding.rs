//! Pure: decodes a file that a user has written, on Linux or on Windows.

use encoding_rs::UTF_8;

pub(crate) const DAMAGED_UTF_16: &str =
    "the UTF-16 text is cut off, or text in another encoding follows it: save the file as UTF-8";

/// File of which whole lines would be lost without notice.
#[derive(Debug, thiserror::Error)]
#[error("line {line}: {DAMAGED_UTF_16}")]
pub(crate) struct DamagedText {
    pub(crate) line: usize,
}

/// Returns the text of a file in UTF-8, or in UTF-16 with a byte order mark. Invalid bytes of UTF-8 become U+FFFD,
/// which the file's parser ignores in a comment and refuses in a value.
///
/// # Errors
/// `DamagedText` names the last line.
pub(crate) fn decode(bytes: &[u8]) -> Result<String, DamagedText> {
    let (text, encoding, had_errors) = UTF_8.decode(bytes);
    let is_cut_off = had_errors && encoding != UTF_8;
    // After `echo … >>FILE`, the new lines of a UTF-16 file are letters of its last line, which may be a comment.
    let has_lost_line_end = bytes.ends_with(b"\n") && !text.ends_with('\n');
    if is_cut_off || has_lost_line_end {
        return Err(DamagedText { line: text.lines().count() });
    }
    Ok(text.into_owned())
}
