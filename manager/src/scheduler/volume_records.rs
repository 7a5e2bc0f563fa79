//! Pure: holds the users of moving volumes back, and keeps the swarm's records about volumes true.
//!
//! The scheduler itself declares a move `Stopped`: its plans are written in order, so no earlier assignment can follow.

use swarmnet_model::cluster::volumes::{LostVolume, OutdatedCopy};
use swarmnet_model::limits::VOLUME_MOVE_LEASE;
use swarmnet_model::name::short_list;
use swarmnet_model::rules::local_volumes::{self, Affinity};
use swarmnet_model::rules::volume_users::VolumeUsers;
use swarmnet_model::{MovePhase, NodeReason, Tables, Task, Timestamp, VolumeMove};

use crate::plan::Plan;
use crate::store::Change;

/// Returns why a pending task gets no node for now; `is_restoring` as by [`awaits_restored_nodes`].
pub(super) fn wait(tables: &Tables, task: &Task, is_restoring: bool) -> Option<String> {
    if let Some(moved) = local_volumes::holding_move(tables, task) {
        return Some(format!("local volume {} is being moved", short_list(&moved.volumes)));
    }
    let spec = &tables.services.get(&task.service_id).filter(|_| is_restoring)?.spec;
    let mut volumes = local_volumes::of_task(task);
    let (name, _) = volumes
        .find(|(_, mount)| local_volumes::affinity(mount, spec, tables) == Affinity::Required)?;
    Some(format!("local volume {name} may be on a node that has not reported since the restore"))
}

/// True while a node may yet report that a volume has moved since the backup.
pub(super) fn awaits_restored_nodes(tables: &Tables) -> bool {
    tables.nodes.values().any(|node| node.status.reason == Some(NodeReason::Restored))
}

/// True if no task has the volumes of a move at either of its nodes.
pub(crate) fn is_move_idle(tables: &Tables, moved: &VolumeMove) -> bool {
    let mut there = [&moved.from, &moved.to].into_iter().flat_map(|node| tables.tasks.on(node));
    there.all(|task| {
        task.status.state.is_terminal()
            || local_volumes::of_task(task).all(|(name, _)| !moved.volumes.contains(&name))
    })
}

/// Ends expired moves, confirms stops, and removes the records that no longer hold.
pub(super) fn update(tables: &Tables, users: &VolumeUsers, now: Timestamp, plan: &mut Plan) {
    let mut records = tables.volume_records().clone();
    // After the clock was set back, the lease counts from now.
    for moved in &mut records.moves {
        moved.renewed_at = moved.renewed_at.min(now);
    }
    records.moves.retain(|record| now < record.renewed_at.plus(VOLUME_MOVE_LEASE));
    for moved in &mut records.moves {
        plan.wake_by(moved.renewed_at.plus(VOLUME_MOVE_LEASE));
        if moved.phase == MovePhase::Stopping && is_move_idle(tables, moved) {
            moved.phase = MovePhase::Stopped;
        }
    }
    records.outdated.retain(|copy| is_still_outdated(tables, users, copy));
    records.lost.retain(|lost| !is_back(tables, users, lost));
    plan.changes.extend(Change::put_volume_records(tables, records));
}

/// False once the copy or its successor's node is gone, or the user has sent a writer to the copy.
fn is_still_outdated(tables: &Tables, users: &VolumeUsers, copy: &OutdatedCopy) -> bool {
    tables.nodes.get(&copy.node).is_some_and(|node| node.may_have_volume(&copy.volume))
        && tables.nodes.contains_key(&copy.successor)
        && !users.has_writer_since(&copy.volume, &copy.node, copy.since)
}

/// True if the removed host has joined again with its data, before a task has got another copy.
fn is_back(tables: &Tables, users: &VolumeUsers, lost: &LostVolume) -> bool {
    let LostVolume { volume, hostname } = lost;
    let is_elsewhere =
        users.last_use(volume).is_some_and(|last| tables.nodes.contains_key(last.node));
    !is_elsewhere
        && users.created_on(volume).is_none()
        && tables.nodes.values().any(|node| node.hostname() == hostname && node.has_data_in(volume))
}
