//! Pure: gives each new task the records about its predecessors, so that the reaper may delete those.

use swarmnet_model::rules::up_to_date::{has_same_spec, is_same_but_placement};
use swarmnet_model::rules::{service_images, service_versions};
use swarmnet_model::task::slot_history::{Attempt, Outcome, SlotHistory};
use swarmnet_model::{Service, Tables, Task, TaskState, Timestamp};

use super::attempt::{SlotUpdate, slot_update};
use super::held_version::allows_stand_in;
use super::slot::{self, Slot, SlotKey};
use super::{drain, restart};
use crate::store::Change;

/// What the tasks of a service's present version have achieved, in all slots.
pub(super) struct VersionFacts {
    ran_since: Option<Timestamp>,
    has_served: bool,
}

impl VersionFacts {
    pub(super) fn of(tables: &Tables, service: &Service, now: Timestamp) -> Self {
        Self {
            ran_since: service_versions::ran_since(tables, service),
            has_served: service_versions::has_served(tables, service, now),
        }
    }

    /// Returns the record for the slot's next task, as far as it does not depend on that task.
    pub(super) fn history(
        &self,
        tables: &Tables,
        service: &Service,
        slot: &Slot<'_>,
    ) -> SlotHistory {
        SlotHistory {
            ran_since: self.ran_since,
            has_served: self.has_served,
            attempt: past_attempt(tables, service, slot),
            failed_successors: drain::failed_successors(tables, service, slot),
            ..SlotHistory::default()
        }
    }
}

/// Sets the records of the tasks that `changes` create, all of which belong to the service.
pub(super) fn pass_on(tables: &Tables, service: &Service, now: Timestamp, changes: &mut [Change]) {
    if !changes.iter().any(|change| matches!(change, Change::CreateTask(_))) {
        return;
    }
    let slots = slot::group(service, tables.tasks.of(&service.id));
    let version = VersionFacts::of(tables, service, now);
    let may_be_held = version.ran_since.is_none() && service.spec.options().after.is_some();
    let previous =
        may_be_held.then(|| service_versions::previous_that_ran(tables, service, now)).flatten();
    for change in changes {
        let Change::CreateTask(task) = change else { continue };
        let Some(slot) = slots.get(&SlotKey::of(service, task)) else { continue };
        // `held_version.rs` has written the record of a task that it creates from the previous version.
        let mut history = task.slot_facts.history.take().unwrap_or_else(|| SlotHistory {
            allows_stand_in: previous
                .as_ref()
                .is_some_and(|previous| allows_stand_in(tables, previous, slot)),
            ..version.history(tables, service, slot)
        });
        follow_predecessor(tables, slot, task, &mut history, now);
        task.slot_facts.history = Some(history);
    }
}

/// Returns the slot's attempt in the running update, unless it has yet to run: the new task then takes its place.
fn past_attempt(tables: &Tables, service: &Service, slot: &Slot<'_>) -> Option<Attempt> {
    let status = service.update_status.as_ref().filter(|_| service.is_updating())?;
    let SlotUpdate::Attempted { attempt, .. } =
        slot_update(tables, service, slot, status.started_at)
    else {
        return None;
    };
    match attempt.outcome {
        Outcome::Starting => None,
        // The record is read only after the task has stopped.
        Outcome::Running => Some(Attempt { outcome: Outcome::Stopped, ..attempt }),
        Outcome::Failed | Outcome::Finished | Outcome::Stopped => Some(attempt),
    }
}

/// Continues the restarts and the images of the task's predecessor, if that has the same spec.
pub(super) fn follow_predecessor(
    tables: &Tables,
    slot: &Slot<'_>,
    task: &mut Task,
    history: &mut SlotHistory,
    now: Timestamp,
) {
    // A task of another version that still waits for a node is nobody's predecessor.
    let is_waiting = |other: &Task| other.is_live() && other.status.state <= TaskState::Pending;
    let Some(earlier) = slot.only(|other| !is_waiting(other) || has_same_spec(other, task)) else {
        return;
    };
    let predecessor = earlier.newest();
    history.is_restart = restart::is_restart(tables, predecessor, task);
    if is_same_but_placement(&predecessor.spec, &task.spec) {
        history.images = service_images::used_in_slot(predecessor);
    }
    if has_same_spec(predecessor, task) {
        task.slot_facts.record = restart::next_record(&earlier, now);
    }
}
