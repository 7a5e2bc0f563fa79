//! Pure: planning pass over a service, with the functions that all steps share.

use std::collections::BTreeSet;
use std::sync::Arc;

use swarmnet_model::rules::failover::lost_at;
use swarmnet_model::rules::service_images;
use swarmnet_model::rules::shared_writers::is_held;
use swarmnet_model::rules::up_to_date::is_up_to_date;
use swarmnet_model::task::slot_record::SlotFacts;
use swarmnet_model::{
    Availability, DesiredState, IdSource, NodeState, Service, ServiceMode, Tables, Task, TaskId,
    TaskReason, TaskState, TaskStatus, Timestamp, compat,
};

use super::slot::{self, Slot, SlotKey};
use super::update_settings::UpdatePolicy;
use crate::plan::{Plan, timer_start};
use crate::store::Change;

/// Error that `docker service ps` shows for a task that was given up with its node.
const NODE_LOST: &str = "its node did not answer";

/// Planning pass over a service: inputs, and the plan so far.
pub(super) struct ServicePass<'a> {
    pub(super) tables: &'a Tables,
    pub(super) now: Timestamp,
    /// Start of this leader, by its own clock. Times in the tables may come from another leader's
    /// clock.
    pub(super) leads_since: Timestamp,
    pub(super) update_policy: UpdatePolicy,
    /// Tasks that the scheduler would place now; computed on first use.
    pub(super) placeable: Option<BTreeSet<TaskId>>,
    pub(super) ids: &'a mut dyn IdSource,
    pub(super) plan: Plan,
}

impl<'a> ServicePass<'a> {
    pub(super) fn service(&mut self, service: &'a Arc<Service>, tasks: &[&'a Task]) {
        if service.pending_delete {
            self.set_all_desired(tasks, DesiredState::Remove);
            return;
        }
        if self.follow_pushes(service, tasks) {
            return;
        }
        let unended = tasks.iter().filter(|task| !task.status.state.is_terminal());
        if let Some(due) =
            unended.filter_map(|task| lost_at(self.tables, task)).filter(|at| *at > self.now).min()
        {
            self.plan.wake_by(due);
        }
        let mut slots = slot::group(service, tasks.iter().copied());
        if matches!(service.spec.mode, ServiceMode::Replicated { .. }) {
            slots.values_mut().for_each(|slot| self.set_lost_aside(slot));
        }
        let kept = match service.spec.mode {
            ServiceMode::Replicated { replicas } => self.scale(service, slots, replicas),
            ServiceMode::Global => self.spread(service, slots),
            ServiceMode::ReplicatedJob { max_concurrent, total_completions } => {
                self.replicated_job(service, slots, max_concurrent, total_completions);
                return;
            }
            ServiceMode::GlobalJob => {
                self.global_job(service, slots);
                return;
            }
        };
        let mut slots: Vec<_> =
            kept.into_iter().map(|slot| (self.is_node_unknown(&slot), slot)).collect();
        // Comes first, so that the failed task is restarted with the previous spec, in the next pass.
        if self.roll_back_failed(service, &slots) {
            return;
        }
        let first_change = self.plan.changes.len();
        let stand_in = self.stand_in(service, tasks);
        for (must_wait, slot) in slots.iter_mut().filter(|(must_wait, _)| !must_wait) {
            *must_wait = match &stand_in {
                Some(stand_in) => self.tend_previous(service, stand_in, slot),
                None => self.tend(service, slot),
            };
            // An update cannot stop a held task.
            *must_wait |= slot.tasks.iter().any(|task| is_held(self.tables, task));
        }
        self.update(service, &slots);
        // Comes last, because the steps above create successors.
        self.shut_down_replaced(service, &slots, first_change);
    }

    /// Replaces the tasks that have waited for a node since before a push or a release; true if there are any.
    fn follow_pushes(&mut self, service: &Service, tasks: &[&Task]) -> bool {
        let is_waiting = |task: &&&Task| task.is_live() && task.status.state <= TaskState::Pending;
        let mut waiting: Vec<_> = tasks.iter().filter(is_waiting).collect();
        if waiting.is_empty() {
            return false;
        }
        let pushed = service_images::of_next_task(self.tables, service).pushed;
        waiting.retain(|task| {
            task.slot_facts.images.pushed != pushed && is_up_to_date(task, service, self.tables)
        });
        for old in &waiting {
            let mut task = new_task(self.tables, service, TaskId::generate(self.ids), self.now);
            task.slot = old.slot;
            task.node_id.clone_from(&old.node_id);
            task.desired_state = old.desired_state;
            task.slot_facts.last_node.clone_from(&old.slot_facts.last_node);
            task.slot_facts.replaces.clone_from(&old.slot_facts.replaces);
            self.set_desired(old, DesiredState::Shutdown);
            self.plan.changes.push(Change::CreateTask(Box::new(task)));
        }
        !waiting.is_empty()
    }

    /// Sets the desired state of all ended tasks that have a successor, in the tables or in the plan from
    /// `first_change` on. A task can end after its successor was created, as when its node returns from a power cut.
    /// An older task that keeps serving after a failed update counts as a successor, too.
    fn shut_down_replaced(
        &mut self,
        service: &Service,
        slots: &[(bool, Slot<'a>)],
        first_change: usize,
    ) {
        let mut renewed_slots = BTreeSet::new();
        let mut planned_tasks = BTreeSet::new();
        for change in &self.plan.changes[first_change..] {
            if let Change::CreateTask(task) = change {
                renewed_slots.insert(service.slot_of(task));
            } else if let Change::SetDesiredState { id, .. } = change {
                planned_tasks.insert(id);
            }
        }
        let mut replaced = Vec::new();
        for (_, slot) in slots {
            let newest = slot.newest();
            // A drain restarts the failed task itself, and reads the restart delay from its desired state.
            let is_occupied = slot.live().any(|task| !self.is_drained(task));
            for task in slot.tasks.iter().filter(|task| task.status.state.is_terminal()) {
                let has_successor = is_occupied
                    || task.id != newest.id
                    || renewed_slots.contains(&service.slot_of(task));
                if has_successor && !planned_tasks.contains(&task.id) {
                    replaced.push(*task);
                }
            }
        }
        self.set_all_desired(&replaced, DesiredState::Shutdown);
    }

    /// See [`timer_start`].
    pub(super) fn timer_start(&self, stored: Timestamp) -> Timestamp {
        timer_start(stored, self.now, self.leads_since)
    }

    /// Creates a task from the service's present spec.
    pub(super) fn create(&mut self, service: &Service, key: &SlotKey, desired: DesiredState) {
        let (slot, node_id) = match key {
            SlotKey::Number(slot) => (*slot, None),
            SlotKey::Node(node) => (0, Some(node.clone())),
        };
        let new = new_task(self.tables, service, TaskId::generate(self.ids), self.now);
        let task = Task { slot, node_id, desired_state: desired, ..new };
        self.plan.changes.push(Change::CreateTask(Box::new(task)));
    }

    /// Removes slots, with their history.
    pub(super) fn remove_slots(&mut self, service: &Service, keys: &BTreeSet<SlotKey>) {
        if keys.is_empty() {
            return;
        }
        let tasks = self.tables.tasks.of(&service.id);
        let mut removed: Vec<_> =
            tasks.filter(|task| keys.contains(&SlotKey::of(service, task))).collect();
        removed.sort_by_key(|task| (service.slot_of(task), task.order()));
        self.set_all_desired(&removed, DesiredState::Remove);
    }

    /// Moves the task's desired state forward; never back.
    pub(super) fn set_desired(&mut self, task: &Task, desired: DesiredState) {
        if task.desired_state < desired {
            self.plan.changes.push(Change::SetDesiredState { id: task.id.clone(), desired });
            if desired == DesiredState::Shutdown && self.is_lost(task) {
                self.plan.changes.extend(explain_loss(task));
            }
        }
    }

    pub(super) fn set_all_desired<'t>(
        &mut self,
        tasks: impl IntoIterator<Item = &'t &'t Task>,
        desired: DesiredState,
    ) {
        for task in tasks {
            self.set_desired(task, desired);
        }
    }

    /// True if the task's node was removed, or has not answered for as long as the service waits.
    pub(super) fn is_lost(&self, task: &Task) -> bool {
        lost_at(self.tables, task).is_some_and(|at| at <= self.now)
    }

    /// True if a drain takes the task from its node. As in Docker, a job's task that has started may finish,
    /// unless the node cannot report its end.
    pub(super) fn is_drained(&self, task: &Task) -> bool {
        let Some(node) = task.node_id.as_ref().and_then(|id| self.tables.nodes.get(id)) else {
            return false;
        };
        let may_finish = task.job_iteration.is_some()
            && matches!(task.status.state, TaskState::Starting | TaskState::Running)
            && node.status.state != NodeState::Down
            && node.has_engine();
        node.spec.availability == Availability::Drain && !may_finish
    }

    /// True if the task must stop and has not stopped: such a task may still hold resources that a
    /// successor needs.
    pub(super) fn is_stopping(&self, task: &Task) -> bool {
        let placed = task.node_id.is_some() && task.status.state >= TaskState::Assigned;
        let stopping = task.desired_state.is_terminal() && !task.status.state.is_terminal();
        placed && stopping && !self.is_lost(task)
    }
}

