//! State that the runner keeps per task.

use std::sync::Arc;
use std::time::Duration;

use swarmnet_model::backoff::{Backoff, seed};
use swarmnet_model::rules::local_volumes;
use swarmnet_model::task::restart::RestartCondition;
use swarmnet_model::view::AssignedTask;
use swarmnet_model::{DesiredState, NodeView, Task, TaskId};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::images::Logins;
use super::worker::{FinishedJob, Job, NextJob, TaskMemory};
use crate::task::step_input::Goal;

/// First and longest wait between attempts after a temporary error.
const RETRY_WAITS: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(8));

pub(super) struct TaskEntry {
    task: Option<Arc<Task>>,
    logins: Logins,
    pub(super) goal: Goal,
    pub(super) memory: TaskMemory,
    /// Time at which the task was asked to end.
    ending_since: Option<Instant>,
    stop_delay: Duration,
    /// True if an event concerns the task since the last check.
    dirty: bool,
    /// Cancels the current work; present while a worker has the task.
    working: Option<CancellationToken>,
    wake_at: Option<Instant>,
    /// Container found by its label while a worker had the task.
    found: Option<String>,
    backoff: Backoff,
}

impl TaskEntry {
    pub(super) fn new(task_id: &TaskId, assigned: Option<&AssignedTask>) -> Self {
        let goal = Goal::of(assigned);
        Self {
            task: assigned.map(|assigned| Arc::clone(&assigned.task)),
            logins: assigned.map(Logins::of).unwrap_or_default(),
            goal,
            memory: TaskMemory::default(),
            ending_since: goal.is_end().then(Instant::now),
            stop_delay: assigned.map_or(Duration::ZERO, |assigned| assigned.stop_delay),
            dirty: true,
            working: None,
            wake_at: None,
            found: None,
            backoff: Backoff::new(RETRY_WAITS.0, RETRY_WAITS.1).with_jitter(seed(task_id.as_str())),
        }
    }

    /// Creates the entry of a container without a task, so that the container is removed.
    pub(super) fn stray(task_id: &TaskId, container: String) -> Self {
        let mut entry = Self::new(task_id, None);
        entry.memory.container = Some(container);
        entry
    }

    /// Notes a container with the task's label, whatever its name.
    pub(super) fn found(&mut self, container: String) {
        self.found = Some(container);
        if self.working.is_none() {
            self.take_found();
        }
    }

    /// Takes over a container found by label: workers look by name, and miss a renamed container.
    fn take_found(&mut self) {
        let found = self.found.take();
        if self.memory.container.is_none() && found.is_some() {
            self.memory.container = found;
            self.touch();
        }
    }

    /// Takes the current assignment; `None` if the task is no longer assigned.
    pub(super) fn assign(&mut self, assigned: Option<&AssignedTask>) {
        let goal = Goal::of(assigned);
        if let Some(assigned) = assigned {
            self.task = Some(Arc::clone(&assigned.task));
            self.logins = Logins::of(assigned);
        }
        self.stop_delay = assigned.map_or(Duration::ZERO, |assigned| assigned.stop_delay);
        if goal == self.goal {
            return;
        }
        if goal.is_end() {
            self.ending_since.get_or_insert_with(Instant::now);
            if let Some(working) = &self.working {
                working.cancel();
            }
        } else {
            self.ending_since = None;
        }
        self.goal = goal;
        self.touch();
    }

    /// True if the managers no longer wait for the task's end before they start a successor.
    pub(super) fn is_abandoned(&self) -> bool {
        let is_given_up = |task: &Arc<Task>| {
            task.desired_state == DesiredState::Remove || task.status.state.is_terminal()
        };
        self.goal == Goal::Vanish || self.task.as_ref().is_some_and(is_given_up)
    }

    pub(super) fn written_volumes(&self) -> impl Iterator<Item = String> {
        self.task.iter().flat_map(|task| local_volumes::written_by(task))
    }

    /// Makes the task due at once.
    pub(super) fn touch(&mut self) {
        self.dirty = true;
    }

    pub(super) fn is_working(&self) -> bool {
        self.working.is_some()
    }

    /// True if the task should be given to a worker now.
    pub(super) fn is_due(&self, now: Instant) -> bool {
        let woken = self.wake_at.is_some_and(|at| at <= now);
        self.working.is_none() && (self.dirty || woken)
    }

    /// Returns the time at which the task is due without an event.
    pub(super) fn wake_at(&self) -> Option<Instant> {
        self.wake_at.filter(|_| self.working.is_none())
    }

    /// Creates the job for a worker.
    pub(super) fn begin(&mut self, task_id: &TaskId, view: &Arc<NodeView>) -> Job {
        let cancel = CancellationToken::new();
        self.working = Some(cancel.clone());
        self.dirty = false;
        self.wake_at = None;
        Job {
            task_id: task_id.clone(),
            task: self.task.clone(),
            logins: self.logins.clone(),
            goal: self.goal,
            memory: self.memory.clone(),
            waited: self.ending_since.map_or(Duration::ZERO, |since| since.elapsed()),
            stop_delay: self.stop_delay,
            view: Arc::clone(view),
            cancel,
        }
    }

    /// Takes the result of a worker.
    pub(super) fn end(&mut self, done: FinishedJob) {
        self.working = None;
        self.memory = done.memory;
        self.take_found();
        let wait = match done.next {
            NextJob::Retry => Some(self.backoff.next_wait()),
            NextJob::After(wait) => Some(wait),
            NextJob::Rest | NextJob::Forget => None,
        };
        if done.next != NextJob::Retry {
            self.backoff.reset();
        }
        self.wake_at = wait.map(|wait| Instant::now() + wait);
    }

    /// True if the exit code decides whether the task runs again.
    pub(super) fn needs_exit_code(&self) -> bool {
        let Some(task) = self.task.as_ref().filter(|_| !self.goal.is_end()) else { return false };
        let condition = task.spec.restart.clone().unwrap_or_default().condition;
        task.job_iteration.is_some() || condition != RestartCondition::Any
    }
}
