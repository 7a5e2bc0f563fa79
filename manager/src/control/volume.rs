//! Pure: the calls of `swarmnet volume`. The manager that copies may die at any step: only `Commit` changes
//! where tasks go, and it needs a move that has held their users back without a gap.

use std::collections::{BTreeMap, BTreeSet};

use swarmnet_model::labels::STICKY_VOLUMES;
use swarmnet_model::limits::{VOLUME_MOVES_MAX, VOLUME_RECORDS_MAX};
use swarmnet_model::rules::local_volumes::{self, Affinity};
use swarmnet_model::rules::service_volumes::{ServiceVolumes, VolumeUser, unfinished_writers};
use swarmnet_model::rules::volume_prune::{Decision, keep_given_up_copies};
use swarmnet_model::rules::volume_users::VolumeUsers;
use swarmnet_model::rules::volume_warnings::constraint_removal;
use swarmnet_model::{
    Availability, CallError, Code, IdSource, MoveId, MovePhase, Node, NodeId, NodeState, Reply,
    Service, Tables, Task, Timestamp, VolumeCall, VolumeMove, VolumeRecords,
};

use super::call::CallDecision;
use super::{volume_consent, volume_pins};
use crate::orchestrator::new_task;
use crate::scheduler::{Scheduler, is_move_idle};
use crate::store::Change;
use crate::volumes::volume_memory::{orphan, record_home};

pub(super) fn decide(
    tables: &Tables,
    call: &VolumeCall,
    now: Timestamp,
    ids: &mut dyn IdSource,
) -> Result<CallDecision, CallError> {
    let mut records = tables.volume_records().clone();
    let mut changes = Vec::new();
    let mut reply = Reply::Done;
    let moves_pins = matches!(call, VolumeCall::WithPins(_));
    let call = if let VolumeCall::WithPins(step) = call { step } else { call };
    match call {
        VolumeCall::WithPins(_) => {
            return Err(refused("WithPins needs a step of a move".to_owned()));
        }
        VolumeCall::Lock { volume, node } => {
            let volumes = [volume.clone()].into();
            check_free(tables, &volumes)?;
            let lock = begin(volumes, [node, node], now, ids);
            reply = Reply::Created(lock.id.to_string());
            records.moves.push(lock);
        }
        VolumeCall::Choose { volume, node } => {
            // The caller holds the lock for this node.
            if records.move_of(volume).is_some_and(|lock| !lock.is_lock() || lock.to != *node) {
                return Err(locked(volume));
            }
            let decision = Decision::Choice(ready_node(tables, node)?);
            keep_given_up_copies(tables, &mut records, volume, decision);
            changes = choose(tables, &mut records, volume, node, "accepted", now)?;
        }
        VolumeCall::Import { lock, node } => {
            changes = import(tables, &mut records, lock, node, now)?;
        }
        VolumeCall::Report { volume, text } => records.note_event(now, volume, text.clone()),
        VolumeCall::Begin { volume, from, to } => {
            let begun = begin(volumes_to_move(tables, volume, from, to)?, [from, to], now, ids);
            reply = Reply::Created(begun.id.to_string());
            check(tables, &begun, moves_pins)?;
            keep_copies_of_target(tables, &mut records, &begun)?;
            records.moves.push(begun);
        }
        VolumeCall::Renew(id) => find(&mut records, id)?.renewed_at = now,
        VolumeCall::Stop(id) => {
            let stopped = find(&mut records, id)?;
            if stopped.is_lock() {
                check_stoppable(tables, stopped)?;
            } else {
                check(tables, stopped, moves_pins)?;
            }
            if stopped.phase == MovePhase::Copying {
                stopped.phase = MovePhase::Stopping;
                stopped.renewed_at = now;
            }
            changes = keep_source_home(tables, stopped, now);
        }
        VolumeCall::Commit(id) => changes = commit(tables, &mut records, id, moves_pins, now)?,
        VolumeCall::Abort(id) => records.moves.retain(|record| record.id != *id),
        VolumeCall::AcceptLoss { volume } => {
            volume_consent::accept(tables, &mut records, volume)?;
            records.note_event(now, volume, format!("loss of the data of {volume} accepted"));
        }
    }
    changes.extend(Change::put_volume_records(tables, records));
    Ok(CallDecision { changes, reply })
}

