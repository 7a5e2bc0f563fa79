//! Laws that must hold after every entry and at the end of a run.

use std::collections::BTreeSet;

use swarmnet_model::{
    Availability, DesiredState, NodeState, Service, ServiceMode, Tables, Task, TaskId, TaskState,
    UpdateState,
};

/// Checks the laws between two successive states. Tasks in `lost` have replacements, because their node was down.
pub(super) fn always(before: &Tables, now: &Tables, lost: &BTreeSet<TaskId>) -> Result<(), String> {
    for (id, old) in before.tasks.iter() {
        let Some(new) = now.tasks.get(id) else { continue };
        if std::sync::Arc::ptr_eq(old, new) {
            continue;
        }
        let stays = old.node_id.is_none() || old.node_id == new.node_id;
        if new.status.state < old.status.state || new.desired_state < old.desired_state || !stays {
            return Err(format!("task {id} went back, or has left its node"));
        }
    }
    new_tasks_are_youngest(before, now)?;
    held_once(now)?;
    one_task_in_a_place(now, lost)
}

/// Checks that the order of tasks is that of the log.
fn new_tasks_are_youngest(before: &Tables, now: &Tables) -> Result<(), String> {
    let youngest = before.tasks.values().map(|task| task.order()).max();
    let mut created = now.tasks.values().filter(|task| !before.tasks.contains_key(&task.id));
    match created.find(|task| Some(task.order()) < youngest) {
        Some(task) => Err(format!("the new task {} sorts before an older task", task.id)),
        None => Ok(()),
    }
}

/// Checks that addresses and published ports have a single holder.
fn held_once(tables: &Tables) -> Result<(), String> {
    let kept = || tables.services.values().filter(|service| !service.pending_delete);
    let endpoints = || kept().filter_map(|service| service.endpoint.as_ref());
    let vips = endpoints().flat_map(|endpoint| &endpoint.vips);
    let mut addresses: Vec<_> = vips.map(|vip| (&vip.network_id, vip.address.ip())).collect();
    for task in tables.tasks.values().filter(|task| !task.status.state.is_terminal()) {
        let held = task.attachments.iter().chain(&task.mesh);
        addresses.extend(held.map(|of| (&of.network_id, of.address.ip())));
    }
    let different: BTreeSet<_> = addresses.iter().collect();
    if different.len() < addresses.len() {
        return Err("an address has two holders".to_owned());
    }
    let ports: Vec<_> = endpoints()
        .flat_map(|endpoint| &endpoint.ports)
        .map(|port| (port.published_port, port.protocol.to_string()))
        .collect();
    let different: BTreeSet<_> = ports.iter().collect();
    if different.len() < ports.len() {
        return Err("a published port has two holders".to_owned());
    }
    Ok(())
}

/// Checks that a slot has a single task that should run.
fn one_task_in_a_place(tables: &Tables, lost: &BTreeSet<TaskId>) -> Result<(), String> {
    let mut places = BTreeSet::new();
    let wished = |task: &&std::sync::Arc<Task>| {
        let runs = task.desired_state == DesiredState::Running && !task.status.state.is_terminal();
        runs && !lost.contains(&task.id)
    };
    for task in tables.tasks.values().filter(wished) {
        let Some(service) = tables.services.get(&task.service_id) else { continue };
        let node = task.node_id.as_ref().filter(|_| service.spec.mode.is_per_node());
        if !places.insert((&task.service_id, task.slot, node)) {
            return Err(format!("{} runs twice", task.name()));
        }
    }
    Ok(())
}

/// Checks that every service has the requested tasks, and that no other tasks are left.
pub(super) fn reached(tables: &Tables) -> Result<(), String> {
    let takes_part = |node: &&std::sync::Arc<swarmnet_model::Node>| {
        node.status.state == NodeState::Ready && node.spec.availability == Availability::Active
    };
    let nodes = tables.nodes.values().filter(takes_part).count();
    for service in tables.services.values() {
        let requested = match service.spec.mode {
            ServiceMode::Replicated { replicas } => usize::try_from(replicas).unwrap_or_default(),
            ServiceMode::Global => nodes,
            ServiceMode::ReplicatedJob { .. } | ServiceMode::GlobalJob => 0,
        };
        // A task that a new constraint excludes keeps running, and stalls the update while its successor waits.
        let is_stalled = |task: &Task| {
            task.is_running()
                && tables
                    .tasks
                    .of(&service.id)
                    .any(|next| next.slot == task.slot && next.waits_for_volume())
        };
        if tables.tasks.of(&service.id).any(is_stalled) {
            continue;
        }
        let running = tables.tasks.values().filter(|task| is_current(service, task)).count();
        if running != requested {
            let name = &service.spec.name;
            return Err(format!(
                "{name} has {running} tasks of {requested}, {:?}",
                service.update_status
            ));
        }
    }
    let known = |task: &Task| tables.services.contains_key(&task.service_id);
    match tables.tasks.values().find(|task| !known(task)) {
        Some(task) => Err(format!("{} is left of a service that is gone", task.name())),
        None => Ok(()),
    }
}

fn is_current(service: &Service, task: &Task) -> bool {
    let wished = task.desired_state == DesiredState::Running;
    let is_new = task.spec.container == service.spec.task.container;
    // A failed task pauses the update, and the remaining tasks keep the old spec.
    let paused = service.update_status.as_ref().is_some_and(|s| s.state == UpdateState::Paused);
    let runs = task.status.state == TaskState::Running && wished || task.waits_for_volume();
    runs && task.service_id == service.id && (is_new || paused)
}
