//! Pure: the local volumes of services, with their users and the nodes of their present copies.

use std::collections::{BTreeMap, BTreeSet};

use super::local_volumes::{self, mounts};
use super::volume_users::VolumeUsers;
use crate::cluster::tables::Tables;
use crate::cluster::volumes::VolumeMove;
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
    /// Node of the slot's copy; `None` if there is none yet.
    pub node: Option<&'t NodeId>,
}

/// Users of all volumes that a service mounts, or has written.
pub struct ServiceVolumes<'t> {
    tables: &'t Tables,
    writers: VolumeUsers,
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
        let writers = VolumeUsers::of(tables);
        for (service, task) in newest_tasks(tables) {
            for (name, mount) in local_volumes::of_task(task) {
                let node = writers.copy_of(&name, task).map(|node| &tables.nodes[&node.id].id);
                users.entry(name).or_default().push(VolumeUser { service, task, mount, node });
            }
        }
        Self { tables, writers, users }
    }

    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.users.keys().map(String::as_str)
    }

    /// Returns the nodes whose copies tasks use, or would use. Without users and without a record, all copies count.
    pub fn homes(&self, name: &str) -> Vec<&'t Node> {
        let current = self.writers.current(name, None).map(|node| &node.id);
        let is_present =
            |node: &&Node| self.tables.volume_records().successor(name, &node.id).is_none();
        let copies =
            self.tables.nodes.values().map(AsRef::as_ref).filter(|node| node.has_volume(name));
        let (homes, others): (Vec<_>, Vec<_>) = copies.filter(is_present).partition(|node| {
            current == Some(&node.id) || self.users_on(name, node).next().is_some()
        });
        if homes.is_empty() { others } else { homes }
    }

    pub fn users(&self, name: &str) -> &[VolumeUser<'t>] {
        self.users.get(name).map_or(&[], Vec::as_slice)
    }

    /// Returns the users of a node's copy. A slot that has never run goes to the copy that was written last.
    pub fn users_on(&self, name: &str, node: &Node) -> impl Iterator<Item = &VolumeUser<'t>> {
        self.users(name).iter().filter(move |user| user.node == Some(&node.id))
    }

    /// Returns the users that a move concerns. If it brings a copy that was left behind, they are on the target.
    pub fn users_of_move(&self, moved: &VolumeMove) -> Vec<VolumeUser<'t>> {
        let users = moved.volumes.iter().flat_map(|name| self.users(name));
        let concerned =
            users.filter(|user| [Some(&moved.from), Some(&moved.to)].contains(&user.node));
        let by_task: BTreeMap<_, _> = concerned.map(|user| (&user.task.id, *user)).collect();
        by_task.into_values().collect()
    }

    /// Returns the nodes whose copies become outdated if the user declares the copy of `chosen` current.
    pub fn replaced_by(&self, name: &str, chosen: &Node) -> Vec<&'t Node> {
        // A writer that has left the data behind has no data of its own.
        let has_own_users = self.users_on(name, chosen).next().is_some()
            && !self.tables.volume_records().is_in_doubt(name);
        // Replicas, and services that constraints keep apart, have separate data under one name.
        let is_separate = |user: &&VolumeUser<'_>| {
            let original =
                self.tables.volume_records().original_slot(&user.service.spec.name, name);
            original != Some(user.task.slot)
                && !local_volumes::is_exclusive(user.mount, user.service.spec.mode)
                || has_own_users && !user.service.spec.task.placement.selector().may_match(chosen)
        };
        let mut replaced = Vec::new();
        for node in
            self.tables.nodes.values().filter(|node| node.id != chosen.id && node.has_volume(name))
        {
            let writers: Vec<_> =
                self.users_on(name, node).filter(|user| !user.mount.read_only).collect();
            if !writers.iter().any(is_separate) {
                replaced.push(node.as_ref());
            }
        }
        replaced
    }

    /// True if the source has an unused copy with data, which is to replace the current copy on the target.
    pub fn replaces_current(&self, name: &str, source: &Node, target: &NodeId) -> bool {
        let records = self.tables.volume_records();
        let homes = self.homes(name);
        let is_left = records.left.iter().any(|copy| copy.volume == name && copy.node == source.id);
        source.has_data_in(name)
            && (is_left || records.successor(name, &source.id).is_none())
            && homes.iter().any(|home| home.id == *target)
            && (is_left || homes.iter().all(|home| home.id != source.id))
    }

    /// Returns a volume with those that must move together with it: all that its users write on the node.
    pub fn group(&self, name: &str, node: &Node) -> BTreeSet<String> {
        let mut group = BTreeSet::new();
        let mut open = vec![name.to_owned()];
        while let Some(name) = open.pop() {
            let is_outdated = self.tables.volume_records().successor(&name, &node.id).is_some();
            if node.has_volume(&name)
                && (group.is_empty() || !is_outdated)
                && !group.contains(&name)
            {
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

/// Returns the tasks that write a node's copy, are about to, or are still stopping.
pub fn unfinished_writers<'t>(tables: &'t Tables, name: &str, node: &'t NodeId) -> Vec<&'t Task> {
    let unfinished = tables.tasks.on(node).filter(|task| !task.status.state.is_terminal());
    unfinished
        .filter(|task| local_volumes::written_by(task).any(|written| written == name))
        .collect()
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
