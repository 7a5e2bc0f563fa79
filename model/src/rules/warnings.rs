//! Pure: warnings about accepted services and networks. The API's answer has them, and so does
//! `swarmnet status`: the docker CLI drops the warnings of `network create` and of a first `stack deploy`.

use ipnetwork::Ipv4Network;

use crate::cluster::tables::Tables;
use crate::labels::{PREFIX, Place};
use crate::network::Network;
use crate::network::endpoint::PublishMode;
use crate::network::predefined::PredefinedNetwork;
use crate::rules::local_volumes::{is_sole_writer, mounts};
use crate::rules::{egress_source, update_rules};
use crate::service::update::UpdateOrder;
use crate::service::{ServiceMode, ServiceSpec};

pub fn of_service(spec: &ServiceSpec, tables: &Tables) -> Vec<String> {
    [order(spec, tables), second_writer(spec, tables), ports(spec), idle_schedule(spec)]
        .into_iter()
        .flatten()
        .chain(idle_labels(spec))
        .chain(unknown_zones(spec, tables))
        .chain(egress_source::idle_options(spec, tables))
        .collect()
}

/// Warns of a route that tasks on a network cannot use, because the network has the same addresses.
/// No task is on the network `ingress`.
pub fn of_network(network: &Network, tables: &Tables) -> Option<String> {
    let subnet = (!network.spec.ingress).then_some(network.subnet.subnet)?;
    let is_chosen = network.spec.ipam.first().is_some_and(|config| config.subnet.is_some());
    // The allocator takes a subnet inside a wide route, such as 10.0.0.0/8, if it has no other.
    let is_hidden = |route: Ipv4Network| {
        route.overlaps(subnet) && (is_chosen || route.prefix() >= subnet.prefix())
    };
    let (node, route) = tables.routes().find(|(_, route)| is_hidden(*route))?;
    let name = node.hostname();
    Some(format!("subnet {subnet} hides {route}, to which node {name} has a route, from its tasks"))
}

/// Warns of updates that cannot follow the requested order.
fn order(spec: &ServiceSpec, tables: &Tables) -> Option<String> {
    let why = update_rules::stops_first(spec, spec.update.as_ref()?, tables)?;
    Some(format!("updates of this service will be {why}"))
}

/// Warns of a sole writer whose successor starts beside it.
fn second_writer(spec: &ServiceSpec, tables: &Tables) -> Option<String> {
    let mount = mounts(&spec.task.container).find(|it| is_sole_writer(it, spec.mode))?;
    let overlaps = [&spec.update, &spec.rollback].into_iter().flatten().any(|config| {
        config.order == UpdateOrder::StartFirst
            && update_rules::stops_first(spec, config, tables).is_none()
    });
    overlaps.then(|| {
        let volume = &mount.source;
        format!("with start-first, two tasks write to volume {volume} concurrently: use stop-first, unless the application supports that")
    })
}

/// Warns of a preference for a node label that no node has.
fn unknown_zones(spec: &ServiceSpec, tables: &Tables) -> impl Iterator<Item = String> {
    let is_known =
        |name: &str| tables.nodes.values().any(|node| node.spec.labels.contains_key(name));
    let unknown = spec.options().zones().filter(move |(_, name)| !is_known(name));
    unknown
        .map(|(label, name)| format!("label {label} has no effect: no node has the label {name}"))
}

/// Warns of a schedule without replicas, as files for swarm-cronjob have it.
fn idle_schedule(spec: &ServiceSpec) -> Option<String> {
    let is_idle = matches!(spec.mode, ServiceMode::ReplicatedJob { total_completions: 0, .. });
    (is_idle && spec.is_scheduled())
        .then(|| "with 0 replicas the scheduled job never runs: give it `replicas: 1`".to_owned())
}

/// Returns Docker's warning about host-mode ports of tasks on the node's own network.
fn ports(spec: &ServiceSpec) -> Option<String> {
    let discarded = spec.task.predefined == Some(PredefinedNetwork::Host)
        && spec.endpoint.ports.iter().any(|port| port.mode == PublishMode::Host);
    discarded.then(|| "Published ports are discarded when using host network mode".to_owned())
}

/// Warns of stored labels without effect: with a typing error, or on the container instead of the service.
fn idle_labels(spec: &ServiceSpec) -> impl Iterator<Item = String> {
    let unknown = Place::Service.wrong_names(&spec.labels, PREFIX);
    let misplaced = Place::Container.wrong_names(&spec.task.container.labels, PREFIX);
    unknown.into_iter().chain(misplaced).map(|fault| fault.to_string())
}
