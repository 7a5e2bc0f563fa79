//! Pure: corrects outdated tables by the facts of a node that opens a session.
//!
//! Tables are outdated after `swarmnet restore`, which marks every node. They are also outdated after the manager's
//! machine has returned to a snapshot, and then only the nodes can tell. Nodes report in any order, so both ends of a
//! move give evidence:
//!
//! ```text
//!   the old node    was told to stop a writer that is live in the tables     the volume is held
//!   the new node    has run a later task of the writer's slot                its copy becomes current
//! ```
//!
//! An unknown task alone proves nothing, because the reaper deletes the tasks of a node that is away.

use std::collections::BTreeMap;
use std::time::Duration;

use swarmnet_model::cluster::volumes::Hold;
use swarmnet_model::limits::VOLUME_RECORDS_MAX;
use swarmnet_model::rules::local_volumes::{self, is_sole_writer};
use swarmnet_model::rules::volume_consent::belongs_to_another_service;
use swarmnet_model::volume_move::origin;
use swarmnet_model::{
    Node, NodeId, NodeReason, Role, Service, Tables, Task, TaskId, TaskState, Timestamp,
    VolumeRecords,
};
use swarmnet_proto::v1::VolumeWriter;

use crate::store::Change;
use crate::volumes::original_replicas::is_scaled_up;
use crate::volumes::volume_memory::{is_sole_volume, orphan};

const REPLACED: &str = "another node has had this task's volume since the backup";
const UNCONFIRMED: &str = "this task's volume may have moved since the backup";
/// Limit for the times that a node reports, about a century: new tasks need room for later logical times.
const CLOCK_ERROR_MAX: Duration = Duration::from_secs(100 * 365 * 24 * 3600);
/// Slot of the only replica of a new service.
const FIRST_SLOT: u64 = 1;

/// Volumes, each with the logical time of its newest writer.
type Writes = BTreeMap<String, Timestamp>;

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

/// Gives a node the volumes that it has written since the backup or snapshot. The sole writers of the old tables
/// end, and their slots follow.
pub fn volumes(
    tables: &Tables,
    id: &NodeId,
    writers: &[VolumeWriter],
    now: Timestamp,
) -> Vec<Change> {
    let Some(node) = tables.nodes.get(id) else { return Vec::new() };
    let writers = Vec::from_iter(
        writers.iter().take(VOLUME_RECORDS_MAX).filter(|writer| !is_added_replica(tables, writer)),
    );
    let mut records = tables.volume_records().clone();
    // A node that was down at the time of the restore confirms its volumes later.
    records
        .held
        .retain(|name, _| !(node.volume_uses.contains_key(name) && is_confirmed(name, &writers)));
    let mut gained = Writes::new();
    let mut renewed = Writes::new();
    let is_restored = node.status.reason == Some(NodeReason::Restored);
    for writer in &writers {
        let Some(at) = newer_write(tables, node, writer, now) else { continue };
        let name = &writer.volume;
        match if is_restored { Evidence::Moved } else { evidence(tables, node, writer) } {
            Evidence::None => {}
            Evidence::Stayed => note_write(&mut renewed, name, at),
            Evidence::Moved => note_write(&mut gained, name, at),
            Evidence::Diverged => records.doubt(name, id),
        }
    }
    if is_restored {
        for name in node.volumes().filter(|name| !gained.contains_key(*name)) {
            doubt_copy(tables, &mut records, node, name);
        }
    }
    let hold = || Hold::Restored { hostname: node.hostname().to_owned() };
    for name in gained.keys() {
        // A node that has reported earlier may have seemed to replace this copy.
        records.outdated.retain(|copy| copy.volume != *name || copy.node != *id);
        records.held.remove(name);
        // An added replica may create the volume again on the old node, which would then pass for the data.
        let is_unsure = !is_confirmed(name, &writers) || is_scaled_up(tables, name);
        if is_unsure && is_sole_volume(tables, name) {
            records.held.insert(name.clone(), hold());
        }
    }
    let mut changes = Vec::new();
    for task in tables.tasks.on(id).filter(|task| !task.status.state.is_terminal()) {
        let bound = local_volumes::bound_to(tables, task);
        let is_abandoned = |name: &&String| {
            !is_restored && !node.has_shared_volume(name) && was_stopped(task, name, &writers)
        };
        let abandoned = Vec::from_iter(bound.iter().filter(is_abandoned));
        records.held.extend(abandoned.iter().map(|name| (String::clone(name), hold())));
        // The tables may have a task that is about to start there.
        let is_held_back = task.status.state < TaskState::Running
            && bound.iter().any(|name| records.held.contains_key(name));
        // A stopped task must end at once. Otherwise it would be live in the node's next report, and lift the hold.
        if is_held_back || !abandoned.is_empty() {
            changes.push(orphan(task, UNCONFIRMED, now));
        }
    }
    if !gained.is_empty() {
        changes.extend(replace_copies(tables, &mut records, id, &gained, now));
    }
    renewed.extend(gained);
    if !renewed.is_empty() {
        changes.extend(record_writes(tables, id, &renewed));
    }
    changes.extend(Change::put_volume_records(tables, records));
    changes
}

