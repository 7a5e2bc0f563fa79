//! Pure: finds starts by timeout, and invalid schedules.

use swarmnet_manager::scheduler::StartGate;
use swarmnet_model::FindingCode;
use swarmnet_model::diagnostics::health::Finding;
use swarmnet_model::labels::SCHEDULE;
use swarmnet_model::{Service, Task};

/// Returns a finding for a service that has started by the timeout of `swarmnet.after`.
pub(super) fn early_start(
    gate: &mut StartGate<'_>,
    service: &Service,
    tasks: &[&Task],
) -> Option<Finding> {
    let awaited = tasks
        .iter()
        .filter(|task| task.is_live())
        .find_map(|task| gate.passed_over(service, task))?;
    let what = format!(
        "service {} started after the timeout, although {awaited} is not ready",
        service.spec.name
    );
    let remedy = format!("docker service ps --no-trunc {awaited}; docker service logs {awaited}");
    Some(Finding::warning(
        FindingCode::StartedEarly,
        "swarm",
        what,
        "it runs without the service in its label swarmnet.after",
        &remedy,
    ))
}

/// Returns a finding for a job whose stored schedule is invalid.
pub(super) fn wrong_schedule(service: &Service) -> Option<Finding> {
    let error =
        service.spec.is_scheduled().then(|| service.spec.labels.check(SCHEDULE.name))?.err()?;
    let what = format!("job {} has no valid schedule: {error}", service.spec.name);
    Some(Finding::fault(
        FindingCode::ScheduleInvalid,
        "swarm",
        what,
        "it does not run",
        "correct or remove the label",
    ))
}
