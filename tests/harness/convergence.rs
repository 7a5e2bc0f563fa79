//! Waits until the docker CLI reports that a service has converged.
//!
//! When all tasks run, the CLI watches them for five more seconds, and prints a line five times a second. Ending
//! the CLI during this time leaves the spec as it is, unlike `--update-monitor`.

use std::io::{BufRead as _, BufReader};
use std::process::Child;

const STABLE: &str = "verify: Waiting";
const FAILURE: &str = "verify: Detected task failure";
/// Consecutive checks of the CLI that must find all tasks running. A task that exits immediately fails these.
const STABLE_CHECKS: usize = 4;

/// Follows the progress output of `docker service create`, `update` or `scale`. The error has the CLI's output.
pub(super) fn wait(mut cli: Child) -> Result<(), String> {
    let progress = BufReader::new(cli.stdout.take().expect("the output is a pipe"));
    let mut printed = String::new();
    let mut stable_checks = 0;
    for line in progress.lines().map_while(Result::ok) {
        if line.starts_with(STABLE) {
            stable_checks += 1;
        } else if line.starts_with(FAILURE) {
            stable_checks = 0;
        }
        if stable_checks == STABLE_CHECKS {
            cli.kill().expect("the CLI is a child");
            break;
        }
        printed.push_str(&line);
        printed.push('\n');
    }
    let ended = cli.wait_with_output().expect("the CLI is a child");
    // The CLI verifies nothing for a job, or with `--detach`.
    if stable_checks == STABLE_CHECKS || ended.status.success() {
        return Ok(());
    }
    Err(printed + &String::from_utf8_lossy(&ended.stderr))
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

    #[expect(clippy::disallowed_methods, reason = "a shell stands in for the CLI")]
    fn wait_for_cli(lines: &[&str], status: u8) -> Result<(), String> {
        let script = format!(r#"printf '%s\n' "$@"; echo reason >&2; exit {status}"#);
        let mut shell = Command::new("sh");
        shell.args(["-c", &script, "docker"]).args(lines);
        wait(shell.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap())
    }

    #[test]
    fn stable_tasks_end_the_wait_before_the_cli_exits() {
        assert_eq!(wait_for_cli(&[STABLE; STABLE_CHECKS], 1), Ok(()));
    }

    #[test]
    fn a_task_failure_restarts_the_count() {
        let mut lines = vec![STABLE; STABLE_CHECKS];
        lines.insert(1, FAILURE);
        assert!(wait_for_cli(&lines, 1).is_err());
    }

    #[test]
    fn without_verification_the_exit_status_decides() {
        assert_eq!(wait_for_cli(&["job complete"], 0), Ok(()));
        assert_eq!(wait_for_cli(&["paused"], 1), Err("paused\nreason\n".to_owned()));
    }
}
