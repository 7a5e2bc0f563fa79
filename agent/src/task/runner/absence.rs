//! Tasks while the Docker Engine does not answer: a task lives as long as its container's process.
//!
//! An engine that is killed, or restarted with `live-restore`, leaves its containers running, so
//! their tasks go on. An engine that stops properly ends its containers first: their tasks are
//! reported as failed and replaced elsewhere. If a process ends while the engine is only stalled, or has
//! `live-restore`, its task waits for the exit code, unless it would be replaced after every exit.
//!
//! Swarm commands keep working meanwhile. When the engine returns, the agent finds its containers by their labels.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use swarmnet_model::{Clock, ContainerStatus, TaskId, TaskState, TaskStatus};
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::warn;

use crate::engine::EngineFacts;
use crate::managers::task_reports::Reporter;
use crate::task::entry::TaskEntry;
use crate::task::step;
use crate::task::worker::Worker;

/// Tests whether a container's process runs; the duration is the age of the task's current state.
pub type Lives = Arc<dyn Fn(&ContainerStatus, Duration) -> bool + Send + Sync>;

/// Unanswered checks of a task whose process has ended, until the engine counts as unavailable. An
/// engine that is only busy still reports how the container ended.
const POLLS_UNTIL_AWAY: u32 = 2;
/// Time between reporting the engine's absence and reporting its ended tasks, so that managers
/// place the replacements on other nodes.
const NOTICE: Duration = Duration::from_millis(300);

pub(super) struct EngineAbsence {
    pub(super) reporter: Arc<Reporter>,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) lives: Lives,
    /// Facts about the engine; `None` while the engine is unavailable.
    pub(super) facts: watch::Sender<Option<EngineFacts>>,
    pub(super) away_since: Option<Instant>,
    /// Tasks whose process has ended, with the number of unanswered checks since.
    pub(super) gone: BTreeMap<TaskId, u32>,
}

impl EngineAbsence {
    /// Marks the engine as unavailable.
    pub(super) fn begin<'a>(&mut self, tasks: impl Iterator<Item = &'a TaskId>) {
        self.away_since.get_or_insert_with(Instant::now);
        for task in tasks {
            let status = self.reporter.status(task);
            if let Some(status) = status.as_ref().and_then(step::engine_away_status) {
                self.reporter.put(task, status);
            }
        }
    }

    pub(super) fn end(&mut self) {
        self.away_since = None;
    }

    /// Notes that the engine has answered a check of the task.
    pub(super) fn answered(&mut self, task: &TaskId) {
        self.gone.remove(task);
    }

    /// Returns the status of a task that counts as live although its container's process has ended.
    pub(super) fn ended_unseen(&self, task: &TaskId) -> Option<TaskStatus> {
        let status = self.reporter.status(task).filter(|status| !status.state.is_terminal())?;
        if status.lacks_exit_code() {
            return Some(status);
        }
        let started = status.container.as_ref().filter(|container| container.pid != 0)?;
        let lives = (self.lives)(started, self.clock.now().since(status.timestamp));
        (!lives).then_some(status)
    }

    /// Notes that the engine has not answered a check of the task.
    pub(super) fn unanswered(&mut self, task: &TaskId, entry: &TaskEntry, worker: &Worker) {
        let Some(status) = self.ended_unseen(task) else { return };
        let now = self.clock.now();
        let polls = self.gone.entry(task.clone()).or_default();
        *polls += 1;
        let waits = entry.needs_exit_code()
            && status.is_engine_away()
            && !worker.has_engine_stopped(&entry.memory, &status);
        match self.away_since {
            Some(_) if waits => {
                // Only a running task is a backend that has to be withdrawn.
                if status.state == TaskState::Running && !status.lacks_exit_code() {
                    self.reporter.put(task, step::awaiting_exit_code(&status));
                }
            }
            Some(since) if since.elapsed() >= NOTICE => {
                warn!(
                    task.id = %task,
                    "a container exited while the Docker Engine was unavailable; its task is \
                     reported as ended, without an exit code"
                );
                self.reporter.put(task, step::ended_while_engine_away(&status, now, entry.goal));
            }
            // An engine that is stopping keeps its event stream open, but accepts no new calls.
            None if *polls >= POLLS_UNTIL_AWAY => {
                warn!(
                    "the Docker Engine does not answer, and containers have ended; it counts as \
                     unavailable until it responds"
                );
                self.facts.send_replace(None);
            }
            Some(_) | None => {}
        }
    }
}

#[cfg(test)]
#[path = "absence_tests.rs"]
mod tests;
