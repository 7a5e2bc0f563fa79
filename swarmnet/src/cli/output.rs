//! Output of commands. Its texts come from specs, containers and other nodes, and must not control the terminal.

use std::fmt;
use std::io::{self, Write as _};

/// Standard output for `write!`.
pub(crate) struct PlainOutput;

pub(crate) fn stdout() -> PlainOutput {
    PlainOutput
}

impl PlainOutput {
    pub(crate) fn write_fmt(&mut self, text: fmt::Arguments<'_>) -> io::Result<()> {
        io::stdout().write_all(plain_lines(&text.to_string()).as_bytes())
    }
}

/// Replaces the control characters of a text, except for line ends and tabs.
pub(crate) fn plain_lines(text: &str) -> String {
    text.replace(|char: char| char.is_control() && !matches!(char, '\n' | '\t'), " ")
}

/// Replaces all control characters of a text that must not start a new line.
pub(crate) fn plain(text: &str) -> String {
    text.replace(char::is_control, " ")
}

#[cfg(test)]
mod tests {
    #[test]
    fn escapes_are_replaced() {
        assert_eq!(super::plain_lines("\u{1b}[31ma\r\u{9b}\n✓"), " [31ma  \n✓");
    }
}
