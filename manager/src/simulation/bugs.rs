//! Planted bugs, each modelled on a real mistake. Some run must find each of them.

use std::sync::Arc;

use swarmnet_model::cluster::volumes::Consent;
use swarmnet_model::{IdSource, Node, Service, Tables, Task, TaskId, TaskState, VolumeRecords};

use super::volumes::volume_of;
use crate::store::{Change, Transaction};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Bug {
    /// A late report sets a task back.
    TakesLateReports,
    /// The scheduler does not see its own last entry, and `apply` lets a task change its node.
    PlacesATaskTwice,
    /// The allocator does not see the addresses of tasks that still stop.
    ForgetsStoppingTasks,
    /// The allocator does not see the addresses and ports of services.
    ForgetsEndpoints,
    /// A proposal without an answer is repeated with new ids.
    RepeatsProposals,
    /// The orchestrator does not see tasks without a node.
    ForgetsNewTasks,
    /// `apply` reads the clock of its own manager.
    ReadsTheClock,
    /// `apply` depends on the order of an unordered map.
    AppliesInAnyOrder,
    /// Of two reports of one task, an agent keeps the first.
    KeepsTheFirstOfTwoReports,
    ForgetsThatANodeIsBack,
    /// The orchestrator does not see failures.
    IgnoresFailures,
    /// A stored entry loses a field.
    LosesAField,
    /// The scheduler takes a node whose engine has not answered yet for excluded.
    ExcludesANodeWithoutEngine,
    /// The scheduler takes every copy of a volume for the one that was written last.
    ForgetsTheLastWriter,
    /// The scheduler knows only named volumes.
    ForgetsUnnamedData,
    /// The removal of a node gives up its data.
    TakesARemovalForConsent,
    /// A constraint that excludes a node gives up its data.
    TakesAConstraintForConsent,
}

impl Bug {
    pub(super) const ALL: [Self; 17] = [
        Self::TakesLateReports,
        Self::PlacesATaskTwice,
        Self::ForgetsStoppingTasks,
        Self::ForgetsEndpoints,
        Self::RepeatsProposals,
        Self::ForgetsNewTasks,
        Self::ReadsTheClock,
        Self::AppliesInAnyOrder,
        Self::KeepsTheFirstOfTwoReports,
        Self::ForgetsThatANodeIsBack,
        Self::IgnoresFailures,
        Self::LosesAField,
        Self::ExcludesANodeWithoutEngine,
        Self::ForgetsTheLastWriter,
        Self::ForgetsUnnamedData,
        Self::TakesARemovalForConsent,
        Self::TakesAConstraintForConsent,
    ];
}

/// Returns the tables as a planner with the bug sees them.
pub(super) fn known(bug: Option<Bug>, planner: &str, tables: &Tables) -> Tables {
    let mut known = tables.clone();
    match (bug, planner) {
        (Some(Bug::ForgetsStoppingTasks), "allocator") => {
            without(&mut known, |task| task.desired_state.is_terminal());
        }
        (Some(Bug::ForgetsEndpoints), "allocator") => {
            let bare = |service: &Arc<Service>| {
                Arc::new(Service { endpoint: None, ..Service::clone(service) })
            };
            known.services = tables.services.iter().map(|(id, s)| (id.clone(), bare(s))).collect();
        }
        (Some(Bug::PlacesATaskTwice), "scheduler") => {
            let placed =
                tables.tasks.values().filter(|task| task.status.state == TaskState::Assigned);
            for task in placed {
                let mut waiting = Task { node_id: None, ..Task::clone(task) };
                waiting.status.state = TaskState::Pending;
                known.tasks.insert(waiting);
            }
        }
        (Some(Bug::ExcludesANodeWithoutEngine), "scheduler") => {
            known.nodes =
                tables.nodes.clone().into_iter().filter(|(_, node)| node.has_engine()).collect();
        }
        (Some(Bug::ForgetsTheLastWriter), "scheduler") => {
            for node in tables.nodes.values() {
                let names = node.description.iter().flat_map(|it| &it.volumes.local);
                let volume_uses = names.map(|name| (name.clone(), node.created_at)).collect();
                known
                    .nodes
                    .insert(node.id.clone(), Arc::new(Node { volume_uses, ..Node::clone(node) }));
            }
        }
        (Some(Bug::ForgetsUnnamedData), "scheduler") => {
            for node in tables.nodes.values() {
                let mut node = Node::clone(node);
                node.description.iter_mut().for_each(|known| known.volumes.unnamed.clear());
                known.nodes.insert(node.id.clone(), Arc::new(node));
            }
        }
        (Some(Bug::TakesARemovalForConsent), "scheduler") => records(&mut known).held.clear(),
        (Some(Bug::TakesAConstraintForConsent), "scheduler") => {
            records(&mut known).consents = consents_of_constraints(tables);
        }
        (Some(Bug::ForgetsNewTasks), "orchestrator") => {
            without(&mut known, |task| task.status.state < TaskState::Assigned);
        }
        (Some(Bug::IgnoresFailures), "orchestrator") => {
            for task in tables.tasks.values().filter(|task| task.status.state == TaskState::Failed)
            {
                let mut alive = Task::clone(task);
                alive.status.state = TaskState::Running;
                known.tasks.insert(alive);
            }
        }
        _ => {}
    }
    known
}

