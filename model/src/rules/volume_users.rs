//! Pure: finds the current copy of a local volume, from the listed tasks and the nodes' records.
//!
//! Tasks of global services do not count: they have a volume on each node. Neither do the replicas that a scale-up
//! has added to a sole writer.
//!
//! Only `VolumeUsers::current` decides which copy is current, so that no advice to the user deletes the newest data.
//! `manager/src/orchestrator/tests/maintenance.rs` checks this.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::unnamed_data::{self, UnnamedClaim, newest_copy};
use crate::cluster::volumes::Hold;
use crate::difference::{MapDifference, differences};
use crate::{Node, NodeId, Tables, Task, TaskId, TaskState, Timestamp, rules::local_volumes};

/// Tasks and records of each volume, kept from snapshot to snapshot.
#[derive(Default)]
pub struct VolumeUsers {
    tables: Tables,
    /// Placed tasks with write access.
    writers: BTreeMap<String, BTreeMap<TaskId, Arc<Task>>>,
    /// Entries of `Node::volume_uses`.
    records: BTreeMap<String, BTreeMap<NodeId, Timestamp>>,
    /// Nodes with unnamed data, by its key.
    unnamed: BTreeMap<String, BTreeMap<NodeId, Arc<Node>>>,
}

/// Node that has written a volume last, with the time that its record should have.
pub struct LastUse<'u> {
    pub node: &'u NodeId,
    pub at: Timestamp,
}

impl VolumeUsers {
    pub fn of(tables: &Tables) -> Self {
        let mut users = Self::default();
        users.follow(tables);
        users
    }

    /// Returns the node with the current copy. The scheduler, the status and all commands decide by this.
    ///
    /// Replicas may have separate volumes of one name, so a slot that has run passes its last node. Without one, the
    /// node that has written the volume last counts. An outdated copy stands for the copy that has replaced it.
    pub fn current(&self, name: &str, last_node: Option<&NodeId>) -> Option<&Node> {
        let last = last_node.or_else(|| Some(self.last_use(name)?.node))?;
        let current = self.tables.volume_records().successor(name, last).unwrap_or(last);
        self.tables.nodes.get(current).map(AsRef::as_ref).filter(|node| node.may_have_volume(name))
    }

    /// Returns the node with the copy that a task has, or that its successor would get.
    pub fn copy_of(&self, name: &str, task: &Task) -> Option<&Node> {
        match task.node_id.as_ref().filter(|_| task.is_live()) {
            Some(own) => self.tables.nodes.get(own).map(AsRef::as_ref),
            None => self.current(name, task.last_node()),
        }
    }

