//! Pure: corrects tables from a backup by the facts of a node that opens a session.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use swarmnet_model::cluster::volumes::Hold;
use swarmnet_model::limits::VOLUME_RECORDS_MAX;
use swarmnet_model::rules::local_volumes::{self, is_sole_writer};
use swarmnet_model::volume_move::origin;
use swarmnet_model::{
    Node, NodeId, NodeReason, Role, Tables, Task, TaskId, TaskState, Timestamp, VolumeRecords,
};
use swarmnet_proto::v1::VolumeWriter;

use crate::store::Change;
use crate::volumes::original_replicas::is_scaled_up;
use crate::volumes::volume_memory::{is_sole_volume, orphan, record_home};

const REPLACED: &str = "another node has had this task's volume since the backup";
const UNCONFIRMED: &str = "this task's volume may have moved since the backup";
/// Limit for the times that a node reports, about a century: new tasks need room for later logical times.
const CLOCK_ERROR_MAX: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// Records a demotion that has happened since the backup. The node has no reason to ask for a certificate.
pub(super) fn role(tables: &Tables, id: &NodeId, certified: Role) -> Option<Change> {
    let node = tables.nodes.get(id)?;
    let is_demoted =
        (node.role, node.next_role(), certified) == (Role::Manager, Role::Worker, Role::Worker);
    is_demoted.then(|| Change::SetNodeIdentity {
        id: id.clone(),
        role: certified,
        keys: node.keys.clone(),
    })
}

/// Gives a node the volumes that it has written since the backup. The sole writers of the backup end, and their
/// slots follow.
pub fn volumes(
    tables: &Tables,
    id: &NodeId,
    writers: &[VolumeWriter],
    now: Timestamp,
) -> Vec<Change> {
    let Some(node) = tables.nodes.get(id) else { return Vec::new() };
    let writers = &without_added_replicas(tables, writers);
    let mut records = tables.volume_records().clone();
    // A node that was down at the time of the restore confirms its volumes later.
    records
        .held
        .retain(|name, _| !(node.volume_uses.contains_key(name) && is_confirmed(name, writers)));
    if node.status.reason != Some(NodeReason::Restored) {
        return Vec::from_iter(Change::put_volume_records(tables, records));
    }
    let newer = newer_writes(tables, node, writers, now);
    for name in node.volumes().filter(|name| !newer.contains_key(*name)) {
        doubt_copy(tables, &mut records, node, name);
    }
    let mut changes = Vec::new();
    for name in newer.keys() {
        // A node that has reported earlier may have seemed to replace this copy.
        records.outdated.retain(|copy| copy.volume != *name || copy.node != *id);
        records.held.remove(name);
        if !is_confirmed(name, writers) && is_sole_volume(tables, name) {
            records
                .held
                .insert(name.clone(), Hold::Restored { hostname: node.hostname().to_owned() });
        }
    }
    // The backup may have a task that is about to start there.
    for task in tables.tasks.on(id).filter(|task| task.status.state < TaskState::Running) {
        if local_volumes::bound_to(tables, task).iter().any(|name| records.held.contains_key(name))
        {
            changes.push(orphan(task, UNCONFIRMED, now));
        }
    }
    let Some(at) = newer.values().max().copied() else {
        changes.extend(Change::put_volume_records(tables, records));
        return changes;
    };
    // The new writer may have got its data by a move, or have started on an empty volume.
    for other in tables.nodes.values().filter(|other| other.id != *id) {
        for name in newer
            .keys()
            .filter(|name| other.volume_uses.contains_key(*name) && is_sole_volume(tables, name))
        {
            records.doubt(name, &other.id);
            records.outdate(name, [&other.id, id], at);
        }
    }
    for task in tables.tasks.values() {
        let Some(old) = task.node_id.as_ref().or(task.last_node()).filter(|old| *old != id) else {
            continue;
        };
        let names =
            Vec::from_iter(sole_volumes(tables, task).filter(|name| newer.contains_key(name)));
        names.iter().for_each(|name| records.outdate(name, [old, id], at));
        if !names.is_empty() && task.node_id.is_some() && !task.status.state.is_terminal() {
            changes.push(orphan(task, REPLACED, now));
        }
    }
    changes.extend(record_home(tables, &BTreeSet::from_iter(newer.into_keys()), id, at));
    changes.extend(Change::put_volume_records(tables, records));
    changes
}

/// Removes the writers that may be added replicas, whose copies prove nothing. A node does not report slots, so
/// this includes every task of a scaled-up volume that the backup does not know.
fn without_added_replicas(tables: &Tables, writers: &[VolumeWriter]) -> Vec<VolumeWriter> {
    let counts = |writer: &&VolumeWriter| {
        tables.tasks.get(&TaskId::from_text(&writer.task_id)).map_or_else(
            || !is_scaled_up(tables, &writer.volume),
            |task| !local_volumes::is_added_replica(tables, task, &writer.volume),
        )
    };
    writers.iter().take(VOLUME_RECORDS_MAX).filter(counts).cloned().collect()
}

/// Returns the volumes that tasks from after the backup have written on a node, with the time of the newest.
fn newer_writes(
    tables: &Tables,
    node: &Node,
    writers: &[VolumeWriter],
    now: Timestamp,
) -> BTreeMap<String, Timestamp> {
    let mut newer = BTreeMap::new();
    for writer in writers {
        let name = &writer.volume;
        let at = Timestamp(writer.created_at).min(now.plus(CLOCK_ERROR_MAX));
        let is_newest = tables
            .nodes
            .values()
            .all(|other| other.volume_uses.get(name).is_none_or(|known| *known < at));
        if is_newest
            && node.may_have_volume(name)
            && !tables.tasks.contains_key(&TaskId::from_text(&writer.task_id))
        {
            newer.entry(name.clone()).and_modify(|known| *known = at.max(*known)).or_insert(at);
        }
    }
    newer
}

/// A copy is certainly current only if the lost managers have kept a writer on it until the end. Otherwise the
/// data may have moved to a node that does not report, or that the backup does not know.
fn is_confirmed(name: &str, writers: &[VolumeWriter]) -> bool {
    writers.iter().any(|writer| writer.volume == name && writer.is_live)
}

/// Notes a copy that may have moved to the node since the backup, while no task ran that could prove this.
fn doubt_copy(tables: &Tables, records: &mut VolumeRecords, node: &Node, name: &str) {
    let is_elsewhere = tables
        .nodes
        .values()
        .any(|other| other.id != node.id && other.volume_uses.contains_key(name));
    let is_used = || {
        tables
            .tasks
            .on(&node.id)
            .any(|task| task.is_live() && local_volumes::of_task(task).any(|(own, _)| own == name))
    };
    // A move onto an outdated copy sets that copy aside.
    let may_be_renewed = || node.volumes().filter_map(origin).any(|(volume, _)| volume == name);
    if is_elsewhere
        && is_sole_volume(tables, name)
        && node.has_data_in(name)
        && !is_used()
        && (records.successor(name, &node.id).is_none() || may_be_renewed())
    {
        records.doubt(name, &node.id);
    }
}

fn sole_volumes<'t>(tables: &'t Tables, task: &'t Task) -> impl Iterator<Item = String> {
    let mode = tables.services.get(&task.service_id).map(|service| service.spec.mode);
    let volumes = local_volumes::of_task(task);
    volumes
        .filter(move |(_, mount)| mode.is_some_and(|mode| is_sole_writer(mount, mode)))
        .map(|(name, _)| name)
}
