//! Pure: tells new tasks with volumes where their slot has run last, for the scheduler.
//!
//! The new task carries the node, because ended tasks may be forgotten while the task waits.

use std::collections::BTreeMap;

use swarmnet_model::node::placement::Placement;
use swarmnet_model::rules::local_volumes::{self, Affinity};
use swarmnet_model::rules::unnamed_data::anonymous_key;
use swarmnet_model::rules::up_to_date::is_same_but_placement;
use swarmnet_model::{Node, NodeId, Service, ServiceMode, Tables, Task};

use crate::store::Change;

/// Sets the last node of the tasks that `changes` create; `tasks` are the service's present tasks.
pub(super) fn pass_on(tables: &Tables, service: &Service, tasks: &[&Task], changes: &mut [Change]) {
    let has_volumes = local_volumes::mounts(&service.spec.task.container).next().is_some();
    let has_anonymous_volumes = |task: &&Task| {
        let node = task.last_node().and_then(|id| tables.nodes.get(id));
        let node = node.filter(|node| node.unnamed_keys().next().is_some());
        node.is_some_and(|node| node.unnamed_data(&anonymous_key(task)).is_some())
    };
    if changes.is_empty()
        || service.spec.mode.is_per_node()
        || !has_volumes && !tasks.iter().any(has_anonymous_volumes)
    {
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
            let is_forced = task.spec.force_update != before.spec.force_update;
            // An update renews anonymous volumes, but the node may yet find a single replica's database in one.
            let is_single = service.spec.mode == ServiceMode::Replicated { replicas: 1 };
            let keeps_anonymous =
                is_same_but_placement(&before.spec, &task.spec) || is_single && !is_forced;
            let spreads = match has_volumes {
                true => may_spread && is_forced && replicas[id] > 1,
                false => !keeps_anonymous,
            };
            // A sole writer keeps its node until the operator releases it.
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
