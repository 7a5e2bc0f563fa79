//! Pure: holds the users of moving volumes back, and keeps the swarm's records about volumes true.
//!
//! The scheduler itself declares a move `Stopped`: its plans are written in order, so no earlier assignment can follow.

use std::collections::BTreeSet;

use swarmnet_model::cluster::volumes::{
    Consent, Hold, LeftCopy, LostVolume, OutdatedCopy, SuspendedMark,
};
use swarmnet_model::limits::VOLUME_MOVE_LEASE;
use swarmnet_model::name::short_list;
use swarmnet_model::rules::local_volumes;
use swarmnet_model::rules::unnamed_data::{self, title};
use swarmnet_model::rules::volume_consent;
use swarmnet_model::rules::volume_users::VolumeUsers;
use swarmnet_model::{
    MovePhase, Node, NodeReason, Tables, Task, Timestamp, VolumeMove, VolumeRecords,
};

use crate::plan::Plan;
use crate::store::Change;
use crate::volumes::original_replicas;
use crate::volumes::volume_memory::record_home;

/// Returns why a pending task gets no node for now; `is_restoring` as by [`awaits_restored_nodes`].
pub(super) fn wait(tables: &Tables, task: &Task, is_restoring: bool) -> Option<String> {
    if let Some(moved) = local_volumes::holding_move(tables, task) {
        let work = if moved.is_lock() { "exported or imported" } else { "moved" };
        return Some(format!("local volume {} is being {work}", short_list(&moved.volumes)));
    }
    if let Some((name, hold)) = volume_consent::holds(tables, task).first() {
        let (hostname, event) = match hold {
            Hold::NodeRemoved { hostname } => (hostname, "which has been removed"),
            Hold::NodeReplaced { hostname } => (hostname, "which has joined again without it"),
            Hold::Restored { hostname } => {
                (hostname, "but may have moved since the restored backup")
            }
        };
        return Some(format!("local {} was on {hostname}, {event}", title(name)));
    }
    if !is_restoring {
        return None;
    }
    let name = local_volumes::awaited_by(tables, task).into_iter().next()?;
    Some(format!("local {} may be on a node that has not reported to the leader yet", title(&name)))
}

/// True while a node may yet report that a volume has moved since a backup or a snapshot. A new leader cannot tell
/// whether its tables are from a snapshot, so it waits for the workers. It does not wait for the leader that has failed.
pub(super) fn awaits_restored_nodes(tables: &Tables) -> bool {
    tables.nodes.values().any(|node| {
        node.status.reason == Some(NodeReason::Restored)
            || node.status.reason == Some(NodeReason::Awaited) && node.manager.is_none()
    })
}

/// True if no task has the volumes of a move at either of its nodes.
pub(crate) fn is_move_idle(tables: &Tables, moved: &VolumeMove) -> bool {
    let mut there = [&moved.from, &moved.to].into_iter().flat_map(|node| tables.tasks.on(node));
    there.all(|task| {
        task.status.state.is_terminal()
            || local_volumes::of_task(task).all(|(name, _)| !moved.volumes.contains(&name))
    })
}

/// Ends expired moves, confirms stops, removes the records that no longer hold, and notes the outdated copies that the
/// assignments of the plan use again.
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
    update_former_homes(tables, users, &mut records);
    records.consents.retain(|consent| is_still_given(tables, consent));
    records.outdated.retain(|copy| is_still_outdated(tables, users, copy));
    records.left.retain(|copy| is_still_left(tables, users, copy));
    original_replicas::update(tables, users, &mut records);
    let mut changes = Vec::new();
    // One volume at a time, because each changes the record of its node as a whole.
    if let Some((lost, node)) =
        records.lost.iter().find_map(|lost| Some((lost.clone(), rejoined(tables, users, lost)?)))
    {
        records.lost.retain(|other| *other != lost);
        records.held.remove(&lost.volume);
        changes = record_home(tables, &[lost.volume].into(), &node.id, tables.logical_time(now));
    }
    update_holds(tables, users, &mut records);
    for mark in std::mem::take(&mut records.suspended) {
        resume_mark(tables, users, mark, &mut records, now);
    }
    for change in &plan.changes {
        if let Change::AssignTask { id, node_id, .. } = change {
            keep_reused_copies(tables, &tables.tasks[id], &tables.nodes[node_id], &mut records);
        }
    }
    // The records come before the assignments, so that no task writes a copy that a prune may remove.
    changes.extend(Change::put_volume_records(tables, records));
    plan.changes.splice(..0, changes);
}

/// Remembers the hosts of outdated copies for as long as the volume exists anywhere.
fn update_former_homes(tables: &Tables, users: &VolumeUsers, records: &mut VolumeRecords) {
    let before = tables.volume_records();
    let known: BTreeSet<_> =
        before.former_homes.iter().map(|home| (&home.volume, home.hostname.as_str())).collect();
    for copy in &before.outdated {
        let Some(node) = tables.nodes.get(&copy.node) else { continue };
        // A move records its source itself, so nothing has copied the data of an unknown host.
        let is_unknown = !known.contains(&(&copy.volume, node.hostname()));
        if is_unknown || users.has_added_replica(&copy.volume, &node.id) {
            records.keep_copies(&copy.volume, node.hostname());
        }
    }
    records.former_homes.retain(|home| {
        before.is_in_doubt(&home.volume)
            || tables.nodes.values().any(|node| node.may_have_volume(&home.volume))
    });
}

/// Protects from every prune the outdated copies to which an added replica is about to write.
fn keep_reused_copies(tables: &Tables, task: &Task, node: &Node, records: &mut VolumeRecords) {
    for name in local_volumes::written_by(task) {
        if local_volumes::is_added_replica(tables, task, &name)
            && records.successor(&name, &node.id).is_some()
        {
            records.keep_copies(&name, node.hostname());
        }
    }
}

