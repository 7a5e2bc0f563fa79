//! `swarmnet debug dns`: the addresses of a name for a task, and the servers that are asked if the
//! swarm has no such name.

use std::io;
use std::iter::once;
use std::net::{Ipv4Addr, SocketAddr, ToSocketAddrs as _};

use swarmnet_model::TaskId;
use swarmnet_model::diagnostics::query::NameAnswer;
use swarmnet_model::labels::EGRESS;
use swarmnet_model::labels::policy::Mode;
use swarmnet_model::policy::rules::allows_lookup;
use swarmnet_model::view::{AssignedTask, assigned, networks};

use super::DebugError;
use super::evidence::Evidence;
use super::parties::Parties;
use crate::dns::name::Name;
use crate::dns::task_lookup;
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
        return Ok(with_outside_addresses(
            evidence,
            &id,
            name,
            NameAnswer { otherwise, ..NameAnswer::default() },
        ));
    };
    let key = Name::from_text(name.trim_end_matches('.'));
    let key = key.ok_or_else(|| DebugError::NoName { name: name.to_owned() })?;
    let addresses = dns_client.find(key.as_bytes()).map(|found| found.addresses.to_vec());
    let addresses = addresses.unwrap_or_default();
    let parties = Parties::of(evidence);
    let answer = NameAnswer {
        holders: addresses.iter().map(|addr| holder(evidence, &parties, *addr)).collect(),
        addresses,
        networks: dns_client.network_names(),
        otherwise: otherwise(dns_client),
        refused_by: None,
    };
    Ok(with_outside_addresses(evidence, &id, name, answer))
}

/// Completes an answer from the task's `/etc/hosts`, which comes first, or from its name servers.
fn with_outside_addresses(
    evidence: &Evidence,
    task: &TaskId,
    name: &str,
    mut answer: NameAnswer,
) -> NameAnswer {
    let assigned = assigned(&evidence.view, task);
    let container = assigned.map(|assigned| &assigned.task.spec.container);
    let mut hosts = container.into_iter().flat_map(|container| &container.hosts);
    if let Some(address) = hosts.find_map(|line| address_in_hosts(line, name)) {
        return NameAnswer {
            addresses: vec![address],
            holders: vec!["an entry of /etc/hosts".to_owned()],
            ..answer
        };
    }
    if !answer.addresses.is_empty() {
        return answer;
    }
    let mut endpoints = evidence.journal.joined().map(|(_, endpoint)| endpoint);
    let sandbox = endpoints
        .find(|endpoint| endpoint.task == *task)
        .and_then(|endpoint| endpoint.sandbox.as_deref());
    let name = name.trim_end_matches('.').to_lowercase();
    let domains = container.into_iter().flat_map(|container| &container.dns.search);
    for candidate in once(name.clone()).chain(domains.map(|domain| format!("{name}.{domain}"))) {
        if let Some(policy) = assigned.and_then(|assigned| refusing_policy(assigned, &candidate)) {
            answer.refused_by = Some(policy);
            continue;
        }
        let found = sandbox.map_or_else(
            || look_up_on_host(&candidate),
            |sandbox| task_lookup::look_up(sandbox, &candidate),
        );
        match found {
            Ok(addresses) if addresses.is_empty() => {}
            Ok(addresses) => {
                let holders = vec!["an address outside the swarm".to_owned(); addresses.len()];
                return NameAnswer { addresses, holders, refused_by: None, ..answer };
            }
            Err(_) => {
                answer.otherwise.push_str(" (the lookup has failed)");
                break;
            }
        }
    }
    answer
}

fn address_in_hosts(line: &str, name: &str) -> Option<Ipv4Addr> {
    let mut words = line.split_whitespace();
    let address = words.next()?.parse().ok()?;
    words.any(|word| word.eq_ignore_ascii_case(name)).then_some(address)
}

fn refusing_policy(assigned: &AssignedTask, name: &str) -> Option<String> {
    let options = assigned.policy.options();
    let is_refused = options.mode_of_egress()? == Mode::Enforce
        && !allows_lookup(options.egress.as_ref()?, name);
    assigned.policy.get(EGRESS.name).filter(|_| is_refused).cloned()
}

fn look_up_on_host(name: &str) -> io::Result<Vec<Ipv4Addr>> {
    let mut addresses = Vec::new();
    for found in (name, 0).to_socket_addrs()? {
        if let SocketAddr::V4(found) = found {
            addresses.push(*found.ip());
        }
    }
    Ok(addresses)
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
        Upstreams::Nobody => "none: all networks of the task are internal".to_owned(),
        Upstreams::Host => "the name servers of the host".to_owned(),
        Upstreams::Own { servers: own, .. } => format!("{} (set by the user)", servers(own)),
        Upstreams::Engines { .. } => "the engine's resolver in the container".to_owned(),
    }
}
