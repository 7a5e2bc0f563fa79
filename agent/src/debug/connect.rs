//! Real connection from a task, as the task's own program would make it.

use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, TcpStream};
use std::time::{Duration, Instant};

use swarmnet_model::diagnostics::query::Connected;

use super::DebugError;
use super::evidence::Evidence;
use crate::netlink::netns;

/// Longest wait for a connection: the kernel repeats the first packet after a second.
const TIMEOUT: Duration = Duration::from_millis(2_500);

/// Connects, and closes the connection at once.
///
/// # Errors
/// `NoTask`; `Run` if the sandbox cannot be entered.
pub(super) fn connect(
    evidence: &Evidence,
    task: &str,
    to: Ipv4Addr,
    port: u16,
) -> Result<Connected, DebugError> {
    let id = evidence.task_named(task)?;
    let mut endpoints = evidence.journal.joined().map(|(_, endpoint)| endpoint);
    let sandbox = endpoints.find(|e| e.task == id).and_then(|e| e.sandbox.as_deref());
    let sandbox = sandbox.ok_or_else(|| DebugError::NoTask { task: task.to_owned() })?;
    let began_at = Instant::now();
    let connecting = || Ok(TcpStream::connect_timeout(&(to, port).into(), TIMEOUT).map(drop));
    let connected = netns::inside(sandbox, connecting).map_err(DebugError::Run)?;
    Ok(outcome(connected, began_at.elapsed()))
}

fn outcome(connected: io::Result<()>, took: Duration) -> Connected {
    match connected {
        Ok(()) => Connected::Yes { micros: u64::try_from(took.as_micros()).unwrap_or(u64::MAX) },
        Err(error) if [ErrorKind::TimedOut, ErrorKind::WouldBlock].contains(&error.kind()) => {
            Connected::Silent
        }
        Err(error) => Connected::Refused { why: error.to_string() },
    }
}
