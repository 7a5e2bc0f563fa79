//! Pure: published ports of the view and local gateways → desired state of ingress on the entry
//! node and on the backend's node.
//!
//! The host's own packets pass one BPF program. Additional hooks are attached only in the states that need them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipnetwork::{IpNetwork, Ipv4Network};
use swarmnet_ebpf::abi::{
    self, AllowKey, Be16, Be32, ConfValue, Iface, MAX_SUBNETS, MeshKey, MeshTarget, Net, Port,
    PortKey, Prefix6Key,
};
use swarmnet_ebpf::foreign::Obstacle;
use swarmnet_ebpf::map::MapId;
use swarmnet_ebpf::program::Hook;
use swarmnet_model::network::private_ports::{PRIVATE_RANGES, is_private};
use swarmnet_model::network::publish::{PublishRules, in_both};
use swarmnet_model::{PublishMode, PublishedPort, TaskId};

use super::port_addresses::PortAddresses;
use super::uplinks::{outer_addresses, uplinks};
use super::{HOST_DEVICE, Pair, State, Uplink, detours, floating, ipv6};
use crate::dataplane::inputs::Inputs;
use crate::dataplane::inputs::numbers::ServiceKey;
use crate::dataplane::{egress, encryption, overlay};
use crate::endpoint_journal::Endpoint;
use crate::firewall::write::nft_ports::ServedPort;
use crate::firewall::write::nft_rules::TableSpec;
use crate::floating::desired::address_key;
use crate::host_ports::port_owners::PortId;
use crate::netlink::diag_message::TCP;
use crate::netlink::family::Family;
use crate::netlink::link::{Link, LinkKind};

/// Most reserved ports: long ranges must leave ephemeral ports to the host's own connections.
const RESERVED_MAX: usize = 8_192;
/// Length of the widest `local` route whose addresses are listed in `local_addrs`.
const LOCAL_PREFIX_MIN: u8 = 24;

/// Returns the desired state of ingress; empty until the node knows its own address.
pub fn desired(inputs: &Inputs) -> State {
    let mut state = State::default();
    if inputs.node_addr().is_none() {
        return state;
    }
    state.conf = conf(inputs);
    let source = inputs.host_addr();
    let alias = inputs.node_addr().filter(|_| inputs.has_ipv6_underlay());
    state.pair = Some(Pair { up: true, program: true, source, ipv6: forwards_ipv6(inputs), alias });
    // The engine sets the forward policy to drop only if it finds forwarding switched off. A container
    // shows that the engine has had its turn.
    state.forwarding = inputs.local_endpoints().next().is_some();
    state.local_addrs = local_addrs(inputs);
    state.local_addrs6 = ipv6::local_addrs(&inputs.snapshot.ipv6);
    add_ports(inputs, &mut state);
    if state.conf.is_some() && !state.ports.is_empty() {
        state.loopback_hooks.push(Hook::Loopback);
        state.loopback_hooks.extend(input_families(inputs).next().map(|_| Hook::LoopbackEgress));
    }
    let guests = inputs.snapshot.guest_bridges();
    let outer = inputs.snapshot.outer_bridges(source);
    let needs_egress = needs_egress_program(inputs, &state);
    for (link, hook) in uplinks(&inputs.snapshot) {
        let obstacle = inputs.node_rules.obstacles.get(&link.index);
        if obstacle != Some(&Obstacle::SharedIngress) {
            let has_egress = needs_egress && obstacle.is_none();
            state.uplinks.insert(link.index, Uplink { name: link.name.clone(), hook, has_egress });
        }
        let local = if is_local(inputs, link, &outer) { abi::IFACE_LOCAL } else { 0 };
        let is_of_engine = link.kind == LinkKind::Bridge
            && !outer.contains(&link.name)
            && !guests.contains(&link.name);
        let containers = if is_of_engine { abi::IFACE_CONTAINERS } else { 0 };
        let mac = link.mac;
        let flags = abi::IFACE_UPLINK | local | containers;
        state.uplink_ifaces.insert(link.index, Iface { mac, flags, ..Iface::default() });
    }
    state.reserved = state.reserved.into_iter().take(RESERVED_MAX).collect();
    if !state.clients6.is_empty() {
        let routes = inputs.routes6.iter().flat_map(|routes| routes.iter());
        state.routes6 =
            ipv6::routes(routes.filter(|route| state.uplink_ifaces.contains_key(&route.ifindex)));
    }
    add_mesh_targets(inputs, &mut state);
    state
}

