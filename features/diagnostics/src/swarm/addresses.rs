//! Pure: reports calls to overlay addresses that belong to nothing, and networks that hide a route.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use swarmnet_model::diagnostics::health::Finding;
use swarmnet_model::name::short_list;
use swarmnet_model::rules::warnings;
use swarmnet_model::{FindingCode, Network, NetworkId, Tables};

use super::evidence::Evidence;

/// A single refused connection may have raced with the removal of its destination.
const REFUSALS_MIN: u32 = 2;

/// Unused addresses of one network, by the service that calls them.
type Calls<'t> = BTreeMap<&'t str, BTreeSet<Ipv4Addr>>;

pub(super) fn findings(evidence: &Evidence<'_>) -> Vec<Finding> {
    let tables = evidence.tables;
    let mut by_network = calls_to_unused_addresses(evidence);
    let mut findings = Vec::new();
    for network in tables.kept_networks() {
        let mut calls = by_network.remove(&network.id).unwrap_or_default();
        if let Some(warning) = warnings::of_network(network, tables) {
            let is_routed = |address| tables.routes().any(|(_, route)| route.contains(address));
            let routed: Calls<'_>;
            (routed, calls) = calls
                .into_iter()
                .partition(|(_, addresses)| addresses.iter().copied().all(is_routed));
            findings.push(hidden_route(network, &warning, &routed));
        }
        for (caller, addresses) in calls {
            findings.push(stale_address(network, caller, &addresses));
        }
    }
    findings
}

fn calls_to_unused_addresses<'t>(evidence: &Evidence<'t>) -> BTreeMap<&'t NetworkId, Calls<'t>> {
    let mut by_network: BTreeMap<_, Calls<'_>> = BTreeMap::new();
    let mut used = None;
    for (task, refusal) in &evidence.refusals {
        let Some(address) = refusal.called.filter(|_| refusal.count >= REFUSALS_MIN) else {
            continue;
        };
        let mut attachments = task.attachments.iter();
        let Some(attachment) = attachments.find(|own| own.address.contains(address)) else {
            continue;
        };
        let network = &attachment.network_id;
        if !used
            .get_or_insert_with(|| used_addresses(evidence.tables))
            .contains(&(network, address))
        {
            let calls = by_network.entry(network).or_default();
            calls.entry(&task.service_name).or_default().insert(address);
        }
    }
    by_network
}

fn used_addresses(tables: &Tables) -> BTreeSet<(&NetworkId, Ipv4Addr)> {
    let endpoints = tables.kept_services().filter_map(|service| service.endpoint.as_ref());
    let vips = endpoints.flat_map(|endpoint| &endpoint.vips);
    let tasks = tables.tasks.values().filter(|task| !task.status.state.is_terminal());
    let of_containers = tables.attached.values().flat_map(|container| &container.attachments);
    let attachments = tasks.flat_map(|task| &task.attachments).chain(of_containers);
    attachments
        .map(|attachment| (&attachment.network_id, attachment.address.ip()))
        .chain(vips.map(|vip| (&vip.network_id, vip.address.ip())))
        .collect()
}

fn hidden_route(network: &Network, warning: &str, calls: &Calls<'_>) -> Finding {
    let what = format!("network {}: {warning}", network.spec.name);
    let effect = match calls.first_key_value() {
        Some((caller, addresses)) => {
            format!("the calls of service {caller} to {} are refused", short_list(addresses))
        }
        None => "its tasks cannot reach the hosts behind this route".to_owned(),
    };
    let remedy = "create the network again with another --subnet, and redeploy its services";
    Finding::warning(FindingCode::RouteHidden, "swarm", what, &effect, remedy)
}

fn stale_address(network: &Network, caller: &str, addresses: &BTreeSet<Ipv4Addr>) -> Finding {
    let what = format!(
        "service {caller} keeps calling {}, which belongs to no service or task on network {}",
        short_list(addresses),
        network.spec.name
    );
    let remedy = format!(
        "if it is the address of a host outside the swarm, give the network another subnet. If the service has cached it, as nginx does: docker service update --force {caller}"
    );
    Finding::warning(FindingCode::StaleAddress, "swarm", what, "these calls are refused", &remedy)
        .about(caller)
}
