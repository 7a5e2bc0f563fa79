//! Runs the node's `floating-hook` at a takeover, until it succeeds.

use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tokio::io::AsyncReadExt as _;
use tokio::process::{ChildStderr, Command};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

pub(super) const TIMEOUT: Duration = Duration::from_secs(30);
/// Shortest and longest pause between attempts: clouds limit the rate of calls.
const RETRY_MIN: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(30);
/// Bytes at the end of the hook's standard error that `swarmnet status` shows.
const STDERR_BYTES_MAX: usize = 200;

/// Attempts of the hook for one address; dropping the value kills the hook.
pub(super) struct HookRun {
    outcome: watch::Receiver<Option<Result<(), String>>>,
    _attempts: JoinSet<()>,
}

impl HookRun {
    pub(super) fn start(program: PathBuf, address: IpAddr) -> Self {
        let ((outcome_tx, outcome), mut attempts) = (watch::channel(None), JoinSet::new());
        attempts.spawn(async move {
            let mut pause = RETRY_MIN;
            while let Err(error) = attempt(&program, address, TIMEOUT).await {
                // The hook's output may have a token of the cloud.
                tracing::warn!(%address, "the floating-hook has failed; swarmnet status says why");
                outcome_tx.send_replace(Some(Err(format!("{}: {error}", program.display()))));
                sleep(pause).await;
                pause = (pause * 2).min(RETRY_MAX);
            }
            outcome_tx.send_replace(Some(Ok(())));
        });
        Self { outcome, _attempts: attempts }
    }

    /// Returns the result of the last attempt that has ended.
    pub(super) fn outcome(&self) -> Option<Result<(), String>> {
        self.outcome.borrow().clone()
    }
}

/// Process group that is killed with this value: a script's late API call would take the address back.
struct ProcessGroup(Option<u32>);

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        if let Some(pid) = self.0 {
            let _has_ended = killpg(Pid::from_raw(pid.cast_signed()), Signal::SIGKILL);
        }
    }
}

async fn attempt(program: &Path, address: IpAddr, limit: Duration) -> io::Result<()> {
    let mut command = Command::new(program);
    command.arg(address.to_string()).env_remove("NOTIFY_SOCKET").process_group(0);
    let mut child =
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn()?;
    let (group, stderr) = (ProcessGroup(child.id()), child.stderr.take());
    let status = async {
        let _group = group;
        child.wait().await
    };
    let ended = timeout(limit, async { tokio::join!(status, tail(stderr)) }).await;
    let (status, tail) = ended.map_err(|_| io::Error::other(format!("killed after {limit:?}")))?;
    match status? {
        status if status.success() => Ok(()),
        status => Err(io::Error::other(format!("{status} {}", tail.trim()).trim_end())),
    }
}

async fn tail(stderr: Option<ChildStderr>) -> String {
    let Some(mut stderr) = stderr else { return String::new() };
    let (mut tail, mut chunk) = (Vec::new(), [0; 4096]);
    while let Ok(length @ 1..) = stderr.read(&mut chunk).await {
        tail.extend(&chunk[..length]);
        tail.drain(..tail.len().saturating_sub(STDERR_BYTES_MAX));
    }
    String::from_utf8_lossy(&tail).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a script as the hook. A shell writes it: a file that a forking thread has had open cannot run.
    async fn error_of(folder: &Path, script: &str, limit: Duration) -> String {
        let write = ["-c", "printf '#!/bin/sh\n%s' \"$0\" >hook; chmod +x hook", script];
        Command::new("sh").args(write).current_dir(folder).status().await.unwrap();
        attempt(&folder.join("hook"), [192, 0, 2, 7].into(), limit).await.unwrap_err().to_string()
    }

    #[tokio::test]
    async fn a_failure_has_the_end_of_the_output() {
        let folder = tempfile::tempdir().unwrap();
        let error =
            error_of(folder.path(), "seq 100000 >&2; echo no $1 >&2; exit 3", TIMEOUT).await;
        assert!(
            error.starts_with("exit status: 3")
                && error.ends_with("no 192.0.2.7")
                && error.len() < 250,
            "{error}"
        );
    }

    #[tokio::test]
    async fn a_hook_that_hangs_is_killed_with_its_children() {
        let folder = tempfile::tempdir().unwrap();
        let error =
            error_of(folder.path(), "flock $0 sleep 100 & wait", Duration::from_millis(500)).await;
        assert_eq!(error, "killed after 500ms");
        let lock = Command::new("flock")
            .args(["-w", "20", "hook", "true"])
            .current_dir(&folder)
            .status()
            .await;
        assert!(lock.unwrap().success());
    }
}
