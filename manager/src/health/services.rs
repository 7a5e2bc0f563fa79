//! Pure: finds services that lack containers, and the reasons; repeats the warnings about services and networks.

use std::cmp::Reverse;
use std::time::Duration;

use swarmnet_model::diagnostics::health::Alert;
use swarmnet_model::{
    Service, ServiceMode, Tables, Task, TaskReason, TaskState, Timestamp, UpdateState,
    UpdateStatus, rules::warnings,
};

use super::labels;
use super::volumes::{self, Copies};
use crate::scheduler::StartGate;

/// Start time after which a container without an error counts as late.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// Time for which the error of a previous container explains a missing container.
const REASON_VALID: Duration = Duration::from_secs(120);

pub(super) fn alerts(tables: &Tables, now: Timestamp) -> Vec<Alert> {
    let kept = tables.services.values().filter(|service| !service.pending_delete);
    let copies = Copies::of(tables);
    let mut gate = StartGate::new(tables);
    let of_networks = tables.kept_networks().filter_map(|network| {
        let text = warnings::of_network(network, tables)?;
        Some(Alert::warning(&format!("network {}", network.spec.name), &text))
    });
    kept.flat_map(|service| {
        let own = Vec::from_iter(tables.tasks.of(&service.id));
        let mut alerts = volumes::waits(&copies, service, &own);
        if alerts.is_empty() {
            alerts.extend(match service.spec.mode.is_job() {
                true => labels::failed_run(service, &own),
                false => lack(tables, service, own.clone(), now),
            });
        }
        alerts.extend(copies.alerts(service, &own));
        alerts.extend(labels::wrong_schedule(service));
        alerts.extend(labels::missing_devices(tables, service));
        alerts.extend(service.update_status.as_ref().and_then(|it| stuck(service, it)));
        alerts.extend(labels::early_start(&mut gate, service, &own));
        let title = format!("service {}", service.spec.name);
        alerts.extend(
            warnings::of_service(&service.spec, tables).iter().map(|it| Alert::warning(&title, it)),
        );
        alerts
    })
    .chain(of_networks)
    .collect()
}

/// Returns an alert for a service with too few running containers, if the reason is known or a
/// start takes long.
fn lack(
    tables: &Tables,
    service: &Service,
    mut tasks: Vec<&Task>,
    now: Timestamp,
) -> Option<Alert> {
    // The newest task of each slot (or node, for global services) comes first.
    tasks.sort_by_key(|task| (service.slot_of(task), Reverse(task.logical_time())));
    let places: Vec<_> = tasks.chunk_by(|a, b| service.slot_of(a) == service.slot_of(b)).collect();
    let runs = |tasks: &&[&Task]| tasks.iter().any(|task| tables.serves(task));
    let running = places.iter().filter(|tasks| runs(tasks)).count();
    let mut missing: Vec<_> = places.iter().filter(|tasks| !runs(tasks)).collect();
    let wanted = match service.spec.mode {
        ServiceMode::Replicated { replicas } => usize::try_from(replicas).unwrap_or(usize::MAX),
        ServiceMode::Global | ServiceMode::ReplicatedJob { .. } | ServiceMode::GlobalJob => {
            // Slots on nodes that no longer fit do not count: their last task was told to end.
            missing.retain(|tasks| tasks.iter().any(|task| task.is_live() || has_failed(task)));
            running + missing.len()
        }
    };
    if running >= wanted {
        return None;
    }
    let (task, reason) =
        missing.iter().filter_map(|tasks| reason(tasks, now)).max_by_key(newest)?;
    let name = &service.spec.name;
    let host = task.node_id.as_ref().and_then(|id| tables.nodes.get(id));
    let host = host.map_or("swarm", |node| node.hostname());
    let what = format!("service {name} runs {running} of {wanted} tasks: {reason}");
    let remedy = remedy(name, &task.spec.container.image, task.status.reason);
    Some(match running {
        0 => Alert::fault(host, what, "nobody answers for this service", &remedy),
        _ => Alert::risk(host, what, "the others do its work", &remedy),
    })
}

fn newest((task, _): &(&Task, String)) -> Timestamp {
    task.status.timestamp
}

fn has_failed(task: &Task) -> bool {
    matches!(task.status.state, TaskState::Failed | TaskState::Rejected)
}

/// Returns the reason why a slot has no running task: the error of the newest task, the recent
/// error of the previous one, or a start that takes long.
fn reason<'a>(tasks: &[&'a Task], now: Timestamp) -> Option<(&'a Task, String)> {
    let said = |task: &&'a Task| Some((*task, task.status.err.clone()?));
    let newest = tasks.first()?;
    if let Some(reason) = said(newest) {
        return Some(reason);
    }
    if !newest.is_live() {
        return None;
    }
    let recent = |task: &&&Task| now.since(task.status.timestamp) < REASON_VALID;
    if let Some(reason) = tasks.get(1).filter(recent).and_then(said) {
        return Some(reason);
    }
    let status = &newest.status;
    (now.since(newest.created_at) > START_TIMEOUT).then(|| {
        let text =
            format!("for more than a minute it is {}: {}", status.state.as_str(), status.message);
        (*newest, text)
    })
}

fn remedy(name: &str, image: &str, reason: Option<TaskReason>) -> String {
    if reason == Some(TaskReason::ImageUnavailable) {
        return format!(
            "is the name right, and does the node reach the registry? Try there: docker pull {image}. A private \
             registry needs: docker service update --with-registry-auth {name}"
        );
    }
    if matches!(reason, Some(TaskReason::WaitsForService | TaskReason::AwaitedJobFailed)) {
        return format!(
            "fix that service, or: docker service update --label-rm swarmnet.after {name}"
        );
    }
    if reason == Some(TaskReason::NoSuitableNode) {
        return format!("give it another place or fewer needs: docker service update {name}");
    }
    format!("docker service logs {name}; docker service ps --no-trunc {name}")
}

fn stuck(service: &Service, update: &UpdateStatus) -> Option<Alert> {
    if !matches!(update.state, UpdateState::Paused | UpdateState::RollbackPaused) {
        return None;
    }
    let name = &service.spec.name;
    let what = format!("the update of service {name} stands still: {}", update.message);
    let effect = "old and new tasks run side by side";
    let remedy = format!(
        "fix the cause and run `docker service update {name}`, or go back: docker service rollback {name}"
    );
    Some(Alert::risk("swarm", what, effect, &remedy))
}
