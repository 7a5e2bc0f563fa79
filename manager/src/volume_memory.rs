//! Pure: records on each node the local volumes that it has written last, because tasks and services are
//! deleted. A record ends with its volume or node.

use std::collections::{BTreeMap, BTreeSet};

use swarmnet_model::limits::{NAME_ENTRY_BYTES, NAME_LIST_BYTES_MAX};
use swarmnet_model::{Node, NodeId, Tables};

use crate::store::Change;
use crate::volume_users::VolumeUsers;

/// Most bytes of a node's records. Only a node that cannot list all its volumes gets so far.
const RECORD_BYTES_MAX: usize = 4 * NAME_LIST_BYTES_MAX;

/// Planner of `Node::volume_uses`.
#[derive(Default)]
pub(crate) struct VolumeMemory {
    users: VolumeUsers,
    /// Volumes of the last plan, which may not have been written.
    unwritten: BTreeSet<String>,
}

impl VolumeMemory {
    pub(crate) fn plan(&mut self, tables: &Tables) -> Vec<Change> {
        let mut names = self.users.follow(tables);
        names.append(&mut self.unwritten);
        let mut edited: BTreeMap<&NodeId, Node> = BTreeMap::new();
        for name in names {
            let last = self.users.last_use(&name);
            let concerned = self.users.recorded_on(&name).chain(last.as_ref().map(|it| it.node));
            for node in concerned.filter_map(|id| tables.nodes.get(id)) {
                let present = edited.get(&node.id).unwrap_or(node);
                let wanted =
                    last.as_ref().filter(|it| *it.node == node.id && may_record(present, &name));
                if wanted.map(|it| &it.at) == present.volume_uses.get(&name) {
                    continue;
                }
                let uses =
                    &mut edited.entry(&node.id).or_insert_with(|| Node::clone(node)).volume_uses;
                uses.remove(&name);
                uses.extend(wanted.map(|it| (name.clone(), it.at)));
                self.unwritten.insert(name.clone());
            }
        }
        let update =
            |node: Node| Change::UpdateNode { expected: node.spec_version, node: Box::new(node) };
        edited.into_values().map(update).collect()
    }
}

fn may_record(node: &Node, name: &str) -> bool {
    let bytes =
        || node.volume_uses.keys().map(|known| known.len() + NAME_ENTRY_BYTES).sum::<usize>();
    node.may_have_volume(name)
        && (node.volume_uses.contains_key(name) || bytes() + name.len() < RECORD_BYTES_MAX)
}
