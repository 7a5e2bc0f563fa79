//! Pure: lists what is in progress and has no problem: starts, updates, jobs, removals and volume moves.

use std::collections::BTreeSet;

use swarmnet_model::diagnostics::health::{Finding, InProgress, Severity};
use swarmnet_model::name::short_list;
use swarmnet_model::rules::job_runs::{JobRun, RunResult};
use swarmnet_model::rules::up_to_date::is_up_to_date;
use swarmnet_model::{Node, NodeId, NodeReason, NodeState, Service, Task, TaskState, UpdateState};

use super::evidence::Evidence;
use super::ports;
use super::slots::{self, Condition};

/// True for a node that has not opened its session with a new leader yet.
pub(super) fn is_connecting(node: &Node) -> bool {
    node.status.state == NodeState::Unknown
        && matches!(node.status.reason, None | Some(NodeReason::Awaited))
}

/// Returns the operations in progress, without those of services that have a fault.
pub(super) fn list(
    evidence: &Evidence<'_>,
    findings: &[Finding],
    late_nodes: &BTreeSet<NodeId>,
) -> Vec<InProgress> {
    let tables = evidence.tables;
    let mut operations = Vec::new();
    let nodes = tables.nodes.values();
    for node in nodes.filter(|node| is_connecting(node) || late_nodes.contains(&node.id)) {
        let what = format!("node {} is connecting to the leader", node.hostname());
        operations.push(InProgress::new(what));
    }
    for record in &tables.volume_records().moves {
        let volumes = short_list(&record.volumes);
        let what = match tables.nodes.get(&record.to).filter(|_| !record.is_lock()) {
            Some(target) => format!("volume {volumes} is moving to {}", target.hostname()),
            None => format!("volume {volumes} is being exported, imported or pruned"),
        };
        operations.push(InProgress::new(what));
    }
    let faults = findings.iter().filter(|finding| finding.severity == Severity::Fault);
    let broken: BTreeSet<_> = faults.filter_map(|finding| finding.service.as_ref()).collect();
    for service in tables.services.values().filter(|service| !broken.contains(&service.spec.name)) {
        let name = &service.spec.name;
        if let Some(text) = of_service(evidence, service) {
            operations.push(InProgress {
                what: format!("service {name} {text}"),
                service: Some(name.clone()),
                is_running_job: is_running_job(evidence, service),
            });
        }
    }
    operations
}

/// Operations quote task errors, so a worker gets only their number.
pub(super) fn summary_for_workers(operations: &[InProgress]) -> Option<InProgress> {
    let what = format!("operations in progress: {}; a manager shows the details", operations.len());
    let is_running_job = operations.iter().all(|operation| operation.is_running_job);
    (!operations.is_empty()).then(|| InProgress { is_running_job, ..InProgress::new(what) })
}

fn is_running_job(evidence: &Evidence<'_>, service: &Service) -> bool {
    let tables = evidence.tables;
    // The container of a job with a health check stays in the state `Starting` until it passes.
    let has_started = |task: &Task| task.is_live() && task.status.state >= TaskState::Starting;
    service.spec.mode.is_job() && tables.tasks.of(&service.id).any(has_started)
}

fn of_service(evidence: &Evidence<'_>, service: &Service) -> Option<String> {
    let tables = evidence.tables;
    let tasks = || tables.tasks.of(&service.id);
    let stopping = tasks().find(|task| slots::is_stopping(tables, task));
    if service.pending_delete {
        return stopping.map(|_| "is being removed".to_owned());
    }
    if service.spec.mode.is_job() {
        let is_running = JobRun::latest(service, tables)
            .is_some_and(|run| run.result == RunResult::Running)
            && tasks().any(Task::is_live);
        return (is_running && !service.spec.is_scheduled())
            .then(|| "is a job that has not completed yet".to_owned());
    }
    let slots = slots::of(evidence, service);
    let wanted = slots::wanted(service, &slots);
    let current =
        tasks().filter(|task| tables.serves(task) && is_up_to_date(task, service, tables)).count();
    let state = service.update_status.as_ref().map(|status| status.state);
    // After a change of a secret, the update begins only when no further changes arrive.
    let is_due = state.is_none()
        && tasks().any(|task| {
            task.is_live() && tables.serves(task) && !is_up_to_date(task, service, tables)
        });
    if is_due || service.is_updating() {
        let verb =
            if state == Some(UpdateState::RollbackStarted) { "rolling back" } else { "updating" };
        let failure = tasks()
            .filter(|task| task.status.ended_by_itself() && is_up_to_date(task, service, tables))
            .filter(|task| {
                service
                    .update_status
                    .as_ref()
                    .is_some_and(|status| task.logical_time() >= status.started_at)
            })
            .max_by_key(|task| task.order())
            .and_then(|task| task.status.err.as_ref())
            .map(|error| format!("; a new task has failed: {error}"))
            .unwrap_or_default();
        return Some(format!("is {verb}: {current} of {wanted} tasks are up to date{failure}"));
    }
    let starting = slots.iter().find_map(|slot| match slot.condition {
        Condition::Starting(task) => Some(task),
        Condition::Serving | Condition::Idle | Condition::Exited(_) | Condition::Failing(_) => None,
    });
    // During a drain, a successor starts while its slot still serves.
    let serving: BTreeSet<_> =
        tasks().filter(|task| tables.serves(task)).map(|task| service.slot_of(task)).collect();
    let is_successor = |task: &&Task| {
        task.is_live()
            && serving.contains(&service.slot_of(task))
            && !task.slot_facts.history.as_ref().is_some_and(|history| history.is_restart)
            && task.status.state < TaskState::Running
            && task.status.err.is_none()
    };
    if let Some(task) = starting.or_else(|| tasks().find(is_successor)) {
        let running = slots.iter().filter(|slot| slot.is_running).count();
        return Some(format!(
            "is starting: {running} of {wanted} tasks run, and {} {}",
            task.name(),
            step(evidence, task)
        ));
    }
    if let Some(port) = ports::awaited_port(evidence, service) {
        return Some(format!("is starting: it does not listen on port {port} yet"));
    }
    stopping.map(|task| format!("is stopping a task on {}", evidence.host_of(task)))
}

fn step(evidence: &Evidence<'_>, task: &Task) -> String {
    if let Some(reason) = &task.status.err {
        return format!("is pending: {reason}");
    }
    match evidence.outputs.get(&task.id).and_then(|output| output.health_check.as_ref()) {
        Some(output) => format!("is not healthy yet: {output}"),
        None => format!("is {}", task.status.state.as_str()),
    }
}
