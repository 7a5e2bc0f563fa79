//! Pure: nodes that share a host name, as after a host has been replaced by one with another address.

use std::collections::BTreeMap;

use swarmnet_model::{Node, NodeState, Tables};

/// The nodes of a swarm, by host name.
pub struct Namesakes<'t> {
    by_name: BTreeMap<&'t str, Vec<&'t Node>>,
}

impl<'t> Namesakes<'t> {
    pub fn of(tables: &'t Tables) -> Self {
        let mut by_name: BTreeMap<_, Vec<&Node>> = BTreeMap::new();
        for node in tables.nodes.values() {
            by_name.entry(node.hostname()).or_default().push(node);
        }
        Self { by_name }
    }

    /// Returns the word by which a command finds a node: its host name, or its ID if the name is ambiguous.
    pub fn reference<'n>(&self, node: &'n Node) -> &'n str {
        if self.named_like(node).len() > 1 { node.id.as_str() } else { node.hostname() }
    }

    /// Returns the node that seems to replace a lost one: the only ready node of its name, if that has joined later.
    ///
    /// Each node chooses its own name, so this may lead to advice, but must never grant anything.
    pub fn successor(&self, lost: &Node) -> Option<&'t Node> {
        if lost.status.state == NodeState::Ready {
            return None;
        }
        let namesakes = self.named_like(lost).iter();
        let mut ready = namesakes.filter(|node| node.status.state == NodeState::Ready);
        let only = ready.next().filter(|_| ready.next().is_none())?;
        (only.created_at > lost.created_at).then_some(only)
    }

    fn named_like(&self, node: &Node) -> &[&'t Node] {
        self.by_name.get(node.hostname()).map_or(&[], Vec::as_slice)
    }
}
