//! Pure: view and journal → peers, networks and overlay addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use swarmnet_ebpf::abi::{self, Be32, Be128, Ep, EpKey, Node, Peer, VniValue};
use swarmnet_ebpf::alias::node_alias;
use swarmnet_model::network::dual_stack::DualStack;
use swarmnet_model::network::encrypted_mtu;
use swarmnet_model::rules::node_encryption::{PairEncryption, mtu_to_all_nodes};
use swarmnet_model::view::NetworkItem;

use super::direct::allowed;
use super::{Device, State};
use crate::dataplane::encryption::pairs;
use crate::dataplane::inputs::Inputs;
use crate::dataplane::inputs::numbers::ServiceKey;
use crate::dataplane::inputs::placements::Placements;
use crate::dataplane::map_entries::sorted_map::SortedMap;
use crate::lookup::Cursor;
use crate::netlink::link::{Framing, Link};

/// Entries of map `eps`; for one address, the most specific source comes last.
type Addresses = Vec<(EpKey, Ep)>;

/// Returns the desired state of all overlays that this node takes part in.
///
/// Addresses are keyed by (VNI, address). If two sources name one address, the more specific source
/// wins: local endpoint, then placement, then VIP, then the network's gateway.
pub fn desired(inputs: &Inputs, placements: &Placements) -> State {
    let Some(own) = inputs.underlay_addr() else { return State::default() };
    let mut state = addresses(inputs, placements);
    state.device = Some(Device {
        port: inputs.data_path_port(),
        up: true,
        program: true,
        own_checksums: inputs.snapshot.spoils_checksums,
    });
    // Without a source, the route chooses: if no device holds the node's address, it is translated on
    // the way.
    let source = inputs.snapshot.holder_of(own).map(|_| own);
    // The programs fit TCP connections of published ports to the MTU of the node's own entry.
    let clear_mtu = inputs.attachment_mtu();
    let narrowest_mtu = mtu_to_all_nodes(&inputs.view, clear_mtu);
    state.nodes.insert(0, Node { mtu: narrowest_mtu, ..node(own, source) });
    // The MTU option of a network tells of a narrow path. Containers from before the encryption learn it by ICMP.
    let clear_networks = inputs.networks().filter(|network| !network.encrypted);
    let narrowest_clear_network =
        clear_networks.filter_map(|network| network.mtu).fold(clear_mtu, u32::min);
    let uplinks = encapsulating_uplinks(inputs);
    let direct_routing = allowed::DirectRouting::of(inputs);
    for peer in inputs.peers() {
        let Some(index) = inputs.numbers.nodes.get(&peer.node_id) else { continue };
        let mut node = node(peer.addr, source);
        node.encryption = match pairs::towards(inputs, peer) {
            PairEncryption::NotNeeded | PairEncryption::Pending => abi::ENCRYPTION_OFF,
            PairEncryption::Started => abi::ENCRYPTION_STARTED,
            PairEncryption::Required => abi::ENCRYPTION_REQUIRED,
        };
        if node.encryption == abi::ENCRYPTION_OFF {
            let way = inputs.ways.get(&peer.addr).map(|way| way.ifindex);
            node.uplink =
                way.filter(|index| source.is_some() && uplinks.contains(index)).unwrap_or(0);
            node.mtu = inputs.tunnel_mtu(peer.addr);
            node.is_private_only = direct_routing.is_automatic().into();
            match direct_routing.device_towards(peer) {
                Ok(device) => node.direct = device,
                Err(obstacle) => node.obstacle = obstacle,
            }
        } else {
            // Without an uplink and a direct device, every frame takes `to_vxlan`, which encrypts it.
            node.mtu = encrypted_mtu(narrowest_clear_network);
            node.obstacle = abi::OBSTACLE_ENCRYPTED;
        }
        state.nodes.insert(*index, node);
        state.peers.insert(node.addr, Peer { node: *index, ipv6: peer.addr.is_ipv6().into() });
    }
    if inputs.wants_encryption() {
        add_encrypted_tunnels(inputs, &mut state.nodes);
    }
    let local = inputs.local_endpoints().map(|(endpoint, link)| (endpoint.vni, link.index));
    let first: BTreeMap<_, _> = local.collect();
    let direct_networks = direct_routing.networks();
    for network in inputs.networks() {
        let vni = network.vni.get();
        let mut value = vni_value(network, first.get(&vni).copied().unwrap_or(0));
        if direct_networks.contains(&vni) {
            value.flags |= abi::VNI_DIRECT;
        }
        state.vnis.insert(vni, value);
    }
    state
}

