//! Pure: replaces the tasks of outdated slots, some at a time; after too many failures, pauses or
//! rolls back.
//!
//! An update runs while the service's update status says so. An old task stays until its successor
//! can take over (`tend`), even if the policy ignores failures. So old tasks may remain at the end
//! of an update: then the update ends as paused.

use std::time::Duration;

use swarmnet_model::name::short_list;
use swarmnet_model::policy::restrictions::side_effects;
use swarmnet_model::rules::service_versions;
use swarmnet_model::service::served::Served;
use swarmnet_model::service::stack_of;
use swarmnet_model::task::slot_history::Outcome;
use swarmnet_model::{
    DesiredState, FailureAction, Service, TaskReason, Timestamp, UpdateState, UpdateStatus,
};

use super::attempt::{SlotUpdate, slot_update};
use super::slot::{Slot, refusal};
use super::update_progress::{BegunSlot, UpdateProgress};
use crate::orchestrator::pass::ServicePass;
use crate::store::Change;

/// Time without further changes before an update with new secrets or configs begins. `docker stack
/// deploy` sends these singly, and then the services that use them. A single update must bring all
/// of these, because an old image may not know the new configuration.
const DATA_SETTLES: Duration = Duration::from_secs(2);

impl<'a> ServicePass<'a> {
    /// Starts, continues or ends the update of a service. The flag of a slot is true if the slot
    /// must wait: this pass has planned a change there, or the slot's node is unknown.
    pub(super) fn update(&mut self, service: &Service, slots: &[(bool, Slot<'a>)]) {
        let status = service.update_status.as_ref();
        let started_at = match status.map(|status| (status.state, status.started_at)) {
            Some((UpdateState::Paused | UpdateState::RollbackPaused, _)) => return,
            Some((UpdateState::Updating | UpdateState::RollbackStarted, started_at)) => started_at,
            None | Some((UpdateState::Completed | UpdateState::RollbackCompleted, _)) => {
                let Some(started_at) = self.begin_update(service, slots) else { return };
                started_at
            }
        };
        let progress = self.progress(service, slots, started_at);
        if let Some(failed) = progress.failure()
            && progress.config.failure_action != FailureAction::Continue
        {
            // An update that has begun only now is rolled back in the next pass.
            if !self.rolls_back_on_failure(service) {
                self.pause(service, &progress.reason(failed));
            }
            return;
        }
        let dues = progress.begun.iter().filter_map(|begun| begun.wake_at(self.now));
        dues.for_each(|due| self.plan.wake_by(due));
        self.retry_failed(service, &progress);
        self.begin_outdated(service, &progress);
        if !slots.iter().any(|(tended, _)| *tended) {
            self.report_blocker(service, &progress);
            self.complete(service, &progress, started_at);
        }
    }

    /// Begins an update if a slot is outdated; returns its logical time, or `None` if no update begins now.
    fn begin_update(&mut self, service: &Service, slots: &[(bool, Slot<'a>)]) -> Option<Timestamp> {
        // No task belongs to an update that has not begun.
        let never = Timestamp(i64::MAX);
        let outdated = |slot: &Slot<'a>| match slot_update(self.tables, service, slot, never) {
            SlotUpdate::Outdated => true,
            SlotUpdate::Attempted { old, .. } => !old.is_empty(),
            SlotUpdate::Waiting(_) | SlotUpdate::Current => false,
        };
        if !slots.iter().any(|(tended, slot)| !tended && outdated(slot)) {
            return None;
        }
        let started_at = self.tables.logical_time(self.now);
        let state = service.update_status.as_ref().map(|status| status.state);
        if state == Some(UpdateState::RollbackCompleted) {
            // A node that the rollback has missed is back. Tasks on this node follow the rules of
            // the rollback.
            let message = "rollback in progress".to_owned();
            self.set_status(service, UpdateState::RollbackStarted, started_at, message);
            return None;
        }
        // A failed version has not become the previous one, so `has_untried_data` does not see its new data.
        let may_correct_failure = service.served.current == Served::Failed
            && service.revisions.current != service.revisions.previous;
        if state.is_none() && (service.has_untried_data() || may_correct_failure) {
            let settled = self.last_written_of_stack(service).plus(DATA_SETTLES);
            if self.now < settled {
                self.plan.wake_by(settled);
                return None;
            }
        }
        self.set_status(service, UpdateState::Updating, started_at, self.in_progress());
        Some(started_at)
    }

    /// Returns the time of the newest change of spec or data in the service's stack that tasks do
    /// not have yet. Between two services, the CLI may wait for a registry.
    fn last_written_of_stack(&self, service: &Service) -> Timestamp {
        let own = self.timer_start(service.updated_at);
        let Some(stack) = stack_of(&service.spec.labels) else { return own };
        let of_stack = self.tables.services.values().filter(|other| {
            other.update_status.is_none() && stack_of(&other.spec.labels) == Some(stack)
        });
        of_stack.map(|other| self.timer_start(other.updated_at)).max().unwrap_or(own)
    }

    fn in_progress(&self) -> String {
        match &self.update_policy.blocker {
            Some(why) => format!("update in progress ({why})"),
            None => "update in progress".to_owned(),
        }
    }

    /// Reports in the update status why no node takes a new task. The old task serves until then.
    fn report_blocker(&mut self, service: &Service, progress: &UpdateProgress<'_, 'a>) {
        let updating = |status: &&UpdateStatus| status.state == UpdateState::Updating;
        let Some(status) = service.update_status.as_ref().filter(updating) else { return };
        let mut waits = progress.begun.iter().filter(|begun| !begun.old.is_empty());
        let refused = waits.find_map(|begun| {
            begun.slot.live().find_map(|task| Some((task.status.reason, refusal(task)?)))
        });
        let message = match refused {
            Some((reason, refusal))
                if self.update_policy.starts_first()
                    && reason != Some(TaskReason::WaitsForService) =>
            {
                format!(
                    "update in progress (waiting for capacity alongside the old task: {refusal})"
                )
            }
            Some((_, refusal)) => format!("update in progress (the old task stays: {refusal})"),
            None => self.in_progress(),
        };
        if status.message != message {
            self.set_status(service, status.state, status.started_at, message);
        }
    }

    /// Rolls back an update that has failed, if its policy says so; returns true if this was planned.
    pub(super) fn roll_back_failed(
        &mut self,
        service: &Service,
        slots: &[(bool, Slot<'a>)],
    ) -> bool {
        let Some(status) = &service.update_status else { return false };
        if status.state != UpdateState::Updating || !self.rolls_back_on_failure(service) {
            return false;
        }
        let progress = self.progress(service, slots, status.started_at);
        let Some(failed) = progress.failure() else { return false };
        self.roll_back(service, format!("update rolled back {}", progress.reason(failed)));
        true
    }

    fn rolls_back_on_failure(&self, service: &Service) -> bool {
        let state = service.update_status.as_ref().map(|status| status.state);
        self.update_policy.config.failure_action == FailureAction::Rollback
            && state != Some(UpdateState::RollbackStarted)
            && self.can_roll_back(service)
    }

    fn pause(&mut self, service: &Service, reason: &str) {
        let status = service.update_status.as_ref();
        let started_at = status.map_or(self.now, |status| status.started_at);
        let (state, message) = match status.map(|status| status.state) {
            Some(UpdateState::RollbackStarted) => {
                (UpdateState::RollbackPaused, format!("rollback paused {reason}"))
            }
            Some(_) | None => (UpdateState::Paused, format!("update paused {reason}")),
        };
        self.set_status(service, state, started_at, message);
    }

    /// True if the networks, secrets and configs of the previous spec still exist.
    pub(super) fn can_roll_back(&self, service: &Service) -> bool {
        service.previous_spec.as_ref().is_some_and(|spec| {
            let known = |id| self.tables.kept_network(id).is_some();
            let of_nodes = |id| self.tables.node_networks.contains_key(id);
            let is_there = |id| self.tables.file_objects.contains_key(id);
            spec.task.networks.iter().all(|network| known(&network.network_id))
                && spec.task.node_networks.iter().all(|network| of_nodes(&network.network_id))
                && spec.task.container.files.iter().all(|file| is_there(&file.object_id))
        })
    }

    fn roll_back(&mut self, service: &Service, message: String) {
        let Some(mut back) = service_versions::rolled_back(self.tables, service, self.now) else {
            return;
        };
        back.update_status = Some(UpdateStatus {
            state: UpdateState::RollbackStarted,
            started_at: self.tables.logical_time(self.now),
            completed_at: None,
            message,
        });
        // Docker forgets the failed spec. It stays if `swarmnet status` has to name what the rollback removes, which
        // depends on the status above.
        if side_effects(&back, self.tables).is_empty() {
            back.previous_spec = None;
        }
        let expected = service.spec_version;
        self.plan.changes.push(Change::UpdateService { service: Box::new(back), expected });
    }

    /// Retries failed slots if the update tolerates the failure: the restart policy allows further
    /// tasks, and the old task serves until a new task can take over.
    fn retry_failed(&mut self, service: &Service, progress: &UpdateProgress<'_, 'a>) {
        let delay = service.spec.task.restart.clone().unwrap_or_default().delay();
        for begun in &progress.begun {
            let ended = begun.slot.newest();
            if !ended.status.state.is_terminal() || !self.has_further_try(service, begun) {
                continue;
            }
            let due = self.timer_start(ended.updated_at).plus(delay);
            if self.now < due {
                self.plan.wake_by(due);
                continue;
            }
            let starts_first = self.update_policy.starts_first();
            let desired = if starts_first { DesiredState::Running } else { DesiredState::Ready };
            self.replace_ended(service, begun.slot, desired);
        }
    }

    /// True if a further task may still replace the old one after the first attempt has failed.
    fn has_further_try(&self, service: &Service, begun: &BegunSlot<'_, 'a>) -> bool {
        begun.has_failed_beside_old()
            && !begun.is_overdue(self.now)
            && (!begun.slot.newest().status.state.is_terminal()
                || self.may_restart(service, begun.slot))
    }

    /// Begins outdated slots, up to the update's parallelism.
    fn begin_outdated(&mut self, service: &Service, progress: &UpdateProgress<'_, 'a>) {
        if progress.outdated.is_empty() {
            return;
        }
        let mut room = match usize::try_from(progress.config.parallelism) {
            Ok(0) | Err(_) => usize::MAX,
            Ok(parallelism) => parallelism.saturating_sub(progress.busy),
        };
        for begun in progress.begun.iter().filter(|begun| !progress.is_late(begun)) {
            let rested = self.timer_start(begun.attempt.updated_at).plus(progress.config.delay);
            if !begun.is_replaced() && !begun.has_failed_beside_old() {
                room = room.saturating_sub(1);
            } else if self.now < rested {
                room = room.saturating_sub(1);
                self.plan.wake_by(rested);
            }
        }
        for slot in progress.outdated.iter().take(room) {
            let occupied = slot.tasks.iter().any(|task| task.is_live() || self.is_stopping(task));
            let waits = occupied && !self.update_policy.starts_first();
            let desired = if waits { DesiredState::Ready } else { DesiredState::Running };
            self.create(service, &slot.key, desired);
        }
    }

    fn complete(
        &mut self,
        service: &Service,
        progress: &UpdateProgress<'_, 'a>,
        started_at: Timestamp,
    ) {
        let under_way = |begun: &BegunSlot<'_, 'a>| {
            if begun.has_failed_beside_old() {
                self.has_further_try(service, begun)
            } else {
                !begun.is_replaced() && !progress.is_late(begun)
            }
        };
        let open = progress.busy > 0 || !progress.outdated.is_empty();
        if open || progress.begun.iter().any(under_way) {
            return;
        }
        if let Some(missed) = progress.begun.iter().find(|begun| !begun.old.is_empty()) {
            self.pause(service, &progress.reason(missed));
            return;
        }
        let running =
            progress.begun.iter().filter(|begun| begun.attempt.outcome == Outcome::Running);
        let last_start = running.map(|begun| self.timer_start(begun.attempt.updated_at)).max();
        let stable = last_start.map(|start| start.plus(progress.config.last_monitor()));
        match stable {
            Some(stable) if self.now < stable => self.plan.wake_by(stable),
            Some(_) | None => {
                let rolls_back = service
                    .update_status
                    .as_ref()
                    .is_some_and(|status| status.state == UpdateState::RollbackStarted);
                let (state, message) = match rolls_back {
                    true => (UpdateState::RollbackCompleted, "rollback completed"),
                    false => (UpdateState::Completed, "update completed"),
                };
                let waiting = short_list(progress.waiting.iter().map(|task| task.name()));
                let message = match progress.waiting.is_empty() {
                    true => message.to_owned(),
                    false => format!("{message} ({waiting} had to wait for a volume)"),
                };
                self.set_status(service, state, started_at, message);
            }
        }
    }

    fn set_status(
        &mut self,
        service: &Service,
        state: UpdateState,
        started_at: Timestamp,
        message: String,
    ) {
        let is_over = matches!(state, UpdateState::Completed | UpdateState::RollbackCompleted);
        let completed_at = is_over.then_some(self.now);
        self.plan.changes.push(Change::SetUpdateStatus {
            id: service.id.clone(),
            spec_version: service.spec_version,
            status: Some(UpdateStatus { state, started_at, completed_at, message }),
        });
    }
}
