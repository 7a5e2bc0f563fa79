//! Pure: writes the records that stored services and tasks lack, so that no planner has to infer them.
//!
//! Releases before 0.5 and Docker Swarm have kept no records about a service's versions or a slot's earlier tasks.
//! A leader derives them from the listed tasks before its orchestrator plans. The records of slots need a change that
//! the previous release cannot read, so they wait for its last manager. A swarm with all its records gets no entry.

use swarmnet_model::feature::Feature;
use swarmnet_model::{Node, Service, Tables, Task, Timestamp, compat};

use super::slot::{self, Slot};
use super::slot_history::{VersionFacts, follow_predecessor};
use crate::plan::Plan;
use crate::store::Change;
use crate::volumes::original_replicas;

/// Migration during one leadership. Only objects from before it can lack records.
#[derive(Default)]
pub(crate) struct Migration {
    has_service_records: bool,
    has_slot_records: bool,
}

impl Migration {
    /// Returns the records to write; `None` if the orchestrator may plan.
    pub(crate) fn plan(&mut self, tables: &Tables, now: Timestamp) -> Option<Plan> {
        let mut changes = Vec::new();
        if !self.has_service_records {
            changes = of_services(tables);
            self.has_service_records = changes.is_empty();
        }
        // The records of a slot rest on those of its service.
        if self.has_service_records
            && !self.has_slot_records
            && !tables.nodes.values().any(|node| blocks_migration(node))
        {
            changes = of_slots(tables, now);
            self.has_slot_records = changes.is_empty();
        }
        (!changes.is_empty()).then_some(Plan { changes, wake_at: None })
    }
}

/// True for a manager that would refuse the entry. A manager that is described as too old for the swarm can only
/// return with a newer program.
fn blocks_migration(node: &Node) -> bool {
    node.manager.is_some() && node.check_level().is_ok() && !node.supports(Feature::RecordMigration)
}

fn of_services(tables: &Tables) -> Vec<Change> {
    let mut changes = Vec::from_iter(original_replicas::without_lost(tables));
    for service in tables.kept_services() {
        let recorded = compat::with_version_records(tables, service);
        if recorded.images != service.images || recorded.served != service.served {
            let expected = service.spec_version;
            changes.push(Change::UpdateService { service: Box::new(recorded), expected });
        }
    }
    changes
}

fn of_slots(tables: &Tables, now: Timestamp) -> Vec<Change> {
    let mut changes = Vec::new();
    for service in tables.kept_services() {
        let slots = slot::group(service, tables.tasks.of(&service.id));
        let mut unrecorded = slots.values().filter(|slot| lacks_records(slot)).peekable();
        if unrecorded.peek().is_some() {
            let version = VersionFacts::of(tables, service, now);
            changes.extend(unrecorded.map(|slot| record_slot(tables, service, &version, slot)));
        }
    }
    changes
}

/// True if the slot's newest task has predecessors, and no record of them.
fn lacks_records(slot: &Slot<'_>) -> bool {
    slot.tasks.len() > 1 && slot.newest().slot_facts.history.is_none()
}

/// Passes the records from each task of the slot to the next, as the orchestrator does when it creates a task.
fn record_slot(
    tables: &Tables,
    service: &Service,
    version: &VersionFacts,
    slot: &Slot<'_>,
) -> Change {
    let mut recorded: Vec<Task> = Vec::new();
    for stored in &slot.tasks {
        let mut task = Task::clone(stored);
        if !recorded.is_empty() && task.slot_facts.history.is_none() {
            let earlier =
                Slot { key: slot.key.clone(), tasks: recorded.iter().collect(), lost: Vec::new() };
            let mut history = version.history(tables, service, &earlier);
            follow_predecessor(tables, &earlier, &mut task, &mut history, stored.created_at);
            // A stored count of restarts also covers tasks that are no longer listed.
            task.slot_facts.record = stored.slot_facts.record.clone().or(task.slot_facts.record);
            task.slot_facts.history = Some(history);
        }
        recorded.push(task);
    }
    let newest = recorded.pop().expect("a slot is made by its first task");
    let history = newest.slot_facts.history.unwrap_or_default();
    Change::RecordSlot {
        id: newest.id,
        history: Box::new(history),
        record: newest.slot_facts.record,
    }
}

#[cfg(test)]
#[path = "migration_tests.rs"]
mod tests;
