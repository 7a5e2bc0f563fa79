//! Pure: assigns every pending task to a node, or explains why no node fits.
//!
//! The load of each node is kept from snapshot to snapshot: a newer snapshot costs time only for
//! its differences. The plan is the same as from an empty state.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use swarmnet_model::difference::{MapDifference, differences};
use swarmnet_model::rules::volume_users::VolumeUsers;
use swarmnet_model::{
    DesiredState, IdSource, Node, NodeId, Tables, Task, TaskId, TaskReason, TaskState, Timestamp,
    compat, rules::local_volumes,
};

use super::filter::{RefusalCounts, TaskNeeds};
use super::granted::GrantedResources;
use super::nodes::{NodeLoad, carrier};
use super::rank::{CandidateNode, NodeRank, PlacementBatch, RankBase, SpreadTree};
use super::replacement::Replacements;
use super::start_order::StartGate;
use super::volume_home::{OriginalNodes, VolumeHome};
use super::volume_records;
use crate::allocator::ports::PortPool;
use crate::plan::Plan;
use crate::scheduler::ports::open_ports;
use crate::store::Change;

const ASSIGNED: &str = "scheduler assigned task to node";
const CONFIRMED: &str = "scheduler confirmed task can run on preassigned node";

/// Plans from a single snapshot, without kept loads.
pub fn plan(tables: &Tables, now: Timestamp, ids: &mut dyn IdSource) -> Plan {
    Scheduler::default().plan(tables, now, ids)
}

/// Scheduler of a leader, with the load of each node.
#[derive(Default)]
pub struct Scheduler {
    tables: Tables,
    loads: BTreeMap<NodeId, NodeLoad>,
    /// Pending tasks that should run.
    waiting: BTreeSet<TaskId>,
    volumes: VolumeUsers,
    /// Time of this leader's first pass.
    leads_since: Option<Timestamp>,
}

/// Tasks of a service with the same requirements.
struct TaskGroup<'t> {
    needs: TaskNeeds<'t>,
    homes: Vec<VolumeHome>,
    tasks: Vec<&'t Arc<Task>>,
}

impl Scheduler {
    /// Assigns the pending tasks, those with a home first, then by their time of waiting; each
    /// assignment adds to the load for the next.
    pub fn plan(&mut self, tables: &Tables, now: Timestamp, _ids: &mut dyn IdSource) -> Plan {
        self.follow(tables);
        let mut plan = self.assign_waiting(tables, now);
        volume_records::update(tables, &self.volumes, now, &mut plan);
        plan
    }

    fn assign_waiting(&mut self, tables: &Tables, now: Timestamp) -> Plan {
        let leads_since = *self.leads_since.get_or_insert(now);
        let mut waiting: Vec<&Arc<Task>> =
            self.waiting.iter().filter_map(|id| self.tables.tasks.get(id)).collect();
        waiting.sort_by_key(|task| (task.logical_time(), &task.service_id, task.slot, &task.id));
        let (mut plan, mut gate) = (Plan::default(), StartGate::new(tables));
        let is_restoring = !waiting.is_empty() && volume_records::awaits_restored_nodes(tables);
        waiting.retain(|task| {
            if let Some(text) = volume_records::wait(tables, task, is_restoring) {
                plan.changes.extend(explain(task, TaskReason::WaitsForVolume, &text));
                return false;
            }
            let Some(wait) = gate.wait(task, now, leads_since) else { return true };
            wait.until.into_iter().for_each(|until| plan.wake_by(until));
            plan.changes
                .extend(wait.reason.and_then(|(reason, text)| explain(task, reason, &text)));
            false
        });
        let asked = waiting.iter().any(|task| open_ports(task).next().is_some());
        let mesh = if asked { PortPool::observe(tables) } else { PortPool::default() };
        let (tables, loads, volumes) = (&self.tables, &mut self.loads, &self.volumes);
        let (placed, new_volumes) = Default::default();
        let mut pass =
            SchedulerPass { tables, loads, mesh, now, plan, placed, volumes, new_volumes };
        for group in groups(tables, volumes, waiting) {
            pass.group(group);
        }
        pass.finish()
    }

