//! Reads the flow counters of this node, by name.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;

use swarmnet_ebpf::abi::{Be32, FLOW_ALL_CLIENTS, FLOW_CALLER, FLOW_CLIENT, FLOW_EGRESS, FlowName};
use swarmnet_ebpf::alias::{introduced, is_client6_alias};
use swarmnet_ebpf::conntrack::now_s;
use swarmnet_ebpf::map::{Aliases, DnsNames, FlowNames, FlowStats, MapError, Maps};
use swarmnet_model::NodeView;
use swarmnet_model::diagnostics::applications::RECENT;
use swarmnet_model::diagnostics::flows::{Flow, FlowId, NodeFlows, OTHER_CLIENTS, Verdict};
use swarmnet_model::labels::policy::protocol_name;
use swarmnet_model::view::{backends, services};

use crate::dataplane::policy::identity::{Names, hash};

/// Returns the flows, and the names of the node's own endpoints.
pub(crate) fn read(maps: &Maps, view: &NodeView) -> Result<NodeFlows, MapError> {
    let now = now_s();
    let own = maps.entries::<FlowNames>()?;
    let mut names: BTreeMap<u64, String> =
        own.iter().map(|(hash, name)| (*hash, name.name())).collect();
    let own_names = names.iter().map(|(hash, name)| (unnamed(*hash), name.clone())).collect();
    let of_backends = backends(view).map(|backend| Names::of_backend(backend).name);
    let present = of_backends.chain(services(view).map(|service| service.name.clone()));
    names.extend(present.map(|name| (hash(&name), name)));
    let name = |hash: u64| names.get(&hash).cloned().unwrap_or_else(|| unnamed(hash));
    let dns_names = maps.entries::<DnsNames>()?;
    let mut flows: Vec<Flow> = Vec::new();
    for (key, stat) in
        maps.entries::<FlowStats>()?.iter().filter(|(key, _)| key.side != FLOW_CALLER)
    {
        for (verdict, count) in
            Verdict::ALL.into_iter().zip(stat.of).filter(|(_, count)| count.seen != 0)
        {
            let address = key.addr.addr().to_canonical();
            let (caller, callee) = match key.side {
                FLOW_EGRESS => (name(key.caller), address.to_string()),
                FLOW_CLIENT => (real_address(maps, address)?.to_string(), name(key.caller)),
                FLOW_ALL_CLIENTS => (OTHER_CLIENTS.to_owned(), name(key.caller)),
                _ => (name(key.caller), name(key.callee)),
            };
            let id = FlowId {
                caller,
                callee,
                name: dns_names
                    .get(&key.callee)
                    .filter(|_| key.side == FLOW_EGRESS)
                    .map(FlowName::name),
                port: key.port.port(),
                protocol: protocol_name(key.proto),
                verdict,
            };
            flows.push(Flow {
                id,
                connections: count.connections,
                refused: count.refused.into(),
                bytes: count.bytes,
                seconds_ago: now.saturating_sub(count.seen),
            });
        }
    }
    let (mut clients, flows): (Vec<_>, Vec<_>) =
        flows.into_iter().partition(|flow| flow.id.is_of_clients());
    subtract_listed(&mut clients);
    Ok(NodeFlows { flows, clients, own_names, ..NodeFlows::default() })
}

/// Returns the address of a client. An IPv6 client keeps its alias if the node has forgotten its address.
fn real_address(maps: &Maps, client: IpAddr) -> Result<IpAddr, MapError> {
    let known = match client {
        IpAddr::V4(alias) if is_client6_alias(alias) => {
            maps.get::<Aliases>(&Be32::new(introduced(alias)))?
        }
        IpAddr::V4(_) | IpAddr::V6(_) => None,
    };
    Ok(known.map_or(client, |known| known.addr.addr().into()))
}

/// Turns the sum of all clients of each port into that of the clients without a flow of their own.
fn subtract_listed(clients: &mut Vec<Flow>) {
    let mut listed = BTreeMap::<FlowId, (u64, u64)>::new();
    for client in clients.iter().filter(|flow| flow.id.caller != OTHER_CLIENTS) {
        let id = FlowId { caller: OTHER_CLIENTS.to_owned(), ..client.id.clone() };
        let (connections, bytes) = listed.entry(id).or_default();
        *connections += client.connections;
        *bytes += client.bytes;
    }
    clients.retain_mut(|flow| {
        let Some((connections, bytes)) = listed.get(&flow.id) else { return true };
        flow.connections = flow.connections.saturating_sub(*connections);
        flow.bytes = flow.bytes.saturating_sub(*bytes);
        flow.connections > 0 || flow.bytes > 0
    });
}

/// Returns the recent calls that were denied or have met a closed port, the most frequent first.
pub(crate) fn failed_calls(maps: &Maps, view: &NodeView) -> Vec<Flow> {
    // Maps that cannot be read have a finding of their own.
    let mut flows = read(maps, view).unwrap_or_default().flows;
    flows.retain(|flow| {
        u64::from(flow.seconds_ago) < RECENT.as_secs()
            && (flow.id.verdict == Verdict::Denied || flow.refused > 0)
    });
    flows.sort_by_key(|flow| Reverse(flow.connections));
    flows
}

fn unnamed(hash: u64) -> String {
    format!("#{hash:016x}")
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use swarmnet_ebpf::abi::{Be128, FlowCount, FlowKey, FlowStat};
    use swarmnet_ebpf::memory::MemoryMaps;

    use super::*;

    #[test]
    fn the_other_clients_are_those_without_an_entry() {
        let maps = MemoryMaps::new().maps();
        let client = Be128::new(Ipv4Addr::new(192, 0, 2, 1).to_ipv6_mapped());
        for (side, addr, port, connections) in [
            (FLOW_ALL_CLIENTS, Be128::default(), 80_u16, 5),
            (FLOW_CLIENT, client, 80, 2),
            (FLOW_ALL_CLIENTS, Be128::default(), 443, 1),
            (FLOW_CLIENT, client, 443, 1),
        ] {
            let key = FlowKey { caller: 1, side, addr, port: port.into(), ..FlowKey::default() };
            let mut stat = FlowStat::default();
            stat.of[0] = FlowCount { connections, seen: 1, ..FlowCount::default() };
            maps.set::<FlowStats>(&key, &stat).unwrap();
        }
        let counted = read(&maps, &NodeView::default()).unwrap();
        let row = |flow: &Flow| format!("{} {} {}", flow.id.caller, flow.id.port, flow.connections);
        let mut rows = Vec::from_iter(counted.clients.iter().map(row));
        rows.sort();
        assert_eq!(rows, ["192.0.2.1 443 1", "192.0.2.1 80 2", "clients/other 80 3"]);
        assert!(counted.flows.is_empty());
    }
}
