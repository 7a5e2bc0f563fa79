//! Pure: finds services that lack containers, and the reasons; repeats the warnings about services.

use std::collections::BTreeSet;

use swarmnet_manager::scheduler::StartGate;
use swarmnet_model::diagnostics::closed_ports;
use swarmnet_model::diagnostics::health::{Acknowledged, Finding};
use swarmnet_model::policy::restrictions::check_rollback;
use swarmnet_model::rules::up_to_date::is_up_to_date;
use swarmnet_model::task::restart::RestartCondition;
use swarmnet_model::{
    FindingCode, Service, Task, TaskState, UpdateState, UpdateStatus, rules::warnings,
};

use super::causes::{self, Cause};
use super::evidence::Evidence;
use super::remedies::ignore_command;
use super::slots::{self, Condition, Slot};
use super::volumes::{self, Copies};
use super::{calls, idle, jobs, labels, ports};

pub(super) fn findings(evidence: &Evidence<'_>) -> Vec<Finding> {
    let tables = evidence.tables;
    let kept = tables.services.values().filter(|service| !service.pending_delete);
    let copies = Copies::of(tables);
    let mut gate = StartGate::new(tables);
    kept.flat_map(|service| {
        let own = Vec::from_iter(tables.tasks.of(&service.id));
        let mut findings = volumes::waits(&copies, service, &own);
        if findings.is_empty() {
            findings.extend(match service.spec.mode.is_job() {
                true => jobs::finding(evidence, service),
                false => missing_tasks(evidence, service),
            });
        }
        findings.extend(ports::finding(evidence, service));
        findings.extend(closed_ports::findings(service, tables));
        findings.extend(ports::refused_by_private_port(evidence, service));
        findings.extend(copies.findings(service, &own));
        findings.extend(labels::wrong_schedule(service));
        findings.extend(idle::no_eligible_node(tables, service));
        findings.extend(
            service.update_status.as_ref().and_then(|update| stuck(evidence, service, update)),
        );
        findings.extend(labels::early_start(&mut gate, service, &own));
        let title = format!("service {}", service.spec.name);
        findings.extend(
            warnings::of_service(&service.spec, tables)
                .iter()
                .map(|it| Finding::ineffective_setting(&title, it)),
        );
        findings.into_iter().map(|finding| finding.about(&service.spec.name))
    })
    .collect()
}

/// Returns the services that lack running tasks although their failure is acknowledged.
pub(super) fn down_despite(
    evidence: &Evidence<'_>,
    acknowledged: &[Acknowledged],
) -> BTreeSet<String> {
    let failures = acknowledged.iter().filter(|finding| finding.code.is_failure());
    let names: BTreeSet<_> = failures.filter_map(|finding| finding.service.as_ref()).collect();
    let is_down = |service: &&Service| {
        if service.spec.mode.is_job() {
            return true;
        }
        let slots = slots::of(evidence, service);
        slots.iter().filter(|slot| slot.is_running).count() < slots::wanted(service, &slots)
    };
    let failing =
        evidence.tables.kept_services().filter(|service| names.contains(&service.spec.name));
    failing.filter(is_down).map(|service| service.spec.name.clone()).collect()
}

fn missing_tasks(evidence: &Evidence<'_>, service: &Service) -> Option<Finding> {
    let slots = slots::of(evidence, service);
    failing_slots(evidence, service, &slots)
        .or_else(|| idle::exited_server(evidence, service, &slots))
}

/// Returns the failing slot and task that a finding describes. Each slot offers one task. The newest of these with an
/// output, or else the newest of all, determines the error. Of the tasks with that error, the best output wins.
fn failure_to_report<'s, 't>(
    evidence: &Evidence<'_>,
    slots: &'s [Slot<'t>],
) -> Option<(&'s Slot<'t>, &'t Task)> {
    let failing = slots.iter().filter_map(|slot| match slot.condition {
        Condition::Failing(task) => Some((slot, task)),
        Condition::Serving | Condition::Starting(_) | Condition::Idle | Condition::Exited(_) => {
            None
        }
    });
    let (_, newest) = failing
        .clone()
        .max_by_key(|(_, task)| (evidence.outputs.contains_key(&task.id), task.updated_at))?;
    failing
        .filter(|(_, task)| task.status.err == newest.status.err)
        .max_by_key(|(_, task)| (evidence.output_rank(task), task.updated_at))
}