    /// Returns for each node, by host name, the reason why the node would refuse the task now;
    /// `None`: the node would accept.
    pub fn opinions(tables: &Tables, task: &Task) -> Vec<(String, Option<String>)> {
        let (Self { loads, volumes, .. }, mesh) = (Self::of(tables), PortPool::observe(tables));
        let mut homes = VolumeHome::of(tables, &volumes, &mut OriginalNodes::new(), task);
        let home = homes.pop().filter(VolumeHome::is_binding);
        let needs = TaskNeeds::of(tables, task, home);
        // A global task runs on its own node or on none.
        let may_be = |node: &Node| task.node_id.as_ref().is_none_or(|own| *own == node.id);
        let known = loads.values().filter_map(|load| Some((load.node.as_ref()?, load)));
        let known = known.filter(|(node, _)| may_be(node));
        let opinion =
            |load: &NodeLoad| needs.check(load, &mesh).err().map(|refusal| refusal.to_string());
        known.map(|(node, load)| (node.hostname().to_owned(), opinion(load))).collect()
    }

    /// Returns the first of these tasks that a node would not take beside the earlier ones, with the reason.
    pub(crate) fn refusal_on<'t>(
        tables: &Tables,
        tasks: &'t [Task],
        node: &NodeId,
    ) -> Option<(&'t Task, String)> {
        let (mut load, mesh) =
            (Self::loads_of(tables).remove(node).unwrap_or_default(), PortPool::observe(tables));
        tasks.iter().find_map(|task| {
            let granted = TaskNeeds::of(tables, task, None).check(&load, &mesh);
            granted.map(|granted| load.add(task, &granted)).err().map(|why| (task, why.to_string()))
        })
    }

    /// Returns the nodes for whose volumes these tasks wait, and that cannot take them now.
    pub(crate) fn unavailable_homes<'t>(
        tables: &'t Tables,
        tasks: &[&'t Task],
    ) -> Vec<(&'t Task, &'t Node)> {
        let Self { loads, volumes, .. } = Self::of(tables);
        let mesh = PortPool::observe(tables);
        let mut unavailable = Vec::new();
        let mut originals = OriginalNodes::new();
        for task in tasks {
            let Some(home) = VolumeHome::of(tables, &volumes, &mut originals, task).pop() else {
                continue;
            };
            let needs = TaskNeeds::of(tables, task, None);
            let refuses = |node: &Node| needs.check(&loads[&node.id], &mesh).is_err();
            let nodes = home.unavailable_nodes(tables, refuses);
            unavailable.extend(nodes.into_iter().map(|node| (*task, node)));
        }
        unavailable
    }

    /// Returns the load of each node in a snapshot.
    pub(super) fn loads_of(tables: &Tables) -> BTreeMap<NodeId, NodeLoad> {
        Self::of(tables).loads
    }

    fn of(tables: &Tables) -> Self {
        let mut scheduler = Self::default();
        scheduler.follow(tables);
        scheduler
    }

    /// Updates the loads to a newer snapshot.
    fn follow(&mut self, tables: &Tables) {
        self.volumes.follow(tables);
        let old = std::mem::replace(&mut self.tables, tables.clone());
        for MapDifference { key, new, .. } in differences(&old.nodes, &tables.nodes) {
            self.loads.entry(key.clone()).or_default().node = new.cloned();
        }
        for MapDifference { old, new, .. } in differences(&old.tasks, &tables.tasks) {
            self.recount(old, new);
        }
    }

    fn recount(&mut self, old: Option<&Arc<Task>>, new: Option<&Arc<Task>>) {
        if let Some(task) = old {
            self.waiting.remove(&task.id);
            if let Some(load) = carrier(task).and_then(|node| self.loads.get_mut(node)) {
                load.remove(task, &GrantedResources::of(task));
            }
        }
        if let Some(task) = new {
            if task.status.state == TaskState::Pending && !task.desired_state.is_terminal() {
                self.waiting.insert(task.id.clone());
            }
            if let Some(node) = carrier(task) {
                let load = self.loads.entry(node.clone()).or_default();
                load.add(task, &GrantedResources::of(task));
            }
        }
    }
}

/// Groups tasks with the same requirements and homes, in the order of their assignment.
fn groups<'t>(
    tables: &Tables,
    volumes: &VolumeUsers,
    waiting: Vec<&'t Arc<Task>>,
) -> Vec<TaskGroup<'t>> {
    let mut groups: Vec<TaskGroup<'t>> = Vec::new();
    let mut of_service: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    let mut originals = OriginalNodes::new();
    for task in waiting {
        let homes = VolumeHome::of(tables, volumes, &mut originals, task);
        let known = of_service.entry((&task.service_id, homes.clone())).or_default();
        match known.iter().find(|index| groups[**index].needs.are_those_of(task)) {
            Some(index) => groups[*index].tasks.push(task),
            None => {
                known.push(groups.len());
                groups.push(TaskGroup {
                    needs: TaskNeeds::of(tables, task, None),
                    homes,
                    tasks: vec![task],
                });
            }
        }
    }
    // Tasks with a home come first, then global tasks, so that the others spread around them.
    groups.sort_by_key(|group| (group.homes.is_empty(), group.tasks[0].node_id.is_none()));
    groups
}

