//! Pure: progress of a service update, and the tasks that count as its failures.
//!
//! All of this is read from the snapshot: the first up-to-date task that a slot got since the
//! update started is the slot's *attempt*. Attempts tell which slots are done, under way, or
//! failed.

use std::time::Duration;

use swarmnet_model::rules::up_to_date::is_up_to_date;
use swarmnet_model::task::restart::RestartCondition;
use swarmnet_model::{
    Availability, Service, Task, TaskReason, TaskState, Timestamp, UpdateConfig,
    rules::local_volumes, rules::update_rules,
};

use super::pass::ServicePass;
use super::slot::{Slot, refusal};

/// Progress of an update in a slot.
pub(super) enum SlotUpdate<'a> {
    /// The update has not begun the slot yet.
    Outdated,
    /// The slot has an attempt; `old` tasks may still live beside it.
    Attempted { attempt: &'a Task, old: Vec<&'a Task> },
    /// The slot's new task waits for a volume, which is no fault of the new spec.
    Waiting(&'a Task),
    /// The slot was up to date before this update.
    Current,
}

/// Slot that the update has begun.
pub(super) struct UpdateAttempt<'s, 'a> {
    pub(super) slot: &'s Slot<'a>,
    pub(super) task: &'a Task,
    /// Live tasks of older specs in the same slot.
    pub(super) old: Vec<&'a Task>,
    /// Deadline for a new task to run; `None`: no deadline.
    pub(super) due: Option<Timestamp>,
}

/// Progress of the whole update, as the snapshot shows it.
pub(super) struct UpdateProgress<'s, 'a> {
    /// Slots that the update has not begun yet.
    pub(super) outdated: Vec<&'s Slot<'a>>,
    /// Slots that the update has begun, in the order of their new tasks.
    pub(super) attempts: Vec<UpdateAttempt<'s, 'a>>,
    /// Outdated slots that must wait: for another step, or for the node.
    pub(super) busy: usize,
    /// New tasks that wait for their volumes; they neither block nor fail the update.
    pub(super) waiting: Vec<&'a Task>,
    pub(super) config: UpdateConfig,
    pub(super) deadline: Option<Duration>,
    pub(super) now: Timestamp,
    started_at: Timestamp,
}

impl<'a> ServicePass<'a> {
    pub(super) fn slot_update(
        &self,
        service: &Service,
        slot: &Slot<'a>,
        started_at: Timestamp,
    ) -> SlotUpdate<'a> {
        let current = |task: &&Task| is_up_to_date(task, service, self.tables);
        let (new, old): (Vec<_>, Vec<_>) = slot.live().partition(current);
        // A task that was moved to another node before it ran is no attempt; the replacement is.
        let moved = |task: &Task| {
            let stopped = task.status.state == TaskState::Shutdown && !old.is_empty();
            task.desired_state.is_terminal() && (task.status.state < TaskState::Running || stopped)
        };
        let mut since = slot.tasks.iter().copied().filter(|task| task.logical_time() >= started_at);
        // The previous update may have asked for the same task.
        let taken_over = new.last().copied().filter(|_| !old.is_empty());
        match since.find(|task| !moved(task) && current(task)).or(taken_over) {
            Some(attempt)
                if attempt.waits_for_volume()
                    && !old.iter().any(|it| self.is_on_active_node(it)) =>
            {
                SlotUpdate::Waiting(attempt)
            }
            Some(attempt) => SlotUpdate::Attempted { attempt, old },
            None if old.is_empty() && (!new.is_empty() || current(&slot.newest())) => {
                SlotUpdate::Current
            }
            None => SlotUpdate::Outdated,
        }
    }

    /// True if the task's node takes new tasks: a refusal of the successor is then due to the new spec.
    fn is_on_active_node(&self, task: &Task) -> bool {
        let node = task.node_id.as_ref().and_then(|id| self.tables.nodes.get(id));
        node.is_some_and(|node| node.spec.availability == Availability::Active && node.has_engine())
    }

    /// Returns the time from which the deadline of a task counts: a wait for a volume may have taken days.
    pub(super) fn volume_wait_end(&self, task: &Task) -> Timestamp {
        let has_volumes = local_volumes::mounts(&task.spec.container).next().is_some();
        let last_node = task.slot_facts.last_node.as_ref().and_then(|id| self.tables.nodes.get(id));
        let returned = last_node.filter(|_| task.waits_for_volume()).map(|node| node.updated_at);
        let end = task.assigned_at().filter(|_| has_volumes).or(returned);
        self.timer_start(end.unwrap_or_default()).max(self.timer_start(task.created_at))
    }

    /// Reads the progress of the update that began at `started_at` from the snapshot.
    pub(super) fn progress<'s>(
        &self,
        service: &Service,
        slots: &'s [(bool, Slot<'a>)],
        started_at: Timestamp,
    ) -> UpdateProgress<'s, 'a> {
        let mut progress = UpdateProgress {
            outdated: Vec::new(),
            attempts: Vec::new(),
            busy: 0,
            waiting: Vec::new(),
            config: self.update_policy.config.clone(),
            deadline: update_rules::deadline(&service.spec, self.tables),
            now: self.now,
            started_at: self.timer_start(started_at),
        };
        for (tended, slot) in slots {
            match self.slot_update(service, slot, started_at) {
                SlotUpdate::Outdated if !tended => progress.outdated.push(slot),
                SlotUpdate::Outdated => progress.busy += 1,
                SlotUpdate::Attempted { attempt: task, old } => {
                    let begun = self.may_begin_at(slot, task).max(self.timer_start(started_at));
                    let due = progress.deadline.map(|deadline| begun.plus(deadline));
                    progress.attempts.push(UpdateAttempt { slot, task, old, due });
                }
                SlotUpdate::Waiting(task) => progress.waiting.push(task),
                SlotUpdate::Current => {}
            }
        }
        progress.attempts.sort_by_key(|attempt| attempt.task.order());
        progress
    }

    /// Returns the earliest time at which an attempt could begin: the previous task may use its
    /// whole grace period. Never earlier than the start of this leader, whose clock may be ahead.
    fn may_begin_at(&self, slot: &Slot<'a>, attempt: &Task) -> Timestamp {
        let ending = slot.tasks.iter().filter(|task| {
            task.logical_time() < attempt.logical_time() && task.desired_state.is_terminal()
        });
        let ends =
            ending.map(|task| match task.status.state.is_terminal() || task.node_id.is_none() {
                true => self.timer_start(task.updated_at),
                false => self.stopped_by(task),
            });
        let begun = ends.chain([self.volume_wait_end(attempt), self.leads_since]).max();
        begun.expect("the attempt itself has a time")
    }
}