fn begin(
    volumes: BTreeSet<String>,
    [from, to]: [&NodeId; 2],
    now: Timestamp,
    ids: &mut dyn IdSource,
) -> VolumeMove {
    VolumeMove {
        id: MoveId::generate(ids),
        volumes,
        from: from.clone(),
        to: to.clone(),
        phase: MovePhase::Copying,
        renewed_at: now,
    }
}

fn locked(volume: &str) -> CallError {
    busy(format!("another `swarmnet volume` command is working on volume {volume}"))
}

/// Returns a refusal whose code tells the command to wait, and to ask again.
fn busy(message: String) -> CallError {
    CallError::manager(Code::Unavailable, message)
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
    is_ready.then_some(&**node).ok_or_else(|| {
        refused(format!("{} or its Docker Engine does not respond", node.hostname()))
    })
}

fn volumes_to_move(
    tables: &Tables,
    volume: &str,
    from: &NodeId,
    to: &NodeId,
) -> Result<BTreeSet<String>, CallError> {
    let all = ServiceVolumes::of(tables);
    let source = ready_node(tables, from)?;
    let records = tables.volume_records();
    let replaces = all.replaces_current(volume, source, to);
    if !replaces && !all.homes(volume).iter().any(|home| home.id == *from) {
        return Err(refused(format!(
            "{} does not have the current copy of volume {volume}",
            source.hostname()
        )));
    }
    let mut volumes = all.group(volume, source);
    if replaces {
        let written = all.group(volume, ready_node(tables, to)?).into_iter();
        volumes.extend(written.filter(|name| all.replaces_current(name, source, to)));
    }
    check_free(tables, &volumes)?;
    if records.outdated.len() + volumes.len() > VOLUME_RECORDS_MAX {
        return Err(refused(format!(
            "a swarm can have at most {VOLUME_RECORDS_MAX} outdated copies: run `swarmnet volume prune`"
        )));
    }
    Ok(volumes)
}

fn check_free(tables: &Tables, volumes: &BTreeSet<String>) -> Result<(), CallError> {
    let records = tables.volume_records();
    for name in volumes {
        match records.move_of(name) {
            Some(record) if record.is_lock() => return Err(locked(name)),
            Some(_) => return Err(busy(format!("volume {name} is already being moved"))),
            None => {}
        }
    }
    if records.moves.len() >= VOLUME_MOVES_MAX {
        return Err(busy(format!("{VOLUME_MOVES_MAX} volume commands are in progress")));
    }
    Ok(())
}

/// Checks that the users of a locked volume would return to it after a stop.
fn check_stoppable(tables: &Tables, lock: &VolumeMove) -> Result<(), CallError> {
    let node = ready_node(tables, &lock.from)?;
    let host = node.hostname();
    for user in ServiceVolumes::of(tables).users_of_move(lock) {
        let spec = &user.service.spec;
        let problem = if !user.task.is_live() || user.task.node_id.is_none() {
            continue;
        } else if reason_to_stay(tables, &user).is_some() {
            "is not bound to its volume".to_owned()
        } else if node.spec.availability != Availability::Active {
            format!("could not start again, because {host} is not active")
        } else if !spec.task.placement.selector().may_match(node) {
            format!("could not start again, because its constraints exclude {host}")
        } else {
            continue;
        };
        return Err(refused(format!("service {} {problem}: stop it yourself", spec.name)));
    }
    Ok(())
}