    /// Returns the ties of a task to anonymous volumes and directories.
    pub fn unnamed_claims(&self, task: &Task) -> Vec<UnnamedClaim<'_>> {
        let current =
            |key: &str| newest_copy(self.unnamed.get(key)?.values().map(AsRef::as_ref), key);
        unnamed_data::claims(&self.tables, task, current)
    }

    /// Updates to a newer snapshot; returns the volumes whose last use may differ now.
    pub fn follow(&mut self, tables: &Tables) -> BTreeSet<String> {
        let before = std::mem::replace(&mut self.tables, tables.clone());
        let mut changed = BTreeSet::new();
        for MapDifference { key, old, new } in differences(&before.tasks, &tables.tasks) {
            let Some(task) = new.or(old).filter(|task| task.node_id.is_some()) else { continue };
            for name in local_volumes::written_by(task) {
                let service = tables.services.get(&task.service_id);
                let counts = service.is_some_and(|service| !service.spec.mode.is_per_node());
                put(&mut self.writers, &name, key, new.filter(|_| counts).cloned());
                changed.insert(name);
            }
        }
        for MapDifference { key, old, new } in differences(&before.nodes, &tables.nodes) {
            for name in old.into_iter().chain(new).flat_map(|node| node.volume_uses.keys()) {
                put(
                    &mut self.records,
                    name,
                    key,
                    new.and_then(|node| node.volume_uses.get(name)).copied(),
                );
                changed.insert(name.clone());
            }
            for name in old.into_iter().chain(new).flat_map(|node| node.unnamed_keys()) {
                let holder = new.filter(|node| node.unnamed_data(name).is_some());
                put(&mut self.unnamed, name, key, holder.cloned());
            }
            let described = new.and_then(|node| node.description.as_ref());
            changed.extend(
                described
                    .into_iter()
                    .flat_map(|description| description.volumes.local.iter().cloned()),
            );
        }
        let originals = [&before, tables].map(|tables| &tables.volume_records().original_replicas);
        if originals[0] != originals[1] {
            let originals = originals.into_iter().flat_map(BTreeMap::values);
            changed.extend(originals.flat_map(|original| original.volumes.iter().cloned()));
        }
        changed
    }

    /// Returns the nodes with a record of the volume.
    pub fn recorded_on(&self, name: &str) -> impl Iterator<Item = &NodeId> {
        self.records.get(name).into_iter().flat_map(BTreeMap::keys)
    }

    /// Returns a node that is about to create the volume for a task.
    pub fn created_on(&self, name: &str) -> Option<&NodeId> {
        let starts = |task: &&Task| task.is_live() && task.status.state < TaskState::Running;
        self.writers_of(name).find(starts)?.node_id.as_ref()
    }

    /// Returns the last use. A running task counts first, then an ended task that is newer than the
    /// record, then the record. While replicas run on several nodes, the record stays where it is.
    pub fn last_use(&self, name: &str) -> Option<LastUse<'_>> {
        let record = self.records.get(name).into_iter().flatten().max_by_key(|(_, at)| **at);
        let recorded = record.map(|(node, _)| node);
        let recorded_at = record.map_or(Timestamp::UNSET, |(_, at)| *at);
        let started = || self.writers_of(name).filter(|task| task.has_run());
        // The record has gone with a removed node, and the ended tasks of other nodes are older than it was.
        let hold = self.tables.volume_records().held.get(name);
        let has_lost_record = matches!(hold, Some(Hold::NodeRemoved { .. }));
        let newer =
            || started().filter(|task| !has_lost_record && task.logical_time() > recorded_at);
        let running = started().filter(|task| task.is_live() && !self.tables.is_lost(task));
        let running =
            running.max_by_key(|task| (task.node_id.as_ref() == recorded, task.logical_time()));
        let newest = newer().max_by_key(|task| task.logical_time());
        let Some(last) = running.or(newest) else {
            return recorded.map(|node| LastUse { node, at: recorded_at });
        };
        let node = last.node_id.as_ref()?;
        // An ended task of another service may stay listed for longer than `last`.
        let would_overrule = |task: &Task| {
            !task.is_live() && task.node_id != last.node_id && task.service_id != last.service_id
        };
        let stays = recorded == Some(node) && !newer().any(would_overrule);
        let later =
            newest.map_or(Timestamp(recorded_at.0.saturating_add(1)), |task| task.logical_time());
        Some(LastUse { node, at: if stays { recorded_at } else { later } })
    }

    /// True if a task that is live, or was created after `since`, has written the volume on this node.
    pub fn has_writer_since(&self, name: &str, node: &NodeId, since: Timestamp) -> bool {
        let mut there = self.writers_of(name).filter(|task| task.node_id.as_ref() == Some(node));
        there.any(|task| task.has_run() && (task.is_live() || task.logical_time() > since))
    }

    /// Returns the placed tasks with write access, including ended ones, but without added replicas.
    pub fn writers_of(&self, name: &str) -> impl Iterator<Item = &Task> {
        let writers = self.all_writers_of(name);
        writers.filter(move |task| !local_volumes::is_added_replica(&self.tables, task, name))
    }

    /// True if an added replica has been given the copy on this node.
    pub fn has_added_replica(&self, name: &str, node: &NodeId) -> bool {
        let mut there =
            self.all_writers_of(name).filter(|task| task.node_id.as_ref() == Some(node));
        there.any(|task| local_volumes::is_added_replica(&self.tables, task, name))
    }

    /// True if an added replica has been given the copy on this node although that copy was already outdated.
    pub fn is_taken_over(&self, name: &str, node: &NodeId) -> bool {
        let mut outdated = self.tables.volume_records().outdated.iter();
        let Some(copy) = outdated.find(|copy| copy.volume == name && copy.node == *node) else {
            return false;
        };
        self.all_writers_of(name).any(|task| {
            task.node_id.as_ref() == Some(node)
                && task.logical_time() > copy.since
                && local_volumes::is_added_replica(&self.tables, task, name)
        })
    }

    fn all_writers_of(&self, name: &str) -> impl Iterator<Item = &Task> {
        self.writers.get(name).into_iter().flat_map(BTreeMap::values).map(AsRef::as_ref)
    }
}

/// Sets or removes an entry of a volume, and leaves no empty map.
fn put<K: Ord + Clone, V>(
    all: &mut BTreeMap<String, BTreeMap<K, V>>,
    name: &str,
    key: &K,
    value: Option<V>,
) {
    let entries = all.entry(name.to_owned()).or_default();
    match value {
        Some(value) => entries.insert(key.clone(), value),
        None => entries.remove(key),
    };
    if entries.is_empty() {
        all.remove(name);
    }
}
