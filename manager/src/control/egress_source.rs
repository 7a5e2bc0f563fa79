//! Pure: checks the source address of a service or a network against the rest of the swarm.
//!
//! No node has to have the address yet: tasks wait for one that does.

use std::net::IpAddr;

use swarmnet_model::labels::egress_source::{EgressSource, option_for};
use swarmnet_model::labels::{BadLabel, EGRESS_SOURCE};
use swarmnet_model::limits::EGRESS_SOURCES_MAX;
use swarmnet_model::{CallError, NetworkSpec, Service, ServiceSpec, Tables};

/// Checks the label of a service.
pub(super) fn check_service(
    tables: &Tables,
    spec: &ServiceSpec,
    others: &[&Service],
) -> Result<(), BadLabel> {
    let Some(source) = spec.options().egress_source else { return Ok(()) };
    let specs = others.iter().map(|other| &other.spec).chain([spec]);
    let floating = floating_refusal(source, specs).map(|(_, reason)| reason);
    match floating.or_else(|| limit_refusal(tables, source)) {
        Some(reason) => Err(BadLabel::new(EGRESS_SOURCE, reason)),
        None => Ok(()),
    }
}

/// Checks the options of a new network.
pub(super) fn check_network(tables: &Tables, spec: &NetworkSpec) -> Result<(), CallError> {
    spec.as_source().check().map_err(CallError::invalid)?;
    let source = spec.as_source().source();
    let Some(first) = source.prefixes().next().map(|prefix| prefix.ip()) else { return Ok(()) };
    let refuse = |address, reason: &str| {
        Err(CallError::invalid(format!("{}: {reason}", option_for(address))))
    };
    if spec.ingress {
        return refuse(first, "no effect on the ingress network");
    }
    let specs = tables.kept_services().map(|service| &service.spec);
    if let Some((address, reason)) = floating_refusal(source, specs) {
        return refuse(address, &reason);
    }
    if let Some(reason) = limit_refusal(tables, source) {
        return refuse(first, &reason);
    }
    Ok(())
}

/// Returns the service or network that uses an address as a source.
pub(super) fn user_of(tables: &Tables, others: &[&Service], address: IpAddr) -> Option<String> {
    let names_address = |service: &&&Service| {
        service.spec.options().egress_source.is_some_and(|source| source.names(address))
    };
    if let Some(service) = others.iter().find(names_address) {
        return Some(format!("service {} ({EGRESS_SOURCE})", service.spec.name));
    }
    let mut networks = tables.kept_networks().map(|network| network.spec.as_source());
    let network = networks.find(|network| network.source().names(address))?;
    Some(format!("network {} ({})", network.name, option_for(address)))
}

/// Returns the floating address that a source names, with the reason against it. In a prefix, nodes skip such addresses.
fn floating_refusal<'s>(
    source: EgressSource,
    mut specs: impl Iterator<Item = &'s ServiceSpec>,
) -> Option<(IpAddr, String)> {
    specs.find_map(|spec| {
        let address = spec.options().floating_addresses().find(|address| source.names(*address))?;
        let reason = format!(
            "{address} is a floating address of service {}: use an address that stays on a node",
            spec.name
        );
        Some((address, reason))
    })
}

fn limit_refusal(tables: &Tables, source: EgressSource) -> Option<String> {
    let known = tables.egress_sources();
    let added = source.prefixes().filter(|prefix| !known.contains(prefix)).count();
    (added > 0 && known.len() + added > EGRESS_SOURCES_MAX)
        .then(|| format!("a swarm has at most {EGRESS_SOURCES_MAX} source addresses and prefixes"))
}

#[cfg(test)]
#[path = "egress_source_tests.rs"]
mod tests;