fn note_write(writes: &mut Writes, name: &str, at: Timestamp) {
    let newest = writes.entry(name.to_owned()).or_insert(at);
    *newest = at.max(*newest);
}

/// Marks the other copies of the volumes that a node has gained as outdated, and ends their sole writers.
fn replace_copies(
    tables: &Tables,
    records: &mut VolumeRecords,
    id: &NodeId,
    gained: &Writes,
    now: Timestamp,
) -> Vec<Change> {
    // The new writer may have got its data by a move, or have started on an empty volume.
    for other in tables.nodes.values().filter(|other| other.id != *id) {
        for (name, at) in gained {
            if other.volume_uses.contains_key(name) && is_sole_volume(tables, name) {
                records.doubt(name, &other.id);
                records.outdate(name, [&other.id, id], *at);
            }
        }
    }
    let mut changes = Vec::new();
    for task in tables.tasks.values() {
        let Some(old) = task.node_id.as_ref().or(task.last_node()).filter(|old| *old != id) else {
            continue;
        };
        let names =
            Vec::from_iter(sole_volumes(tables, task).filter(|name| gained.contains_key(name)));
        names.iter().for_each(|name| records.outdate(name, [old, id], gained[name]));
        if !names.is_empty() && task.node_id.is_some() && !task.status.state.is_terminal() {
            changes.push(orphan(task, REPLACED, now));
        }
    }
    changes
}

/// Records a node as the last writer. Each volume gets its own time, because a later one would hide the writes of
/// a node that has yet to report.
fn record_writes(tables: &Tables, id: &NodeId, writes: &Writes) -> Vec<Change> {
    let mut changes = Vec::new();
    for present in tables.nodes.values() {
        let mut node = Node::clone(present);
        node.volume_uses.retain(|name, _| !writes.contains_key(name));
        if node.id == *id {
            node.volume_uses.extend(writes.clone());
        }
        if node != **present {
            changes.push(Change::update_node(node));
        }
    }
    changes
}

fn service_of<'t>(tables: &'t Tables, writer: &VolumeWriter) -> Option<&'t Service> {
    tables.kept_services().find(|service| service.spec.name == writer.service_name)
}

fn writes_volume(task: &Task, writer: &VolumeWriter) -> bool {
    local_volumes::written_by(task).any(|name| name == writer.volume)
}

/// Returns the listed tasks of the writer's service that write the same volume.
fn listed_writers<'t>(tables: &'t Tables, writer: &VolumeWriter) -> Vec<&'t Task> {
    let Some(service) = service_of(tables, writer) else { return Vec::new() };
    tables.tasks.of(&service.id).filter(|task| writes_volume(task, writer)).collect()
}

/// True for a replica that a scale-up has added, before or since the backup. Its copy proves nothing.
fn is_added_replica(tables: &Tables, writer: &VolumeWriter) -> bool {
    if let Some(task) = tables.tasks.get(&TaskId::from_text(&writer.task_id)) {
        return local_volumes::is_added_replica(tables, task, &writer.volume);
    }
    let original = tables.volume_records().original_slot(&writer.service_name, &writer.volume);
    let listed = listed_writers(tables, writer);
    match original {
        Some(slot) => writer.slot != slot,
        None if listed.is_empty() => writer.slot != FIRST_SLOT,
        None => listed.iter().all(|task| task.slot != writer.slot),
    }
}

