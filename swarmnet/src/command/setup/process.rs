//! Runs a program of the administrator's machine, with limits for its time and its output.

use std::io;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, bail};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{Child, ChildStderr, ChildStdin, ChildStdout, Command};
use tokio::time::timeout;

/// Most bytes of an output; the largest release file has a tenth.
pub(super) const BYTES_MAX: u64 = 200_000_000;

/// Returns the standard output of a program. Its standard input stays open until the end.
///
/// # Errors
/// The program's standard error if it fails.
pub(super) async fn output(
    command: &mut Command,
    input: &[u8],
    limit: Duration,
) -> anyhow::Result<Vec<u8>> {
    output_with_cause(command, input, limit, |_| String::new()).await
}

/// Does the work of [`output`]; `cause` finds the part of the standard output that explains a failure.
pub(super) async fn output_with_cause(
    command: &mut Command,
    input: &[u8],
    limit: Duration,
    cause: fn(&str) -> String,
) -> anyhow::Result<Vec<u8>> {
    let program = command.as_std().get_program().display().to_string();
    let (mut child, mut stdin, stdout, stderr) =
        spawn(command).with_context(|| format!("running {program}"))?;
    // A program that fails may not read its input; its own message counts.
    let write = async { stdin.write_all(input).await.or(Ok(())) };
    let run = async { tokio::try_join!(write, read(stdout), read(stderr), child.wait()) };
    let Ok(ended) = timeout(limit, run).await else {
        bail!("{program} timed out after {} s", limit.as_secs());
    };
    let ((), stdout, stderr, status) = ended.with_context(|| format!("reading from {program}"))?;
    if status.success() {
        return Ok(stdout);
    }
    match format!(
        "{}\n{}",
        cause(&String::from_utf8_lossy(&stdout)),
        String::from_utf8_lossy(&stderr)
    )
    .trim()
    {
        "" => bail!("{program} ended with {status}"),
        message => bail!("{message}"),
    }
}

/// Starts a program that ends with the returned child.
pub(super) fn spawn(
    command: &mut Command,
) -> io::Result<(Child, ChildStdin, ChildStdout, ChildStderr)> {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    let mut child = command.spawn()?;
    let pipes = child.stdin.take().zip(child.stdout.take()).zip(child.stderr.take());
    let ((stdin, stdout), stderr) = pipes.expect("all three are piped");
    Ok((child, stdin, stdout, stderr))
}

pub(super) async fn read(source: impl AsyncRead + Unpin) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if source.take(BYTES_MAX + 1).read_to_end(&mut bytes).await? as u64 > BYTES_MAX {
        return Err(io::Error::other(format!("more than {BYTES_MAX} bytes")));
    }
    Ok(bytes)
}
