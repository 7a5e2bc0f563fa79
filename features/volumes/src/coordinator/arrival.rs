//! Pure: whether the users of a move have started on the target, or have failed there.

use std::collections::BTreeSet;

use swarmnet_model::rules::local_volumes::holding_move;
use swarmnet_model::{NodeId, ServiceId, Tables, Task, TaskId, TaskState, VolumeMove};

use super::error::{Blocker, MoveError};
use super::users;

/// Service and slot of a user of the moved volumes.
type Slot = (ServiceId, u64);

pub(super) struct Arrival {
    /// Slots that ran with the volumes before the move, or waited to.
    slots: Vec<Slot>,
    target: NodeId,
    /// Tasks that the target had before the move.
    earlier: BTreeSet<TaskId>,
}

impl Arrival {
    pub(super) fn expect(tables: &Tables, moved: &VolumeMove) -> Self {
        // A job is not stopped: it finishes at the source.
        let live = users::of(tables, moved)
            .into_iter()
            .filter(|user| user.task.is_live() && !user.service.spec.mode.is_job());
        Self::at(
            tables,
            &moved.to,
            live.map(|user| (user.service.id.clone(), user.task.slot)).collect(),
        )
    }

    /// Expects the users that a lock stops. A task that already waits for something else is not among them.
    pub(super) fn after_lock(tables: &Tables, lock: &VolumeMove, target: &NodeId) -> Self {
        let placed = users::of(tables, lock).into_iter().filter(|user| {
            user.task.is_live() && user.task.node_id.is_some() && !user.service.spec.mode.is_job()
        });
        Self::at(
            tables,
            target,
            placed.map(|user| (user.service.id.clone(), user.task.slot)).collect(),
        )
    }

    /// Expects the same users on another node.
    pub(super) fn redirected(&self, tables: &Tables, target: &NodeId) -> Self {
        Self::at(tables, target, self.slots.clone())
    }

    fn at(tables: &Tables, target: &NodeId, slots: Vec<Slot>) -> Self {
        let earlier = tables.tasks.on(target).map(|task| task.id.clone()).collect();
        Self { slots, target: target.clone(), earlier }
    }

    pub(super) fn has_users(&self) -> bool {
        !self.slots.is_empty()
    }

    /// True while a volume command keeps one of the users from starting.
    pub(super) fn is_held_back(&self, tables: &Tables) -> bool {
        self.slots.iter().any(|(service, slot)| {
            let mut tasks = tables.tasks.of(service).filter(|task| task.slot == *slot);
            tasks.any(|task| task.is_live() && holding_move(tables, task).is_some())
        })
    }

    /// Returns a user that does not run yet.
    ///
    /// # Errors
    /// A user has failed to start.
    pub(super) fn blocker(&self, tables: &Tables) -> Result<Option<Blocker>, MoveError> {
        let waiting = self.slots.iter().find_map(|slot| slot_blocker(tables, slot, &self.target));
        let is_user = |task: &Task| self.slots.contains(&(task.service_id.clone(), task.slot));
        let new: Vec<_> = tables
            .tasks
            .on(&self.target)
            .filter(|task| is_user(task) && !self.earlier.contains(&task.id))
            .collect();
        let failed = new
            .iter()
            .find(|task| matches!(task.status.state, TaskState::Failed | TaskState::Rejected));
        match failed.filter(|_| waiting.is_some()) {
            Some(task) => Err(MoveError::StartFailed {
                task: task.name(),
                reason: task.status.err.clone().unwrap_or_default(),
                has_any_run: new.iter().any(|task| was_running(task)),
            }),
            None => Ok(waiting),
        }
    }
}

fn was_running(task: &Task) -> bool {
    task.status.state == TaskState::Running
        || task.history.iter().any(|(state, _)| *state == TaskState::Running)
}

/// Returns the state of a slot that does not run on the target yet. A slot that has been removed meanwhile is done.
fn slot_blocker(tables: &Tables, (service, slot): &Slot, target: &NodeId) -> Option<Blocker> {
    let tasks = tables.tasks.of(service).filter(|task| task.slot == *slot);
    let task = tasks.max_by_key(|task| (task.is_live(), task.logical_time()))?;
    let has_arrived = task.node_id.as_ref() == Some(target)
        && matches!(task.status.state, TaskState::Running | TaskState::Complete);
    let is_removed = task.desired_state == swarmnet_model::DesiredState::Remove;
    (!has_arrived && !is_removed)
        .then(|| Blocker::NotRunning { task: task.name(), service: service.clone() })
}