/// Returns the inputs of swarmnet's firewall rules.
pub fn table(inputs: &Inputs, published: BTreeSet<ServedPort>) -> TableSpec {
    let outer_bridges = inputs.snapshot.outer_bridges(inputs.host_addr());
    let bridges: Vec<_> = uplinks(&inputs.snapshot)
        .map(|(link, _)| link)
        .filter(|it| it.kind == LinkKind::Bridge)
        .collect();
    let indexes = BTreeSet::from_iter(bridges.iter().map(|bridge| bridge.index));
    let mut masters = inputs.snapshot.links.values().filter_map(|link| link.master);
    let node_bridges = bridges.iter().filter(|bridge| !is_local(inputs, bridge, &outer_bridges));
    let may_redirect = inputs.node_rules.foreign_rules.may_redirect;
    TableSpec {
        pool: inputs.pool,
        host: inputs.host_addr(),
        vxlan_port: inputs.data_path_port(),
        published,
        filtered: filtered(inputs).collect(),
        input_families: input_families(inputs).collect(),
        stand_ins_for_floating: if has_floating(inputs) && input_families(inputs).next().is_some() {
            outer_addresses(&inputs.snapshot)
        } else {
            Vec::new()
        },
        has_foreign_dnat: may_redirect && inputs.node_rules.firewall.filters(may_redirect),
        guest_bridges: inputs.snapshot.guest_bridges(),
        has_bridge_ports: masters.any(|master| indexes.contains(&master)),
        // The firewall loop watches conntrack.
        is_conntrack_busy: false,
        node_bridges: node_bridges.map(|bridge| bridge.name.clone()).collect(),
        outer_bridges,
        protected: inputs.snapshot.protected,
        forwards_ipv6: forwards_ipv6(inputs),
        has_endpoints: inputs.local_endpoints().next().is_some(),
        ipv6_underlay: inputs.has_ipv6_underlay(),
        sources: egress::desired::translations(inputs),
    }
}

/// True if the uplinks need a program at their egress, which costs the host's small requests more than 1 %.
/// An outgoing TCP connection is also known by its SYN+ACK.
fn needs_egress_program(inputs: &Inputs, state: &State) -> bool {
    let has_netfilter_clients = inputs.snapshot.protected || filtered(inputs).next().is_some();
    state.ports.keys().any(|port| has_netfilter_clients || port.proto != TCP)
}

fn filtered(inputs: &Inputs) -> impl Iterator<Item = Family> {
    Family::BOTH.into_iter().filter(|family| is_filtered(inputs, *family))
}

fn is_filtered(inputs: &Inputs, family: Family) -> bool {
    let has_datagram_ports = || published(inputs).iter().any(|(protocol, _)| *protocol != TCP);
    detours::filters_clients(&inputs.node_rules, &inputs.snapshot, family, has_datagram_ports)
        || checks_floating_on_bridge(inputs, family)
}

/// With br_netfilter, nft sees the packets of a bridge before the programs. Only conntrack can then tell which packet
/// for a floating address is the first, and must be sent to the input rules.
fn checks_floating_on_bridge(inputs: &Inputs, family: Family) -> bool {
    let snapshot = &inputs.snapshot;
    input_families(inputs).any(|checked| checked == family)
        && floating_addresses(inputs).any(|address| Family::of(address) == family)
        && !(snapshot.outer_bridges(inputs.host_addr()).is_empty()
            && snapshot.guest_bridges().is_empty())
}

/// Returns the IP versions whose new clients pass the input rules.
fn input_families(inputs: &Inputs) -> impl Iterator<Item = Family> {
    Family::BOTH.into_iter().filter(|family| {
        detours::checks_input(&inputs.node_rules, *family)
            && (*family == Family::Ipv4 || has_ipv6_address(inputs))
    })
}

fn floating_addresses(inputs: &Inputs) -> impl Iterator<Item = IpAddr> {
    inputs.services().flat_map(|service| service.publish.floating.iter().copied())
}

