//! Pure: the local volumes of services, with their users and the nodes of their present copies.

use std::collections::{BTreeMap, BTreeSet};

use super::local_volumes::{self, mounts};
use crate::cluster::tables::Tables;
use crate::id::NodeId;
use crate::node::Node;
use crate::service::Service;
use crate::task::Task;
use crate::task::container::Mount;
use crate::task::state::DesiredState;

/// Slot that mounts a volume.
#[derive(Clone, Copy, Debug)]
pub struct VolumeUser<'t> {
    pub service: &'t Service,
    /// Newest task of the slot; a live one before an ended one.
    pub task: &'t Task,
    pub mount: &'t Mount,
    /// Node of the slot's copy; `None` for a slot that has never run.
    pub node: Option<&'t NodeId>,
}

/// Users of all volumes that a service mounts, or has written.
pub struct ServiceVolumes<'t> {
    tables: &'t Tables,
    users: BTreeMap<String, Vec<VolumeUser<'t>>>,
}

impl<'t> ServiceVolumes<'t> {
    pub fn of(tables: &'t Tables) -> Self {
        let recorded = tables.nodes.values().flat_map(|node| node.volume_uses.keys());
        let named = tables
            .services
            .values()
            .flat_map(|service| mounts(&service.spec.task.container))
            .map(|mount| &mount.source);
        let mut users: BTreeMap<_, Vec<_>> =
            recorded.chain(named).map(|name| (name.clone(), Vec::new())).collect();
        for (service, task) in newest_tasks(tables) {
            for (name, mount) in local_volumes::of_task(task) {
                let last = task
                    .last_node()
                    .map(|node| tables.volume_records().successor(&name, node).unwrap_or(node));
                let node = task.node_id.as_ref().filter(|_| task.is_live()).or(last);
                users.entry(name).or_default().push(VolumeUser { service, task, mount, node });
            }
        }
        Self { tables, users }
    }

    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.users.keys().map(String::as_str)
    }

    /// Returns the nodes whose copies tasks use, or would use. Without users and without a record, all copies count.
    pub fn homes(&self, name: &str) -> Vec<&'t Node> {
        let is_present =
            |node: &&Node| self.tables.volume_records().successor(name, &node.id).is_none();
        let copies =
            self.tables.nodes.values().map(AsRef::as_ref).filter(|node| node.has_volume(name));
        let (homes, others): (Vec<_>, Vec<_>) = copies.filter(is_present).partition(|node| {
            node.volume_uses.contains_key(name) || self.users_on(name, node).next().is_some()
        });
        if homes.is_empty() { others } else { homes }
    }

    /// Returns the users of a node's copy. A slot that has never run goes to the copy that was written last.
    pub fn users_on(&self, name: &str, node: &Node) -> impl Iterator<Item = &VolumeUser<'t>> {
        let users = self.users.get(name).into_iter().flatten();
        users.filter(move |user| {
            user.node.map_or(node.volume_uses.contains_key(name), |id| *id == node.id)
        })
    }

    /// Returns a volume with those that must move together with it: all that its users write on the node.
    pub fn group(&self, name: &str, node: &Node) -> BTreeSet<String> {
        let mut group = BTreeSet::new();
        let mut open = vec![name.to_owned()];
        while let Some(name) = open.pop() {
            if node.has_volume(&name) && !group.contains(&name) {
                open.extend(
                    self.users_on(&name, node)
                        .flat_map(|user| local_volumes::written_by(user.task)),
                );
                group.insert(name);
            }
        }
        group
    }
}

/// Returns the task that stands for each slot with volumes.
fn newest_tasks(tables: &Tables) -> Vec<(&Service, &Task)> {
    let mut tasks =
        Vec::from_iter(tables.tasks.values().map(AsRef::as_ref).filter(|task: &&Task| {
            task.desired_state != DesiredState::Remove
                && mounts(&task.spec.container).next().is_some()
        }));
    tasks.sort_by_key(|task| {
        (task.is_live(), task.is_live() && task.has_run(), task.logical_time())
    });
    let slots = tasks.into_iter().filter_map(|task| {
        let service = tables.services.get(&task.service_id)?.as_ref();
        let node = task.node_id.as_ref().filter(|_| service.spec.mode.is_per_node());
        Some(((&service.id, task.slot, node), (service, task)))
    });
    let mut newest = BTreeMap::new();
    slots.for_each(|(slot, user)| _ = newest.insert(slot, user));
    newest.into_values().collect()
}
