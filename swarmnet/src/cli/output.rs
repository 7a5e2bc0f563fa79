//! Output of commands. Its texts come from specs, containers and other nodes, and must not control the terminal.

use std::fmt;
use std::io::{self, Write as _};

use serde::Serialize;
use swarmnet_agent::debug::table;

use super::common::Output;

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

/// Prints a list as JSON, or as a table with a row for each item.
pub(crate) fn print_rows<T: Serialize>(
    output: Output,
    items: &[T],
    head: &[&str],
    row: impl Fn(&T) -> Vec<String>,
) -> anyhow::Result<()> {
    struct Table<'t>(&'t [&'t str], Vec<Vec<String>>);
    impl fmt::Display for Table<'_> {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            table::write(f, self.0, &self.1)
        }
    }
    match output {
        Output::Json => writeln!(stdout(), "{}", serde_json::to_string_pretty(items)?)?,
        Output::Table => write!(stdout(), "{}", Table(head, items.iter().map(row).collect()))?,
    }
    Ok(())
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
