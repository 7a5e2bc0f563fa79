//! Pure: checks the report of a node on its encrypted tunnel, before the report is stored.

use swarmnet_model::network::encryption::NodeEncryption;
use swarmnet_model::{NodeId, Tables};

/// Longest reason: it becomes part of the error of every waiting task.
const REASON_LENGTH_MAX: usize = 200;

/// Returns the report to store for a node.
pub(super) fn accepted(
    tables: &Tables,
    id: &NodeId,
    report: Option<NodeEncryption>,
) -> Option<NodeEncryption> {
    let report = report?;
    let reason = match &report {
        NodeEncryption::Unable { reason } => reason.chars().take(REASON_LENGTH_MAX).collect(),
        NodeEncryption::Ready(key) => {
            // WireGuard knows a peer by its key, so a copy would cut the owner off. A host that has
            // joined again is listed twice with one address, and only one of the two is a peer.
            let addr = tables.nodes.get(id).map(|node| node.data_path_addr());
            let mut others =
                tables.nodes.values().filter(|node| Some(node.data_path_addr()) != addr);
            let owner = others
                .find(|node| node.tunnel_key().is_some_and(|k| k.public_key == key.public_key));
            let Some(owner) = owner else { return Some(report) };
            format!(
                "it has the same key as node {}; `ip netns del swarmnet` generates a new one",
                owner.id
            )
        }
    };
    Some(NodeEncryption::Unable { reason })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::World;

    /// Returns the stored form of the report that node `a` has in the world.
    fn stored(text: &str) -> Option<NodeEncryption> {
        let (tables, id) = (World::given(text).tables, NodeId::from_text("a"));
        accepted(&tables, &id, tables.nodes[&id].description.clone().unwrap().encryption)
    }

    #[test]
    fn a_node_cannot_take_the_key_of_another_node() {
        assert!(matches!(stored("node a key=1\nnode b key=2"), Some(NodeEncryption::Ready(_))));
        assert!(matches!(
            stored("node a key=2\nnode b key=2"),
            Some(NodeEncryption::Unable { .. })
        ));
    }
}
