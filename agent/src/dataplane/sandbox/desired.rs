//! Pure: journal and view → desired host sides of veth pairs.

use std::collections::BTreeMap;
use std::path::PathBuf;

use swarmnet_ebpf::abi::{self, Be32, DnsClient, Iface, NetnsValue, Subnet};
use swarmnet_model::PublishMode;

use super::{GatewayRoute, HostSide, State};
use crate::dataplane::inputs::Inputs;
use crate::endpoint_journal::Endpoint;
use crate::netlink::family::Family;
use crate::netlink::link::Link;

/// Returns the desired state for the joined endpoints. Endpoints without a device are left out,
/// because only a new Join can give a running container a new device.
pub fn desired(inputs: &Inputs) -> State {
    let mut state = State { reservations: [inputs.pool].into(), ..State::default() };
    state.links.insert(inputs.resolver.clone(), way_to_resolver(inputs));
    let mut sandboxes: BTreeMap<&PathBuf, Vec<&Endpoint>> = BTreeMap::new();
    for (endpoint, link) in inputs.local_endpoints() {
        state.links.insert(link.name.clone(), host_side(inputs, endpoint, link));
        state.ifaces.insert(link.index, iface(inputs, endpoint));
        state.dns_clients.insert(endpoint.endpoint_index, dns_client(endpoint, link));
        if let Some(sandbox) = &endpoint.sandbox {
            sandboxes.entry(sandbox).or_default().push(endpoint);
        }
    }
    link_networks(&mut state.ifaces);
    state.netns = sandboxes
        .into_iter()
        .filter_map(|(path, own)| {
            Some((
                *inputs.cookies.get(path)?,
                netns(own, inputs.journal.link_local_dns.contains(path)),
            ))
        })
        .collect();
    state
}

/// Links the attachments of each network to a ring, by which a broadcast finds all of them.
fn link_networks(ifaces: &mut BTreeMap<u32, Iface>) {
    let mut networks: BTreeMap<u32, Vec<u32>> = BTreeMap::new();
    for (ifindex, iface) in ifaces.iter().filter(|(_, iface)| iface.flags & abi::IFACE_GW == 0) {
        networks.entry(iface.vni).or_default().push(*ifindex);
    }
    for ring in networks.values().filter(|ring| ring.len() > 1) {
        for (ifindex, next) in ring.iter().zip(ring.iter().cycle().skip(1)) {
            if let Some(iface) = ifaces.get_mut(ifindex) {
                iface.next = *next;
            }
        }
    }
}

fn way_to_resolver(inputs: &Inputs) -> HostSide {
    let link = inputs.snapshot.links.get(&inputs.resolver);
    HostSide {
        ifindex: link.map_or(0, |link| link.index),
        gateway: false,
        up: true,
        mac: abi::VMAC,
        program: true,
        reach: None,
    }
}

fn host_side(inputs: &Inputs, endpoint: &Endpoint, link: &Link) -> HostSide {
    let reach = endpoint.is_gateway().then(|| GatewayRoute {
        addr: endpoint.address.ip(),
        source: inputs.host_addr(),
        mac: endpoint.mac,
        // Programs list the addresses of their host, so it gets these only with foreign rules. They stay,
        // because a device loses its routes with its last address.
        has_address: inputs.node_rules.foreign_rules.families.contains(&Family::Ipv4)
            || inputs.snapshot.next_hops.contains(&link.index),
    });
    HostSide {
        ifindex: link.index,
        gateway: endpoint.is_gateway(),
        up: true,
        mac: abi::VMAC,
        program: true,
        reach,
    }
}

fn iface(inputs: &Inputs, endpoint: &Endpoint) -> Iface {
    let mut flags = 0;
    if endpoint.is_gateway() {
        flags |= abi::IFACE_GW;
    }
    if !endpoint.is_gateway() && is_router(inputs, endpoint) {
        flags |= abi::IFACE_ROUTER;
    }
    if endpoint.internal {
        flags |= abi::IFACE_INTERNAL;
    }
    if endpoint.encrypted {
        flags |= abi::IFACE_ENCRYPTED;
    }
    if endpoint.ipv6_egress {
        flags |= abi::IFACE_IPV6;
    }
    if endpoint.is_gateway()
        && let Some(source) = inputs.journal.egress_sources.get(&endpoint.task)
    {
        flags |= source.ipv4.map_or(0, |_| abi::IFACE_SOURCE4);
        flags |= source.ipv6.map_or(0, |_| abi::IFACE_SOURCE6);
    }
    if endpoint.is_gateway() && publishes(inputs, endpoint) {
        flags |= abi::IFACE_PUBLISHES;
    }
    Iface {
        vni: endpoint.vni,
        addr: Be32::new(endpoint.address.ip()),
        mask: Be32::mask(endpoint.address.prefix()),
        mac: endpoint.mac,
        flags,
        endpoint_index: endpoint.endpoint_index,
        next: 0,
    }
}

