//! Pure: writes of tasks. A task's state never goes back, and its node never changes once set.

use swarmnet_model::task::slot_history::SlotHistory;
use swarmnet_model::{
    Attachment, DesiredState, GenericResource, NodeId, PublishedPort, SlotRecord, Task, TaskId,
    TaskReason, TaskState, TaskStatus, compat,
};

use super::{TableWriter, VersionedObject, exists, missing};
use crate::store::Refused;

/// Docker's message for a task that waits for the scheduler.
const ALLOCATED: &str = "pending task scheduling";
const NO_LONGER_MEETS: &str = "assigned node no longer meets constraints";

impl TableWriter<'_> {
    /// Also refused if the service is gone or being removed: the task would never be removed.
    pub(super) fn create_task(&mut self, task: &Task) -> Result<(), Refused> {
        if self.tables.tasks.contains_key(&task.id) {
            return Err(exists("task", &task.id));
        }
        let id = &task.service_id;
        let service = self.kept_service(id).ok_or_else(|| missing("service", id))?;
        let mut task = task.clone();
        if task.service_labels == service.spec.labels {
            // The clone shares the parsed options.
            task.service_labels = service.spec.labels.clone();
        }
        task.created_at = self.now;
        task.stamp(self.version, self.now);
        self.tables.tasks.insert(task);
        Ok(())
    }

    /// Keeps `updated_at`, from which timers count.
    pub(super) fn record_slot(
        &mut self,
        id: &TaskId,
        history: &SlotHistory,
        record: Option<&SlotRecord>,
    ) {
        let Some(present) =
            self.tables.tasks.get(id).filter(|task| task.slot_facts.history.is_none())
        else {
            return;
        };
        let mut recorded = Task::clone(present);
        recorded.version = self.version;
        recorded.slot_facts.history = Some(history.clone());
        recorded.slot_facts.record = record.cloned();
        self.tables.tasks.insert(recorded);
    }

    /// Also skipped if a standalone container has taken an address since the planning.
    pub(super) fn allocate_task(
        &mut self,
        id: &TaskId,
        attachments: &[Attachment],
        mesh: Option<&Attachment>,
    ) {
        if attachments.iter().any(|a| self.attached_has(&a.network_id, a.address.ip())) {
            return;
        }
        self.edit_task(id, |task, now| {
            if task.status.state == TaskState::New {
                task.attachments = attachments.to_vec();
                task.mesh = mesh.cloned();
                task.status = TaskStatus::new(now, TaskState::Pending, ALLOCATED);
            }
        });
    }

    /// Also skipped if the node is gone: tasks are orphaned when their node is removed, and this task would be missed.
    pub(super) fn assign_task(
        &mut self,
        id: &TaskId,
        node_id: &NodeId,
        message: &str,
        (generic, ports): (&[GenericResource], &[PublishedPort]),
    ) {
        if !self.tables.nodes.contains_key(node_id) {
            return;
        }
        self.edit_task(id, |task, now| {
            let elsewhere = task.node_id.as_ref().is_some_and(|present| present != node_id);
            if task.status.state == TaskState::Pending && !elsewhere {
                task.node_id = Some(node_id.clone());
                task.assigned_generic = generic.to_vec();
                task.chosen_ports = ports.to_vec();
                task.status = TaskStatus::new(now, TaskState::Assigned, message);
            }
        });
    }

    pub(super) fn explain_task(&mut self, id: &TaskId, message: &str, err: &Option<String>) {
        self.edit_task(id, |task, _| {
            if task.status.state <= TaskState::Pending {
                task.status.message = message.to_owned();
                task.status.err.clone_from(err);
                compat::unfold_task_reason(&mut task.status);
            }
        });
    }

    pub(super) fn set_desired_state(&mut self, id: &TaskId, desired: DesiredState) {
        self.edit_task(id, |task, _| {
            if !task.desired_state.is_terminal() || desired > task.desired_state {
                task.desired_state = desired;
            }
        });
    }

    pub(super) fn report_task(&mut self, id: &TaskId, node_id: &NodeId, status: &TaskStatus) {
        self.edit_task(id, |task, _| {
            if task.node_id.as_ref() == Some(node_id) && status.state >= task.status.state {
                let rejected = task.status.is_enforced();
                task.status = status.clone();
                if rejected {
                    mark_rejected(&mut task.status);
                }
            }
        });
    }

    /// The task stops normally, and keeps its addresses and ports until then.
    pub(super) fn reject_task(&mut self, id: &TaskId) {
        self.edit_task(id, |task, _| {
            if task.is_live() && task.status.state >= TaskState::Assigned {
                task.desired_state = DesiredState::Shutdown;
                mark_rejected(&mut task.status);
            }
        });
    }

    pub(super) fn end_task(&mut self, id: &TaskId, status: &TaskStatus) {
        self.edit_task(id, |task, _| {
            if !task.status.state.is_terminal() && status.state.is_terminal() {
                task.status = status.clone();
            }
        });
    }

    fn edit_task(&mut self, id: &TaskId, edit: impl FnOnce(&mut Task, swarmnet_model::Timestamp)) {
        let Some(present) = self.tables.tasks.get(id) else {
            return;
        };
        let mut changed = Task::clone(present);
        edit(&mut changed, self.now);
        if changed.status.state != present.status.state {
            changed.history.push((present.status.state, present.status.timestamp));
        }
        if changed != **present {
            changed.stamp(self.version, self.now);
            self.tables.tasks.insert(changed);
        }
    }
}

/// Keeps the reason for the rejection in the status, whatever end the agent reports.
fn mark_rejected(status: &mut TaskStatus) {
    TaskStatus::ENFORCED.clone_into(&mut status.message);
    *status = status.with_error(TaskReason::Enforced, NO_LONGER_MEETS);
    if status.state.is_terminal() && status.state < TaskState::Rejected {
        status.state = TaskState::Rejected;
    }
}
