//! Pure: moves running tasks slowly to emptier nodes, for services with the label `swarmnet.rebalance`.
//!
//! A move is a second task in the slot, which names its node and the task that it replaces. The
//! handover is that of an update (`tend`). A service, and a node, take part in one move at a time.

use std::collections::BTreeSet;
use std::time::Duration;

use swarmnet_model::rules::local_volumes::Affinity;
use swarmnet_model::rules::task_history::deciding_of;
use swarmnet_model::rules::unnamed_data;
use swarmnet_model::rules::up_to_date::is_up_to_date;
use swarmnet_model::task::container::MountKind;
use swarmnet_model::{
    Availability, DesiredState, IdSource, Node, NodeId, NodeState, Service, ServiceMode, Tables,
    Task, TaskId, TaskState, Timestamp, UpdateState, rules::local_volumes, rules::update_rules,
};

use super::pass::{ServicePass, new_task};
use super::slot::{Slot, refusal};
use super::slot_history;
use super::update_settings::UpdatePolicy;
use crate::plan::Plan;
use crate::scheduler::Balance;
use crate::store::Change;

/// Shortest time between two checks of the cluster.
const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// Time without a change that a service, and a node, need before a move.
const REST: Duration = Duration::from_secs(20);
/// Time after a failed move in which the service stays where it is.
const FAILURE_PAUSE: Duration = Duration::from_secs(3600);

/// Rebalancer of a leader.
#[derive(Default)]
pub struct Rebalancer {
    checked_at: Timestamp,
}

impl Rebalancer {
    /// Plans as [`rebalance`] does, after a pause since the last check.
    pub fn plan(&mut self, tables: &Tables, now: Timestamp, ids: &mut dyn IdSource) -> Plan {
        let next = self.checked_at.plus(POLL_INTERVAL);
        if (self.checked_at..next).contains(&now) {
            return Plan { changes: Vec::new(), wake_at: Some(next) };
        }
        self.checked_at = now;
        rebalance(tables, now, ids)
    }
}

/// Begins the next moves.
pub fn rebalance(tables: &Tables, now: Timestamp, ids: &mut dyn IdSource) -> Plan {
    let mut plan = Plan::default();
    let services = Vec::from_iter(tables.services.values().filter(|it| may_move(it, tables)));
    if services.is_empty() {
        return plan;
    }
    let mut busy: BTreeSet<NodeId> = BTreeSet::new();
    for task in tables.tasks.values() {
        let is_coming = is_move(task) && task.is_live() && task.status.state < TaskState::Running;
        busy.extend(task.node_id.iter().filter(|_| is_coming).cloned());
    }
    for node in tables.nodes.values().filter(|node| now < node.updated_at.plus(REST)) {
        plan.wake_by(node.updated_at.plus(REST));
        busy.insert(node.id.clone());
    }
    let balance = Balance::of(tables);
    for service in services {
        let tasks = deciding_of(tables, service);
        let Some(rested) = rested_at(service, &tasks, tables) else { continue };
        if now < rested {
            plan.wake_by(rested);
            continue;
        }
        let live: Vec<_> = tasks.into_iter().filter(|task| task.is_live()).collect();
        if live.iter().any(|task| !unnamed_data::awaited_by(tables, task).is_empty()) {
            continue;
        }
        let names = local_volumes::mounts(&service.spec.task.container).map(|mount| &mount.source);
        let shared: Vec<_> = names
            .filter(|name| tables.nodes.values().any(|it| it.has_shared_volume(name)))
            .collect();
        let is_open = |node: &Node| {
            node.spec.availability == Availability::Active
                && !busy.contains(&node.id)
                && shared.iter().all(|name| node.has_shared_volume(name))
        };
        let Some((old, target)) = balance.best_move(&live, is_open) else { continue };
        busy.extend(old.node_id.iter().chain([&target]).cloned());
        let mut task = new_task(tables, service, TaskId::generate(ids), now);
        (task.slot, task.node_id) = (old.slot, Some(target));
        task.slot_facts.replaces = Some(old.id.clone());
        if !UpdatePolicy::of(service, tables).starts_first() {
            task.desired_state = DesiredState::Ready;
        }
        let mut changes = [Change::CreateTask(Box::new(task))];
        slot_history::pass_on(tables, service, now, &mut changes);
        plan.changes.extend(changes);
    }
    plan
}

