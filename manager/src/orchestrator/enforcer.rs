//! Pure: rejects tasks whose node no longer meets their requirements, because a label, role or availability has changed
//! or the node has fewer resources. The orchestrator replaces the tasks on other nodes.
//!
//! A running task is checked with the resources with which it was created. Constraints are checked only while the
//! service still has the same constraints; otherwise the service's update replaces the tasks. If a node has too few
//! resources, the oldest tasks stay. Nodes that are away, paused or drained are not checked: the orchestrator moves the
//! tasks of drained nodes.
//!
//! A task is stopped like any other before it becomes `Rejected`, and keeps its addresses and ports until then.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use swarmnet_model::difference::{MapDifference, differences};
use swarmnet_model::{
    Availability, Constraint, DesiredState, GenericResource, IdSource, Node, NodeDescription,
    NodeId, NodeState, Service, Tables, Task, TaskId, TaskState, Timestamp,
};

use crate::plan::Plan;
use crate::store::Change;

/// Plans from a single snapshot.
pub fn plan(tables: &Tables, now: Timestamp, ids: &mut dyn IdSource) -> Plan {
    Enforcer::default().plan(tables, now, ids)
}

/// Returns true if the node does not match the task's placement constraints.
pub fn violates_constraints(task: &Task, node: &Node) -> bool {
    let constraints = &task.spec.placement.constraints;
    // Expressions were checked when the spec was accepted.
    let parsed = Constraint::parse_all(constraints).unwrap_or_default();
    !parsed.iter().all(|constraint| constraint.matches(node))
}

/// Enforcer of a leader, which checks only nodes with changes since the last pass.
#[derive(Default)]
pub struct Enforcer {
    tables: Tables,
    /// Tasks with constraints or reserved resources, by node.
    asking: BTreeMap<NodeId, BTreeSet<TaskId>>,
    /// Nodes to check. A node stays in the set until a check finds no task to reject.
    dirty: BTreeSet<NodeId>,
}

impl Enforcer {
    /// Returns rejections for tasks whose node no longer meets their requirements.
    pub fn plan(&mut self, tables: &Tables, _now: Timestamp, _ids: &mut dyn IdSource) -> Plan {
        self.follow(tables);
        let mut plan = Plan::default();
        for id in std::mem::take(&mut self.dirty) {
            let before = plan.changes.len();
            if let Some(node) = self.tables.nodes.get(&id) {
                let tasks = self.asking.get(&id).into_iter().flatten();
                let tasks = tasks.filter_map(|id| self.tables.tasks.get(id)).collect();
                plan.changes.extend(rejections(node, tasks, &self.tables));
            }
            if plan.changes.len() > before {
                self.dirty.insert(id);
            }
        }
        plan
    }

    fn follow(&mut self, tables: &Tables) {
        let old = std::mem::replace(&mut self.tables, tables.clone());
        for MapDifference { key, .. } in differences(&old.nodes, &tables.nodes) {
            self.dirty.insert(key.clone());
        }
        let other = |(old, new)| constraints(old) != constraints(new);
        let mut services = differences(&old.services, &tables.services);
        if services.any(|service| service.old.zip(service.new).is_some_and(other)) {
            self.dirty.extend(self.asking.keys().cloned());
        }
        for MapDifference { old, new, .. } in differences(&old.tasks, &tables.tasks) {
            let (was, is) = (old.and_then(place), new.and_then(place));
            if was == is {
                continue;
            }
            if let Some((node, task, _)) = was {
                let empty = self.asking.get_mut(node).is_some_and(|tasks| {
                    tasks.remove(task);
                    tasks.is_empty()
                });
                if empty {
                    self.asking.remove(node);
                }
            }
            if let Some((node, task, _)) = is {
                self.asking.entry(node.clone()).or_default().insert(task.clone());
                self.dirty.insert(node.clone());
            }
        }
    }
}

/// Returns false for a prepared task, which takes over the resources of its predecessor later.
fn holds(task: &Task) -> bool {
    task.desired_state != DesiredState::Ready
}

