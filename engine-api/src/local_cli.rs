//! Shows warnings to the user of a local `docker` command that ignores the body of its answer.
//!
//! `docker node update` prints nothing but errors, so the daemon writes to the command's standard error itself.
//! Every user of the API socket has root rights already.

use std::fs::{self, OpenOptions};
use std::io::{self, IsTerminal as _, Write as _};
use std::os::unix::fs::{FileTypeExt as _, OpenOptionsExt as _};

use http::Request;
use http::header::USER_AGENT;
use nix::libc::{O_NOCTTY, O_NONBLOCK};

/// Id of the process that has opened a request's connection.
#[derive(Clone, Copy)]
pub(crate) struct ClientProcess(pub(crate) Option<i32>);

pub(crate) fn warn<B>(request: &Request<B>, warnings: &[String]) {
    let agent = request.headers().get(USER_AGENT);
    if agent.is_some_and(|agent| agent.as_bytes().starts_with(b"Docker-Client/"))
        && let Some(ClientProcess(Some(pid))) = request.extensions().get()
        && let Err(error) = write_to_stderr(*pid, warnings)
    {
        tracing::debug!(%error, "showing warnings to a docker command");
    }
}

fn write_to_stderr(pid: i32, warnings: &[String]) -> io::Result<()> {
    // Any other process is a proxy for a remote client.
    if fs::read_to_string(format!("/proc/{pid}/comm"))?.trim_end() != "docker" {
        return Ok(());
    }
    let mut stderr = OpenOptions::new()
        .append(true)
        .custom_flags(O_NONBLOCK | O_NOCTTY)
        .open(format!("/proc/{pid}/fd/2"))?;
    // In a regular file, the command would overwrite the text.
    if !stderr.is_terminal() && !stderr.metadata()?.file_type().is_fifo() {
        return Ok(());
    }
    for warning in warnings {
        // Host names come from the nodes.
        writeln!(stderr, "WARNING: {}", warning.replace(char::is_control, " "))?;
    }
    Ok(())
}