/// Returns the report that the task's node cannot send.
fn explain_loss(task: &Task) -> Option<Change> {
    let node_id = task
        .node_id
        .clone()
        .filter(|_| (TaskState::Assigned..=TaskState::Running).contains(&task.status.state))?;
    let status = TaskStatus {
        err: Some(NODE_LOST.to_owned()),
        reason: Some(TaskReason::NodeLost),
        ..task.status.clone()
    };
    Some(Change::ReportTask { id: task.id.clone(), node_id, status: Box::new(status) })
}

/// Returns a task with the service's present spec, without slot and node.
pub(crate) fn new_task(tables: &Tables, service: &Service, id: TaskId, now: Timestamp) -> Task {
    let cluster = tables.cluster.as_ref();
    let images = service_images::of_next_task(tables, service);
    Task {
        id,
        version: tables.version,
        created_at: now,
        updated_at: now,
        service_id: service.id.clone(),
        service_name: service.spec.name.clone(),
        service_labels: compat::without_reserved(&service.spec.labels).into(),
        slot: 0,
        job_iteration: service.job.map(|job| job.iteration),
        node_id: None,
        spec: service.spec.task.clone(),
        endpoint_spec: service.spec.endpoint.clone(),
        document: service.spec.document.clone(),
        desired_state: goal(service),
        status: TaskStatus::new(now, TaskState::New, "created"),
        attachments: Vec::new(),
        assigned_generic: Vec::new(),
        chosen_ports: Vec::new(),
        default_log_driver: cluster.and_then(|cluster| cluster.spec.log_driver.clone()),
        history: Vec::new(),
        mesh: None,
        revisions: service.revisions.current.clone(),
        slot_facts: SlotFacts { images, ..SlotFacts::default() },
        extensions: Default::default(),
    }
}

/// Returns the desired state for the service's tasks.
pub(crate) fn goal(service: &Service) -> DesiredState {
    if service.spec.mode.is_job() { DesiredState::Complete } else { DesiredState::Running }
}
