//! Pure: makes the peers of all views, with the facts that labels of services ask for.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use swarmnet_model::labels::prefer;
use swarmnet_model::view::Peer;
use swarmnet_model::{
    Item, ItemKey, Node, NodeId, NodeState, NodeView, Service, Tables, Timestamp,
};

/// Facts about nodes that services ask for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct WantedFacts {
    /// Names of node labels.
    zones: BTreeSet<String>,
}

impl WantedFacts {
    pub(super) fn of<'s>(services: impl IntoIterator<Item = &'s Arc<Service>>) -> Self {
        let mut wanted = Self::default();
        for service in services.into_iter().filter(|service| !service.pending_delete) {
            let labels = &service.spec.labels;
            wanted.zones.extend(prefer::node_labels(labels).map(|(_, name)| name));
        }
        wanted
    }
}

/// Returns one peer per address. A host that left and joined again has two nodes until the old one
/// is removed; meanwhile, the address belongs to the node that uses it now.
pub(super) fn peers(tables: &Tables, wanted: &WantedFacts) -> NodeView {
    let mut by_addr: BTreeMap<_, &Node> = BTreeMap::new();
    for node in tables.nodes.values().filter(|n| !n.status.addr.is_unspecified()) {
        let holder = by_addr.entry(node.data_path_addr()).or_insert(node);
        if claim(node) > claim(holder) {
            *holder = node;
        }
    }
    let peers: Vec<_> = by_addr.into_values().map(|node| (node, peer(node, wanted))).collect();
    peers
        .into_iter()
        .map(|(node, peer)| (ItemKey::Peer(node.id.clone()), Item::Peer(peer)))
        .collect()
}

fn peer(node: &Node, wanted: &WantedFacts) -> Peer {
    let zone = |name: &String| Some((name.clone(), node.spec.labels.get(name)?.clone()));
    Peer {
        node_id: node.id.clone(),
        hostname: node.hostname().to_owned(),
        addr: node.data_path_addr(),
        tunnel_key: node.tunnel_key(),
        zones: wanted.zones.iter().filter_map(zone).collect(),
    }
}

/// Returns the sort key of a node's claim to an address: nodes that are not down win, then the
/// youngest.
fn claim(node: &Node) -> (bool, Timestamp, &NodeId) {
    (node.status.state != NodeState::Down, node.created_at, &node.id)
}
