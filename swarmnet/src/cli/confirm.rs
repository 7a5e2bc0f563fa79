//! Questions before a command changes something.

use std::io::{Write as _, stdin, stdout};

use anyhow::ensure;

/// Asks a question, unless `yes` is set.
///
/// # Errors
/// Any answer but yes.
pub(crate) fn confirm(question: &str, yes: bool) -> anyhow::Result<()> {
    if yes {
        return Ok(());
    }
    print!("{question} [y/N] ");
    stdout().flush()?;
    let mut answer = String::new();
    stdin().read_line(&mut answer)?;
    let agrees = matches!(answer.trim().to_lowercase().as_str(), "y" | "yes");
    ensure!(agrees, "aborted, because the answer was not yes (--yes skips the prompt)");
    Ok(())
}
