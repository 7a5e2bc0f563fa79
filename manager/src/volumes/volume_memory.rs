//! Pure: records on each node the local volumes that it has written last, because tasks and services are
//! deleted. A record ends with its volume or node.
//!
//! The node is recorded before the task is deleted. `simulation/volumes.rs` checks that a sole writer returns to it.

use std::collections::{BTreeMap, BTreeSet};

use swarmnet_model::cluster::volumes::{Consent, Hold, LeftCopy, LostVolume, SuspendedMark};
use swarmnet_model::limits::{NAME_ENTRY_BYTES, NAME_LIST_BYTES_MAX, VOLUME_RECORDS_MAX};
use swarmnet_model::rules::local_volumes::Affinity;
use swarmnet_model::rules::unnamed_data::{self, newest_copy};
use swarmnet_model::rules::volume_users::VolumeUsers;
use swarmnet_model::task::container::Mount;
use swarmnet_model::{
    Node, NodeId, Tables, Task, TaskState, TaskStatus, Timestamp, VolumeRecords,
    rules::local_volumes,
};

use crate::store::Change;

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
            let concerned =
                self.users.recorded_on(&name).chain(last.as_ref().map(|last_use| last_use.node));
            for node in concerned.filter_map(|id| tables.nodes.get(id)) {
                let present = edited.get(&node.id).unwrap_or(node);
                let wanted = last.as_ref().filter(|last_use| {
                    *last_use.node == node.id
                        && node.may_have_volume(&name)
                        && has_room(present, &name)
                });
                if wanted.map(|last_use| &last_use.at) == present.volume_uses.get(&name) {
                    continue;
                }
                let uses =
                    &mut edited.entry(&node.id).or_insert_with(|| Node::clone(node)).volume_uses;
                uses.remove(&name);
                uses.extend(wanted.map(|last_use| (name.clone(), last_use.at)));
                self.unwritten.insert(name.clone());
            }
        }
        edited.into_values().map(Change::update_node).collect()
    }
}

/// Records the volumes of tasks whose start a node reports while its engine is away, as after a power
/// cut. Such a node cannot list the volumes that these tasks have created.
pub(crate) fn of_late_reports(
    tables: &Tables,
    node: &NodeId,
    reports: &[Change],
) -> Option<Change> {
    let present = tables.nodes.get(node).filter(|node| !node.has_engine())?;
    let started = reports.iter().filter_map(|report| started_task(tables, node, report));
    let mut node = Node::clone(present);
    for task in started {
        for name in local_volumes::written_by(task) {
            if !node.has_volume(&name) && has_room(&node, &name) {
                node.volume_uses.insert(name, task.logical_time());
            }
        }
    }
    (node != **present).then(|| Change::update_node(node))
}

/// Returns the replicated task of which a report first shows that it has run.
fn started_task<'t>(tables: &'t Tables, node: &NodeId, report: &Change) -> Option<&'t Task> {
    let Change::ReportTask { id, status, .. } = report else { return None };
    let task = tables
        .tasks
        .get(id)
        .filter(|task| task.node_id.as_ref() == Some(node) && !task.has_run())?;
    tables.services.get(&task.service_id).filter(|service| !service.spec.mode.is_per_node())?;
    Task { status: (**status).clone(), ..Task::clone(task) }.has_run().then_some(&**task)
}

/// Makes `home` the node that has written these volumes last, at a time after all their tasks so far.
pub(crate) fn record_home(
    tables: &Tables,
    names: &BTreeSet<String>,
    home: &NodeId,
    at: Timestamp,
) -> Vec<Change> {
    let mut changes = Vec::new();
    for present in tables.nodes.values() {
        let mut node = Node::clone(present);
        node.volume_uses.retain(|name, _| !names.contains(name));
        node.volume_uses
            .extend(names.iter().filter(|_| node.id == *home).map(|name| (name.clone(), at)));
        if node != **present {
            changes.push(Change::update_node(node));
        }
    }
    changes
}

/// Ends a task whose copy is no longer current, so that it does not continue when its node reports.
pub(crate) fn orphan(task: &Task, reason: &str, now: Timestamp) -> Change {
    let status = Box::new(TaskStatus::new(now, TaskState::Orphaned, reason));
    Change::EndTask { id: task.id.clone(), status }
}

