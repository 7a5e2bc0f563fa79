//! Pure: finds a running task that another node would carry better.
//!
//! Load is measured as in the scheduler's ranking: the service's tasks in each branch of its spread
//! preferences, then on the node, then all tasks of the node. A move makes the first of these measures
//! more even that it changes at all, so moves come to an end.

use std::collections::BTreeMap;

use swarmnet_model::node::constraint::label_of;
use swarmnet_model::{Node, NodeId, Tables, Task};

use super::filter::TaskNeeds;
use super::nodes::NodeLoad;
use super::plan::Scheduler;
use crate::allocator::ports::PortPool;

/// Loads of all nodes in a snapshot.
pub(crate) struct Balance<'t> {
    tables: &'t Tables,
    loads: BTreeMap<NodeId, NodeLoad>,
    mesh: PortPool,
}

/// Node with the values of a service's spread labels, and the measures of its load.
struct Measured<'n> {
    node: &'n Node,
    load: &'n NodeLoad,
    branch: Vec<&'n str>,
    counts: Vec<usize>,
}

impl<'t> Balance<'t> {
    pub(crate) fn of(tables: &'t Tables) -> Self {
        Self { tables, loads: Scheduler::loads_of(tables), mesh: PortPool::observe(tables) }
    }

    /// Returns one of a service's tasks, and a better node. Both nodes are among the `is_open` ones.
    pub(crate) fn best_move<'a>(
        &self,
        tasks: &[&'a Task],
        is_open: impl Fn(&Node) -> bool,
    ) -> Option<(&'a Task, NodeId)> {
        let needs = TaskNeeds::of(self.tables, tasks.first()?, None);
        let mut nodes = self.measure(tasks.first()?);
        nodes.retain(|it| is_open(it.node));
        nodes.sort_by(|a, b| a.counts.cmp(&b.counts));
        let by_node: BTreeMap<_, _> =
            tasks.iter().map(|task| (task.node_id.as_ref(), *task)).collect();
        let mut targets: BTreeMap<&[&str], &Measured<'_>> = BTreeMap::new();
        for target in nodes.iter().filter(|it| needs.check(it.load, &self.mesh).is_ok()) {
            targets.entry(&target.branch).or_insert(target);
        }
        nodes.iter().rev().find_map(|source| {
            let task = by_node.get(&Some(&source.node.id))?;
            let better = targets.values().filter(|target| is_more_even(source, target));
            Some((*task, better.min_by_key(|target| &target.counts)?.node.id.clone()))
        })
    }

    fn measure(&self, task: &Task) -> Vec<Measured<'_>> {
        let known = self.loads.values().filter_map(|load| Some((load.node.as_deref()?, load)));
        let mut in_branch: BTreeMap<Vec<&str>, usize> = BTreeMap::new();
        let mut nodes = Vec::new();
        for (node, load) in known {
            let labels = task.spec.placement.spread.iter();
            let branch: Vec<_> = labels.map(|label| label_of(node, label)).collect();
            let own = load.tasks_of(&task.service_id);
            for depth in 1..=branch.len() {
                *in_branch.entry(branch[..depth].to_vec()).or_default() += own;
            }
            nodes.push(Measured { node, load, branch, counts: vec![own, load.tasks] });
        }
        for Measured { branch, counts, .. } in &mut nodes {
            counts.splice(..0, (1..=branch.len()).map(|depth| in_branch[&branch[..depth]]));
        }
        nodes
    }
}

/// True if a move evens the load out. Where the source has one task more, a move only swaps the roles.
fn is_more_even(source: &Measured<'_>, target: &Measured<'_>) -> bool {
    let shared = source.branch.iter().zip(&target.branch).take_while(|(a, b)| a == b).count();
    let mut measures = source.counts.iter().zip(&target.counts).skip(shared);
    measures.find(|(from, to)| **from != **to + 1).is_some_and(|(from, to)| from > to)
}