fn node(addr: IpAddr, source: Option<IpAddr>) -> Node {
    let both = |addr| match addr {
        IpAddr::V4(ipv4) => (Be32::new(ipv4), Be128::default()),
        IpAddr::V6(ipv6) => (Be32::new(node_alias(addr)), Be128::new(ipv6)),
    };
    let ((addr, addr6), (src, src6)) = (both(addr), source.map(both).unwrap_or_default());
    Node { addr, src, addr6, src6, ..Node::default() }
}

fn vni_value(network: &NetworkItem, first: u32) -> VniValue {
    let internal = if network.internal { abi::VNI_INTERNAL } else { 0 };
    let flags = internal | if network.encrypted { abi::VNI_ENCRYPTED } else { 0 };
    let Some(DualStack { ipv4, ipv6 }) = network.subnet.dual_stack() else {
        return VniValue { flags, first, ..VniValue::default() };
    };
    let (addr, mask) = (Be32::new(ipv4.network()), Be32::mask(ipv4.prefix()));
    VniValue { flags, first, addr, mask, prefix: Be128::new(ipv6.network()) }
}

/// Adds a second entry for each node: the encrypted tunnel, which has one MTU for all nodes and no
/// short cut to an uplink.
fn add_encrypted_tunnels(inputs: &Inputs, nodes: &mut BTreeMap<u32, Node>) {
    let mtu = encrypted_mtu(inputs.attachment_mtu());
    for (index, Node { addr, .. }) in nodes.clone() {
        nodes.insert(index | abi::NODE_ENCRYPTED, Node { addr, mtu, ..Node::default() });
    }
}

/// Returns the devices to which the programs may send outer packets themselves. Such packets pass by
/// IPsec, by the firewall, and by the VXLAN device that finishes checksums.
fn encapsulating_uplinks(inputs: &Inputs) -> BTreeSet<u32> {
    let host = &inputs.snapshot;
    if inputs.node_rules.kernel_encapsulates || host.encrypts {
        return BTreeSet::new();
    }
    // By IPv6 the programs send only fragments, which are complete and suit every device.
    let suits = |link: &&Link| {
        inputs.has_ipv6_underlay() || link.framing == Framing::Ethernet && !host.spoils_checksums
    };
    host.links.values().filter(suits).map(|link| link.index).collect()
}

/// Returns only the overlay addresses.
pub fn addresses(inputs: &Inputs, placements: &Placements) -> State {
    let mut all = Addresses::with_capacity(inputs.view.len());
    if inputs.node_addr().is_none() {
        return State::default();
    }
    for network in inputs.networks() {
        let gateway = Ep { kind: abi::EP_GATEWAY, ..ep() };
        all.push(place(network.vni.get(), network.subnet.gateway, gateway));
    }
    add_vips(inputs, placements, &mut all);
    add_placements(inputs, placements, &mut all);
    add_local(inputs, &mut all);
    let eps = SortedMap::new(all, |key| sort_key(key.vni, key.addr.addr()));
    State { eps, ..State::default() }
}

