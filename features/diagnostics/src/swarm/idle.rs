//! Pure: reports services that have no task, although none has failed.

use swarmnet_model::diagnostics::health::Finding;
use swarmnet_model::name::short_list;
use swarmnet_model::task::restart::RestartCondition;
use swarmnet_model::{
    Availability, FindingCode, Node, NodeState, Service, Tables, Task, TaskState,
};

use super::causes::{self, Detail};
use super::evidence::Evidence;
use super::slots::{Condition, Slot, expects_clients};
use super::{calls, egress_source};

/// Returns a finding for a global service that runs nowhere.
pub(super) fn no_eligible_node(tables: &Tables, service: &Service) -> Option<Finding> {
    if !service.spec.mode.is_per_node() {
        return None;
    }
    missing_devices(tables, service)
        .or_else(|| unmet_placement(tables, service))
        .or_else(|| egress_source::on_no_node(tables, service))
}

fn missing_devices(tables: &Tables, service: &Service) -> Option<Finding> {
    let devices = service.spec.options().needed_devices();
    let has_all = |node: &Node| devices.iter().all(|device| node.has_device(device) == Some(true));
    if devices.is_empty() || tables.nodes.values().any(|node| has_all(node)) {
        return None;
    }
    let what = format!(
        "no node has the devices of service {}: {}",
        service.spec.name,
        short_list(&devices)
    );
    let remedy = "plug the devices in, or correct the label swarmnet.devices";
    Some(Finding::fault(
        FindingCode::NoEligibleNode,
        "swarm",
        what,
        "the service has no tasks",
        remedy,
    ))
}

fn unmet_placement(tables: &Tables, service: &Service) -> Option<Finding> {
    let spec = &service.spec;
    let counts = |task: &Task| task.is_live() || spec.mode.is_job();
    if tables.tasks.of(&service.id).any(counts) {
        return None;
    }
    let selector = spec.task.placement.selector();
    let is_eligible = |node: &Node| {
        node.spec.availability == Availability::Active
            && node.status.state != NodeState::Down
            && selector.may_match(node)
    };
    if tables.nodes.values().any(|node| is_eligible(node)) {
        return None;
    }
    let name = &spec.name;
    let Detail { text, remedy } = causes::unmet_constraint(tables, &spec.task.placement, name)
        .unwrap_or_else(|| Detail {
            text: "its nodes are down, or lack the platform of its image".to_owned(),
            remedy: format!("docker node ls; docker service inspect --pretty {name}"),
        });
    let what = format!("the global service {name} fits no node: {text}");
    Some(Finding::warning(FindingCode::NoEligibleNode, "swarm", what, "it has no tasks", &remedy))
}

/// Returns a finding for a service that is meant to keep running, but has exited with 0 and is not restarted.
pub(super) fn exited_server(
    evidence: &Evidence<'_>,
    service: &Service,
    slots: &[Slot<'_>],
) -> Option<Finding> {
    let task = slots.iter().find_map(|slot| {
        if let Condition::Exited(task) = slot.condition { Some(task) } else { None }
    })?;
    let spec = &service.spec;
    if !(expects_clients(service) || was_healthy(task) || calls::is_called(evidence, service)) {
        return None;
    }
    let name = &spec.name;
    let host = evidence.host_of(task);
    let what = format!("task {} has exited with code 0, and is not restarted", task.name());
    let remedy = format!(
        "docker service logs {name}. To restart it after every exit: docker service update --restart-condition any --restart-max-attempts 0 {name}"
    );
    let code = FindingCode::ServiceExited;
    if slots.iter().any(|slot| slot.is_running) {
        return Some(Finding::warning(
            code,
            host,
            what,
            "the remaining tasks handle the load",
            &remedy,
        ));
    }
    // With the condition `none`, a program that needs a port may be meant to run once, as certbot does.
    let is_meant_to_stay =
        spec.task.restart.as_ref().is_some_and(|policy| policy.condition != RestartCondition::None);
    let new = if is_meant_to_stay { Finding::fault } else { Finding::warning };
    Some(new(code, host, what, "the service is down", &remedy))
}

/// True if the task has passed a health check, which a migration with the application's check never does.
fn was_healthy(task: &Task) -> bool {
    let test = task.spec.container.healthcheck.as_ref().and_then(|check| check.test.first());
    test.is_some_and(|kind| kind != "NONE")
        && task.history.iter().any(|(state, _)| *state == TaskState::Running)
}
