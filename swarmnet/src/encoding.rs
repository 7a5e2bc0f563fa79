//! Pure: decodes a file that a user has written, on Linux or on Windows.

/// Returns the text of a file in UTF-8, or in UTF-16 with a byte order mark. Invalid bytes become U+FFFD, which the
/// file's parser ignores in a comment and refuses in a value.
pub(crate) fn decode(bytes: &[u8]) -> String {
    let (text, _, _) = encoding_rs::UTF_8.decode(bytes);
    text.into_owned()
}