/// Checks that all users of the volumes can follow them, and find nobody else there.
fn check(tables: &Tables, moved: &VolumeMove, moves_pins: bool) -> Result<(), CallError> {
    let source = ready_node(tables, &moved.from)?;
    let target = ready_node(tables, &moved.to)?;
    let all = ServiceVolumes::of(tables);
    let host = target.hostname();

    // Once the target has the new copy, slots that have last run there seem to use it.
    let is_other_user = |user: &&VolumeUser<'_>| {
        moved.phase == MovePhase::Copying || user.task.is_live() && user.task.node_id.is_some()
    };
    for name in &moved.volumes {
        let blocker = if source.id == target.id {
            Some(format!("it is already on {host}"))
        } else if tables
            .volume_records()
            .left
            .iter()
            .any(|copy| copy.volume == *name && copy.node == target.id)
        {
            Some(format!("{host} may have the better copy: see `swarmnet status`"))
        } else if tables.volume_records().held.contains_key(name) {
            Some(format!(
                "its current copy is unknown. Choose one with `swarmnet volume accept {name} NODE`"
            ))
        } else if target.has_shared_volume(name) {
            Some(format!("{host} has a volume of this name on shared storage"))
        } else if let Some(user) = all.users_on(name, target).find(is_other_user)
            && !all.replaces_current(name, source, &target.id)
        {
            Some(format!("task {} uses another volume of this name on {host}", user.task.name()))
        } else if !all.group(name, source).is_subset(&moved.volumes) {
            Some("its tasks now use additional volumes".to_owned())
        } else {
            all.users_on(name, source).find_map(|user| reason_to_stay(tables, user))
        };
        if let Some(blocker) = blocker {
            return Err(refused(format!("volume {name} cannot move: {blocker}")));
        }
    }
    let repinned = if moves_pins { volume_pins::repinned(tables, moved) } else { BTreeMap::new() };
    let mut successors = Vec::new();
    for VolumeUser { service, task, node, .. } in all.users_of_move(moved) {
        if node == Some(&source.id) {
            let service = repinned.get(&service.id).unwrap_or(service);
            check_constraints(tables, service, task, [source, target])?;
            successors.push(Task {
                slot: task.slot,
                ..new_task(tables, service, task.id.clone(), task.created_at)
            });
        }
    }
    match Scheduler::refusal_on(tables, &successors, &target.id) {
        Some((task, why)) => {
            Err(refused(format!("task {} cannot run on {host}: {why}", task.name())))
        }
        None => Ok(()),
    }
}

