//! Reads a container's log line by line, as fast as the receiver takes the lines.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use swarmnet_model::diagnostics::logs::MASKED;
use swarmnet_model::limits::LOG_LINE_BYTES_MAX;
use swarmnet_model::{Clock, LogOptions, LogSource, Task, TaskId, Timestamp};
use swarmnet_proto::v1;
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::decode::{DecodedLine, FrameError, LineFormat, LogDecoder};
use crate::engine::{Engine, EngineError};
use crate::files::SecretMask;

/// Pause before a log is read again after an error of the engine.
const RETRY: Duration = Duration::from_secs(1);

/// Part of the engine's error for a log driver that cannot read.
const UNREADABLE: &str = "does not support reading";

const WITHHELD: &str = "this log is not shown, because the task has ended and its secrets are gone, so they cannot \
                        be masked: use docker service logs";

/// Most open logs of a user's request; each is a connection to the engine. Logs of ended tasks end
/// by themselves, and no node runs more containers of a service.
pub(super) const OPEN_LOGS_MAX: usize = 1_024;

/// Treatment of a task's secrets in its log.
pub(super) enum Secrets {
    Shown,
    Masked(Arc<SecretMask>),
    /// The request is for a masked log, but there is no mask.
    Unknown,
}

/// Container whose log is requested.
pub(super) struct ContainerLog {
    pub(super) task_id: TaskId,
    /// Creation time of the task.
    pub(super) created_at: Timestamp,
    pub(super) container: String,
    pub(super) tty: bool,
    secrets: Secrets,
}

impl ContainerLog {
    pub(super) fn new(task: &Task, container: String, secrets: Secrets) -> Self {
        Self {
            task_id: task.id.clone(),
            created_at: task.created_at,
            container,
            tty: task.spec.container.tty,
            secrets,
        }
    }
}

/// Reads containers' logs and sends the lines.
#[derive(Clone)]
pub(super) struct LogReader {
    pub(super) engine: Arc<dyn Engine>,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) options: LogOptions,
    pub(super) lines: mpsc::Sender<v1::LogLine>,
}

/// Reason why reading stopped before the end of the log.
enum ReadError {
    Engine(EngineError),
    Frame(FrameError),
    /// The receiver of the lines was dropped.
    Left,
}

impl LogReader {
    /// Sends a container's lines until the log ends; with `last`, only lines after that time.
    pub(super) async fn read(self, source: ContainerLog, mut last: Option<Timestamp>) {
        let resumed = last.is_some();
        if matches!(source.secrets, Secrets::Unknown) {
            if !resumed {
                let _left = self.lines.send(error_line(&source, WITHHELD, source.created_at)).await;
            }
            return;
        }
        loop {
            match self.once(&source, &mut last).await {
                // A container removed meanwhile has no log.
                Ok(()) | Err(ReadError::Left | ReadError::Engine(EngineError::Missing { .. })) => {
                    return;
                }
                Err(ReadError::Engine(error)) if self.options.follow && error.is_temporary() => {
                    tracing::debug!(task.id = %source.task_id, %error, "log read again");
                    sleep(RETRY).await;
                }
                // Such a driver keeps no log, so no line is missing.
                Err(ReadError::Engine(EngineError::Refused { message }))
                    if message.contains(UNREADABLE) =>
                {
                    // After a resumption, the user has already seen this line.
                    if !resumed {
                        let line = error_line(&source, &message, self.clock.now());
                        let _left = self.lines.send(line).await;
                    }
                    return;
                }
                // The error line has the time of the last line, so that a later attempt resumes
                // from there.
                Err(ReadError::Engine(error)) if error.is_temporary() => {
                    let time = last.unwrap_or(source.created_at);
                    return self.send_failure(&source, &error, time).await;
                }
                Err(ReadError::Engine(error)) => {
                    return self.send_failure(&source, &error, self.clock.now()).await;
                }
                Err(ReadError::Frame(error)) => {
                    return self.send_failure(&source, &error, self.clock.now()).await;
                }
            }
        }
    }

    async fn once(
        &self,
        source: &ContainerLog,
        last: &mut Option<Timestamp>,
    ) -> Result<(), ReadError> {
        let wanted = self.wanted(*last);
        let format =
            LineFormat { tty: source.tty, timestamps: wanted.timestamps, details: wanted.details };
        let mut decoder = LogDecoder::new(format);
        let log = self.engine.logs(&source.container, &wanted).await;
        let mut log = log.map_err(ReadError::Engine)?;
        while let Some(bytes) = log.next().await {
            let bytes = bytes.map_err(ReadError::Engine)?;
            for line in decoder.take(&bytes).map_err(ReadError::Frame)? {
                let time = line.time;
                self.send(source, line).await?;
                // A line without a time was written just now.
                *last = Some(if time == Timestamp::UNSET { self.clock.now() } else { time });
            }
        }
        if let Some(line) = decoder.end() {
            self.send(source, line).await?;
        }
        if decoder.has_engine_error() { Err(ReadError::Frame(FrameError)) } else { Ok(()) }
    }

    fn wanted(&self, last: Option<Timestamp>) -> LogOptions {
        let options = &self.options;
        let after = last.map(|time| time.plus(Duration::from_nanos(1)));
        LogOptions {
            since: after.or(options.since),
            tail: if after.is_some() { None } else { options.tail },
            // With the time of every line, reading can resume after an interruption.
            timestamps: true,
            ..options.clone()
        }
    }

    async fn send(&self, source: &ContainerLog, line: DecodedLine) -> Result<(), ReadError> {
        let line = v1::LogLine {
            task_id: source.task_id.to_string(),
            stderr: line.source == LogSource::Stderr,
            time_ns: line.time.0,
            attributes: line.attributes,
            text: line.text,
            failure: false,
        };
        self.lines.send(masked(source, line)).await.map_err(|_| ReadError::Left)
    }

    /// Sends the error as the last line of the task's log, which marks the log as incomplete.
    async fn send_failure(
        &self,
        source: &ContainerLog,
        error: &(dyn std::error::Error + Sync),
        time: Timestamp,
    ) {
        let line = v1::LogLine { failure: true, ..error_line(source, &error.to_string(), time) };
        // A dropped receiver is no failure.
        let _left = self.lines.send(line).await;
    }
}

/// Returns an error as a line of the task's log, for the user to read.
fn error_line(source: &ContainerLog, message: &str, time: Timestamp) -> v1::LogLine {
    let line = v1::LogLine {
        task_id: source.task_id.to_string(),
        stderr: true,
        time_ns: time.0,
        text: format!("{message}\n").into_bytes(),
        ..v1::LogLine::default()
    };
    masked(source, line)
}

/// Masks and marks a line, if the request says so.
fn masked(source: &ContainerLog, line: v1::LogLine) -> v1::LogLine {
    let mut text = match &source.secrets {
        Secrets::Shown => return line,
        Secrets::Masked(mask) => mask.apply_to_line(&String::from_utf8_lossy(&line.text)),
        Secrets::Unknown => WITHHELD.to_owned(),
    };
    // Replacing bytes that are not UTF-8 makes a line longer, and the manager refuses a line above the limit.
    text.truncate(text.floor_char_boundary(LOG_LINE_BYTES_MAX - 1));
    text.push('\n');
    v1::LogLine { text: text.into_bytes(), attributes: MASKED.to_owned(), ..line }
}
