//! Pure: records the operator's decisions to let a sole writer start without its data.

use swarmnet_model::cluster::volumes::Consent;
use swarmnet_model::rules::local_volumes;
use swarmnet_model::rules::unnamed_data::{is_key, title};
use swarmnet_model::rules::volume_consent::accepted_data;
use swarmnet_model::rules::volume_prune::{Decision, keep_given_up_copies};
use swarmnet_model::rules::volume_warnings::acceptance;
use swarmnet_model::{
    CallError, Code, Node, Service, Tables, Task, TaskId, TaskReason, VolumeRecords,
};

use crate::orchestrator::new_task;
use crate::scheduler::Scheduler;
use crate::store::Change;
use crate::volumes::original_replicas;

/// Records what the spec of a new or updated service means for its volumes.
pub(crate) fn of_spec(tables: &Tables, service: &Service) -> Option<Change> {
    let mut records = tables.volume_records().clone();
    let task = new_task(tables, service, TaskId::from_text(""), service.updated_at);
    original_replicas::note_scale_up(tables, &mut records, service, &task);
    let next = &service.spec.task.placement;
    let present = tables.services.get(&service.id);
    if present.is_some_and(|present| !present.spec.task.placement.has_constraints_of(next)) {
        // An earlier consent does not cover the nodes that these constraints admit.
        records.consents.retain(|consent| consent.service != service.id);
    }
    Change::put_volume_records(tables, records)
}

/// Refuses to remove a node for whose data a task waits. Only an error of this call reaches the user.
pub(super) fn check_removal(tables: &Tables, node: &Node) -> Result<(), CallError> {
    let waiting =
        tables.tasks.values().map(AsRef::as_ref).filter(|task: &&Task| task.waits_for_volume());
    let homes = Scheduler::unavailable_homes(tables, &Vec::from_iter(waiting));
    let Some((task, _)) = homes.into_iter().find(|(_, home)| home.id == node.id) else {
        return Ok(());
    };
    let awaited = local_volumes::awaited_by(tables, task);
    let Some(name) = awaited.iter().find(|name| has_copy(node, name)) else { return Ok(()) };
    let import = match is_key(name) {
        true => String::new(),
        false => format!("To restore a backup: swarmnet volume import {name} NODE. "),
    };
    let message = format!(
        "task {} waits for its {} on {}. {import}{}. To remove the node anyway, add --force",
        task.name(),
        title(name),
        node.hostname(),
        acceptance(&task.service_name)
    );
    Err(CallError::manager(Code::FailedPrecondition, message))
}

fn has_copy(node: &Node, name: &str) -> bool {
    match is_key(name) {
        true => node.unnamed_data(name).is_some(),
        false => node.may_have_volume(name) || node.has_shared_volume(name),
    }
}

/// `volume accept NAME`, for a volume or for all the data for which the tasks of a service wait.
pub(super) fn accept(
    tables: &Tables,
    records: &mut VolumeRecords,
    name: &str,
) -> Result<(), CallError> {
    let volumes = accepted_data(tables, name);
    let results: Vec<_> =
        volumes.iter().map(|volume| accept_loss(tables, records, volume)).collect();
    // A task may have further volumes for which it does not wait.
    results.into_iter().reduce(Result::or).unwrap_or(Ok(()))
}

/// Ends the doubt about a volume, and releases the tasks that wait for a node with it.
///
/// An operator who ends a fault about missing data may have repaired the present copy. Giving up that copy is a
/// second decision, and takes a second call.
fn accept_loss(
    tables: &Tables,
    records: &mut VolumeRecords,
    volume: &str,
) -> Result<(), CallError> {
    let waiting = waiting_tasks(tables, volume);
    let mut homes = Scheduler::unavailable_homes(tables, &waiting);
    homes.retain(|(_, home)| has_copy(home, volume));
    if records.is_reported_missing(volume) {
        homes.clear();
    }
    if homes.is_empty() && !records.is_in_doubt(volume) {
        return Err(nothing_to_accept(volume, &waiting));
    }
    keep_given_up_copies(tables, records, volume, Decision::Loss);
    records.accept(volume);
    for (task, home) in homes {
        original_replicas::release(tables, records, task, volume);
        records.note_consent(Consent {
            volume: volume.to_owned(),
            node: home.id.clone(),
            service: task.service_id.clone(),
            is_loss_accepted: true,
        });
    }
    Ok(())
}

/// Returns the tasks that wait for a volume, apart from those that a running command holds back.
fn waiting_tasks<'t>(tables: &'t Tables, volume: &str) -> Vec<&'t Task> {
    let is_waiting = |task: &&Task| {
        task.waits_for_volume()
            && local_volumes::holding_move(tables, task).is_none()
            && local_volumes::awaited_by(tables, task).iter().any(|name| name == volume)
    };
    tables.tasks.values().map(AsRef::as_ref).filter(is_waiting).collect()
}

fn nothing_to_accept(volume: &str, waiting: &[&Task]) -> CallError {
    let Some(task) = waiting.first() else {
        let message = format!(
            "{volume} is not reported as lost, and no task waits for a volume or a service of this name"
        );
        return CallError::api(Code::NotFound, message);
    };
    let message = if task.status.reason == Some(TaskReason::AmbiguousVolume) {
        format!(
            "several nodes have data in volume {volume}. Choose one: swarmnet volume accept {volume} NODE"
        )
    } else {
        let reason = task.status.err.as_deref().unwrap_or_default();
        format!("task {} does not wait for the node of {}: {reason}", task.name(), title(volume))
    };
    CallError::api(Code::FailedPrecondition, message)
}