/// Returns node, id and [`holds`] of a live task that has a node and requires labels or resources.
fn place(task: &Arc<Task>) -> Option<(&NodeId, &TaskId, bool)> {
    let resources = &task.spec.resources;
    let asks = !task.spec.placement.constraints.is_empty()
        || resources.reserve_nano_cpus > 0
        || resources.reserve_memory_bytes > 0
        || !task.assigned_generic.is_empty();
    let there = task.is_live() && task.status.state >= TaskState::Assigned;
    (asks && there).then_some(task.node_id.as_ref()?).map(|node| (node, &task.id, holds(task)))
}

fn constraints(service: &Arc<Service>) -> &[String] {
    &service.spec.task.placement.constraints
}

/// Returns the rejections for one node.
fn rejections(node: &Node, mut tasks: Vec<&Arc<Task>>, tables: &Tables) -> Vec<Change> {
    let judged =
        node.status.state == NodeState::Ready && node.spec.availability == Availability::Active;
    let Some(description) = node.description.as_ref().filter(|_| judged) else {
        return Vec::new();
    };
    tasks.sort_by_key(|task| task.order());
    let mut free = FreeResources::of(description);
    let unfit = |task: &Task| {
        let service = tables.services.get(&task.service_id);
        let own = &task.spec.placement.constraints;
        service.is_none_or(|service| constraints(service) == own)
            && violates_constraints(task, node)
    };
    let mut stays = |task: &Task| !unfit(task) && (!holds(task) || free.take(task));
    let rejected = tasks.into_iter().filter(|task| !stays(task));
    rejected.map(|task| Change::RejectTask { id: task.id.clone() }).collect()
}

/// Resources of a node that the tasks checked so far leave free.
struct FreeResources<'n> {
    nano_cpus: i64,
    memory_bytes: i64,
    discrete: BTreeMap<&'n str, i64>,
    named: BTreeSet<(&'n str, &'n str)>,
    /// False until the engine has reported the machine's resources.
    known: bool,
}

impl<'n> FreeResources<'n> {
    fn of(description: &'n NodeDescription) -> Self {
        let mut free = Self {
            nano_cpus: description.nano_cpus,
            memory_bytes: description.memory_bytes,
            discrete: BTreeMap::new(),
            named: BTreeSet::new(),
            known: description.engine_version.is_some(),
        };
        for resource in &description.generic {
            match resource {
                GenericResource::Discrete { kind, value } => {
                    let sum = free.discrete.entry(kind).or_default();
                    *sum = sum.saturating_add(*value);
                }
                GenericResource::Named { kind, value } => {
                    free.named.insert((kind, value));
                }
            }
        }
        free
    }

    /// Subtracts the task's resources. Returns false, without subtracting, if they do not fit.
    fn take(&mut self, task: &Task) -> bool {
        let reserved = &task.spec.resources;
        let (cpus, memory) =
            (reserved.reserve_nano_cpus.max(0), reserved.reserve_memory_bytes.max(0));
        let fits = cpus <= self.nano_cpus
            && memory <= self.memory_bytes
            && task.assigned_generic.iter().all(|resource| self.has(resource));
        if !self.known || !fits {
            return !self.known;
        }
        self.nano_cpus -= cpus;
        self.memory_bytes -= memory;
        for resource in &task.assigned_generic {
            match resource {
                GenericResource::Discrete { kind, value } => {
                    if let Some(free) = self.discrete.get_mut(kind.as_str()) {
                        *free -= value;
                    }
                }
                GenericResource::Named { kind, value } => {
                    self.named.retain(|name| *name != (kind.as_str(), value.as_str()));
                }
            }
        }
        true
    }

    fn has(&self, resource: &GenericResource) -> bool {
        match resource {
            GenericResource::Discrete { kind, value } => {
                self.discrete.get(kind.as_str()).is_some_and(|free| value <= free)
            }
            GenericResource::Named { kind, value } => {
                self.named.contains(&(kind.as_str(), value.as_str()))
            }
        }
    }
}

#[cfg(test)]
#[path = "enforcer_tests.rs"]
mod tests;