fn has_floating(inputs: &Inputs) -> bool {
    floating_addresses(inputs).next().is_some()
}

/// True if clients can call this node over IPv6.
fn has_ipv6_address(inputs: &Inputs) -> bool {
    let own = outer_addresses(&inputs.snapshot).into_iter().map(|(address, _)| address);
    own.chain(floating_addresses(inputs)).any(|address| address.is_ipv6())
}

/// True if IPv6 packets of tasks or clients pass the host's stack. Open connections need this way also
/// after the last foreign rule has gone, and for their resets after the last port has gone.
fn forwards_ipv6(inputs: &Inputs) -> bool {
    let is_filtered = is_filtered(inputs, Family::Ipv6);
    let has_ports = || !published(inputs).is_empty();
    let is_needed = match inputs.snapshot.ipv6.gateways_device {
        Some(_) => is_filtered || has_ports(),
        None => is_filtered && has_ports(),
    };
    inputs.has_ipv6_egress() || is_needed && has_ipv6_address(inputs)
}

/// True if a service or this node allows IPv6 clients by their address: only then do routes count.
pub fn needs_routes6(inputs: &Inputs) -> bool {
    let lists = inputs.services().map(|it| &it.publish.allow).chain([&inputs.node_rules.allow]);
    lists.flatten().any(IpNetwork::is_ipv6)
        || inputs.services().any(|service| !service.publish.private_ports.is_empty())
}

/// True for a bridge of this host's own containers and machines, which leads to no node.
fn is_local(inputs: &Inputs, link: &Link, outer: &BTreeSet<String>) -> bool {
    let mut ways = inputs.ways.values();
    link.kind == LinkKind::Bridge
        && !outer.contains(&link.name)
        && !ways.any(|way| way.ifindex == link.index)
}

/// Returns the addresses of this host with the index of their device, or 0. The address that other nodes use
/// need not be on a device, and a cloud's agent adds the address of a load balancer as a route.
///
/// Loopback addresses are left out: the kernel refuses frames from outside to 127.0.0.0/8. Some
/// systems keep thousands of addresses on a dummy device. Clients from outside reach even the
/// addresses beyond the map's size: for these, the program asks the routing tables.
pub fn local_addrs(inputs: &Inputs) -> BTreeMap<Be32, u32> {
    let bound = usize::try_from(MapId::LocalAddrs.spec().max_entries).unwrap_or(usize::MAX);
    let on_devices = inputs.snapshot.addresses.iter().map(|held| (held.addr, held.ifindex));
    let own = inputs.node_addr().map(|own| (own, 0));
    let known = own.into_iter().chain(on_devices).filter(|(addr, _)| !addr.is_loopback());
    let mut addresses: BTreeMap<Be32, u32> =
        known.take(bound).map(|(addr, ifindex)| (Be32::new(addr), ifindex)).collect();
    // The narrowest come first, so that a wide prefix displaces no single address.
    let mut prefixes = Vec::from_iter(&inputs.snapshot.routes.local.own);
    prefixes.sort_by_key(|prefix| Reverse(prefix.prefix()));
    for prefix in prefixes {
        if addresses.len() >= bound || prefix.prefix() < LOCAL_PREFIX_MIN {
            break;
        }
        for addr in prefix.iter().take(bound - addresses.len()) {
            addresses.entry(Be32::new(addr)).or_insert(0);
        }
    }
    addresses
}

/// Returns the node-wide settings; `None` until all three devices exist, because half a
/// configuration would misdirect packets.
fn conf(inputs: &Inputs) -> Option<ConfValue> {
    let link = |name: &str| inputs.snapshot.links.get(name);
    let host = link(HOST_DEVICE)?;
    let encrypted = encryption::observe::vxlan(&inputs.snapshot);
    Some(ConfValue {
        host_netns_cookie: inputs.host_cookie,
        node_addr: Be32::new(inputs.node_addr()?),
        vx_if: link(overlay::DEVICE)?.index,
        host_if: host.index,
        resolver_if: link(&inputs.resolver)?.index,
        gw_pool: Be32::new(inputs.pool.network()),
        gw_mask: Be32::mask(inputs.pool.prefix()),
        host_mac: host.mac,
        vxlan_port: decap_port(inputs),
        wx_if: encrypted.filter(|_| inputs.encrypts()).map_or(0, |link| link.index),
        has_floating: has_floating(inputs).into(),
        netfilter: filtered(inputs)
            .map(|it| it.pick(abi::NETFILTER_IPV4, abi::NETFILTER_IPV6))
            .chain(
                input_families(inputs).map(|family| family.pick(abi::INPUT_IPV4, abi::INPUT_IPV6)),
            )
            .sum(),
        alias_key: ipv6::alias_key(&inputs.view),
        tunnel_port: Be16::new(inputs.data_path_port()),
        filters_processes: detours::filters_processes(&inputs.node_rules).into(),
        host_addr: Be32::new(inputs.host_addr().unwrap_or(abi::STAND_IN)),
    })
}

