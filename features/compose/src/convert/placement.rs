//! Pure: pins services to a node where Compose relies on everything being on one host.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::{Value, json};
use swarmnet_model::name::short_list;

use super::document::push;
use super::facts::Facts;
use super::lenient::read;
use super::report::Report;
use super::schema::{Mount, Project, Service, Volume};

/// Bind sources that mean the same on every node.
const SYSTEM_PATHS: [&str; 4] =
    ["/etc/localtime", "/etc/timezone", "/lib/modules", "/usr/share/zoneinfo"];

/// Services that share local volumes, directly or through each other.
#[derive(Default)]
struct Group {
    services: BTreeSet<String>,
    volumes: BTreeSet<String>,
}

/// True for a constraint that only one node meets.
pub(crate) fn is_pin(constraint: &str) -> bool {
    constraint
        .split_once("==")
        .is_some_and(|(key, _)| ["node.hostname", "node.id"].contains(&key.trim()))
}

pub(super) fn pin(stack: &mut Value, facts: &Facts, report: &mut Report) {
    let project: Project = read(stack);
    for group in groups(&project) {
        let services: Vec<_> =
            group.services.iter().filter_map(|name| project.services.get(name)).collect();
        let host_reason = services
            .iter()
            .find_map(|service| needs_this_node(service, facts))
            .or_else(|| host_device(&project, &group))
            .or_else(|| inherited_volume(&group, facts));
        let is_shared =
            !group.volumes.is_empty() && (services.len() > 1 || services[0].has_replicas());
        let volume_reason = is_shared
            .then(|| format!("several tasks share the volume {}", short_list(&group.volumes)));
        let Some(reason) = host_reason.clone().or(volume_reason) else { continue };
        let path = format!("services.{}", short_list(&group.services));
        let pin = match choose(&group, &services, facts, host_reason.is_some()) {
            Ok(pin) => pin,
            Err(conflict) => {
                report.refuse(&path, &format!("must run on one node, because {reason}, but {conflict}. Name the node with node.hostname in deploy.placement.constraints"));
                continue;
            }
        };
        report.note(&path, &format!("pinned with {pin}, because {reason}"));
        for (name, service) in group.services.iter().zip(services) {
            if !constraints(service).any(|own| own == pin) {
                push(stack, &["services", name, "deploy", "placement", "constraints"], json!(pin));
            }
        }
    }
}

fn choose(
    group: &Group,
    services: &[&Service],
    facts: &Facts,
    needs_this_node: bool,
) -> Result<String, String> {
    let on_host = |host: &String| format!("node.hostname=={host}");
    let mut pins: BTreeSet<_> = services
        .iter()
        .flat_map(|service| constraints(service))
        .filter(|constraint| is_pin(constraint))
        .collect();
    // A deployed service stays with its data, even if the command runs on another manager.
    if pins.is_empty() {
        pins.extend(group.services.iter().filter_map(|name| facts.pins.get(name)).cloned());
        if pins.is_empty() && needs_this_node {
            pins.insert(on_host(&facts.hostname));
        }
        pins.extend(
            group.volumes.iter().filter_map(|volume| facts.volume_homes.get(volume)).map(on_host),
        );
    }
    if pins.len() > 1 {
        return Err(format!("constraints or existing data ask for {}", short_list(pins)));
    }
    Ok(pins.pop_first().unwrap_or_else(|| on_host(&facts.hostname)))
}

fn constraints(service: &Service) -> impl Iterator<Item = String> {
    service.deploy.placement.constraints.iter().map(|constraint| constraint.replace(' ', ""))
}

fn needs_this_node(service: &Service, facts: &Facts) -> Option<String> {
    // Whoever has written a placement knows that there are several nodes.
    let is_placed = service.is_global()
        || constraints(service).any(|constraint| !constraint.starts_with("node.platform."));
    let binds = service.volumes.iter().filter(|mount| mount.kind == "bind");
    let is_local = |source: &String| {
        !SYSTEM_PATHS.contains(&source.as_str())
            && (!is_placed || Path::new(source).starts_with(&facts.directory))
    };
    if let Some(source) = binds.map(Mount::host_path).find(is_local) {
        return Some(format!("of the bind mount {source}"));
    }
    if is_placed {
        return None;
    }
    if service.is_on_host_network() {
        return Some("of network_mode: host".to_owned());
    }
    let has_routes = service.labels.keys().any(|label| label.starts_with("traefik."));
    has_routes.then(|| "Traefik reads container labels only on its own node".to_owned())
}

fn groups(project: &Project) -> Vec<Group> {
    let undeclared = Volume::default();
    let mut groups: Vec<Group> = Vec::new();
    for (name, service) in project.services.iter() {
        let mounts =
            service.volumes.iter().filter(|mount| mount.kind == "volume" && !service.is_global());
        let own: BTreeSet<_> = mounts
            .map(|mount| mount.source.as_ref().and_then(|key| project.volumes.get(key)))
            .filter_map(|volume| local_name(volume.unwrap_or(&undeclared)))
            .collect();
        let mut joined = Group { services: [name.clone()].into(), volumes: own.clone() };
        for other in groups.extract_if(.., |other| !other.volumes.is_disjoint(&own)) {
            joined.services.extend(other.services);
            joined.volumes.extend(other.volumes);
        }
        groups.push(joined);
    }
    groups
}

/// Returns the name of a volume whose data is on a single node.
fn local_name(volume: &Volume) -> Option<String> {
    let name = volume.name.to_string();
    let is_local = ["", "local"].contains(&volume.driver.as_str()) && !is_remote(volume);
    (is_local && !name.contains("{{")).then_some(name)
}

fn is_remote(volume: &Volume) -> bool {
    let device = &volume.driver_opts.device;
    device.contains(':') || device.starts_with("//")
}

/// Returns the reason for a volume that stands for a directory or a disk of this node.
fn host_device(project: &Project, group: &Group) -> Option<String> {
    let mut volumes = project.volumes.iter().map(|(_, volume)| volume);
    let volume = volumes.find(|volume| {
        volume.driver_opts.device.starts_with('/') && group.volumes.contains(volume.name.as_str())
    })?;
    Some(format!("a volume mounts {}", volume.driver_opts.device))
}

/// Returns the reason for an anonymous volume from `docker compose up`, which the scheduler does not track.
fn inherited_volume(group: &Group, facts: &Facts) -> Option<String> {
    let (target, _) = group
        .services
        .iter()
        .filter_map(|name| facts.anonymous_volumes.get(name))
        .flatten()
        .next()?;
    Some(format!("of the anonymous volume at {target}"))
}