impl UpdateAttempt<'_, '_> {
    /// True if the task is starting and may still run.
    pub(super) fn is_coming(&self) -> bool {
        self.task.is_live() && self.task.status.state < TaskState::Running
    }

    /// True if the new task has ended and the old one still serves.
    pub(super) fn has_failed_beside_old(&self) -> bool {
        self.task.status.state.is_terminal() && !self.old.is_empty()
    }

    /// True if a task that is meant to run once has exited with 0, as after a forced update by swarm-cronjob.
    fn is_finished_run(&self) -> bool {
        let runs_once = self
            .task
            .spec
            .restart
            .as_ref()
            .is_some_and(|it| it.condition == RestartCondition::None);
        runs_once && self.task.status.state == TaskState::Complete && self.old.is_empty()
    }

    /// Returns the time of the next check for a task that does not run yet.
    pub(super) fn wake_at(&self, now: Timestamp) -> Option<Timestamp> {
        let waits = self.is_coming() || self.has_failed_beside_old();
        self.due.filter(|due| waits && now < *due)
    }

    pub(super) fn is_overdue(&self, now: Timestamp) -> bool {
        self.due.is_some_and(|due| now >= due)
    }
}

impl<'a> UpdateProgress<'_, 'a> {
    /// Returns the last failed task if the update has more failures than the policy allows.
    pub(super) fn failure(&self) -> Option<&'a Task> {
        let failures: Vec<_> =
            (0..self.attempts.len()).filter(|index| self.counts_as_failure(*index)).collect();
        let slots = self.attempts.len() + self.outdated.len() + self.busy + self.waiting.len();
        let too_many = is_above(failures.len(), slots, self.config.max_failure_ratio);
        let last = failures
            .into_iter()
            .map(|index| self.attempts[index].task)
            .max_by_key(|task| (task.updated_at, &task.id))?;
        too_many.then_some(last)
    }

    /// Returns the reason for a failed update in Docker's words. For a missed deadline the text is
    /// our own: Docker waits without a limit.
    pub(super) fn reason(&self, task: &Task) -> String {
        if let Some(why) = refusal(task).filter(|_| self.has_failed_job(task)) {
            return format!("because task {} {why}", task.id);
        }
        let late = self.attempts.iter().any(|it| it.task.id == task.id && self.is_late(it));
        match self.deadline.filter(|_| late) {
            Some(deadline) => {
                let refusal = refusal(task).map(|why| format!(": {why}")).unwrap_or_default();
                format!("because task {} did not run within {deadline:?}{refusal}", task.id)
            }
            None => format!("due to failure or early termination of task {}", task.id),
        }
    }

    /// True if the attempt has missed its deadline, or waits for a job that has failed.
    pub(super) fn is_late(&self, attempt: &UpdateAttempt<'_, '_>) -> bool {
        attempt.is_coming() && (attempt.is_overdue(self.now) || self.has_failed_job(attempt.task))
    }

    /// True if the scheduler has found a failed job during this update, not during the one before.
    fn has_failed_job(&self, task: &Task) -> bool {
        task.status.pending_reason() == Some(TaskReason::AwaitedJobFailed)
            && task.updated_at >= self.started_at
    }

    /// True if the attempt ended by itself within the monitor period, or missed the deadline.
    ///
    /// An ended task does not tell when it began to run. The attempt `parallelism` places later
    /// gives the latest possible time: the update began that attempt only after this slot was done.
    /// Without such an attempt, every end counts.
    fn counts_as_failure(&self, index: usize) -> bool {
        let attempt = &self.attempts[index];
        let failed = attempt.task.status.ended_by_itself() && !attempt.is_finished_run();
        if self.is_late(attempt) {
            return true;
        }
        let ahead = usize::try_from(self.config.parallelism).unwrap_or(0);
        let later = if ahead == 0 { None } else { self.attempts.get(index + ahead) };
        failed
            && later.is_none_or(|later| {
                let monitored = later.task.created_at.plus(self.config.monitor());
                attempt.task.updated_at <= monitored
            })
    }

    /// Returns how long the last slot is monitored: a little longer if the delay is as long as the
    /// monitor period.
    pub(super) fn last_monitor(&self) -> Duration {
        let (monitor, delay) = (self.config.monitor(), self.config.delay);
        if delay >= monitor { delay + Duration::from_secs(1) } else { monitor }
    }
}

fn is_above(failures: usize, slots: usize, ratio: f32) -> bool {
    let count = |n: usize| f64::from(u32::try_from(n).unwrap_or(u32::MAX));
    count(failures) > f64::from(ratio) * count(slots)
}
