//! Logs to standard error as text or JSON; the supervisor stores them.

use std::io::{IsTerminal, stderr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use tracing::{Level, Metadata};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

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
        LogFormat::Text => builder.finish().with(filter_fn(may_log)).try_init(),
        LogFormat::Json => builder.json().finish().with(filter_fn(may_log)).try_init(),
    };
    started.map(|()| LogGuard(queue)).map_err(|error| anyhow::anyhow!("starting the log: {error}"))
}

/// Decides which crates may log, in addition to the user's filter. Libraries see secrets as plain
/// bytes: bollard logs request bodies, and others log messages that they cannot decode. So a library
/// is silent unless it is listed here.
fn may_log(metadata: &Metadata<'_>) -> bool {
    match metadata.target().split("::").next().unwrap_or_default() {
        // Its more detailed levels print log entries.
        "openraft" => *metadata.level() <= Level::INFO,
        name => name.starts_with("swarmnet"),
    }
}