/// Returns the time of a writer that the tables do not know, if it is later than every record of its volume.
fn newer_write(
    tables: &Tables,
    node: &Node,
    writer: &VolumeWriter,
    now: Timestamp,
) -> Option<Timestamp> {
    if tables.tasks.contains_key(&TaskId::from_text(&writer.task_id)) {
        return None;
    }
    let name = &writer.volume;
    let at = Timestamp(writer.created_at).min(now.plus(CLOCK_ERROR_MAX));
    let mut recorded = tables.nodes.values().filter_map(|other| other.volume_uses.get(name));
    // A daemon that starts before its engine cannot list its volumes, and will not report this writer again.
    let is_unlisted = !node.has_engine() && !node.has_shared_volume(name);
    let is_local = node.may_have_volume(name) || is_unlisted;
    (is_local && recorded.all(|known| *known < at)).then_some(at)
}

/// Meaning of a writer that is unknown, and later than the records.
enum Evidence {
    /// The task has not run, or its copy is separate from that of the sole writer.
    None,
    /// The volume is recorded on this node already.
    Stayed,
    /// The sole writer has gone on here, and the tables would send it to an old copy.
    Moved,
    /// The sole writer has gone on here, and later on another copy, too.
    Diverged,
}

/// Judges a newer writer when nobody has run `swarmnet restore`.
fn evidence(tables: &Tables, node: &Node, writer: &VolumeWriter) -> Evidence {
    let name = &writer.volume;
    if !writer.has_run {
        return Evidence::None;
    }
    if node.volume_uses.contains_key(name) {
        return Evidence::Stayed;
    }
    let mut slot = listed_writers(tables, writer);
    slot.retain(|task| task.slot == writer.slot);
    let Some(newest) = slot.iter().max_by_key(|task| task.logical_time()) else {
        return if was_scaled_to_zero(tables, writer) { Evidence::Moved } else { Evidence::None };
    };
    let records = tables.volume_records();
    let recorded = recorded_home(tables, name)
        .filter(|home| !belongs_to_another_service(tables, name, home, newest));
    let last = newest.last_node().or(recorded.map(|home| &home.id));
    let home = last.map(|last| records.successor(name, last).unwrap_or(last));
    let is_bound = local_volumes::bound_to(tables, newest).contains(name);
    if !is_bound || home.is_none_or(|home| *home == node.id) {
        return Evidence::None;
    }
    let has_run_later = |task: &&Task| task.has_run() && task.logical_time().0 > writer.created_at;
    if slot.iter().any(has_run_later) { Evidence::Diverged } else { Evidence::Moved }
}

fn recorded_home<'t>(tables: &'t Tables, name: &str) -> Option<&'t Node> {
    tables.nodes.values().find(|node| node.volume_uses.contains_key(name)).map(AsRef::as_ref)
}

/// True if no task has the writer's volume, and its service would return to the recorded copy.
fn was_scaled_to_zero(tables: &Tables, writer: &VolumeWriter) -> bool {
    let Some(service) = service_of(tables, writer) else { return false };
    let spec = &service.spec;
    let selector = spec.task.placement.selector();
    let is_bound = local_volumes::mounts(&spec.task.container)
        .any(|mount| local_volumes::is_bound(mount, spec, tables));
    is_bound
        && recorded_home(tables, &writer.volume).is_some_and(|home| selector.may_match(home))
        && !tables.tasks.values().any(|task| writes_volume(task, writer))
}

/// True if a task is live in the tables, although the managers have ended it or its successor on that node, and
/// have left no writer there. Tasks only move forward, so the tables have gone back.
fn was_stopped(task: &Task, name: &str, writers: &[&VolumeWriter]) -> bool {
    let is_successor = |writer: &VolumeWriter| {
        task.has_run()
            && writer.service_name == task.service_name
            && writer.created_at > task.logical_time().0
    };
    let mut reported = writers.iter().filter(|writer| writer.volume == name);
    task.is_live()
        && !is_confirmed(name, writers)
        && reported.any(|writer| writer.task_id == task.id.as_str() || is_successor(writer))
}

/// A copy is certainly current only if the lost managers have kept a writer on it until the end. Otherwise the
/// data may have moved to a node that does not report, or that the backup does not know.
fn is_confirmed(name: &str, writers: &[&VolumeWriter]) -> bool {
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
