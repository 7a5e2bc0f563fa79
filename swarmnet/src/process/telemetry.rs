//! Logs to standard error as text or JSON; the supervisor stores them.

use std::io::{IsTerminal, stderr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use tracing_subscriber::EnvFilter;

use crate::cli::LogFormat;
use crate::process::log_queue::LogQueue;

/// Longest wait for the last lines at the end of the process.
const DRAIN: Duration = Duration::from_secs(1);

/// Writes the waiting lines when dropped.
#[must_use]
pub(crate) struct LogGuard(Arc<LogQueue>);

impl Drop for LogGuard {
    fn drop(&mut self) {
        self.0.drain(DRAIN);
    }
}

/// Starts logging for the whole process.
///
/// # Errors
/// The filter is invalid.
pub(crate) fn start(filter: &str, format: LogFormat) -> anyhow::Result<LogGuard> {
    let filter = EnvFilter::try_new(filter).with_context(|| format!("log filter `{filter}`"))?;
    let queue = LogQueue::start(stderr()).context("starting the log")?;
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(Arc::clone(&queue))
        .with_ansi(stderr().is_terminal());
    let started = match format {
        LogFormat::Text => builder.try_init(),
        LogFormat::Json => builder.json().try_init(),
    };
    started.map(|()| LogGuard(queue)).map_err(|error| anyhow::anyhow!("starting the log: {error}"))
}