fn records(tables: &mut Tables) -> &mut VolumeRecords {
    &mut Arc::make_mut(tables.cluster.as_mut().expect("the simulation has one")).volumes
}

fn consents_of_constraints(tables: &Tables) -> Vec<Consent> {
    let mut consents = Vec::new();
    for task in tables.tasks.values() {
        let Some(volume) = volume_of(task) else { continue };
        let excluded =
            tables.nodes.values().filter(|node| !task.spec.placement.selector().may_match(node));
        consents.extend(excluded.map(|node| Consent {
            volume: volume.clone(),
            node: node.id.clone(),
            service: task.service_id.clone(),
            is_loss_accepted: true,
        }));
    }
    consents
}

fn without(tables: &mut Tables, hidden: impl Fn(&Task) -> bool) {
    let hidden: Vec<TaskId> =
        tables.tasks.values().filter(|task| hidden(task)).map(|task| task.id.clone()).collect();
    for id in &hidden {
        tables.tasks.remove(id);
    }
}

/// Returns the changes that a planner with the bug proposes.
pub(super) fn planned(
    bug: Option<Bug>,
    planner: &str,
    mut changes: Vec<Change>,
    ids: &mut dyn IdSource,
) -> Vec<Change> {
    if bug == Some(Bug::RepeatsProposals) && planner == "orchestrator" {
        let again: Vec<_> = changes
            .iter()
            .filter_map(|change| {
                let Change::CreateTask(task) = change else { return None };
                let id = TaskId::generate(ids);
                Some(Change::CreateTask(Box::new(Task { id, ..Task::clone(task) })))
            })
            .collect();
        changes.extend(again);
    }
    changes
}

/// Changes the leader's tables after an entry, as `apply` with the bug would.
pub(super) fn after_apply(bug: Option<Bug>, tables: &mut Tables, entry: &Transaction) {
    for change in entry.changes.iter() {
        let changed = match (bug, change) {
            (Some(Bug::TakesLateReports), Change::ReportTask { id, status, .. }) => tables
                .tasks
                .get(id)
                .map(|task| Task { status: (**status).clone(), ..Task::clone(task) }),
            (Some(Bug::PlacesATaskTwice), Change::AssignTask { id, node_id, .. }) => {
                let node_id = Some(node_id.clone());
                tables.tasks.get(id).map(|task| Task { node_id, ..Task::clone(task) })
            }
            _ => None,
        };
        if let Some(task) = changed {
            tables.tasks.insert(task);
        }
    }
}

/// Returns the entry as the second manager reads it with the bug.
pub(super) fn stored(bug: Option<Bug>, entry: Transaction) -> Transaction {
    let Transaction { now, changes, .. } = entry;
    let mut changes = changes.to_vec();
    match bug {
        Some(Bug::ReadsTheClock) => {
            let now = now.plus(std::time::Duration::from_millis(1));
            return Transaction::new(now, changes);
        }
        Some(Bug::AppliesInAnyOrder) => changes.reverse(),
        Some(Bug::LosesAField) => {
            for change in &mut changes {
                if let Change::AssignTask { message, .. } = change {
                    message.clear();
                }
            }
        }
        _ => {}
    }
    Transaction::new(now, changes)
}
