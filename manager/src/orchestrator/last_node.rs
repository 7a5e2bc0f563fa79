//! Pure: tells new tasks with named volumes where their slot has run last, for the scheduler.
//!
//! The new task carries the node, because ended tasks may be forgotten while the task waits.

use std::collections::BTreeMap;

use swarmnet_model::node::placement::Placement;
use swarmnet_model::rules::local_volumes::{self, Affinity};
use swarmnet_model::{Node, NodeId, Service, Tables, Task};

use crate::store::Change;

/// Sets the last node of the tasks that `changes` create; `tasks` are the service's present tasks.
pub(super) fn pass_on(tables: &Tables, service: &Service, tasks: &[&Task], changes: &mut [Change]) {
    let has_volumes = local_volumes::mounts(&service.spec.task.container).next().is_some();
    if changes.is_empty() || !has_volumes || service.spec.mode.is_per_node() {
        return;
    }
    let mut oldest_first = tasks.to_vec();
    oldest_first.sort_by_key(|task| task.order());
    let last: BTreeMap<_, _> =
        oldest_first.iter().filter_map(|it| Some((it.slot, (*it, it.last_node()?)))).collect();
    let mut replicas: BTreeMap<&NodeId, usize> = BTreeMap::new();
    last.values().for_each(|(_, node)| *replicas.entry(node).or_default() += 1);
    let may_spread = local_volumes::service_affinity(&service.spec, tables) < Affinity::Required;
    for change in changes {
        if let Change::CreateTask(task) = change
            && let Some((before, id)) = last.get(&task.slot)
            && let Some(node) = tables.nodes.get(*id)
        {
            // Users spread replicas with `docker service update --force`.
            let spreads = may_spread
                && task.spec.force_update != before.spec.force_update
                && replicas[id] > 1;
            // A sole writer keeps its node, and the scheduler looks for the consent to leave it.
            let is_bound = !local_volumes::bound_to(tables, task).is_empty();
            let leaves = spreads
                || !is_bound
                    && is_newly_excluded(node, &before.spec.placement, &task.spec.placement);
            task.slot_facts.last_node = (!leaves).then(|| node.id.clone());
        }
    }
}

/// True if a change of the spec excludes the node. A change of the node, such as a demotion for
/// maintenance, is no consent to leave the data behind.
fn is_newly_excluded(node: &Node, before: &Placement, now: &Placement) -> bool {
    let mut added = Placement { constraints: now.constraints_added_to(before), ..now.clone() };
    if before.platforms.iter().all(|platform| now.platforms.contains(platform))
        && !before.platforms.is_empty()
    {
        added.platforms.clear();
    }
    !added.selector().may_match(node)
}
