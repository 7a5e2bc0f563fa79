//! Output of commands. Its texts come from specs, containers and other nodes, and must not control the terminal.

use std::fmt;
use std::io::{self, Write as _};

/// Standard output for `write!`.
pub(super) struct PlainOutput;

pub(super) fn stdout() -> PlainOutput {
    PlainOutput
}

impl PlainOutput {
    pub(super) fn write_fmt(&mut self, text: fmt::Arguments<'_>) -> io::Result<()> {
        io::stdout().write_all(plain_lines(&text.to_string()).as_bytes())
    }
}

/// Replaces the control characters of a text, except for line ends and tabs.
pub(super) fn plain_lines(text: &str) -> String {
    text.replace(|char: char| char.is_control() && !matches!(char, '\n' | '\t'), " ")
}

#[cfg(test)]
mod tests {
    #[test]
    fn escapes_are_replaced() {
        assert_eq!(super::plain_lines("\u{1b}[31ma\r\u{9b}\n✓"), " [31ma  \n✓");
    }
}