/// Returns the UDP port for which the uplink program removes the outer packet; 0 if the host has
/// IPsec policies for incoming packets, because only the host's stack checks these.
fn decap_port(inputs: &Inputs) -> Be16 {
    Be16::new(if inputs.snapshot.protected { 0 } else { inputs.data_path_port() })
}

/// Returns the ports that services and tasks publish on this node, even if the node's rules close
/// them.
pub fn published(inputs: &Inputs) -> BTreeSet<PortId> {
    let of_services = inputs.services().flat_map(|service| &service.ports);
    let of_services = of_services.filter(|port| port.mode == PublishMode::Ingress);
    let host_tasks = inputs.host_tasks().filter(|task| !task.task.desired_state.is_terminal());
    let of_tasks = host_tasks.flat_map(|task| task.task.host_ports());
    of_services.chain(of_tasks).map(|p| (p.protocol.number(), p.published_port)).collect()
}

fn add_ports(inputs: &Inputs, state: &mut State) {
    for service in inputs.services() {
        for (version, port) in service.mesh_ports() {
            let key = match version {
                Some(version) => ServiceKey::Version(service.id.clone(), version),
                None => ServiceKey::Mesh(service.id.clone()),
            };
            let Some(service_index) = inputs.numbers.services.get(&key) else { continue };
            add_port(inputs, state, *service_index, port, &service.publish);
        }
    }
    let open = PublishRules::default();
    for task in inputs.host_tasks().filter(|task| !task.task.desired_state.is_terminal()) {
        let key = ServiceKey::Host(task.task.id.clone());
        let joined = inputs.gateway_of(&task.task.id).is_some();
        if let Some(service_index) = inputs.numbers.services.get(&key).filter(|_| joined) {
            let service = inputs.service(&task.task.service_id);
            let rules = service.map_or(&open, |service| &service.publish);
            for port in task.task.host_ports() {
                add_port(inputs, state, *service_index, port, rules);
            }
        }
    }
}

fn add_port(
    inputs: &Inputs,
    state: &mut State,
    service_index: u32,
    port: &PublishedPort,
    rules: &PublishRules,
) {
    let mut flags = if rules.prefer.is_some() { abi::PORT_LOCAL_PREF } else { 0 };
    if port.mode == PublishMode::Host {
        flags |= abi::PORT_HOST_MODE;
    }
    if rules.sticky {
        flags |= abi::PORT_STICKY;
    }
    for prefix in &rules.deny {
        flags |= abi::PORT_DENYLIST;
        state.clients6.insert(
            Prefix6Key::of_clients(abi::LIST_DENY | service_index, prefix.ip(), prefix.prefix()),
            1,
        );
    }
    flags |= if is_private(&rules.private_ports, port) {
        abi::PORT_PRIVATE
            | add_allow_list(inputs, state, abi::LIST_PRIVATE, &private_clients(inputs))
    } else {
        add_allow_list(inputs, state, service_index, &rules.allow)
    };
    let value = Port { service_index, target_port: Be16::new(port.target_port), flags };
    let id = (port.protocol.number(), port.published_port);
    // Reserved even if a program of the host has the port: the program must find it free when it
    // starts again.
    state.reserved.insert(port.published_port);
    let addresses = PortAddresses::of(inputs, id, rules.addresses_of(port), &state.local_addrs);
    let key = |addr| PortKey { addr, port: Be16::new(id.1), proto: id.0, pad: 0 };
    let of_host = Port { flags: abi::PORT_OF_HOST, ..Port::default() };
    let published = addresses.published.iter().chain(&addresses.guarded).map(|addr| (addr, value));
    for (addr, value) in published.chain(addresses.of_host.iter().map(|addr| (addr, of_host))) {
        // Another service may have this port at a floating address that is on an interface.
        if state.ports.get(&key(*addr)).is_none_or(|it| it.flags & abi::PORT_FLOATING == 0) {
            state.ports.insert(key(*addr), value);
        }
    }
    state.held.extend(addresses.held(id));
    if inputs.node_rules.is_closed(id) {
        return;
    }
    // Without a preference, the next holder of the address chooses the same backends.
    let value = Port { flags: flags & !abi::PORT_LOCAL_PREF | abi::PORT_FLOATING, ..value };
    for address in floating::destinations(inputs, &rules.floating_of(port), id) {
        state.ports.insert(key(address_key(address)), value);
        if !addresses.is_published() {
            // Processes of the host reach the mesh at this address.
            state.ports.insert(key(Be32::new(abi::MESH_SELF)), value);
        }
    }
}