/// State of a planning pass.
struct SchedulerPass<'s, 't> {
    tables: &'t Tables,
    loads: &'s mut BTreeMap<NodeId, NodeLoad>,
    /// Ports that every node serves; read only if a task needs a free port number.
    mesh: PortPool,
    now: Timestamp,
    plan: Plan,
    /// Tasks that this pass has added to the loads. The end of the pass removes these tasks again,
    /// because the plan may not be carried out.
    placed: Vec<(NodeId, &'t Task, GrantedResources)>,
    volumes: &'t VolumeUsers,
    /// Volumes of the tasks in `placed`.
    new_volumes: BTreeMap<String, NodeId>,
}

impl<'t> SchedulerPass<'_, 't> {
    fn group(&mut self, TaskGroup { mut needs, mut homes, mut tasks }: TaskGroup<'t>) {
        if tasks.iter().any(|task| task.node_id.is_some()) {
            tasks.iter().for_each(|task| self.confirm(&needs, task));
            return;
        }
        if let [task] = tasks.as_slice()
            && homes.first().is_none_or(VolumeHome::is_released)
        {
            let created_on =
                |name: &str| self.volumes.created_on(name).or(self.new_volumes.get(name));
            homes.splice(..0, VolumeHome::of_new_volume(self.tables, task, created_on));
        }
        for home in homes.into_iter().map(Some).chain([None]) {
            let is_last = home.as_ref().is_none_or(VolumeHome::is_binding);
            needs.home = home;
            self.replace_in_place(&needs, &mut tasks);
            let refusals = self.spread(&needs, &mut tasks, is_last);
            if tasks.is_empty() {
                return;
            }
            if is_last {
                let err = needs.explain(&refusals, self.loads.values(), &self.mesh);
                self.plan
                    .changes
                    .extend(tasks.iter().filter_map(|task| explain(task, needs.reason(), &err)));
                return;
            }
        }
    }

    /// Assigns a task that names its node, or explains why that node refuses the task.
    fn confirm(&mut self, needs: &TaskNeeds<'_>, task: &'t Task) {
        let mut refusals = RefusalCounts::new();
        let checked = own_load(self.loads, task).map(|load| needs.check(load, &self.mesh));
        match (checked, &task.node_id) {
            (Some(Ok(granted)), Some(node)) => {
                self.assign(task, node.clone(), granted, CONFIRMED);
                return;
            }
            (Some(Err(_)), _) if self.inherit(needs, task, CONFIRMED) => return,
            (Some(Err(refusal)), _) => drop(refusals.insert(refusal, 1)),
            (Some(Ok(_)) | None, _) => {}
        }
        let load = own_load(self.loads, task);
        let err = needs.explain(&refusals, load.into_iter(), &self.mesh);
        self.plan.changes.extend(explain(task, needs.reason(), &err));
    }

    /// Assigns the tasks that belong on the nodes of their predecessors, and leaves the others in `tasks`.
    fn replace_in_place(&mut self, needs: &TaskNeeds<'_>, tasks: &mut Vec<&'t Arc<Task>>) {
        let replacements =
            Replacements { tables: self.tables, tasks, needs, mesh: &self.mesh, now: self.now };
        let staying = replacements.staying_slots(self.loads);
        tasks.retain(|task| !(staying.contains(&task.slot) && self.inherit(needs, task, ASSIGNED)));
    }

