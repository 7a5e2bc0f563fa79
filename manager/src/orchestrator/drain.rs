//! Pure: moves a task off a drained node without a gap, if the service starts new tasks first.
//!
//! The old task serves until its successor runs. The drain ends nevertheless, and the old task
//! stops as without start-first, in three cases: no node can take the successor, too many
//! successors fail, or the successor does not run in time. A successor that waits for its volume
//! is none of these: Docker would have kept the service up.

use std::sync::Arc;

use swarmnet_model::rules::up_to_date::is_up_to_date;
use swarmnet_model::{
    Availability, DesiredState, Node, NodeState, Service, Tables, Task, TaskState,
    rules::update_rules,
};

use super::attempt::wait_end;
use super::slot::{Slot, history_of, refusal};
use crate::orchestrator::pass::ServicePass;
use crate::scheduler;
use crate::store::Change;

/// Failed successors after which the old task stops without a replacement.
const FAILED_SUCCESSORS_MAX: usize = 3;

impl<'a> ServicePass<'a> {
    /// Moves a running task off a drained node; returns false if the service must stop the task
    /// first.
    pub(super) fn move_serving(
        &mut self,
        service: &Service,
        slot: &Slot<'a>,
        leaving: &[&'a Task],
    ) -> bool {
        let serves = |task: &&&Task| task.status.state == TaskState::Running && !self.is_lost(task);
        let Some(old) = leaving.iter().find(serves).copied() else { return false };
        if !self.update_policy.starts_first() || self.is_hopeless(service, slot, old) {
            return false;
        }
        let staying: Vec<_> = slot.live().filter(|task| !leaving_has(leaving, task)).collect();
        let idle: Vec<_> = leaving.iter().filter(|task| task.id != old.id).copied().collect();
        self.set_all_desired(&idle, DesiredState::Shutdown);
        if staying.iter().any(|task| task.status.state == TaskState::Running) {
            self.set_desired(old, DesiredState::Shutdown);
        } else if let [only] = staying.as_slice() {
            self.start(service, slot, only);
        } else if staying.len() > 1 {
            self.hand_over(service, &staying);
        } else if !idle.is_empty() {
            // A task that was starting on the drained node ends first; the next pass creates the
            // successor.
        } else if successors(self.tables, service, slot, old).is_empty() {
            self.create(service, &slot.key, DesiredState::Running);
        } else {
            self.restart(service, slot);
        }
        true
    }

    /// True if the old task must stop before a successor runs.
    fn is_hopeless(&mut self, service: &Service, slot: &Slot<'a>, old: &Task) -> bool {
        let tried = successors(self.tables, service, slot, old);
        let live: Vec<_> = tried.iter().filter(|task| task.is_live()).collect();
        if live.iter().any(|task| task.waits_for_volume()) {
            return false;
        }
        let failed = failed_successors(self.tables, service, slot);
        if live.iter().any(|task| self.fits_nowhere(task)) || failed >= FAILED_SUCCESSORS_MAX {
            return true;
        }
        let deadline = update_rules::deadline(&service.spec, self.tables);
        let begun = live
            .first()
            .map(|task| self.timer_start(wait_end(self.tables, task)).max(self.leads_since));
        let due = begun.zip(deadline).map(|(begun, deadline)| begun.plus(deadline));
        match due {
            Some(due) if self.now < due => {
                self.plan.wake_by(due);
                false
            }
            Some(_) => true,
            None => false,
        }
    }

    /// True if the scheduler has refused the task and would refuse it now, too. After a change of
    /// leader, no node takes new tasks until the leader has heard from it; a refusal does not count
    /// then.
    fn fits_nowhere(&mut self, task: &Task) -> bool {
        let awaited = |node: &Arc<Node>| {
            node.status.state == NodeState::Unknown
                && node.spec.availability == Availability::Active
        };
        if refusal(task).is_none() || self.tables.nodes.values().any(awaited) {
            return false;
        }
        let (tables, now, ids) = (self.tables, self.now, &mut *self.ids);
        let placeable = self.placeable.get_or_insert_with(|| {
            let planned = scheduler::plan(tables, now, ids).changes;
            let placed = planned.into_iter().filter_map(|change| {
                let Change::AssignTask { id, .. } = change else { return None };
                Some(id)
            });
            placed.collect()
        });
        !placeable.contains(&task.id)
    }
}

/// Returns how many successors have failed to take over from the slot's oldest live task.
pub(super) fn failed_successors(tables: &Tables, service: &Service, slot: &Slot<'_>) -> usize {
    let Some(old) = slot.live().next() else { return 0 };
    let Some(last) = successors(tables, service, slot, old).pop() else { return 0 };
    let earlier = history_of(last).map_or(0, |history| history.failed_successors);
    earlier + usize::from(last.status.has_failed())
}

/// Returns the up-to-date tasks that the slot got after `old`, on other nodes.
fn successors<'a>(
    tables: &Tables,
    service: &Service,
    slot: &Slot<'a>,
    old: &Task,
) -> Vec<&'a Task> {
    let younger = |task: &&Task| task.order() > old.order();
    let current = |task: &&Task| is_up_to_date(task, service, tables);
    let elsewhere = |task: &&Task| task.node_id != old.node_id;
    let tasks = slot.tasks.iter().copied();
    tasks.filter(younger).filter(current).filter(elsewhere).collect()
}

fn leaving_has(leaving: &[&Task], task: &Task) -> bool {
    leaving.iter().any(|other| other.id == task.id)
}
