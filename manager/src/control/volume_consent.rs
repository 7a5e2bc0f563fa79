//! Pure: records the operator's decisions to let a sole writer start without its data.

use std::sync::Arc;

use swarmnet_model::cluster::volumes::Consent;
use swarmnet_model::rules::local_volumes;
use swarmnet_model::rules::volume_consent::{excluded_copies, is_consent};
use swarmnet_model::rules::volume_prune::{Decision, keep_given_up_copies};
use swarmnet_model::{CallError, Code, Service, Tables, Task, TaskId, TaskReason, VolumeRecords};

use crate::orchestrator::new_task;
use crate::scheduler::Scheduler;
use crate::store::Change;
use crate::volumes::original_replicas;

/// Records what the spec of a new or updated service means for its volumes.
pub(crate) fn of_spec(tables: &Tables, service: &Service) -> Option<Change> {
    let mut records = tables.volume_records().clone();
    let task = new_task(tables, service, TaskId::from_text(""), service.updated_at);
    original_replicas::note_scale_up(tables, &mut records, service, &task);
    // The constraints concern the original replica that has just been recorded, too.
    let mut with_original = tables.clone();
    if let Some(cluster) = &mut with_original.cluster {
        Arc::make_mut(cluster).volumes.clone_from(&records);
    }
    note_constraints(&with_original, &mut records, service);
    Change::put_volume_records(tables, records)
}

/// Records the consent that new constraints express.
fn note_constraints(tables: &Tables, records: &mut VolumeRecords, service: &Service) {
    let before = tables.services.get(&service.id).map(|present| &present.spec.task.placement);
    let next = &service.spec.task.placement;
    if before.is_some_and(|before| before.has_constraints_of(next)) {
        return;
    }
    // An earlier consent does not cover the nodes that these constraints admit.
    records.consents.retain(|consent| consent.service != service.id);
    for (volume, home) in excluded_copies(tables, &service.spec) {
        if is_consent(tables, &volume, home, before, next) {
            records.note_consent(Consent {
                volume,
                node: home.id.clone(),
                service: service.id.clone(),
                is_loss_accepted: false,
            });
        }
    }
}

/// `volume accept VOLUME`: ends the doubt about a volume, and releases the tasks that wait for a node with it.
///
/// An operator who ends a fault about missing data may have repaired the present copy. Giving up that copy is a
/// second decision, and takes a second call.
pub(super) fn accept_loss(
    tables: &Tables,
    records: &mut VolumeRecords,
    volume: &str,
) -> Result<(), CallError> {
    let waiting = waiting_tasks(tables, volume);
    let mut homes = Scheduler::unavailable_homes(tables, &waiting);
    homes.retain(|(_, home)| home.may_have_volume(volume) || home.has_shared_volume(volume));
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
        let message =
            format!("volume {volume} is not reported as lost, and no task waits for its node");
        return CallError::api(Code::NotFound, message);
    };
    let message = if task.status.reason == Some(TaskReason::AmbiguousVolume) {
        format!(
            "several nodes have data in volume {volume}. Choose one: swarmnet volume accept {volume} NODE"
        )
    } else {
        let reason = task.status.err.as_deref().unwrap_or_default();
        format!("task {} does not wait for the node of volume {volume}: {reason}", task.name())
    };
    CallError::api(Code::FailedPrecondition, message)
}
