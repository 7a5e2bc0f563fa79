//! Output of commands. Its texts come from specs, containers and other nodes, and must not control the terminal.

use std::collections::BTreeSet;
use std::fmt;
use std::io::{self, Write as _};

use serde::Serialize;
use swarmnet_diagnostics::text::table;
use swarmnet_diagnostics::text::untrusted::{plain, plain_lines};

use super::common::ListFormat;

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

/// Prints a list as JSON, or as a table with a row for each item. The first column has the name.
pub(crate) fn print_rows<T: Serialize>(
    format: ListFormat,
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
    match format {
        ListFormat::Table => write!(stdout(), "{}", Table(head, items.iter().map(row).collect()))?,
        ListFormat::Json => writeln!(stdout(), "{}", serde_json::to_string_pretty(items)?)?,
        ListFormat::JsonLines => print_json_lines(items)?,
        ListFormat::Names => print_names(items.iter().map(|item| row(item).swap_remove(0)))?,
    }
    Ok(())
}

pub(crate) fn print_json_lines(items: &[impl Serialize]) -> anyhow::Result<()> {
    for item in items {
        writeln!(stdout(), "{}", serde_json::to_string(item)?)?;
    }
    Ok(())
}

/// Prints each name once.
pub(crate) fn print_names(names: impl Iterator<Item = impl AsRef<str>>) -> io::Result<()> {
    let names: BTreeSet<_> = names.map(|name| plain(name.as_ref())).collect();
    names.iter().try_for_each(|name| writeln!(stdout(), "{name}"))
}
