//! Pure: finds services that lack containers, and the reasons; repeats the warnings about services and networks.

use swarmnet_model::diagnostics::health::Alert;
use swarmnet_model::rules::job_runs::{JobRun, RunResult, failed_task};
use swarmnet_model::{Service, UpdateState, UpdateStatus, rules::warnings};

use super::causes::{self, Cause};
use super::evidence::Evidence;
use super::slots::{self, Condition};
use super::volumes::{self, Copies};
use super::{labels, ports};
use crate::scheduler::StartGate;

pub(super) fn alerts(evidence: &Evidence<'_>) -> Vec<Alert> {
    let tables = evidence.tables;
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
                true => failed_run(evidence, service),
                false => failing_slots(evidence, service),
            });
        }
        alerts.extend(ports::alert(evidence, service));
        alerts.extend(copies.alerts(service, &own));
        alerts.extend(labels::wrong_schedule(service));
        alerts.extend(labels::missing_devices(tables, service));
        alerts.extend(
            service.update_status.as_ref().and_then(|update| stuck(evidence, service, update)),
        );
        alerts.extend(labels::early_start(&mut gate, service, &own));
        let title = format!("service {}", service.spec.name);
        alerts.extend(
            warnings::of_service(&service.spec, tables).iter().map(|it| Alert::warning(&title, it)),
        );
        alerts.into_iter().map(|alert| alert.about(&service.spec.name))
    })
    .chain(of_networks)
    .collect()
}

/// Returns an alert for a service whose tasks cannot start, or fail again and again.
fn failing_slots(evidence: &Evidence<'_>, service: &Service) -> Option<Alert> {
    let slots = slots::of(evidence, service);
    let wanted = slots::wanted(service, &slots);
    let healthy = slots.iter().filter(|slot| matches!(slot.condition, Condition::Serving)).count();
    let failing = slots.iter().filter_map(|slot| match slot.condition {
        Condition::Failing(task) => Some(task),
        Condition::Serving | Condition::Starting(_) | Condition::Idle => None,
    });
    let task = failing
        .max_by_key(|task| (evidence.outputs.contains_key(&task.id), task.updated_at))
        .filter(|_| healthy < wanted)?;
    let Cause { text, remedy, output } = causes::of(evidence, task);
    let running = slots.iter().filter(|slot| slot.is_running).count();
    let mut what =
        format!("service {} runs {running} of {wanted} tasks: {text}", service.spec.name);
    let failures: u64 = slots.iter().map(|slot| slot.recent_failures).sum();
    if failures > 1 {
        what.push_str(&format!("; it has failed {failures} times recently"));
    }
    let host = evidence.host_of(task);
    let alert = match (healthy, running) {
        (0, 0) => Alert::fault(host, what, "the service is down", &remedy),
        (0, _) => Alert::fault(host, what, "the service is down after each failure", &remedy),
        _ => Alert::risk(host, what, "the remaining tasks handle the load", &remedy),
    };
    Some(Alert { output, missing_image: causes::missing_image(task), ..alert })
}

fn failed_run(evidence: &Evidence<'_>, job: &Service) -> Option<Alert> {
    let tables = evidence.tables;
    let iteration = job.job?.iteration;
    // The failure of a scheduled job counts until the next run has a result.
    let is_repeating = job.spec.is_scheduled()
        && JobRun::latest(job, tables).is_none_or(|run| run.result == RunResult::Running);
    let task = failed_task(job, tables, iteration.checked_sub(is_repeating.into())?)?;
    let Cause { text, remedy, output } = causes::of(evidence, task);
    let name = &job.spec.name;
    let what = format!("the last run of job {name} has not completed: {text}");
    let remedy = format!("{remedy}; to run it now: docker service update --force {name}");
    Some(Alert {
        output,
        missing_image: causes::missing_image(task),
        ..Alert::risk("swarm", what, "the job's work is incomplete", &remedy)
    })
}

fn stuck(evidence: &Evidence<'_>, service: &Service, update: &UpdateStatus) -> Option<Alert> {
    if !matches!(update.state, UpdateState::Paused | UpdateState::RollbackPaused) {
        return None;
    }
    let name = &service.spec.name;
    let what = format!("the update of service {name} is stalled: {}", update.message);
    let effect = "old and new tasks run side by side";
    let remedy = format!(
        "fix the cause and run `docker service update {name}`, or roll back: docker service rollback {name}"
    );
    let tasks = evidence.tables.tasks.of(&service.id);
    let failed = tasks
        .filter(|task| task.logical_time() >= update.started_at && task.status.ended_by_itself())
        .max_by_key(|task| task.order());
    let output = failed
        .map(|task| causes::of(evidence, task))
        .map(|cause| cause.output.unwrap_or(cause.text));
    Some(Alert { output, ..Alert::risk("swarm", what, effect, &remedy) })
}
