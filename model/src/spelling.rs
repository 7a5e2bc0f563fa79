//! Pure: lists, ports and durations as people type them, in labels, flags and the options file.
//!
//! Each function returns the usual spelling of a value with a clear meaning. The value's parser refuses the rest.

use std::time::Duration;

use crate::moment;

/// Reason for refusing a line of a file that has a zero byte, even in a comment.
pub const ZERO_BYTE: &str = "found a zero byte, as in UTF-32, UTF-16 without a byte order mark, or a compressed \
                             file: save the file as UTF-8";
/// Reason for refusing a value with U+FFFD, which stands for bytes that could not be decoded.
pub const INVALID_CHARACTER: &str = "the value has an invalid character: save the file as UTF-8";

/// Returns the text without surrounding spaces and quotes, which the environment may include.
pub fn bare(text: &str) -> &str {
    let text = text.trim();
    let inside = |quote| text.strip_prefix(quote).and_then(|rest| rest.strip_suffix(quote));
    inside('"').or_else(|| inside('\'')).map_or(text, str::trim)
}

/// Returns the words of a list, separated by commas.
pub fn list(text: &str) -> String {
    let is_between = |c: char| c == ',' || c == ';' || c.is_whitespace();
    let words = text.split(is_between).map(bare).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join(",")
}

/// Returns the text without spaces around these signs.
pub(crate) fn joined_at(text: &str, signs: [&str; 2]) -> String {
    let join = |text: String, sign| Vec::from_iter(text.split(sign).map(str::trim)).join(sign);
    signs.into_iter().fold(text.to_owned(), join)
}

/// Returns ports in the form `5432,8000-8010/udp`.
pub fn ports(text: &str) -> String {
    let text = joined_at(&text.to_lowercase().replace('–', "-"), ["-", "/"]);
    let word = |word: &str| match word.split_once('/') {
        Some((protocol, port)) if port.starts_with(|c: char| c.is_ascii_digit()) => {
            format!("{port}/{protocol}")
        }
        _ => word.to_owned(),
    };
    match list(&text).as_str() {
        "none" => String::new(),
        "all" => "1-65535".to_owned(),
        words => words.split(',').map(word).collect::<Vec<_>>().join(","),
    }
}

/// Returns a keyword in lower case.
pub fn keyword(text: &str) -> String {
    bare(text).to_lowercase()
}

/// Returns a duration in Go's form, which has no days and no spaces: `1d 12h` becomes `24h12h`.
pub(crate) fn duration(text: &str) -> String {
    let text: String = bare(text).split_whitespace().collect();
    let in_hours = text
        .split_once('d')
        .and_then(|(days, rest)| Some(format!("{}h{rest}", days.parse::<f64>().ok()? * 24.0)));
    in_hours.unwrap_or(text)
}

/// Reads a duration in any spelling.
pub fn read_duration(text: &str) -> Option<Duration> {
    moment::duration(&duration(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_and_spaces_around_a_value_do_not_count() {
        for text in ["a b", " a b ", "\"a b\"", "' a b'"] {
            assert_eq!(bare(text), "a b");
        }
        assert_eq!(bare("\"a"), "\"a");
    }

    #[test]
    fn ports_are_read_with_any_separator_and_case() {
        for text in ["5432/TCP, 8000-8010", "5432/tcp 8000 - 8010", "tcp/5432;8000–8010;"] {
            assert_eq!(ports(text), "5432/tcp,8000-8010", "{text}");
        }
        assert_eq!([ports("none"), ports(" "), ports("all")], ["", "", "1-65535"]);
        assert_eq!(ports("8000:80"), "8000:80", "a range, or a port of a container?");
    }

    #[test]
    fn a_duration_may_have_days_and_spaces() {
        let hours = |text| read_duration(text).map(|it| it.as_secs() / 3600);
        assert_eq!(["7d", "1d 12h", "1.5d", "'2 h'"].map(hours), [168, 36, 36, 2].map(Some));
        assert_eq!(["", "d", "-1d", "7days", "infd", "1e400d"].map(hours), [None; 6]);
    }
}