    /// Assigns tasks, and leaves those in `tasks` that no node takes. Only the last attempt takes nodes on
    /// which the service keeps failing.
    fn spread(
        &mut self,
        needs: &TaskNeeds<'_>,
        tasks: &mut Vec<&'t Arc<Task>>,
        is_last: bool,
    ) -> RefusalCounts {
        let mut refusals = RefusalCounts::new();
        let Some(first) = tasks.first().copied() else { return refusals };
        let known = self.loads.iter().filter(|(_, load)| load.node.is_some());
        let batch = PlacementBatch::of(self.tables, tasks, self.now);
        let (nodes, candidates): (Vec<(NodeId, RankBase)>, Vec<CandidateNode<'_>>) = known
            .enumerate()
            .map(|(index, (id, load))| {
                let checked = needs.check(load, &self.mesh);
                if let Err(refusal) = &checked {
                    *refusals.entry(*refusal).or_default() += 1;
                }
                let candidate = batch.candidate(index, load, checked.is_ok());
                (
                    (id.clone(), candidate.base),
                    if is_last { candidate } else { candidate.unless_faulty() },
                )
            })
            .unzip();
        let mut tree = SpreadTree::of(&candidates, &first.spec.placement.spread, &first.service_id);
        tasks.retain(|task| {
            let mut place = |index: usize| self.place(needs, task, &nodes[index], &mut refusals);
            !tree.take(&mut place) && !self.inherit(needs, task, ASSIGNED)
        });
        refusals
    }

    /// Assigns a task that starts only after its predecessor has stopped: the task gets the
    /// resources and ports that the predecessor holds. So no other waiting service can take these
    /// resources in the meantime.
    fn inherit(&mut self, needs: &TaskNeeds<'_>, task: &'t Task, message: &str) -> bool {
        if task.desired_state != DesiredState::Ready {
            return false;
        }
        let of_slot = |load: &NodeLoad| !load.holders(&task.service_id, task.slot).is_empty();
        let own = |id: &NodeId| task.node_id.as_ref().is_none_or(|node| node == id);
        let nodes = self.loads.iter().filter(|(id, load)| own(id) && of_slot(load));
        let nodes: Vec<NodeId> = nodes.map(|(id, _)| id.clone()).collect();
        let granted = nodes.into_iter().find_map(|id| {
            let load = self.loads.get_mut(&id)?;
            let holders = load.holders(&task.service_id, task.slot);
            let holders = holders.iter().filter_map(|id| self.tables.tasks.get(id));
            let holders: Vec<_> = holders.filter(|holder| carrier(holder).is_some()).collect();
            holders.iter().for_each(|holder| load.remove(holder, &GrantedResources::of(holder)));
            let granted = needs.check(load, &self.mesh).ok();
            holders.iter().for_each(|holder| load.add(holder, &GrantedResources::of(holder)));
            Some((id, granted?))
        });
        let Some((node, granted)) = granted else { return false };
        self.assign(task, node, granted, message);
        true
    }

    /// Assigns the task to a fit node; returns the node's rank for the next task if the node still
    /// fits.
    fn place(
        &mut self,
        needs: &TaskNeeds<'_>,
        task: &'t Task,
        (node, base): &(NodeId, RankBase),
        refusals: &mut RefusalCounts,
    ) -> Option<NodeRank> {
        let granted = needs.check(self.loads.get(node)?, &self.mesh).ok()?;
        self.assign(task, node.clone(), granted, ASSIGNED);
        let load = self.loads.get(node)?;
        match needs.check(load, &self.mesh) {
            Ok(_) => Some(base.rank(load, &task.service_id)),
            Err(refusal) => {
                *refusals.entry(refusal).or_default() += 1;
                None
            }
        }
    }

    fn assign(
        &mut self,
        task: &'t Task,
        node_id: NodeId,
        granted: GrantedResources,
        message: &str,
    ) {
        if let Some(load) = self.loads.get_mut(&node_id) {
            load.add(task, &granted);
        }
        self.plan.changes.push(Change::AssignTask {
            id: task.id.clone(),
            node_id: node_id.clone(),
            message: message.to_owned(),
            generic: granted.generic.clone(),
            ports: granted.ports.clone(),
        });
        self.new_volumes
            .extend(local_volumes::of_task(task).map(|(name, _)| (name, node_id.clone())));
        self.placed.push((node_id, task, granted));
    }

    /// Removes the planned tasks from the loads, which describe only the snapshot.
    fn finish(self) -> Plan {
        for (node, task, granted) in &self.placed {
            if let Some(load) = self.loads.get_mut(node) {
                load.remove(task, granted);
            }
        }
        self.plan
    }
}

/// Returns the load of the node that a global task names.
fn own_load<'l>(loads: &'l BTreeMap<NodeId, NodeLoad>, task: &Task) -> Option<&'l NodeLoad> {
    loads.get(task.node_id.as_ref()?).filter(|load| load.node.is_some())
}

/// Returns a change that explains why the task waits; `None` if the task has this explanation
/// already.
fn explain(task: &Task, reason: TaskReason, err: &str) -> Option<Change> {
    let is_known = task.status.err.as_deref() == Some(err) && task.status.reason == Some(reason);
    (!is_known).then(|| Change::ExplainTask {
        id: task.id.clone(),
        message: compat::fold_task_reason(&task.status.message, Some(err), Some(reason)),
        err: Some(err.to_owned()),
    })
}

#[cfg(test)]
#[path = "plan_tests.rs"]
mod tests;