/// Returns a finding for a service whose tasks cannot start, or fail again and again.
fn failing_slots(
    evidence: &Evidence<'_>,
    service: &Service,
    slots: &[Slot<'_>],
) -> Option<Finding> {
    let name = &service.spec.name;
    let wanted = slots::wanted(service, slots);
    let healthy = slots.iter().filter(|slot| matches!(slot.condition, Condition::Serving)).count();
    if healthy >= wanted {
        return None;
    }
    let (slot, task) = failure_to_report(evidence, slots)?;
    let Cause { text, mut remedy, output } = causes::of(evidence, task);
    let running = slots.iter().filter(|slot| slot.is_running).count();
    let mut what = format!("service {name} runs {running} of {wanted} tasks: {text}");
    let failures: u64 = slots.iter().map(|slot| slot.recent_failures).sum();
    if failures > 1 {
        what.push_str(&format!("; it has failed {failures} times recently"));
    }
    let mut code = FindingCode::TasksFailing;
    if task.status.state == TaskState::Complete {
        code = FindingCode::ExitsImmediately;
        let command = ignore_command(&service.spec, code);
        remedy = format!("{remedy}. If it should be restarted each time: {command}");
    } else if let Some(reason) = restart_limit(service).filter(|_| slot.has_ended) {
        code = FindingCode::RestartsEnded;
        what.push_str(&format!("; it is not restarted, because {reason}"));
        remedy = format!("{remedy}. To start it again: docker service update --force {name}");
    }
    // A worker may exit immediately because its queue is empty.
    let is_guess = code == FindingCode::ExitsImmediately
        && !slots::expects_clients(service)
        && !calls::is_called(evidence, service);
    let host = evidence.host_of(task);
    let finding = match (healthy, running) {
        (0, _) if is_guess => Finding::warning(code, host, what, "a server would be down", &remedy),
        (0, 0) => Finding::fault(code, host, what, "the service is down", &remedy),
        (0, _) => {
            Finding::fault(code, host, what, "the service is down after each failure", &remedy)
        }
        _ => Finding::warning(code, host, what, "the remaining tasks handle the load", &remedy),
    };
    Some(Finding { output, missing_image: causes::missing_image(task), ..finding })
}

/// Describes the part of the restart policy that ends the restarts of a failing task.
fn restart_limit(service: &Service) -> Option<String> {
    let policy = service.spec.task.restart.as_ref()?;
    if policy.condition == RestartCondition::None {
        return Some("its restart condition is none".to_owned());
    }
    let attempts = policy.max_attempts;
    (attempts > 0).then(|| format!("its limit of restart attempts ({attempts}) is reached"))
}

fn stuck(evidence: &Evidence<'_>, service: &Service, update: &UpdateStatus) -> Option<Finding> {
    if !matches!(update.state, UpdateState::Paused | UpdateState::RollbackPaused) {
        return None;
    }
    let name = &service.spec.name;
    let what = format!("the update of service {name} is stalled: {}", update.message);
    let tables = evidence.tables;
    let serving: Vec<_> = tables.tasks.of(&service.id).filter(|task| tables.serves(task)).collect();
    let effect = if serving.iter().all(|task| is_up_to_date(task, service, tables)) {
        "no task of the previous version is running"
    } else {
        "tasks of the previous version keep running"
    };
    let refuses_rollback = check_rollback(service, tables).is_err();
    let remedy = if update.state == UpdateState::RollbackPaused || refuses_rollback {
        format!(
            "deploy a version that works, or fix the cause and run: docker service update --force {name}"
        )
    } else {
        format!(
            "fix the cause and run `docker service update --force {name}`, or roll back: docker service rollback {name}"
        )
    };
    let tasks = tables.tasks.of(&service.id);
    let failed = tasks
        .filter(|task| task.logical_time() >= update.started_at && task.status.ended_by_itself())
        .max_by_key(|task| task.order());
    let output = failed
        .map(|task| causes::of(evidence, task))
        .map(|cause| cause.output.unwrap_or(cause.text));
    Some(Finding {
        output,
        ..Finding::warning(FindingCode::UpdatePaused, "swarm", what, effect, &remedy)
    })
}
