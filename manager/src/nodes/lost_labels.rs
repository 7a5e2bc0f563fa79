//! Pure: the record of labels that a host had before it became a new node.
//!
//! A label can admit a node to a service and its secrets, and anyone with a join token can claim a name. The new node
//! therefore gets only a record, which `swarmnet status` shows until the operator has given each label a value.

use swarmnet_model::Node;

/// Records the labels of `old` that `heir` lacks. The record is no larger than the entry that it outlasts.
pub fn note(heir: &mut Node, old: &Node) {
    heir.lost_labels.extend(old.lost_labels.clone());
    heir.lost_labels.extend(old.spec.labels.clone());
    forget_those_set(heir);
}

/// Ends the record of the labels that a node has again, with any value.
pub fn forget_those_set(node: &mut Node) {
    node.lost_labels.retain(|name, _| !node.spec.labels.contains_key(name));
}
