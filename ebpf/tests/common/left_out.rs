//! Checks that this kernel cannot run.

use std::io::Write as _;

/// Lists a check in the summary of the test run. With `STRICT=1`, the run then fails.
pub(crate) fn leave_out(check: &str, reason: &str) {
    // The test harness would capture `println!`, and may have begun a line.
    let line = format!("\nleft out: {check}: {reason}\n");
    std::io::stdout().write_all(line.as_bytes()).unwrap();
}
