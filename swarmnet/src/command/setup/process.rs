//! Runs a program of the administrator's machine, with limits for its time and its output.

use std::io;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, bail};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::Command;
use tokio::time::timeout;

/// Most bytes of an output; the largest release file has a tenth.
const BYTES_MAX: u64 = 200_000_000;

/// Returns the standard output of a program. Its standard input stays open until the end, because
/// HTTP servers take a closed input for a client that has gone.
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
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    let mut child = command.spawn().with_context(|| format!("running {program}"))?;
    let (Some(mut stdin), Some(stdout), Some(stderr)) =
        (child.stdin.take(), child.stdout.take(), child.stderr.take())
    else {
        bail!("{program} has no pipes");
    };
    // A program that fails may not read its input; its own message counts.
    let write = async { stdin.write_all(input).await.or(Ok(())) };
    let run = async { tokio::try_join!(write, read(stdout), read(stderr), child.wait()) };
    let Ok(ended) = timeout(limit, run).await else {
        bail!("{program} has not ended after {} s", limit.as_secs());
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

pub(super) async fn read(source: impl AsyncRead + Unpin) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if source.take(BYTES_MAX + 1).read_to_end(&mut bytes).await? as u64 > BYTES_MAX {
        return Err(io::Error::other(format!("more than {BYTES_MAX} bytes")));
    }
    Ok(bytes)
}
