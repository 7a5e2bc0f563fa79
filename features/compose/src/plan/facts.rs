//! Pure: finds the data and the proxies of a project in what was observed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use swarmnet_docker_client::inventory::{Container, NodeInventory, Owner};
use swarmnet_model::limits::NAME_LENGTH_MAX;
use swarmnet_model::rules::bind_sources::{has_data, is_engine_socket};
use swarmnet_model::rules::local_volumes::is_anonymous;

use super::images::Choice;
use crate::convert::anonymous_volumes::{PER_REPLICA, is_generated};
use crate::convert::facts::{BindHome, Facts};
use crate::convert::proxies::is_proxy_image;
use crate::convert::schema::{Project, Service};
use crate::observed::Observed;
use crate::observed::record::KnownMount;

pub(crate) fn derive(
    project: &Project,
    observed: &Observed,
    images: &BTreeMap<String, Choice<'_>>,
) -> Facts {
    let internal =
        observed.networks.iter().filter(|network| network.internal && network.has_swarm_scope());
    let mut facts = Facts {
        hostname: observed.hostname.clone(),
        directory: observed.directory.clone(),
        compose_node: observed.compose_nodes().pop().map(|node| node.hostname.clone()),
        hostnames: observed
            .inventory
            .nodes
            .iter()
            .map(|node| (node.id.clone(), node.hostname.clone()))
            .collect(),
        volume_homes: volume_homes(observed),
        images: images
            .iter()
            .filter_map(|(key, choice)| Some((key.clone(), choice.image?.clone())))
            .collect(),
        container_names: container_names(project, observed),
        internal_networks: internal.map(|network| network.name.clone()).collect(),
        proxy_nodes: proxy_nodes(observed),
        omits_false_bind_option: observed.omits_false_bind_option,
        ..Facts::default()
    };
    // The first home of a path counts. Services that the user has placed may use the same path on other nodes.
    let mut services: Vec<_> = project.services.iter().collect();
    services.sort_by_key(|(_, service)| service.is_placed());
    for (key, service) in services {
        let mut constraints = observed
            .deployed(key)
            .into_iter()
            .flat_map(|service| &service.spec.task_template.placement.constraints);
        if let Some(pin) = constraints.find(|constraint| facts.node_of(constraint).is_some()) {
            facts.pins.insert(key.clone(), pin.replace(' ', ""));
        }
        for mounts in evidence(key, service, observed, &facts) {
            learn(key, service, &mounts, observed, &mut facts);
        }
    }
    // These also cover services that have been renamed or removed.
    for known in observed.record.mounts.iter().filter(|known| known.source.starts_with('/')) {
        let inside = known.relative_path.as_ref().filter(|path| !path.starts_with(".."));
        let local = inside.map(|path| observed.directory.join(path));
        add_bind(local.unwrap_or_else(|| known.source.clone().into()), known, &mut facts);
    }
    facts
}

/// Returns the names of the containers that Docker Compose has created for each service, or would create.
fn container_names(project: &Project, observed: &Observed) -> BTreeMap<String, BTreeSet<String>> {
    let mut all = observed.record.container_names.clone();
    all.retain(|key, _| {
        observed.declared_services.contains(key) || observed.deployed(key).is_some()
    });
    for (key, service) in project.services.iter() {
        let mut names = all.remove(key).unwrap_or_default();
        if let Some(deployed) = observed.deployed(key) {
            // A new alias would restart the service.
            let networks = &deployed.spec.task_template.networks;
            names = networks.iter().flat_map(|network| network.aliases.iter().cloned()).collect();
        } else if service.container_name.is_none() {
            let predecessors = observed.predecessors(key);
            names.extend(predecessors.iter().map(|(_, container)| container.name.clone()));
            if names.is_empty() {
                names.insert(default_container_name(&project.name, key));
            }
        }
        names.retain(|name| is_container_name(name, &project.name, key));
        all.extend((!names.is_empty()).then(|| (key.clone(), names)));
    }
    all
}

/// Returns the container names that a later deploy cannot derive. A project without data and without such names
/// needs no record, so `docker stack rm` leaves nothing of it.
pub(super) fn names_to_record(project: &str, facts: &Facts) -> BTreeMap<String, BTreeSet<String>> {
    let mut all = facts.container_names.clone();
    all.retain(|key, names| names.iter().any(|name| *name != default_container_name(project, key)));
    all
}

fn default_container_name(project: &str, key: &str) -> String {
    format!("{project}-{key}-1")
}

/// True for a name of the form `PROJECT-SERVICE-NUMBER`, which may also have underscores.
fn is_container_name(name: &str, project: &str, key: &str) -> bool {
    let has_number = |separator: &char| {
        let number = name.strip_prefix(&format!("{project}{separator}{key}{separator}"));
        number.is_some_and(|number| number.parse::<u32>().is_ok())
    };
    name.len() <= NAME_LENGTH_MAX && ['-', '_'].iter().any(has_number)
}

