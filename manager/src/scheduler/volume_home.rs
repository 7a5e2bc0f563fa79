//! Pure: finds the nodes with the local volumes of a task, so that no task starts beside an empty volume.
//!
//! Nodes report their volumes. A task goes back to the last node of its slot, if this node has a volume
//! of the task. Otherwise, a task that shares its volumes with no other replica goes to the nodes with
//! most of its volumes. Constraints count first: by these, users move a service on purpose.

use std::collections::BTreeSet;

use swarmnet_model::local_volumes::{self, MORE_VOLUMES};
use swarmnet_model::name::short_list;
use swarmnet_model::template::{TemplateContext, expand};
use swarmnet_model::{Node, NodeId, ServiceMode, Tables, Task};

/// Beginning of the error of a task that waits for a node with its volumes.
const WAITS_FOR_VOLUME: &str = "no suitable node (local volume ";

/// Nodes that a task must run on.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct VolumeHome {
    pub(super) nodes: BTreeSet<NodeId>,
    volumes: Vec<String>,
}

impl VolumeHome {
    /// Returns `None` for a task that may run on any node.
    pub(super) fn of(tables: &Tables, task: &Task) -> Option<Self> {
        local_volumes::names(&task.spec.container).next().filter(|_| task.node_id.is_none())?;
        let spec = &tables.services.get(&task.service_id)?.spec;
        if !local_volumes::are_sticky(&task.spec.container, &spec.labels, tables) {
            return None;
        }
        let selector = task.spec.placement.selector();
        let is_allowed = |node: &&Node| selector.may_match(node);
        let volumes = volume_names(task, |_| true);
        let last = task.slot_facts.last_node.clone();
        let last = last.and_then(|id| tables.nodes.get(&id)).map(AsRef::as_ref).filter(is_allowed);
        if let Some(node) = last.filter(|node| count(node, &volumes) > 0 || has(node, MORE_VOLUMES))
        {
            return Some(Self { nodes: [node.id.clone()].into(), volumes });
        }
        let is_alone = matches!(
            spec.mode,
            ServiceMode::Replicated { replicas: 1 }
                | ServiceMode::ReplicatedJob { total_completions: 1, .. }
        );
        let volumes = volume_names(task, |name| is_alone || name.contains(".Task.Slot"));
        volumes.first()?;
        let nodes = || tables.nodes.values().map(AsRef::as_ref).filter(is_allowed);
        let most = nodes().map(|node| count(node, &volumes)).max().filter(|most| *most > 0)?;
        let nodes =
            nodes().filter(|node| count(node, &volumes) == most).map(|node| node.id.clone());
        Some(Self { nodes: nodes.collect(), volumes: volumes.clone() })
    }

    /// Explains the wait; `refusals` has host name and reason of each node with the volumes.
    pub(super) fn explain(&self, refusals: impl Iterator<Item = String>) -> String {
        format!("{WAITS_FOR_VOLUME}{} is on {})", short_list(&self.volumes), short_list(refusals))
    }
}

/// Returns the names of the chosen local volumes. A name with a placeholder of the node matches no
/// volume: such a volume is meant to differ from node to node.
fn volume_names(task: &Task, is_chosen: impl Fn(&str) -> bool) -> Vec<String> {
    let node_id = &NodeId::from_text("");
    let context =
        TemplateContext { task, node_id, node_hostname: "", node_os: "", node_architecture: "" };
    let names = local_volumes::names(&task.spec.container).filter(|name| is_chosen(name));
    names.filter_map(|name| expand(name, &context).ok()).collect()
}

fn has(node: &Node, volume: &str) -> bool {
    node.description.as_ref().is_some_and(|description| description.volumes.local.contains(volume))
}

fn count(node: &Node, volumes: &[String]) -> usize {
    volumes.iter().filter(|volume| has(node, volume)).count()
}