/// True if the user wants moves, and a move costs the service neither its only container nor its files.
fn may_move(service: &Service, tables: &Tables) -> bool {
    let spec = &service.spec;
    let ServiceMode::Replicated { replicas } = spec.mode else { return false };
    let own = spec.options().rebalance;
    if service.pending_delete || own.or(tables.swarm_options().rebalance) != Some(true) {
        return false;
    }
    let mut mounts = spec.task.container.mounts.iter();
    let writes_to_host =
        mounts.any(|it| matches!(it.kind, MountKind::Bind { .. }) && !it.read_only);
    (replicas > 1 || UpdatePolicy::of(service, tables).starts_first())
        && local_volumes::service_affinity(spec, tables) == Affinity::None
        && (!writes_to_host || own.is_some())
}

/// Returns the time from which a task may move; `None` while the service is not complete and at rest.
fn rested_at(service: &Service, tasks: &[&Task], tables: &Tables) -> Option<Timestamp> {
    let update = service.update_status.as_ref().map(|status| status.state);
    let is_updated =
        matches!(update, None | Some(UpdateState::Completed | UpdateState::RollbackCompleted));
    let is_heard = |task: &Task| {
        let node = task.node_id.as_ref().and_then(|id| tables.nodes.get(id));
        node.is_some_and(|node| node.status.state == NodeState::Ready)
    };
    let serves = |task: &&&Task| {
        tables.serves(task) && is_heard(task) && is_up_to_date(task, service, tables)
    };
    let present = || {
        tasks
            .iter()
            .filter(|it| it.is_live() || !it.status.state.is_terminal() && !tables.is_lost(it))
    };
    let replicas = u64::try_from(present().count()).ok()?;
    if !is_updated
        || service.spec.mode != (ServiceMode::Replicated { replicas })
        || !present().all(|it| serves(&it))
    {
        return None;
    }
    let has_failed = |task: &Task| {
        let replaced = task.slot_facts.replaces.as_ref();
        let old_stays =
            || replaced.and_then(|id| tables.tasks.get(id)).is_some_and(|old| old.is_live());
        is_move(task) && !task.is_live() && (task.status.ended_by_itself() || old_stays())
    };
    tasks
        .iter()
        .map(|task| task.updated_at.plus(if has_failed(task) { FAILURE_PAUSE } else { REST }))
        .max()
}

fn is_move(task: &Task) -> bool {
    task.slot_facts.replaces.is_some()
}

/// True if `successor` moves the slot of `old` to another node.
pub(super) fn replaces(successor: &Task, old: &Task) -> bool {
    successor.slot_facts.replaces.as_ref() == Some(&old.id)
}

impl<'a> ServicePass<'a> {
    /// Ends a move whose task has failed, is refused by its node, or is late. The old task stays.
    /// Returns true if this planned a change.
    pub(super) fn give_up_move(&mut self, service: &Service, slot: &Slot<'a>) -> bool {
        let successor = slot.newest();
        let is_open =
            !successor.desired_state.is_terminal() && successor.status.state != TaskState::Running;
        if !is_open || !slot.live().any(|old| replaces(successor, old)) {
            return false;
        }
        let deadline = update_rules::deadline(&service.spec, self.tables);
        let due = deadline.map(|deadline| {
            self.timer_start(successor.created_at).max(self.leads_since).plus(deadline)
        });
        if successor.is_live()
            && refusal(successor).is_none()
            && due.is_none_or(|due| self.now < due)
        {
            due.into_iter().for_each(|due| self.plan.wake_by(due));
            return false;
        }
        self.set_desired(successor, DesiredState::Shutdown);
        true
    }
}