/// Returns what a service has mounted so far, according to each source. The most reliable source comes first.
fn evidence(
    key: &str,
    service: &Service,
    observed: &Observed,
    facts: &Facts,
) -> [Vec<KnownMount>; 4] {
    let deployed = observed.deployed(key);
    let in_spec =
        deployed.into_iter().flat_map(|deployed| &deployed.container().mounts).map(|mount| {
            KnownMount {
                source: mount.source.clone(),
                target: mount.target.trim_end_matches('/').to_owned(),
                node: facts.pins.get(key).and_then(|pin| facts.node_of(pin)),
                ..KnownMount::default()
            }
        });
    let recorded = observed
        .record
        .mounts
        .iter()
        .filter(|known| known.service == key && may_exist(known, observed));
    // A stored spec may not name the volumes of its image. After a rollback to such a spec, only the record has the data.
    let server = deployed.filter(|deployed| !deployed.is_job() && !service.is_job());
    let mut of_tasks =
        mounts_of(&server.map(|server| observed.containers_of(server)).unwrap_or_default());
    of_tasks.retain(|mount| is_generated(&mount.source));
    [
        in_spec.collect(),
        mounts_of(&observed.predecessors(key)),
        recorded.cloned().collect(),
        of_tasks,
    ]
}

pub(super) fn mounts_of(containers: &[(&NodeInventory, &Container)]) -> Vec<KnownMount> {
    let mut mounts = Vec::new();
    for (node, container) in containers {
        mounts.extend(container.mounts.iter().map(|mount| KnownMount {
            source: mount.source.clone(),
            target: mount.target.clone(),
            node: Some(node.hostname.clone()),
            ..KnownMount::default()
        }));
    }
    mounts
}

/// False for a volume that somebody has removed.
pub(super) fn may_exist(known: &KnownMount, observed: &Observed) -> bool {
    let nodes = &observed.inventory.nodes;
    let has_answered = |name: &String| {
        nodes.iter().any(|node| node.hostname == *name && !node.is_down && node.error.is_none())
    };
    let first_volume = known.source.replace(PER_REPLICA, "1");
    known.source.starts_with('/')
        || nodes.iter().any(|node| node.volumes.contains(&first_volume))
        || known.node.as_ref().is_some_and(|name| !has_answered(name))
}

/// Adds the mounts at those targets about which nothing is known yet.
fn learn(
    key: &str,
    service: &Service,
    mounts: &[KnownMount],
    observed: &Observed,
    facts: &mut Facts,
) {
    let mut anonymous: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for known in mounts {
        if is_generated(&known.source) {
            anonymous.entry(known.target.clone()).or_default().insert(known.source.clone());
            if let Some(node) = &known.node {
                facts
                    .volume_homes
                    .entry(known.source.clone())
                    .or_insert_with(|| [node.clone()].into());
            }
        }
        for mount in service
            .binds()
            .filter(|mount| mount.target_path() == known.target && known.source.starts_with('/'))
        {
            let local = PathBuf::from(mount.host_path());
            if is_same_source(&local, &known.source, observed) {
                add_bind(local, known, facts);
            }
        }
    }
    for (target, volumes) in anonymous {
        facts.anonymous_volumes.entry(key.to_owned()).or_default().entry(target).or_insert(volumes);
    }
}

/// True if a bind source of the project means one that is in use. The project's directory may differ between nodes.
fn is_same_source(local: &Path, used: &str, observed: &Observed) -> bool {
    if local == Path::new(used) {
        return true;
    }
    let relative = observed.relative_path(local);
    let mounts = observed.record.mounts.iter().filter(|known| known.source == used);
    let recorded: Vec<_> = mounts.filter_map(|known| known.relative_path.as_ref()).collect();
    if recorded.is_empty() {
        // The mount has no record, as under Docker Compose. A path that begins with `..` never matches.
        return Path::new(used).ends_with(relative);
    }
    recorded.contains(&&relative)
}

fn add_bind(local: PathBuf, known: &KnownMount, facts: &mut Facts) {
    if let Some(node) = known.node.clone().filter(|_| has_data(&known.source)) {
        facts
            .bind_homes
            .entry(local)
            .or_insert_with(|| BindHome { node, path: known.source.clone().into() });
    }
}

fn volume_homes(observed: &Observed) -> BTreeMap<String, BTreeSet<String>> {
    let mut homes: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let mut nodes: Vec<_> = observed.inventory.nodes.iter().collect();
    nodes.sort_by_key(|node| !node.is_local);
    for node in &nodes {
        for volume in node
            .volumes
            .iter()
            .filter(|name| is_anonymous(name) || node.volumes_with_data.contains(*name))
        {
            homes.entry(volume.clone()).or_default().insert(node.hostname.clone());
        }
    }
    for node in &nodes {
        for volume in &node.volumes {
            homes.entry(volume.clone()).or_insert_with(|| [node.hostname.clone()].into());
        }
    }
    // Among several copies, the one that was used last counts.
    for node in observed.compose_nodes() {
        let mounts = observed.compose_containers(node).flat_map(|(_, container)| &container.mounts);
        homes.extend(mounts.map(|mount| (mount.source.clone(), [node.hostname.clone()].into())));
    }
    homes.extend(observed.volume_homes.clone());
    homes
}

/// A well-known proxy counts before other containers that have the engine's socket.
fn proxy_nodes(observed: &Observed) -> BTreeMap<String, BTreeSet<String>> {
    let mut likely: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let mut known = likely.clone();
    for (node, container) in observed.inventory.containers() {
        let is_known = is_proxy_image(&container.image_name);
        let has_socket = container.mounts.iter().any(|mount| is_engine_socket(&mount.source));
        if (is_known || has_socket) && container.is_running && container.owner == Owner::Other {
            let nodes = if is_known { &mut known } else { &mut likely };
            for network in &container.networks {
                nodes.entry(network.clone()).or_default().insert(node.hostname.clone());
            }
        }
    }
    likely.extend(known);
    likely
}