/// Adds those of the allowed clients that this node serves, and returns the flags of a port with this list.
fn add_allow_list(inputs: &Inputs, state: &mut State, list: u32, allowed: &[IpNetwork]) -> u16 {
    let Some(clients) = in_both(allowed, &inputs.node_rules.allow) else { return 0 };
    for prefix in clients {
        match prefix {
            IpNetwork::V4(prefix) => state.clients.insert(client_key(list, prefix), 1),
            IpNetwork::V6(prefix) => state.clients6.insert(ipv6::key(list, prefix), 1),
        };
    }
    abi::PORT_ALLOWLIST
}

/// Returns the private ranges and the other addresses of all nodes. This node's tasks call from `node_addr`, which
/// may be an alias.
fn private_clients(inputs: &Inputs) -> Vec<IpNetwork> {
    let peers = inputs.peers().flat_map(|peer| peer.own_addresses.iter().chain([&peer.addr]));
    let nodes = peers.copied().chain(inputs.node_addr().map(IpAddr::V4));
    let public = nodes.filter(|node| !PRIVATE_RANGES.iter().any(|range| range.contains(*node)));
    public.map(IpNetwork::from).chain(*PRIVATE_RANGES).collect()
}

fn client_key(service_index: u32, clients: Ipv4Network) -> AllowKey {
    let prefixlen = u32::BITS + u32::from(clients.prefix());
    AllowKey { prefixlen, service_index, addr: Be32::new(clients.network()) }
}

/// Adds the target ports of local tasks: the ports that the task was made with, and the ports that
/// its service publishes now. Entry nodes of the previous release use the latter for all tasks.
fn add_mesh_targets(inputs: &Inputs, state: &mut State) {
    for (endpoint, link) in inputs.local_endpoints().filter(|(e, _)| e.is_gateway()) {
        let target = target(inputs, endpoint, link);
        for (proto, port) in target_ports(inputs, &endpoint.task) {
            let gw_addr = Be32::new(endpoint.address.ip());
            let key = MeshKey { gw_addr, port: Be16::new(port), proto, pad: 0 };
            state.mesh_local.insert(key, target);
        }
    }
}

fn target_ports(inputs: &Inputs, task: &TaskId) -> BTreeSet<(u8, u16)> {
    let Some(assigned) = inputs.task(task) else { return BTreeSet::new() };
    let own = assigned.task.endpoint_spec.ports.iter();
    let services = inputs.service(&assigned.task.service_id).into_iter();
    own.chain(services.flat_map(|service| &service.ports))
        .filter(|port| port.mode == PublishMode::Ingress)
        .map(|port| (port.protocol.number(), port.target_port))
        .collect()
}

