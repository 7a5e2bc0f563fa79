//! Pure: warnings about a drain that stops tasks, and about an update that leaves data behind.

use super::local_volumes::{self, Affinity};
use super::service_volumes::ServiceVolumes;
use crate::{Availability, Node, Service, ServiceMode, ServiceSpec, Tables, Task};

/// Returns a warning for each task of the node that will not start on another node.
pub fn of_drain(tables: &Tables, node: &Node) -> Vec<String> {
    let live = tables.tasks.on(&node.id).filter(|task| task.is_live());
    let mut warnings: Vec<_> = live.filter_map(|task| stranded(tables, node, task)).collect();
    warnings.sort();
    warnings
}

fn stranded(tables: &Tables, node: &Node, task: &Task) -> Option<String> {
    let spec = &tables.services.get(&task.service_id)?.spec;
    let ServiceMode::Replicated { .. } = spec.mode else { return None };
    let host = node.hostname();
    let selector = spec.task.placement.selector();
    let mut others = tables
        .nodes
        .values()
        .filter(|other| other.id != node.id && other.spec.availability == Availability::Active);
    let is_pinned = !others.any(|other| selector.may_match(other));
    let volume = local_volumes::of_task(task).find(|(name, mount)| {
        node.has_volume(name) && local_volumes::affinity(mount, spec, tables) == Affinity::Required
    });
    let constraints = &spec.task.placement.constraints;
    let advice = match volume {
        Some((name, _)) => {
            let option =
                if is_pinned && !constraints.is_empty() { " --update-constraint" } else { "" };
            format!(
                "its volume {name} is on {host}. To move both: swarmnet volume move{option} --from {host} {name} NODE"
            )
        }
        None if !is_pinned => return None,
        None if constraints.is_empty() => {
            "no other node can run it. To add one: docker node update --availability active NODE"
                .to_owned()
        }
        None => format!(
            "no other active node meets its constraints. To move it: {}",
            constraint_removal(&spec.name, constraints)
        ),
    };
    Some(format!("task {} will not start elsewhere: {advice}", task.name()))
}

/// Returns the command that removes constraints. A valid constraint contains no quote.
pub fn constraint_removal<'c>(
    service: &str,
    constraints: impl IntoIterator<Item = &'c String>,
) -> String {
    let options: Vec<_> = constraints
        .into_iter()
        .map(|constraint| format!("--constraint-rm '{constraint}'"))
        .collect();
    format!("docker service update {} {service}", options.join(" "))
}

/// Returns a warning for each volume of a sole writer whose node the next spec excludes.
pub fn of_update(tables: &Tables, service: &Service, next: &ServiceSpec) -> Vec<String> {
    let mut warnings = Vec::new();
    let is_bound = |mount: &&_| {
        local_volumes::is_sole_writer(mount, next.mode)
            && local_volumes::affinity(mount, next, tables) == Affinity::Required
    };
    let mounts: Vec<_> = local_volumes::mounts(&next.task.container).filter(is_bound).collect();
    if mounts.is_empty() || next.task.placement == service.spec.task.placement {
        return warnings;
    }
    let before = service.spec.task.placement.selector();
    let after = next.task.placement.selector();
    let volumes = ServiceVolumes::of(tables);
    for name in volumes.names() {
        let of_slot = volumes
            .users(name)
            .iter()
            .any(|user| user.service.id == service.id && mounts.contains(&user.mount));
        if !of_slot && mounts.iter().all(|mount| mount.source != name) {
            continue;
        }
        for home in volumes
            .homes(name)
            .into_iter()
            .filter(|home| before.may_match(home) && !after.may_match(home))
        {
            let host = home.hostname();
            warnings.push(format!(
                "the new constraints exclude {host}, so the service will not find the data of volume {name}. \
                 To bring it over: swarmnet volume move --from {host} {name} NODE"
            ));
        }
    }
    warnings
}