fn is_still_given(tables: &Tables, consent: &Consent) -> bool {
    let service = tables.services.get(&consent.service);
    let Some((service, node)) = service.zip(tables.nodes.get(&consent.node)) else { return false };
    let is_yet_to_start = |task: &Task| {
        !task.desired_state.is_terminal()
            && !task.has_run()
            && (local_volumes::of_task(task).any(|(name, _)| name == consent.volume)
                || unnamed_data::keys(task).any(|key| key == consent.volume))
    };
    let is_excluded = !service.spec.task.placement.selector().may_match(node);
    consent.is_loss_accepted && (is_excluded || tables.tasks.of(&service.id).any(is_yet_to_start))
}

/// False once the copy or its successor is gone, or the user has sent a writer to the copy.
fn is_still_outdated(tables: &Tables, users: &VolumeUsers, copy: &OutdatedCopy) -> bool {
    tables.nodes.get(&copy.node).is_some_and(|node| node.may_have_volume(&copy.volume))
        && tables.nodes.get(&copy.successor).is_some_and(|node| node.may_have_volume(&copy.volume))
        && !users.has_writer_since(&copy.volume, &copy.node, copy.since)
}

/// Returns the removed host if it has joined again with its data, before a task has got another copy.
fn rejoined<'t>(tables: &'t Tables, users: &VolumeUsers, lost: &LostVolume) -> Option<&'t Node> {
    let LostVolume { volume, hostname } = lost;
    let is_elsewhere =
        users.last_use(volume).is_some_and(|last| tables.nodes.contains_key(last.node));
    // On a host that has joined without the volume, new files may be half of a copy.
    let hold = tables.volume_records().held.get(volume);
    let is_held = hold.is_some_and(|hold| !matches!(hold, Hold::NodeRemoved { .. }));
    if is_elsewhere || is_held || users.created_on(volume).is_some() {
        return None;
    }
    host_with_data(tables, hostname, volume)
}

/// Follows the removed hosts that join again: their unnamed data is current once more, and a volume that they lack
/// stays held, whatever appears there later. A hold also ends if a label has let the writer start elsewhere.
fn update_holds(tables: &Tables, users: &VolumeUsers, records: &mut VolumeRecords) {
    for (name, hold) in &tables.volume_records().held {
        let Hold::NodeRemoved { hostname } = hold else { continue };
        let hosts = tables.nodes.values().filter(|node| node.hostname() == hostname);
        let hosts: Vec<_> = hosts.filter(|node| node.has_engine()).collect();
        if hosts.iter().any(|node| node.unnamed_data(name).is_some()) {
            records.accept(name);
        } else if has_moved_on(tables, users, name) {
            records.held.remove(name);
        } else if !hosts.is_empty() && hosts.iter().all(|node| !node.has_data_in(name)) {
            records.held.insert(name.clone(), Hold::NodeReplaced { hostname: hostname.clone() });
        }
    }
}

/// True if a task that a hold would keep from starting runs on one of the remaining nodes.
fn has_moved_on(tables: &Tables, users: &VolumeUsers, name: &str) -> bool {
    let holders = tables.nodes.values().filter(|node| node.unnamed_data(name).is_some());
    let mut tasks =
        users.writers_of(name).chain(holders.flat_map(|node| tables.tasks.on(&node.id)));
    tasks.any(|task| {
        task.is_running()
            && tables.node_of(task).is_some()
            && volume_consent::holds(tables, task).iter().any(|(held, _)| *held == name)
    })
}

fn host_with_data<'t>(tables: &'t Tables, hostname: &str, volume: &str) -> Option<&'t Node> {
    let mut nodes = tables.nodes.values().map(AsRef::as_ref);
    nodes.find(|node| node.hostname() == hostname && node.has_data_in(volume))
}

/// Marks the copy of a host that has rejoined as outdated again. The mark stays suspended until both hosts are nodes.
fn resume_mark(
    tables: &Tables,
    users: &VolumeUsers,
    mark: SuspendedMark,
    records: &mut VolumeRecords,
    now: Timestamp,
) {
    let volume = &mark.volume;
    let old = host_with_data(tables, &mark.hostname, volume);
    let current = users.current(volume, None);
    if old.zip(current).is_some_and(|(old, current)| old.id == current.id) {
        return;
    }
    let is_used = |node: &Node| {
        users
            .writers_of(volume)
            .any(|task| task.is_live() && task.node_id.as_ref() == Some(&node.id))
    };
    let successor = host_with_data(tables, &mark.successor_hostname, volume);
    match old.zip(successor.and_then(|node| users.current(volume, Some(&node.id)))) {
        Some((old, new)) if old.id != new.id && !is_used(old) && !records.is_in_doubt(volume) => {
            records.outdate(volume, [&old.id, &new.id], tables.logical_time(now))
        }
        _ => records.suspended.push(mark),
    }
}

/// False once the writer has returned to the copy, or the copy has been brought over.
fn is_still_left(tables: &Tables, users: &VolumeUsers, copy: &LeftCopy) -> bool {
    let is_current = users.current(&copy.volume, None).is_some_and(|node| node.id == copy.node);
    let is_elsewhere = users
        .writers_of(&copy.volume)
        .any(|task| task.is_live() && task.node_id.as_ref() != Some(&copy.node));
    let may_be_better = if copy.is_from_restore {
        tables.nodes.get(&copy.node).is_some_and(|node| node.may_have_volume(&copy.volume))
    } else {
        tables.volume_records().successor(&copy.volume, &copy.node).is_none()
    };
    (is_elsewhere || !is_current) && may_be_better
}
