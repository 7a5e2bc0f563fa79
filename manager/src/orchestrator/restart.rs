//! Pure: decides when an ended task gets a successor, and when a prepared task may start.
//!
//! A successor is created at once with desired state `Ready` and starts after the restart delay, so
//! that the node has the image by then. The delay counts from the successor's creation, by the
//! leader's clock. The successor carries the slot's record: restarts are counted although ended
//! tasks are forgotten.

use swarmnet_model::defaults::OLD_TASK_STOP_MARGIN;
use swarmnet_model::rules::shared_writers::is_held;
use swarmnet_model::rules::stop_delay::stop_time;
use swarmnet_model::rules::up_to_date::{has_same_spec, is_up_to_date};
use swarmnet_model::task::restart::{RestartCondition, RestartPolicy};
use swarmnet_model::{
    Availability, DesiredState, Service, SlotRecord, Tables, Task, TaskState, Timestamp,
};

use super::slot::{Slot, history_of};
use crate::orchestrator::pass::{ServicePass, goal};

impl<'a> ServicePass<'a> {
    /// Creates a successor in a slot without live tasks, if the restart policy allows one.
    pub(super) fn restart(&mut self, service: &Service, slot: &Slot<'a>) {
        let policy = service.spec.task.restart.clone().unwrap_or_default();
        let ended = slot.newest();
        let current = is_up_to_date(ended, service, self.tables);
        if !self.may_restart(service, slot) {
            self.set_desired(ended, DesiredState::Shutdown);
            return;
        }
        let in_delay = ended.desired_state == DesiredState::Ready && current;
        let due = self.timer_start(ended.created_at).plus(policy.delay());
        if in_delay && self.now < due {
            self.plan.wake_by(due);
            return;
        }
        let stopping = slot.tasks.iter().any(|task| self.is_stopping(task));
        let delayed = current && ended.status.ended_by_itself() && !policy.delay().is_zero();
        let desired = if stopping || delayed { DesiredState::Ready } else { goal(service) };
        self.replace_ended(service, slot, desired);
    }

    /// Creates the successor of the slot's newest task, which has ended.
    pub(super) fn replace_ended(
        &mut self,
        service: &Service,
        slot: &Slot<'a>,
        desired: DesiredState,
    ) {
        self.create(service, &slot.key, desired);
        self.set_desired(slot.newest(), DesiredState::Shutdown);
    }

    /// True if the restart policy allows a successor for the slot's newest task, which has ended.
    pub(super) fn may_restart(&self, service: &Service, slot: &Slot<'a>) -> bool {
        let policy = service.spec.task.restart.clone().unwrap_or_default();
        let ended = slot.newest();
        if self.has_newer_login(service, ended) {
            return true;
        }
        match (policy.condition, ended.status.state) {
            (RestartCondition::None, _) | (RestartCondition::OnFailure, TaskState::Complete) => {
                return false;
            }
            (RestartCondition::OnFailure | RestartCondition::Any, _) => {}
        }
        policy.max_attempts == 0
            || !is_up_to_date(ended, service, self.tables)
            || !ended.status.ended_by_itself()
            || record(ended).restarts(policy.window, ended.updated_at) < policy.max_attempts
    }

    /// True if the task could not be prepared, and the service has got registry credentials since its creation.
    /// The pull may succeed now, so the slot gets one more task, as in Docker.
    fn has_newer_login(&self, service: &Service, ended: &Task) -> bool {
        let origin = service.registry.current.as_ref().and_then(|login| login.origin.as_ref());
        ended.status.state == TaskState::Rejected
            && ended.status.ended_by_itself()
            && !service.spec.mode.is_job()
            && is_up_to_date(ended, service, self.tables)
            && origin.is_some_and(|origin| {
                ended.created_at < origin.given_at && origin.given_at <= self.now
            })
    }

    /// Starts the slot's only live task once its predecessors have stopped and its delay is over.
    pub(super) fn start(&mut self, service: &Service, slot: &Slot<'a>, task: &'a Task) {
        let has_writer = || slot.tasks.iter().any(|other| is_held(self.tables, other));
        if task.desired_state != DesiredState::Ready || has_writer() {
            return;
        }
        let policy = service.spec.task.restart.clone().unwrap_or_default();
        let stopping = slot.tasks.iter().filter(|other| self.is_stopping(other));
        // A new leader's clock may be ahead of the clock by which the stop was ordered.
        let stopped = stopping.map(|other| {
            self.stopped_by(other).max(self.leads_since.plus(stop_time(self.tables, other)))
        });
        let due = stopped.chain(self.delay_end(&policy, task)).max();
        match due {
            Some(due) if self.now < due => self.plan.wake_by(due),
            Some(_) | None => self.set_desired(task, goal(service)),
        }
    }

    /// Returns the end of the task's restart delay, if it has one.
    fn delay_end(&self, policy: &RestartPolicy, task: &Task) -> Option<Timestamp> {
        let is_delayed = history_of(task)?.is_restart;
        is_delayed.then(|| self.timer_start(task.created_at).plus(policy.delay()))
    }

    /// Returns the latest time by which a stopping task should have stopped.
    pub(super) fn stopped_by(&self, task: &Task) -> Timestamp {
        self.timer_start(task.updated_at)
            .plus(stop_time(self.tables, task).saturating_add(OLD_TASK_STOP_MARGIN))
    }
}

/// True if `task` follows a task that has ended by itself. Leaving a drained node is no restart.
pub(super) fn is_restart(tables: &Tables, before: &Task, task: &Task) -> bool {
    let is_drained =
        tables.node_of(before).is_some_and(|node| node.spec.availability == Availability::Drain);
    before.status.ended_by_itself() && has_same_spec(before, task) && !is_drained
}

/// Returns the record for a successor that has the spec of the slot's newest task.
pub(super) fn next_record(slot: &Slot<'_>, now: Timestamp) -> Option<SlotRecord> {
    let mut record = record(slot.newest());
    add_end(&mut record, slot.newest(), now);
    (record != SlotRecord::default()).then_some(record)
}

/// Returns the slot's restarts and failures up to the start of a task.
fn record(task: &Task) -> SlotRecord {
    task.slot_facts.record.clone().unwrap_or_default()
}

/// Adds a task's end and restart to the record. Moving away from a node is no restart.
fn add_end(record: &mut SlotRecord, ended: &Task, restarted_at: Timestamp) {
    if !ended.status.ended_by_itself() {
        return;
    }
    let max_attempts = ended.spec.restart.as_ref().map_or(0, |policy| policy.max_attempts);
    if max_attempts > 0 {
        record.add_restart(restarted_at, max_attempts);
    }
    if let Some(node) = ended.node_id.as_ref().filter(|_| ended.status.state != TaskState::Complete)
    {
        record.add_failure(node, ended.updated_at);
    }
}

#[cfg(test)]
#[path = "restart_tests.rs"]
mod tests;
