//! Pure: finds published ports that the firewall closes on every node that serves them.
//!
//! This is a warning and no fault, because a program on the node, such as a proxy, may be the only intended caller.

use std::collections::{BTreeMap, BTreeSet};

use crate::diagnostics::health::Finding;
use crate::labels::PUBLISH_ADDRESS;
use crate::name::short_list;
use crate::network::port::DYNAMIC_PORTS;
use crate::network::publish::PublishRules;
use crate::node::firewall::{ClosedRange, opening_commands};
use crate::{
    FindingCode, Node, NodePort, NodeState, PortSpec, PredefinedNetwork, PublishMode, Service,
    Tables,
};

/// Host names by the ranges that these nodes close.
type Reports<'t> = BTreeMap<&'t [ClosedRange], BTreeSet<&'t str>>;

/// Returns at most one finding for each mode of ports.
pub fn findings(service: &Service, tables: &Tables) -> Vec<Finding> {
    let modes = [PublishMode::Ingress, PublishMode::Host];
    modes.into_iter().filter_map(|mode| finding(service, mode, tables)).collect()
}

/// True if any node closes a port.
pub fn are_reported(tables: &Tables) -> bool {
    let mut descriptions = tables.nodes.values().filter_map(|node| node.description.as_ref());
    descriptions.any(|description| !description.closed_ranges.is_empty())
}

/// True if the allocator has yet to choose a port of the service, and the firewalls will probably close that port.
pub fn awaits_closed_port(service: &Service, tables: &Tables) -> bool {
    let closes_dynamic_ports = |port: &PortSpec| {
        let first = NodePort { port: *DYNAMIC_PORTS.start(), protocol: port.protocol };
        is_closed(&reports(service, PublishMode::Ingress, tables), first)
    };
    let spec = &service.spec.endpoint;
    service.endpoint.as_ref().is_none_or(|endpoint| endpoint.spec != *spec)
        && spec.ports.iter().any(|port| {
            port.mode == PublishMode::Ingress
                && port.published_port == 0
                && closes_dynamic_ports(port)
        })
}

fn finding(service: &Service, mode: PublishMode, tables: &Tables) -> Option<Finding> {
    let mut ports = outer_ports(service, mode, tables);
    if ports.is_empty() {
        return None;
    }
    let reports = reports(service, mode, tables);
    ports.retain(|port| is_closed(&reports, *port));
    let first = ports.first()?;
    let label = if ports.len() == service.spec.endpoint.ports.len() {
        PUBLISH_ADDRESS.name.to_owned()
    } else {
        format!("{}.{first}", PUBLISH_ADDRESS.name)
    };
    let name = &service.spec.name;
    let list = short_list(&ports);
    let what =
        format!("the firewall closes {list} of service {name} on every node that publishes it");
    let remedy = format!(
        "{}. If only the nodes' own programs call it, add the label {label}=127.0.0.1",
        commands_by_node(&reports, &ports)
    );
    let effect = "other machines cannot reach it";
    let finding =
        Finding::warning(FindingCode::FirewallDropsClients, "swarm", what, effect, &remedy);
    Some(finding.about(name))
}

/// Returns the ports of a mode whose number is known, without those that are published only on loopback.
fn outer_ports(service: &Service, mode: PublishMode, tables: &Tables) -> BTreeSet<NodePort> {
    let spec = &service.spec;
    let is_discarded =
        mode == PublishMode::Host && spec.task.predefined == Some(PredefinedNetwork::Host);
    if is_discarded || spec.endpoint.ports.iter().all(|port| port.mode != mode) {
        return BTreeSet::new();
    }
    let rules = PublishRules::of(spec.options());
    let is_outer = |port: &PortSpec| {
        let addresses = rules.addresses_of(port);
        addresses.is_empty()
            || addresses.iter().any(|prefix| !prefix.ip().is_loopback())
            || !rules.floating_of(port).is_empty()
    };
    let endpoint = service.endpoint.iter().filter(|endpoint| endpoint.spec == spec.endpoint);
    let tasks = tables.tasks.of(&service.id).filter(|task| task.is_live());
    let all = (spec.endpoint.ports.iter())
        .chain(endpoint.flat_map(|endpoint| &endpoint.ports))
        .chain(tasks.flat_map(|task| &task.chosen_ports));
    all.filter(|port| port.mode == mode && port.published_port != 0 && is_outer(port))
        .map(|port| NodePort { port: port.published_port, protocol: port.protocol })
        .collect()
}

/// Returns the reports of the nodes that serve the ports of a mode. Until a task has its node, all possible nodes count.
fn reports<'t>(service: &Service, mode: PublishMode, tables: &'t Tables) -> Reports<'t> {
    let mut nodes: Vec<&Node> = tables.nodes.values().map(|node| &**node).collect();
    nodes.retain(|node| node.status.state != NodeState::Down);
    if mode == PublishMode::Host {
        let tasks = tables.tasks.of(&service.id).filter(|task| task.is_live());
        let used: BTreeSet<_> = tasks.filter_map(|task| task.node_id.as_ref()).collect();
        let selector = service.spec.task.placement.selector();
        nodes.retain(|node| used.contains(&node.id) || used.is_empty() && selector.matches(node));
    }
    let mut reports = Reports::new();
    for description in nodes.into_iter().filter_map(|node| node.description.as_ref()) {
        let hosts = reports.entry(description.closed_ranges.as_slice()).or_default();
        hosts.insert(description.hostname.as_str());
    }
    reports
}

fn is_closed(reports: &Reports<'_>, port: NodePort) -> bool {
    !reports.is_empty()
        && reports.keys().all(|ranges| ranges.iter().any(|range| range.contains(port)))
}

fn commands_by_node(reports: &Reports<'_>, ports: &BTreeSet<NodePort>) -> String {
    /// Most different command lines that are shown.
    const LINES_MAX: usize = 5;
    let mut hosts_by_line: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    for (ranges, hosts) in reports {
        let rules = ports.iter().filter_map(|port| {
            Some((*port, &ranges.iter().find(|range| range.contains(*port))?.accept_rules))
        });
        hosts_by_line.entry(opening_commands(rules)).or_default().extend(hosts.iter().copied());
    }
    let lines = hosts_by_line.iter().take(LINES_MAX);
    let lines: Vec<_> =
        lines.map(|(line, hosts)| format!("on {}: {line}", short_list(hosts))).collect();
    format!("open it {}", lines.join("; "))
}
