//! Pure: finds the tasks of a stop-first update that belong on the nodes of their predecessors.
//!
//! A predecessor runs until its successor is prepared, and must not keep the successor off its node. So the tasks
//! are first spread as if their predecessors had stopped. If that chooses a predecessor's node, its own successor
//! goes there, because no other task may use the room before the predecessor has stopped.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use swarmnet_model::{DesiredState, NodeId, Tables, Task, Timestamp};

use super::filter::TaskNeeds;
use super::granted::GrantedResources;
use super::nodes::{NodeLoad, carrier};
use super::rank::{PlacementBatch, RankBase, SpreadTree};
use crate::allocator::ports::PortPool;

type Loads = BTreeMap<NodeId, NodeLoad>;

/// Pending tasks of one service with the same needs.
pub(super) struct Replacements<'a> {
    pub(super) tables: &'a Tables,
    pub(super) tasks: &'a [&'a Arc<Task>],
    pub(super) needs: &'a TaskNeeds<'a>,
    pub(super) mesh: &'a PortPool,
    pub(super) now: Timestamp,
}

impl<'a> Replacements<'a> {
    /// Returns the slots that stay on their nodes. The loads are the same afterwards.
    pub(super) fn staying_slots(&self, loads: &mut Loads) -> BTreeSet<u64> {
        let mut staying = BTreeSet::new();
        let predecessors = self.predecessors();
        if predecessors.is_empty() {
            return staying;
        }
        for (node, task) in &predecessors {
            load_of(loads, node).remove(task, &GrantedResources::of(task));
        }
        let mut places = self.places_by_node(loads);
        for (node, task) in predecessors {
            load_of(loads, node).add(task, &GrantedResources::of(task));
            if let Some(left @ 1..) = places.get_mut(node)
                && staying.insert(task.slot)
            {
                *left -= 1;
            }
        }
        staying
    }

    /// Returns the tasks that stop before their successors start, and may count against them, with their nodes.
    fn predecessors(&self) -> Vec<(&'a NodeId, &'a Task)> {
        let waiting = self.tasks.iter().filter(|task| task.desired_state == DesiredState::Ready);
        let slots: BTreeSet<u64> = waiting.map(|task| task.slot).collect();
        if slots.is_empty() || !self.needs.are_limited_per_node() {
            return Vec::new();
        }
        self.tables
            .tasks
            .of(&self.tasks[0].service_id)
            .filter(|task| slots.contains(&task.slot) && !task.status.state.is_terminal())
            .filter_map(|task| Some((carrier(task)?, task)))
            .collect()
    }

    /// Returns how many of the tasks each node would get. The loads are the same afterwards.
    fn places_by_node(&self, loads: &mut Loads) -> BTreeMap<NodeId, usize> {
        let service = &self.tasks[0].service_id;
        let batch = PlacementBatch::of(self.tables, self.tasks, self.now);
        let mut nodes: Vec<(NodeId, RankBase)> = Vec::new();
        let mut candidates = Vec::new();
        for (id, load) in loads.iter().filter(|(_, load)| load.node.is_some()) {
            let fits = self.needs.check(load, self.mesh).is_ok();
            let candidate = batch.candidate(nodes.len(), load, fits).unless_faulty();
            nodes.push((id.clone(), candidate.base));
            candidates.push(candidate);
        }
        let mut tree = SpreadTree::of(&candidates, &self.tasks[0].spec.placement.spread, service);

        let mut placed = Vec::new();
        for task in self.tasks {
            tree.take(&mut |index| {
                let (node, base) = &nodes[index];
                let load = load_of(loads, node);
                let granted = self.needs.check(load, self.mesh).ok()?;
                load.add(task, &granted);
                placed.push((node, task, granted));
                self.needs.check(load, self.mesh).is_ok().then(|| base.rank(load, service))
            });
        }

        let mut places = BTreeMap::new();
        for (node, task, granted) in placed {
            load_of(loads, node).remove(task, &granted);
            *places.entry(node.clone()).or_default() += 1;
        }
        places
    }
}

fn load_of<'l>(loads: &'l mut Loads, node: &NodeId) -> &'l mut NodeLoad {
    loads.get_mut(node).expect("each node with a task has a load")
}