fn dns_client(endpoint: &Endpoint, link: &Link) -> DnsClient {
    let addr = Be32::new(endpoint.address.ip());
    DnsClient { ifindex: link.index, addr, mac: endpoint.mac, ..DnsClient::default() }
}

/// True if the container has NET_ADMIN, and so may be the next hop of others.
fn is_router(inputs: &Inputs, endpoint: &Endpoint) -> bool {
    endpoint.has_net_admin
        || inputs.task(&endpoint.task).is_some_and(|assigned| assigned.task.has_net_admin())
}

fn publishes(inputs: &Inputs, endpoint: &Endpoint) -> bool {
    let Some(task) = inputs.task(&endpoint.task) else { return false };
    let ports = &task.task.endpoint_spec.ports;
    let by_task = ports.iter().any(|p| p.mode == PublishMode::Ingress || p.published_port != 0);
    by_task || inputs.publishes(&task.task.service_id)
}

/// Returns the task's own address with its prefix, by which the socket programs find the flows of
/// the task.
fn subnet(endpoint: &Endpoint) -> Subnet {
    Subnet {
        addr: Be32::new(endpoint.address.ip()),
        mask: Be32::mask(endpoint.address.prefix()),
        vni: endpoint.vni,
    }
}

/// Returns the subnets of a sandbox for the socket programs. If there are more than these programs
/// look at, the entry is empty, and the packet path balances the task's calls of VIPs.
pub fn netns<'a>(
    endpoints: impl IntoIterator<Item = &'a Endpoint>,
    has_link_local_dns: bool,
) -> NetnsValue {
    let mut value = NetnsValue::default();
    for endpoint in endpoints.into_iter().filter(|endpoint| !endpoint.is_gateway()) {
        let Some(slot) = value.subnet.get_mut(value.n as usize) else {
            return NetnsValue::default();
        };
        *slot = subnet(endpoint);
        value.n += 1;
        if endpoint.has_net_admin {
            value.flags |= abi::NETNS_KEEPS_VIPS;
        }
        if endpoint.has_net_admin && !has_link_local_dns {
            value.flags |= abi::NETNS_NET_ADMIN;
        }
    }
    value
}

#[cfg(test)]
mod tests {
    use swarmnet_model::{NetworkId, TaskId};

    use super::*;
    use crate::endpoint_journal::NetworkKind;

    #[test]
    fn a_ring_leads_to_each_attachment_of_a_network() {
        let iface = |vni, flags| Iface { vni, flags, ..Iface::default() };
        let gateway = iface(0, abi::IFACE_GW);
        let mut ifaces: BTreeMap<_, _> = [
            (3, iface(4096, 0)),
            (4, gateway),
            (5, iface(4097, 0)),
            (6, gateway),
            (7, iface(4096, 0)),
            (9, iface(4096, 0)),
        ]
        .into();
        link_networks(&mut ifaces);
        let next: Vec<_> = ifaces.values().map(|iface| iface.next).collect();
        assert_eq!(next, [7, 0, 0, 0, 9, 3]);
    }

    #[test]
    fn a_task_on_more_networks_than_the_socket_programs_look_at_is_left_to_the_packet_path() {
        let address = "10.0.1.5/24".parse().unwrap();
        let endpoint = |network| Endpoint {
            vni: 4096,
            endpoint_index: 1,
            ..Endpoint::new(network, TaskId::from_text("t"), address, 1_450)
        };
        let of = |count| {
            let overlays =
                (0..count).map(|_| endpoint(NetworkKind::Overlay(NetworkId::from_text("n"))));
            let all: Vec<_> = overlays.chain([endpoint(NetworkKind::Gateway)]).collect();
            netns(&all, false)
        };
        assert_eq!((of(0).n, of(1).n, of(8).n), (0, 1, 8));
        assert_eq!(of(9), NetnsValue::default());
    }
}
