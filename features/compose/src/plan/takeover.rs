//! Pure: replaces the containers and networks of Docker Compose. They stay untouched until the stack runs, so that
//! removing the stack is all it takes to return to them.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;
use swarmnet_docker_client::inventory::{
    Container, NodeInventory, Owner, REPLACES_LABEL, Replaced, ReplacedKind,
};
use swarmnet_model::labels::compose;
use swarmnet_model::name::short_list;
use swarmnet_model::service::image_name::canonical;

use super::data::is_shared;
use super::pulls::Fetch;
use crate::convert::Conversion;
use crate::convert::document::{entry, set_default};
use crate::convert::facts::Facts;
use crate::convert::health::test_command;
use crate::convert::report::Report;
use crate::convert::schema::Project;
use crate::observed::Observed;

#[derive(Default)]
pub(crate) struct Takeover {
    /// What the user must stop first. Unlike a refusal, it does not fail a dry run.
    pub(crate) obstacles: Vec<String>,
    /// True if a failure removes the stack again.
    pub(crate) is_reversible: bool,
    /// Id of the node on which Compose has run the project.
    pub(super) origin: Option<String>,
    pub(crate) replaced: Vec<Replaced>,
}

pub(super) fn plan(conversion: &mut Conversion, stack: &Project, observed: &Observed) -> Takeover {
    let mounts = stack.services.iter().flat_map(|(_, service)| &service.volumes);
    let sources: BTreeSet<_> = mounts.filter_map(|mount| stack.source_of(mount)).collect();
    let compose_nodes = observed.compose_nodes();
    let mut takeover = Takeover {
        is_reversible: !compose_nodes.is_empty() && !observed.is_deployed(),
        origin: observed.record.unfinished_takeover.clone(),
        ..Takeover::default()
    };
    if takeover.is_reversible {
        check_origin(&compose_nodes, &sources, observed, &mut conversion.report);
        takeover.origin = compose_nodes.first().map(|node| node.id.clone());
    }
    let servers = stack
        .services
        .iter()
        .filter(|(_, service)| !service.is_job())
        .filter_map(|(key, _)| observed.deployed(key));
    let current: BTreeSet<_> = servers
        .flat_map(|server| observed.containers_of(server))
        .map(|(_, container)| &container.id)
        .collect();
    for node in &observed.inventory.nodes {
        check_answer(node, observed, &mut conversion.report);
        let is_origin = node.is_local || takeover.origin.as_ref() == Some(&node.id);
        let shares_data = |container: &Container| {
            container.mounts.iter().any(|mount| {
                mount.is_writable && sources.iter().any(|source| is_shared(source, &mount.source))
            })
        };
        let mut running = Vec::new();
        for container in &node.containers {
            let replaced =
                |kind| Replaced { node: node.id.clone(), kind, id: container.id.clone() };
            // One day, the node would remove this container together with volumes that must stay.
            let mut temporary = container.mounts.iter().filter(|mount| mount.is_temporary);
            if temporary
                .any(|mount| current.contains(&container.id) || sources.contains(&mount.source))
            {
                takeover.replaced.push(replaced(ReplacedKind::TaskContainer));
            }
            match container.owner {
                Owner::Compose(_) | Owner::ComposeRun if is_origin || shares_data(container) => {
                    running.extend(container.is_running.then_some(&container.name));
                    if !observed.record.replaced_containers.contains(&container.id) {
                        takeover.replaced.push(replaced(ReplacedKind::ComposeContainer));
                    }
                }
                Owner::Compose(_) | Owner::ComposeRun | Owner::Stack(_) | Owner::Other => {}
            }
        }
        if !running.is_empty() {
            takeover.obstacles.push(format!(
                "Docker Compose still runs this project on {} ({}). Run `docker compose stop` there first; the stack then uses the same volumes",
                node.hostname,
                short_list(running)
            ));
        }
        if is_origin {
            replace_networks(stack, node, conversion, &mut takeover);
        }
        check_access(node, &takeover, observed, &mut conversion.report);
    }
    takeover
}