fn check_constraints(
    tables: &Tables,
    service: &Service,
    task: &Task,
    [source, target]: [&Node; 2],
) -> Result<(), CallError> {
    let constraints = service.spec.task.placement.constraints.iter();
    let unmet: Vec<_> =
        constraints.filter(|constraint| !volume_pins::admits(constraint, target)).collect();
    let Some(first) = unmet.first() else { return Ok(()) };
    let are_pins =
        unmet.iter().all(|constraint| volume_pins::is_movable(tables, service, constraint, source));
    let advice = if are_pins {
        "Add --update-constraint to move it with the data, or remove it"
    } else {
        "To remove it"
    };
    let removal = constraint_removal(&service.spec.name, unmet.iter().copied());
    Err(refused(format!(
        "task {} cannot run on {}: it has the constraint {first}. {advice}: {removal}",
        task.name(),
        target.hostname()
    )))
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

/// Protects the data that a move will set aside as outdated. Data that it replaces gets a name which no prune removes.
fn keep_copies_of_target(
    tables: &Tables,
    records: &mut VolumeRecords,
    moved: &VolumeMove,
) -> Result<(), CallError> {
    let all = ServiceVolumes::of(tables);
    let source = ready_node(tables, &moved.from)?;
    let target = ready_node(tables, &moved.to)?;
    for name in moved.volumes.iter().filter(|name| !all.replaces_current(name, source, &target.id))
    {
        keep_given_up_copies(tables, records, name, Decision::MoveTo(target));
    }
    Ok(())
}

/// Records the source for volumes without a last writer: after an abort, the target may have a copy, too.
fn keep_source_home(tables: &Tables, moved: &VolumeMove, now: Timestamp) -> Vec<Change> {
    if moved.is_lock() {
        return Vec::new();
    }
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
    moves_pins: bool,
    now: Timestamp,
) -> Result<Vec<Change>, CallError> {
    let moved = find(records, id)?.clone();
    check(tables, &moved, moves_pins)?;
    if moved.phase != MovePhase::Stopped || !is_move_idle(tables, &moved) {
        return Err(refused("the tasks that use the volume have not stopped".to_owned()));
    }
    let target = ready_node(tables, &moved.to)?;
    if let Some(name) = moved.volumes.iter().find(|name| !target.may_have_volume(name)) {
        return Err(refused(format!("{} has not reported volume {name}", target.hostname())));
    }
    let at = tables.logical_time(now);
    records.moves.retain(|record| record.id != *id);
    let source = ready_node(tables, &moved.from)?;
    for name in &moved.volumes {
        records.outdate(name, [&moved.from, &moved.to], at);
        records.consents.retain(|consent| consent.volume != *name);
        keep_given_up_copies(tables, records, name, Decision::MoveFrom(source));
        records.note_event(
            now,
            name,
            format!("volume {name} moved from {} to {}", source.hostname(), target.hostname()),
        );
    }
    records.left.retain(|copy| copy.node != moved.from || !moved.volumes.contains(&copy.volume));
    // A replica with a separate copy of the same name does not take the record from the current one.
    let users = VolumeUsers::of(tables);
    let mut recorded = moved.volumes.clone();
    recorded.retain(|name| {
        users.current(name, None).is_none_or(|home| [&moved.from, &moved.to].contains(&&home.id))
    });
    let mut changes = record_home(tables, &recorded, &moved.to, at);
    if moves_pins {
        for service in volume_pins::repinned(tables, &moved).into_values() {
            changes.push(Change::UpdateService {
                expected: service.spec_version,
                service: Box::new(service),
            });
        }
    }
    Ok(changes)
}

fn import(
    tables: &Tables,
    records: &mut VolumeRecords,
    lock: &MoveId,
    node: &NodeId,
    now: Timestamp,
) -> Result<Vec<Change>, CallError> {
    let mut changes = Vec::new();
    for volume in find(records, lock)?.volumes.clone() {
        keep_given_up_copies(tables, records, &volume, Decision::Import(ready_node(tables, node)?));
        changes.extend(choose(tables, records, &volume, node, "imported", now)?);
    }
    Ok(changes)
}

/// Makes the copy of a node the current one. `action` describes this in the history.
fn choose(
    tables: &Tables,
    records: &mut VolumeRecords,
    volume: &str,
    node: &NodeId,
    action: &str,
    now: Timestamp,
) -> Result<Vec<Change>, CallError> {
    let chosen = ready_node(tables, node)?;
    if !chosen.has_volume(volume) {
        return Err(refused(format!("{} has no volume {volume}", chosen.hostname())));
    }
    let at = tables.logical_time(now);
    let mut changes = record_home(tables, &[volume.to_owned()].into(), node, at);
    records.outdated.retain(|copy| copy.volume != volume || copy.node != *node);
    for other in ServiceVolumes::of(tables).replaced_by(volume, chosen) {
        for task in unfinished_writers(tables, volume, &other.id) {
            if !tables.is_lost(task) {
                return Err(refused(format!(
                    "task {} writes volume {volume} on {}. Stop it first, and wait for its end: docker service scale {}=0",
                    task.name(),
                    other.hostname(),
                    task.service_name
                )));
            }
            changes.push(orphan(
                task,
                "another node has the current copy of this task's volume",
                now,
            ));
        }
        records.outdate(volume, [&other.id, node], at);
    }
    records.accept(volume);
    records.consents.retain(|consent| consent.volume != volume);
    records.note_event(now, volume, format!("volume {volume} {action} on {}", chosen.hostname()));
    Ok(changes)
}
