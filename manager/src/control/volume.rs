//! Pure: the calls of `swarmnet volume`. The manager that copies may die at any step: only `Commit` changes
//! where tasks go, and it needs a move that has held their users back without a gap.

use std::collections::{BTreeMap, BTreeSet};

use swarmnet_model::labels::STICKY_VOLUMES;
use swarmnet_model::limits::{VOLUME_MOVES_MAX, VOLUME_RECORDS_MAX};
use swarmnet_model::rules::local_volumes::{self, Affinity};
use swarmnet_model::rules::service_volumes::{ServiceVolumes, VolumeUser};
use swarmnet_model::{
    CallError, Code, Feature, IdSource, MoveId, MovePhase, Node, NodeId, NodeState, Reply, Tables,
    Task, Timestamp, VolumeCall, VolumeMove, VolumeRecords,
};

use super::decision::CallDecision;
use crate::orchestrator::new_task;
use crate::scheduler::{Scheduler, is_move_idle};
use crate::store::Change;
use crate::volumes::volume_memory::record_home;

pub(super) fn decide(
    tables: &Tables,
    call: &VolumeCall,
    now: Timestamp,
    ids: &mut dyn IdSource,
) -> Result<CallDecision, CallError> {
    let mut records = tables.volume_records().clone();
    let mut changes = Vec::new();
    let mut reply = Reply::Done;
    match call {
        VolumeCall::Begin { volume, from, to } => {
            let volumes = volumes_to_move(tables, volume, from)?;
            let id = MoveId::generate(ids);
            let from = from.clone();
            let to = to.clone();
            reply = Reply::Created(id.to_string());
            let begun =
                VolumeMove { id, volumes, from, to, phase: MovePhase::Copying, renewed_at: now };
            check(tables, &begun)?;
            records.moves.push(begun);
        }
        VolumeCall::Renew(id) => find(&mut records, id)?.renewed_at = now,
        VolumeCall::Stop(id) => {
            let stopped = find(&mut records, id)?;
            check(tables, stopped)?;
            if stopped.phase == MovePhase::Copying {
                stopped.phase = MovePhase::Stopping;
                stopped.renewed_at = now;
            }
            changes = keep_source_home(tables, stopped, now);
        }
        VolumeCall::Commit(id) => changes = commit(tables, &mut records, id, now)?,
        VolumeCall::Abort(id) => records.moves.retain(|record| record.id != *id),
        VolumeCall::AcceptLoss { volume } => {
            records.loss_of(volume).ok_or_else(|| CallError::not_found("lost volume", volume))?;
            records.lost.retain(|lost| lost.volume != *volume);
        }
    }
    changes.extend(Change::put_volume_records(tables, records));
    Ok(CallDecision { changes, reply })
}

fn refused(message: String) -> CallError {
    CallError::manager(Code::FailedPrecondition, message)
}

fn find<'r>(records: &'r mut VolumeRecords, id: &MoveId) -> Result<&'r mut VolumeMove, CallError> {
    let found = records.moves.iter_mut().find(|record| record.id == *id);
    found.ok_or_else(|| {
        refused(
            "the move has expired, because its manager has not reached the leader in time"
                .to_owned(),
        )
    })
}

fn ready_node<'t>(tables: &'t Tables, id: &NodeId) -> Result<&'t Node, CallError> {
    let node = tables.nodes.get(id).ok_or_else(|| CallError::not_found("node", id.as_str()))?;
    let is_ready = node.status.state == NodeState::Ready && node.has_engine();
    is_ready
        .then_some(&**node)
        .ok_or_else(|| refused(format!("{} or its Docker Engine does not answer", node.hostname())))
}

