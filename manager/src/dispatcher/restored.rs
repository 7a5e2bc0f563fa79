//! Pure: corrects tables from a backup by the facts of a node that opens a session.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use swarmnet_model::limits::VOLUME_RECORDS_MAX;
use swarmnet_model::rules::local_volumes::{self, is_sole_writer};
use swarmnet_model::{
    NodeId, NodeReason, Role, Tables, Task, TaskId, TaskState, TaskStatus, Timestamp,
};
use swarmnet_proto::v1::VolumeWriter;

use crate::store::Change;
use crate::volumes::volume_memory::record_home;

const REPLACED: &str = "another node has had this task's volume since the backup";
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
pub(crate) fn volumes(
    tables: &Tables,
    id: &NodeId,
    writers: &[VolumeWriter],
    now: Timestamp,
) -> Vec<Change> {
    let Some(node) =
        tables.nodes.get(id).filter(|it| it.status.reason == Some(NodeReason::Restored))
    else {
        return Vec::new();
    };
    let mut newer = BTreeMap::new();
    for writer in writers.iter().take(VOLUME_RECORDS_MAX) {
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
    let Some(at) = newer.values().max().copied() else { return Vec::new() };
    let (mut records, mut changes) = (tables.volume_records().clone(), Vec::new());
    for task in tables.tasks.values() {
        let Some(old) = task.node_id.as_ref().or(task.last_node()).filter(|old| *old != id) else {
            continue;
        };
        let names =
            Vec::from_iter(sole_volumes(tables, task).filter(|name| newer.contains_key(name)));
        names.iter().for_each(|name| records.outdate(name, [old, id], at));
        if !names.is_empty() && task.node_id.is_some() && !task.status.state.is_terminal() {
            let status = Box::new(TaskStatus::new(now, TaskState::Orphaned, REPLACED));
            changes.push(Change::EndTask { id: task.id.clone(), status });
        }
    }
    changes.extend(record_home(tables, &BTreeSet::from_iter(newer.into_keys()), id, at));
    changes.extend(Change::put_volume_records(tables, records));
    changes
}

fn sole_volumes<'t>(tables: &'t Tables, task: &'t Task) -> impl Iterator<Item = String> {
    let mode = tables.services.get(&task.service_id).map(|service| service.spec.mode);
    let volumes = local_volumes::of_task(task);
    volumes
        .filter(move |(_, mount)| mode.is_some_and(|mode| is_sole_writer(mount, mode)))
        .map(|(name, _)| name)
}
