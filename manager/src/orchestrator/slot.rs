//! Pure: groups the tasks of a service by slot: a number, or a node for global services.

use std::collections::BTreeMap;

use swarmnet_model::{DesiredState, NodeId, ServiceMode, Task, TaskState};

/// Identity of a slot within its service.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SlotKey {
    /// Replicated services count from 1, replicated jobs from 0.
    Number(u64),
    Node(NodeId),
}

/// All tasks of a slot, oldest first; never empty.
#[derive(Debug)]
pub(super) struct Slot<'a> {
    pub(super) key: SlotKey,
    pub(super) tasks: Vec<&'a Task>,
    /// Further tasks that may still run on lost nodes, and whose successors do not run yet.
    pub(super) lost: Vec<&'a Task>,
}

/// Groups the tasks of a service by slot, without tasks to be removed.
pub(super) fn group<'a>(tasks: &[&'a Task], mode: ServiceMode) -> BTreeMap<SlotKey, Slot<'a>> {
    let mut slots: BTreeMap<SlotKey, Slot<'a>> = BTreeMap::new();
    for task in tasks.iter().filter(|task| task.desired_state != DesiredState::Remove) {
        let key = match &task.node_id {
            Some(node) if mode.is_per_node() => SlotKey::Node(node.clone()),
            Some(_) | None => SlotKey::Number(task.slot),
        };
        let slot = slots.entry(key.clone()).or_insert_with(|| Slot {
            key,
            tasks: Vec::new(),
            lost: Vec::new(),
        });
        slot.tasks.push(task);
    }
    for slot in slots.values_mut() {
        slot.tasks.sort_by_key(|task| task.order());
    }
    slots
}

/// Returns the reason why no node can take the task.
pub(super) fn refusal(task: &Task) -> Option<&str> {
    task.status.err.as_deref().filter(|_| task.status.state <= TaskState::Pending)
}

impl<'a> Slot<'a> {
    pub(super) fn live(&self) -> impl Iterator<Item = &'a Task> {
        self.tasks.iter().copied().filter(|task| task.is_live())
    }

    pub(super) fn newest(&self) -> &'a Task {
        self.tasks.last().expect("a slot is made by its first task")
    }

    /// True if a task of the slot is running.
    pub(super) fn is_running(&self) -> bool {
        self.live().any(|task| task.status.state == TaskState::Running)
    }

    /// Returns the node of the slot's live task.
    pub(super) fn node(&self) -> Option<&'a NodeId> {
        self.live().find_map(|task| task.node_id.as_ref())
    }
}