/// Judges each fact about the containers that a service replaces.
pub(super) fn check_predecessors(
    project: &Project,
    observed: &Observed,
    facts: &Facts,
    pulls: &BTreeMap<String, Fetch>,
    report: &mut Report,
) {
    for (key, service) in project.services.iter() {
        for (node, container) in observed.predecessors(key) {
            let Container {
                // `plan` retires the container, and waits until it has stopped.
                id: _,
                owner: _,
                is_running: _,
                // `replace_networks` replaces them.
                networks: _,
                // `facts.rs` passes the data on.
                mounts: _,
                // `images.rs` keeps the image.
                image_name: _,
                image,
                // `hostnames.rs` keeps it.
                hostname: _,
                // `facts.rs` makes it an alias.
                name,
                failing_health_test,
            } = container;
            let test = test_command(service, facts.images.get(key));
            if test.is_none() || test != failing_health_test.as_ref().map(|words| words.join(" ")) {
                continue;
            }
            let path = format!("services.{key}.healthcheck");
            let finding = format!(
                "{name} on {} fails its health check. A swarm sends no traffic to such a container, and replaces it",
                node.hostname
            );
            let is_awaited = pulls.contains_key(key)
                || observed.is_before_fetch
                    && observed.fetched.contains_key(&canonical(&project.image_of(key)));
            let images = image.as_ref().zip(facts.images.get(key));
            let has_other_image = images.is_some_and(|(old, new)| !old.has_same_content(new));
            // Another image may have the program that the check needs.
            if is_awaited || has_other_image {
                report.note(&path, &finding);
            } else {
                report.refuse(&path, &format!("{finding}. Correct or disable the check. For its output: docker inspect --format '{{{{json .State.Health}}}}' {name}"));
            }
            break;
        }
    }
}

/// The manager retires containers and networks only after the stack runs, which is too late for a refusal.
fn check_access(
    node: &NodeInventory,
    takeover: &Takeover,
    observed: &Observed,
    report: &mut Report,
) {
    let has_replaced = takeover.replaced.iter().any(|replaced| replaced.node == node.id);
    if has_replaced && !node.is_local && observed.inventory.lacks_remote_access {
        report.refuse(
            &format!("node {}", node.hostname),
            "the deploy must replace old containers there, but this manager's option remote-containers is false. Enable it for this deploy, or deploy on that node as a manager",
        );
    }
}

/// Refuses a takeover if it is not clear which data is current.
fn check_origin(
    nodes: &[&NodeInventory],
    sources: &BTreeSet<String>,
    observed: &Observed,
    report: &mut Report,
) {
    let [node] = nodes else {
        let names = short_list(nodes.iter().map(|node| &node.hostname));
        return report.refuse("name", &format!("Docker Compose has run this project on {names}. Run `docker compose rm` where its data is outdated"));
    };
    let mounts = observed.compose_containers(node).flat_map(|(_, container)| &container.mounts);
    let used: BTreeSet<_> = mounts.map(|mount| mount.source.clone()).collect();
    for volume in used.intersection(sources) {
        if let Some(homes) =
            observed.volume_homes.get(volume).filter(|homes| !homes.contains(&node.hostname))
        {
            let host = &node.hostname;
            report.refuse("volumes", &format!(
                "Docker Compose has used {volume} on {host}, but the swarm on {}. To keep the first copy, run `swarmnet volume accept {volume} {host}`; for the second, run `docker compose rm` on {host}",
                short_list(homes)
            ));
        }
    }
}

/// Until a deploy has looked at all nodes once, any of them may have a container with data of the project.
fn check_answer(node: &NodeInventory, observed: &Observed, report: &mut Report) {
    let has_looked = observed.is_deployed()
        && observed.stack().all(|service| service.label(compose::DIGEST).is_some());
    let path = format!("node {}", node.hostname);
    match &node.error {
        Some(error) if !has_looked => {
            report.refuse(&path, &format!("cannot check it for containers of the project: {error}"))
        }
        Some(error) => {
            report.note(&path, &format!("not checked for containers of the project: {error}"))
        }
        None if node.is_down && !has_looked => {
            report.note(&path, "not checked for containers of the project, because it is down")
        }
        None => {}
    }
}

fn replace_networks(
    stack: &Project,
    node: &NodeInventory,
    conversion: &mut Conversion,
    takeover: &mut Takeover,
) {
    for (key, network) in stack.networks.iter().filter(|(_, network)| !network.external) {
        let name = network.name.as_str();
        let Some(id) = node.networks.get(name) else { continue };
        takeover.replaced.push(Replaced {
            node: node.id.clone(),
            kind: ReplacedKind::Network,
            id: id.clone(),
        });
        let definition = entry(&mut conversion.stack, &["networks", key]);
        if node.is_local {
            *entry(definition, &["labels", REPLACES_LABEL]) = json!(id);
        }
        let neighbors = node.containers.iter().filter(|container| {
            container.owner == Owner::Other && container.networks.contains(name)
        });
        let names = short_list(neighbors.clone().map(|container| &container.name));
        if names.is_empty() {
            continue;
        }
        set_default(definition, &["attachable"], true);
        let remedy = "After the deploy, start them with `docker compose up -d --force-recreate`, or deploy them too";
        if neighbors.into_iter().any(|container| container.is_running) {
            takeover.obstacles.push(format!(
                "networks.{key}: other containers use {name} ({names}). Stop them first. {remedy}"
            ));
        } else {
            conversion.report.note(
                &format!("networks.{key}"),
                &format!("other containers have used {name} ({names}). {remedy}"),
            );
        }
    }
}
