//! Pure: writes of nodes.

use std::sync::Arc;

use swarmnet_model::node::ManagerMember;
use swarmnet_model::{
    KeyId, Node, NodeDescription, NodeId, NodeStatus, Role, TaskState, TaskStatus, Version,
};

use super::{TableWriter, VersionedObject, conflict, exists, missing, replace};
use crate::store::Refused;

/// Docker's message.
const ORPHANED: &str = "Task belonged to a node that has been deleted";

impl TableWriter<'_> {
    pub(super) fn create_node(&mut self, node: &Node) -> Result<(), Refused> {
        if self.tables.nodes.contains_key(&node.id) {
            return Err(exists("node", &node.id));
        }
        // A joining node without an answer may have repeated its request before this entry was confirmed.
        let same = |other: &&Arc<Node>| other.keys.iter().any(|key| node.keys.contains(key));
        if let Some(same) = self.tables.nodes.values().find(same) {
            return Err(exists("node", &same.id));
        }
        let mut node = node.clone();
        node.created_at = self.now;
        node.spec_version = self.version;
        node.stamp(self.version, self.now);
        self.tables.nodes.insert(node.id.clone(), Arc::new(node));
        Ok(())
    }

    pub(super) fn update_node(&mut self, node: &Node, expected: Version) -> Result<(), Refused> {
        let present = self.tables.nodes.get(&node.id).ok_or_else(|| missing("node", &node.id))?;
        if present.spec_version != expected {
            return Err(conflict("node", &node.id));
        }
        let mut changed = Node::clone(present);
        changed.spec = node.spec.clone();
        changed.volume_uses = node.volume_uses.clone();
        changed.lost_labels = node.lost_labels.clone();
        changed.extensions = node.extensions.clone();
        if changed != **present {
            changed.spec_version = self.version;
        }
        self.put_node(changed);
        Ok(())
    }

    pub(super) fn set_node_identity(&mut self, id: &NodeId, role: Role, keys: &[KeyId]) {
        let Some(present) = self.tables.nodes.get(id) else {
            return;
        };
        let mut changed = Node::clone(present);
        changed.role = role;
        changed.keys = keys.to_vec();
        self.put_node(changed);
    }

    pub(super) fn set_manager(
        &mut self,
        id: &NodeId,
        member: Option<&ManagerMember>,
    ) -> Result<(), Refused> {
        let present = self.tables.nodes.get(id).ok_or_else(|| missing("node", id))?;
        if (present.spec.role == Role::Manager) != member.is_some() {
            return Err(conflict("node", id));
        }
        let mut changed = Node::clone(present);
        changed.manager = member.cloned();
        self.put_node(changed);
        Ok(())
    }

    pub(super) fn remove_node(&mut self, id: &NodeId) -> Result<(), Refused> {
        if self.tables.nodes.remove(id).is_none() {
            return Err(missing("node", id));
        }
        let unfinished: Vec<_> = self
            .tables
            .tasks
            .on(id)
            .filter(|task| !task.status.state.is_terminal())
            .map(|task| task.id.clone())
            .collect();
        let orphaned = TaskStatus::new(self.now, TaskState::Orphaned, ORPHANED);
        for task in &unfinished {
            self.end_task(task, &orphaned);
        }
        let attached: Vec<_> = self.tables.attached_on(id).map(|c| c.id.clone()).collect();
        for container in &attached {
            self.tables.attached.remove(container);
        }
        Ok(())
    }

    pub(super) fn describe_node(&mut self, id: &NodeId, description: &NodeDescription) {
        let Some(present) = self.tables.nodes.get(id) else {
            return;
        };
        let mut changed = Node::clone(present);
        changed.description = Some(description.clone());
        self.put_node(changed);
    }

    pub(super) fn set_node_status(&mut self, id: &NodeId, status: &NodeStatus) {
        let Some(present) = self.tables.nodes.get(id) else {
            return;
        };
        let mut changed = Node::clone(present);
        changed.status = status.clone();
        // The delays of a failover count from the node's time, and the result of a probe must not restart them.
        let is_same_status = NodeStatus { is_reached: present.status.is_reached, ..status.clone() }
            == present.status;
        let time = if is_same_status { present.updated_at } else { self.now };
        replace(&mut self.tables.nodes, id, changed, (self.version, time));
    }

    fn put_node(&mut self, node: Node) {
        let id = node.id.clone();
        replace(&mut self.tables.nodes, &id, node, (self.version, self.now));
    }
}
