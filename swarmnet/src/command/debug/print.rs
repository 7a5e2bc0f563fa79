//! Prints a view as text or JSON.

use std::fmt::Display;

use serde::Serialize;

use crate::cli::output::stdout;
use crate::cli::{Output, ViewArgs};

/// Prints a view in the requested format.
pub(super) fn print(
    view: &impl Serialize,
    text: &impl Display,
    args: &ViewArgs,
) -> anyhow::Result<()> {
    let text = match args.output.format {
        Output::Table => text.to_string(),
        Output::Json => serde_json::to_string_pretty(view)?,
    };
    writeln!(stdout(), "{}", text.trim_end())?;
    Ok(())
}