fn target(inputs: &Inputs, gateway: &Endpoint, link: &Link) -> MeshTarget {
    let encrypted = gateway.encrypted.into();
    let service = inputs.task(&gateway.task).map(|it| ServiceKey::Mesh(it.task.service_id.clone()));
    let service_index =
        service.and_then(|key| inputs.numbers.services.get(&key).copied()).unwrap_or(0);
    let mut target = MeshTarget {
        ifindex: link.index,
        mac: gateway.mac,
        encrypted,
        service_index,
        ..MeshTarget::default()
    };
    let overlays =
        inputs.endpoints_of(&gateway.task).filter(|(e, _)| !e.is_gateway()).take(MAX_SUBNETS);
    for (slot, (endpoint, _)) in target.net.iter_mut().zip(overlays) {
        *slot = Net {
            addr: Be32::new(endpoint.address.network()),
            mask: Be32::mask(endpoint.address.prefix()),
        };
        target.nets += 1;
    }
    target
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use swarmnet_model::network::private_ports::PrivatePort;
    use swarmnet_model::view::Peer;
    use swarmnet_model::{Item, Protocol, testing};

    use super::*;
    use crate::dataplane::ingress::plan::prefix;

    /// Returns the flags of the private port 5432 and of port 80 of one service, and the IPv4 clients by list.
    fn with_database(node_allows: &[&str]) -> (Vec<u16>, Vec<(u32, String)>) {
        let mut inputs = Inputs::empty();
        let peer = Peer { addr: [198, 51, 100, 2].into(), ..testing::peer("other", 2) };
        inputs.view = Arc::new(testing::view([Item::Peer(peer)]));
        Arc::make_mut(&mut inputs.node_rules).allow =
            node_allows.iter().map(|clients| clients.parse().unwrap()).collect();
        let ports = [5432, 80].map(|number| PublishedPort {
            name: String::new(),
            protocol: Protocol::Tcp,
            target_port: number,
            published_port: number,
            mode: PublishMode::Ingress,
        });
        let private_ports = [PrivatePort::of(&ports[0])].into();
        let rules = PublishRules { private_ports, ..PublishRules::default() };
        let mut state = State::default();
        let mut flags = Vec::new();
        for port in &ports {
            add_port(&inputs, &mut state, 7, port, &rules);
            let mut entries = state.ports.values();
            let entry = entries.find(|entry| entry.target_port.port() == port.target_port);
            flags.push(entry.unwrap().flags);
        }
        let mut clients: Vec<_> =
            state.clients.keys().map(|key| (key.service_index, prefix(key))).collect();
        clients.sort();
        (flags, clients)
    }

    #[test]
    fn a_private_port_has_its_own_allow_list() {
        let private = abi::PORT_PRIVATE | abi::PORT_ALLOWLIST;
        let (flags, clients) = with_database(&[]);
        assert_eq!(flags, [private, 0]);
        assert!(clients.contains(&(abi::LIST_PRIVATE, "100.64.0.0/10".to_owned())));
        assert!(clients.contains(&(abi::LIST_PRIVATE, "198.51.100.2/32".to_owned())), "a node");

        let (flags, clients) = with_database(&["10.1.0.0/16", "203.0.113.0/24"]);
        assert_eq!(flags, [private, abi::PORT_ALLOWLIST]);
        let expected =
            [(7, "10.1.0.0/16"), (7, "203.0.113.0/24"), (abi::LIST_PRIVATE, "10.1.0.0/16")];
        assert_eq!(clients, expected.map(|(list, clients)| (list, clients.to_owned())));
    }

    fn addresses_with_routes(routes: &[String]) -> Vec<String> {
        let mut inputs = Inputs::empty();
        let own = routes.iter().map(|route| route.parse().unwrap()).collect();
        Arc::make_mut(&mut inputs.snapshot).routes.local.own = own;
        local_addrs(&inputs).keys().map(ToString::to_string).collect()
    }

    #[test]
    fn local_routes_add_addresses_unless_they_are_wide() {
        let routes = ["198.51.100.8/32", "192.0.2.4/31", "10.9.0.0/16"].map(str::to_owned);
        let mut addresses = addresses_with_routes(&routes);
        addresses.sort();
        assert_eq!(addresses, ["192.0.2.4", "192.0.2.5", "198.51.100.8"]);
    }

    #[test]
    fn prefixes_neither_overfill_the_map_nor_displace_an_address() {
        let prefixes = (0..10).map(|number| format!("10.9.{number}.0/24"));
        let routes = Vec::from_iter(prefixes.chain(["198.51.100.8/32".to_owned()]));
        let addresses = addresses_with_routes(&routes);
        assert_eq!(addresses.len(), MapId::LocalAddrs.spec().max_entries as usize);
        assert!(addresses.contains(&"198.51.100.8".to_owned()));
    }
}