fn add_vips(inputs: &Inputs, placements: &Placements, addresses: &mut Addresses) {
    let mut numbers = Cursor::new(&inputs.numbers.services);
    for service in inputs.services() {
        for vip in &service.vips {
            let key = ServiceKey::Vip(service.id.clone(), vip.network_id.clone());
            let found = placements.vni_of(&vip.network_id).zip(numbers.find(&key));
            if let Some((vni, service_index)) = found {
                let value = Ep { kind: abi::EP_VIP, service_index: *service_index, ..ep() };
                addresses.push(place(vni, vip.address.ip(), value));
            }
        }
    }
}

/// Adds the addresses of tasks on other nodes. Tasks of this node are not taken from the view:
/// their addresses exist once they are joined.
fn add_placements(inputs: &Inputs, placements: &Placements, addresses: &mut Addresses) {
    let node_index = placements.node_indexes(inputs);
    for (backend, address) in placements.overlay_addresses() {
        if let Some(node @ 1..) = node_index(backend, address)
            && let Some(addr) = address.ip.map(Be32::new)
        {
            let value = Ep {
                kind: abi::EP_REMOTE,
                node,
                addr,
                identity: placements.identity(address),
                has_policy: address.has_policy.into(),
                ..ep()
            };
            addresses.push((EpKey { vni: address.vni, addr }, value));
        }
    }
}

/// True if two services or tasks claim the same address. If one of the two gives it up, the address
/// is still in use.
pub fn is_contested(inputs: &Inputs, placements: &Placements) -> bool {
    let mut claims = Vec::with_capacity(inputs.view.len());
    for vip in inputs.services().flat_map(|service| &service.vips) {
        if let Some(vni) = placements.vni_of(&vip.network_id) {
            claims.push(sort_key(vni, vip.address.ip()));
        }
    }
    for (_, address) in placements.overlay_addresses() {
        if let Some(ip) = address.ip {
            claims.push(sort_key(address.vni, ip));
        }
    }
    claims.sort_unstable();
    claims.windows(2).any(|pair| pair[0] == pair[1])
}

/// Returns a number with the order of the keys of map `eps`.
fn sort_key(vni: u32, address: Ipv4Addr) -> u64 {
    u64::from(vni) << u32::BITS | u64::from(address.to_bits())
}

fn add_local(inputs: &Inputs, addresses: &mut Addresses) {
    for (endpoint, link) in inputs.local_endpoints().filter(|(e, _)| !e.is_gateway()) {
        let addr = Be32::new(endpoint.address.ip());
        let value = Ep {
            kind: abi::EP_LOCAL,
            endpoint_index: endpoint.endpoint_index,
            ifindex: link.index,
            mac: endpoint.mac,
            addr,
            ..ep()
        };
        addresses.push((EpKey { vni: endpoint.vni, addr }, value));
    }
}

fn place(vni: u32, addr: Ipv4Addr, value: Ep) -> (EpKey, Ep) {
    let addr = Be32::new(addr);
    (EpKey { vni, addr }, Ep { addr, ..value })
}

fn ep() -> Ep {
    Ep::default()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::netlink::link::{Link, LinkKind};

    #[test]
    fn outer_packets_go_directly_to_ethernet_devices_unless_the_stack_is_needed() {
        let mut plain = Inputs::empty();
        for (index, framing) in [(2, Framing::Ethernet), (3, Framing::Bare)] {
            let (name, kind) = (format!("dev{index}"), LinkKind::Other);
            let link =
                Link { index, name, mac: [0; 6], mtu: 1500, up: true, framing, kind, master: None };
            Arc::make_mut(&mut plain.snapshot).links.insert(link.name.clone(), link);
        }
        assert_eq!(encapsulating_uplinks(&plain), [2].into());
        let mut hosts = [plain.clone(), plain.clone(), plain];
        Arc::make_mut(&mut hosts[0].snapshot).encrypts = true;
        Arc::make_mut(&mut hosts[1].snapshot).spoils_checksums = true;
        Arc::make_mut(&mut hosts[2].node_rules).kernel_encapsulates = true;
        assert_eq!(hosts.map(|host| encapsulating_uplinks(&host).len()), [0; 3]);
    }
}
