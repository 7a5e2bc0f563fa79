//! `swarmnet debug dns`: the addresses of a name for a task, and the servers that are asked if the
//! swarm has no such name.

use std::net::Ipv4Addr;

use swarmnet_model::diagnostics::query::NameAnswer;
use swarmnet_model::view::networks;

use super::DebugError;
use super::evidence::Evidence;
use super::parties::Parties;
use crate::dns::name::Name;
use crate::dns::zone::{DnsClient, Upstreams, Zone};

/// Looks up a name as the resolver does for this task.
///
/// # Errors
/// `NoTask`; `NoName` for a text that is no valid name.
pub(super) fn of(evidence: &Evidence, task: &str, name: &str) -> Result<NameAnswer, DebugError> {
    let zone = Zone::build(&evidence.view, &evidence.journal);
    let id = evidence.task_named(task)?;
    // A task without overlays sees no names of the swarm.
    let Some(dns_client) = zone.dns_client_of(&id) else {
        let otherwise = "the name servers of the host: the task is on no swarm network".to_owned();
        return Ok(NameAnswer { otherwise, ..NameAnswer::default() });
    };
    let key = Name::from_text(name.trim_end_matches('.'));
    let key = key.ok_or_else(|| DebugError::NoName { name: name.to_owned() })?;
    let addresses = dns_client.find(key.as_bytes()).map(|found| found.addresses.to_vec());
    let addresses = addresses.unwrap_or_default();
    let parties = Parties::of(evidence);
    Ok(NameAnswer {
        holders: addresses.iter().map(|addr| holder(evidence, &parties, *addr)).collect(),
        addresses,
        networks: dns_client.network_names(),
        otherwise: otherwise(dns_client),
    })
}

fn holder(evidence: &Evidence, parties: &Parties, addr: Ipv4Addr) -> String {
    let Some(network) = networks(&evidence.view).find(|n| n.subnet.subnet.contains(addr)) else {
        return String::new();
    };
    let party = parties.get(network.vni.get(), addr);
    let is_service = party.service.as_ref() == Some(&party.name);
    let what = if is_service { "virtual address of service " } else { "" };
    format!("{what}{} on {}", party.name, network.name)
}

fn otherwise(dns_client: &DnsClient) -> String {
    let servers = |servers: &[std::net::IpAddr]| {
        servers.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
    };
    match &dns_client.upstreams {
        Upstreams::Nobody => "nobody: all networks of the task are internal".to_owned(),
        Upstreams::Host => "the name servers of the host".to_owned(),
        Upstreams::Own { servers: own, .. } => format!("{} (named by the user)", servers(own)),
        Upstreams::Engines { .. } => "the engine's resolver in the container".to_owned(),
    }
}
