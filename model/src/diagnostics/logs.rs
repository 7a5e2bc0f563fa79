//! Pure: logs of services and tasks: the request and the lines.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::clock::Timestamp;
use crate::cluster::tables::Tables;
use crate::id::{NodeId, ServiceId, TaskId};
use crate::task::Task;

/// Attributes of each line that [`LogOptions::masked`] has been applied to. An older node ignores that option.
pub const MASKED: &str = "masked";

/// Service or task whose logs are read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LogSelector {
    /// All tasks of the service, past, present and to come.
    Service(ServiceId),
    Task(TaskId),
}

impl LogSelector {
    /// True if the selector includes the task.
    pub fn covers(&self, task: &Task) -> bool {
        match self {
            Self::Service(service) => task.service_id == *service,
            Self::Task(id) => task.id == *id,
        }
    }

    /// Returns the selected tasks.
    pub fn tasks<'a>(&'a self, tables: &'a Tables) -> impl Iterator<Item = &'a Task> {
        let (service, task) = match self {
            Self::Service(id) => (Some(id), None),
            Self::Task(id) => (None, tables.tasks.get(id)),
        };
        service.into_iter().flat_map(|id| tables.tasks.of(id)).chain(task.map(AsRef::as_ref))
    }

    /// True if no more logs can come: neither the object nor a task of the object is left.
    pub fn is_gone(&self, tables: &Tables) -> bool {
        let known = matches!(self, Self::Service(id) if tables.services.contains_key(id));
        !known && self.tasks(tables).next().is_none()
    }
}

/// Options of a request for logs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LogOptions {
    pub stdout: bool,
    pub stderr: bool,
    /// Continues with new lines and new tasks until the reader disconnects.
    pub follow: bool,
    pub since: Option<Timestamp>,
    /// Number of last lines; `None`: all lines. Each node sends up to this number for each task.
    pub tail: Option<u64>,
    pub timestamps: bool,
    /// Adds the log driver's attributes to each line.
    pub details: bool,
    /// The node removes the task's secrets and terminal escapes from each line.
    pub masked: bool,
}

/// Command to a node to send the logs of its tasks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogCommand {
    /// Random id that nobody can guess: a node that knows the id has received this order.
    pub subscription: String,
    /// Manager of the reader, which receives the lines.
    pub manager: NodeId,
    pub selector: LogSelector,
    pub options: LogOptions,
    /// Time of the last received line, for tasks whose lines have arrived before.
    pub resume: BTreeMap<TaskId, Timestamp>,
}

/// Stream to which a line was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LogSource {
    Stdout,
    Stderr,
}

/// Log line of a task, or a piece of a very long line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogLine {
    pub node_id: NodeId,
    pub service_id: ServiceId,
    pub task_id: TaskId,
    pub source: LogSource,
    /// Time of the line; unset if unknown.
    pub time: Timestamp,
    /// Attributes from the log driver, `k=v,k=v`, escaped as in a query.
    pub attributes: String,
    /// Text as written, with the line end.
    pub text: Vec<u8>,
}

/// Reads the time at the beginning of a line of the engine's log.
pub fn line_time(text: &str) -> Option<Timestamp> {
    let time = text.parse::<jiff::Timestamp>().ok()?;
    i64::try_from(time.as_nanosecond()).ok().map(Timestamp)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_of_lines_come_back_as_they_were() {
        let text = "2026-11-22T14:07:10.086491753Z";
        assert_eq!(line_time(text).map(|time| time.to_string()).as_deref(), Some(text));
        assert_eq!(line_time("starting"), None);
        assert_eq!(line_time(""), None);
    }
}
