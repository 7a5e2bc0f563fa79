//! Pure: warnings about a drain that stops tasks, and about an update that leaves data behind.

use super::local_volumes::{self, Affinity};
use super::volume_consent::{excluded_copies, is_consent};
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
    let before = &service.spec.task.placement;
    let mut warnings = Vec::new();
    if next.task.placement == *before {
        return warnings;
    }
    for (name, home) in excluded_copies(tables, next) {
        if !before.selector().may_match(home) {
            continue;
        }
        let host = home.hostname();
        let effect = if is_consent(tables, &name, home, Some(before), &next.task.placement) {
            "the service will not find"
        } else {
            "new tasks will wait for"
        };
        warnings.push(format!(
            "the new constraints exclude {host}, so {effect} the data of volume {name}. \
             To bring it over: swarmnet volume move --from {host} {name} NODE"
        ));
    }
    warnings
}
