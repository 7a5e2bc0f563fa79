//! Pure: warnings about a drain that stops tasks, and about updates and decisions that leave data behind.

use super::local_volumes;
use super::unnamed_data::{self, title};
use super::volume_consent::{accepted_data, excluded_copies, required_copies};
use super::volume_users::VolumeUsers;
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
    if let Some(claim) = unnamed_data::awaited_by(tables, task).first() {
        return Some(format!(
            "task {} will not start elsewhere: its {} is on {host}. {}",
            task.name(),
            title(&claim.key),
            acceptance(&spec.name)
        ));
    }
    let selector = spec.task.placement.selector();
    let mut others = tables
        .nodes
        .values()
        .filter(|other| other.id != node.id && other.spec.availability == Availability::Active);
    let is_pinned = !others.any(|other| selector.may_match(other));
    let awaited = local_volumes::awaited_by(tables, task).into_iter();
    let volume =
        awaited.filter(|name| node.has_volume(name)).min_by_key(|name| !node.has_data_in(name));
    let constraints = &spec.task.placement.constraints;
    let advice = match volume {
        Some(name) if !is_pinned && !node.has_data_in(&name) => {
            return Some(format!(
                "task {} will start elsewhere only if its volume {name} is still empty when it has stopped. \
                 To move both: swarmnet volume move --from {host} {name} NODE",
                task.name()
            ));
        }
        Some(name) => {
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

/// Returns the advice to give up a volume, or the data of a service.
pub fn acceptance(name: &str) -> String {
    format!("To start without the data: swarmnet volume accept {name}")
}

/// Returns a warning for the data of a sole writer whose node the next spec excludes.
pub fn of_update(tables: &Tables, service: &Service, next: &ServiceSpec) -> Vec<String> {
    let before = &service.spec.task.placement;
    if next.task.placement == *before {
        return Vec::new();
    }
    let mut copies = excluded_copies(tables, next);
    for task in tables.tasks.of(&service.id).filter(|task| task.is_live()) {
        let unnamed = unnamed_data::awaited_by(tables, task).into_iter();
        copies.extend(unnamed.map(|claim| (claim.key, claim.node)));
    }
    copies.retain(|(_, home)| {
        before.selector().may_match(home) && !next.task.placement.selector().may_match(home)
    });
    let warning = |(name, home): (String, &Node)| {
        let host = home.hostname();
        let advice = if unnamed_data::is_key(&name) {
            acceptance(&next.name)
        } else {
            let command = format!("swarmnet volume move --from {host} {name} NODE");
            format!("To bring it over: {command}. {}", acceptance(&name))
        };
        let data = title(&name);
        format!(
            "the new constraints exclude {host}, so new tasks will wait for the data of {data}. {advice}"
        )
    };
    copies.into_iter().map(warning).collect()
}

/// Returns the warnings of `volume accept` with the name of a volume or service, from the tables before and after it.
pub fn of_acceptance(before: &Tables, after: &Tables, name: &str) -> Vec<String> {
    let mut volumes = accepted_data(before, name);
    volumes.retain(|volume| !unnamed_data::is_key(volume));
    volumes.iter().flat_map(|volume| of_accepted_volume(before, after, volume)).collect()
}

fn of_accepted_volume(before: &Tables, after: &Tables, volume: &str) -> Vec<String> {
    let old = before.volume_records();
    let new = after.volume_records();
    let users = VolumeUsers::of(after);
    let current = users.current(volume, None).map(|node| &node.id);
    let mut consents = new.consents.clone();
    consents.retain(|consent| consent.volume == volume && !old.consents.contains(consent));

    let is_given_up = |node: &Node| {
        let was_left = old.left.iter().any(|copy| copy.volume == volume && copy.node == node.id);
        let is_changed = !old.keeps_copies(volume, node.hostname())
            || old.successor(volume, &node.id) != new.successor(volume, &node.id);
        let is_newly_kept = new.keeps_copies(volume, node.hostname()) && is_changed;
        consents.iter().any(|consent| consent.node == node.id)
            || current != Some(&node.id) && (was_left || is_newly_kept)
    };
    let mut warnings = Vec::new();
    for node in
        after.nodes.values().filter(|node| node.may_have_data_in(volume) && is_given_up(node))
    {
        let host = node.hostname();
        warnings.push(format!(
            "the copy of volume {volume} on {host} may have data that exists nowhere else, so `swarmnet volume prune` \
             keeps it. To return to it, scale the service to 0 and run: swarmnet volume accept {volume} {host}"
        ));
    }
    if consents.is_empty() && old.is_reported_missing(volume) {
        warnings.extend(of_continued_waits(before, after, volume));
    }
    let is_released =
        |task: &&Task| consents.iter().any(|consent| consent.service == task.service_id);
    let waiting =
        after.tasks.values().map(AsRef::as_ref).filter(|task: &&Task| task.waits_for_volume());
    for task in waiting.filter(is_released) {
        if !local_volumes::of_task(task).any(|(name, _)| name == volume) {
            continue;
        }
        for (name, home) in required_copies(after, &users, task) {
            warnings.push(format!(
                "task {} still needs volume {name} on {}",
                task.name(),
                home.hostname()
            ));
        }
    }
    warnings
}

/// Returns a warning for each task that waits for the same copy as before its fault was ended.
fn of_continued_waits(before: &Tables, after: &Tables, volume: &str) -> Vec<String> {
    let old_users = VolumeUsers::of(before);
    let new_users = VolumeUsers::of(after);
    let home = |tables: &Tables, users: &VolumeUsers, task: &Task| {
        let mut copies = required_copies(tables, users, task).into_iter();
        copies.find(|(name, _)| name == volume).map(|(_, node)| node.hostname().to_owned())
    };
    let mut warnings = Vec::new();
    for task in before.tasks.values().filter(|task| task.waits_for_volume()) {
        if let Some(host) = home(before, &old_users, task)
            && home(after, &new_users, task).as_ref() == Some(&host)
        {
            warnings.push(format!(
                "the fault has ended, and task {} still waits for its data on {host}. \
                 To start it without that data, too, run: swarmnet volume accept {volume}",
                task.name()
            ));
        }
    }
    warnings
}