fn volumes_to_move(
    tables: &Tables,
    volume: &str,
    from: &NodeId,
) -> Result<BTreeSet<String>, CallError> {
    tables.require(Feature::VolumeMoves)?;
    let all = ServiceVolumes::of(tables);
    let source = ready_node(tables, from)?;
    let records = tables.volume_records();
    if !all.homes(volume).iter().any(|home| home.id == *from) {
        return Err(refused(format!(
            "{} does not have the present copy of volume {volume}",
            source.hostname()
        )));
    }
    let volumes = all.group(volume, source);
    if let Some(name) = volumes.iter().find(|name| records.move_of(name).is_some()) {
        return Err(refused(format!("volume {name} is being moved already")));
    }
    if records.moves.len() >= VOLUME_MOVES_MAX {
        return Err(refused(format!(
            "{VOLUME_MOVES_MAX} moves are under way: wait for one to end"
        )));
    }
    if records.outdated.len() + volumes.len() > VOLUME_RECORDS_MAX {
        return Err(refused(format!(
            "a swarm may have {VOLUME_RECORDS_MAX} outdated copies: remove some that `swarmnet volume ls` names"
        )));
    }
    Ok(volumes)
}

/// Checks that all users of the volumes can follow them, and find nobody else there.
fn check(tables: &Tables, moved: &VolumeMove) -> Result<(), CallError> {
    let source = ready_node(tables, &moved.from)?;
    let target = ready_node(tables, &moved.to)?;
    let all = ServiceVolumes::of(tables);
    let host = target.hostname();
    let mut slots = BTreeMap::new();
    for name in &moved.volumes {
        let blocker = if source.id == target.id {
            Some(format!("it is on {host} already"))
        } else if target.has_shared_volume(name) {
            Some(format!("{host} has a volume of this name on shared storage"))
        } else if let Some(user) = all.users_on(name, target).next() {
            Some(format!("task {} uses another volume of this name on {host}", user.task.name()))
        } else if !all.group(name, source).is_subset(&moved.volumes) {
            Some("its users have got further volumes meanwhile".to_owned())
        } else {
            all.users_on(name, source).find_map(|user| reason_to_stay(tables, user))
        };
        if let Some(blocker) = blocker {
            return Err(refused(format!("volume {name} cannot move: {blocker}")));
        }
        slots.extend(all.users_on(name, source).map(|user| (&user.task.id, *user)));
    }
    let successors = Vec::from_iter(slots.values().map(|VolumeUser { service, task, .. }| Task {
        slot: task.slot,
        ..new_task(tables, service, task.id.clone(), task.created_at)
    }));
    Scheduler::refusal_on(tables, &successors, &target.id).map_or(Ok(()), |(task, why)| {
        Err(refused(format!("task {} cannot run on {host}: {why}", task.name())))
    })
}

fn reason_to_stay(tables: &Tables, user: &VolumeUser<'_>) -> Option<String> {
    let spec = &user.service.spec;
    let why = if spec.mode.is_per_node() {
        "is global".to_owned()
    } else {
        format!("has {STICKY_VOLUMES}=false")
    };
    (local_volumes::affinity(user.mount, spec, tables) == Affinity::None)
        .then(|| format!("service {} {why}, and would not follow it", spec.name))
}

/// Records the source for volumes without a last writer: after an abort, the target may have a copy, too.
fn keep_source_home(tables: &Tables, moved: &VolumeMove, now: Timestamp) -> Vec<Change> {
    let is_unrecorded =
        |name: &&String| tables.nodes.values().all(|node| !node.volume_uses.contains_key(*name));
    record_home(
        tables,
        &moved.volumes.iter().filter(is_unrecorded).cloned().collect(),
        &moved.from,
        tables.logical_time(now),
    )
}

fn commit(
    tables: &Tables,
    records: &mut VolumeRecords,
    id: &MoveId,
    now: Timestamp,
) -> Result<Vec<Change>, CallError> {
    let moved = find(records, id)?.clone();
    check(tables, &moved)?;
    if moved.phase != MovePhase::Stopped || !is_move_idle(tables, &moved) {
        return Err(refused("the users of the volume have not stopped".to_owned()));
    }
    let target = ready_node(tables, &moved.to)?;
    if let Some(name) = moved.volumes.iter().find(|name| !target.may_have_volume(name)) {
        return Err(refused(format!("{} has not reported volume {name}", target.hostname())));
    }
    let at = tables.logical_time(now);
    records.moves.retain(|record| record.id != *id);
    moved.volumes.iter().for_each(|name| records.outdate(name, [&moved.from, &moved.to], at));
    Ok(record_home(tables, &moved.volumes, &moved.to, at))
}