/// Updates the records before a node is removed; `heir` is the new node of the same host, if it has joined already.
pub(crate) fn note_removal(
    tables: &Tables,
    records: &mut VolumeRecords,
    node: &Node,
    heir: Option<&Node>,
) {
    let heir_with = |volume: &str| heir.filter(|heir| has_kept(node, heir, volume));
    let has_data = |volume: &&String| !local_volumes::was_left_empty(tables, node, volume);
    let hostname = node.hostname().to_owned();
    let hold = match heir {
        Some(_) => Hold::NodeReplaced { hostname },
        None => Hold::NodeRemoved { hostname },
    };
    let named =
        node.volume_uses.keys().filter(|volume| heir_with(volume).is_none()).filter(has_data);
    let unnamed = required_unnamed_data(tables, node);
    let unnamed = Vec::from_iter(
        unnamed.filter(|key| heir.is_none_or(|heir| heir.unnamed_data(key).is_none())),
    );
    for name in named.chain(unnamed.iter().copied()) {
        // The operator has released the tasks that wait, and one of them may have started by now.
        let is_given_up = |consent: &Consent| consent.volume == *name && consent.node == node.id;
        // The return of a removed host must not end an earlier hold, such as that of a restore.
        let is_held = heir.is_none() && records.held.contains_key(name);
        if !is_held && !records.consents.iter().any(is_given_up) {
            records.held.insert(name.clone(), hold.clone());
        }
    }
    let left: Vec<_> = records.left.extract_if(.., |copy| copy.node == node.id).collect();
    for copy in &left {
        if let Some(heir) = heir_with(&copy.volume) {
            records.note_left(LeftCopy { node: heir.id.clone(), ..copy.clone() });
        }
    }
    let written = node.volume_uses.keys().chain(left.iter().map(|copy| &copy.volume));
    for volume in written.filter(has_data).chain(unnamed) {
        match heir_with(volume).filter(|_| !unnamed_data::is_key(volume)) {
            Some(_) => {}
            // An earlier loss names the host with the original data.
            None if records.loss_of(volume).is_some() => {}
            None => records
                .lost
                .push(LostVolume { volume: volume.clone(), hostname: node.hostname().to_owned() }),
        }
    }
    for oldest in records.lost.drain(..records.lost.len().saturating_sub(VOLUME_RECORDS_MAX)) {
        records.held.remove(&oldest.volume);
    }

    // Without a mark, even for one pass of the scheduler, a waiting task would start on the outdated copy.
    for copy in &mut records.outdated {
        let Some(heir) = heir_with(&copy.volume) else { continue };
        for id in [&mut copy.node, &mut copy.successor].into_iter().filter(|id| **id == node.id) {
            id.clone_from(&heir.id);
        }
    }
    records.outdated.retain(|copy| copy.node != copy.successor);
    let hostname = |id| tables.nodes.get(id).map(|node| node.hostname().to_owned());
    let marks: Vec<_> = records
        .outdated
        .extract_if(.., |copy| copy.node == node.id || copy.successor == node.id)
        .collect();
    for copy in &marks {
        if let Some((hostname, successor_hostname)) =
            hostname(&copy.node).zip(hostname(&copy.successor))
        {
            records.suspended.push(SuspendedMark {
                volume: copy.volume.clone(),
                hostname,
                successor_hostname,
            });
        }
    }
    records.suspended.drain(..records.suspended.len().saturating_sub(VOLUME_RECORDS_MAX));
}

/// Returns the keys of the current copies on a node for which a task waits, or would wait if its service had one.
fn required_unnamed_data<'n>(tables: &Tables, node: &'n Node) -> impl Iterator<Item = &'n String> {
    node.unnamed_keys().filter(move |key| {
        let current = newest_copy(tables.nodes.values().map(AsRef::as_ref), key);
        let is_awaited = |task: &Task| {
            unnamed_data::keys(task).any(|own| own == **key)
                && unnamed_data::affinity(tables, task, key, false) == Affinity::Required
        };
        current.is_some_and(|copy| {
            copy.node.id == node.id
                && (copy.data.is_database || tables.tasks.on(&node.id).any(is_awaited))
        })
    })
}

/// False if the new node of a host lacks a volume, or has only created it again without the files.
pub(crate) fn has_kept(node: &Node, heir: &Node, volume: &str) -> bool {
    let is_emptied =
        node.has_data_in(volume) && heir.has_volume(volume) && !heir.has_data_in(volume);
    heir.may_have_volume(volume) && !is_emptied
}

/// Returns the records of a restored swarm, in which each volume waits until its node confirms it.
pub fn records_after_restore(tables: &Tables) -> VolumeRecords {
    let mut records = tables.volume_records().clone();
    // A consent was about the data as it was before the backup.
    records.consents.clear();
    // Any copy may have been used, and given up, since the backup.
    records.former_homes.iter_mut().for_each(|home| home.has_unique_data = true);
    for node in tables.nodes.values() {
        for volume in node.volume_uses.keys().filter(|volume| is_sole_volume(tables, volume)) {
            records
                .held
                .insert(volume.clone(), Hold::Restored { hostname: node.hostname().to_owned() });
        }
    }
    records
}

/// False if replicas have separate volumes of this name, and none of them is the original replica.
pub(crate) fn is_sole_volume(tables: &Tables, name: &str) -> bool {
    !tables.services.values().any(|service| {
        let is_shared = |mount: &Mount| {
            !mount.read_only && !local_volumes::is_exclusive(mount, service.spec.mode)
        };
        let mut shared = local_volumes::mounts(&service.spec.task.container)
            .filter(|mount| is_shared(mount))
            .peekable();
        // Only tasks tell which name a template stands for.
        let mut of_tasks = tables.tasks.of(&service.id).flat_map(local_volumes::of_task);
        shared.peek().is_some()
            && tables.volume_records().original_slot(&service.spec.name, name).is_none()
            && (shared.any(|mount| mount.source == name)
                || of_tasks.any(|(own, mount)| own == name && is_shared(mount)))
    })
}

fn has_room(node: &Node, name: &str) -> bool {
    let bytes =
        || node.volume_uses.keys().map(|known| known.len() + NAME_ENTRY_BYTES).sum::<usize>();
    node.volume_uses.contains_key(name) || bytes() + name.len() < RECORD_BYTES_MAX
}
