//! Pure: decides with which nodes, and for which networks, the programs may try direct routing.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnetwork::{IpNetwork, Ipv4Network};
use swarmnet_ebpf::abi;
use swarmnet_model::labels::network_modes::DirectRoutingMode;
use swarmnet_model::node::host_network::is_public;
use swarmnet_model::view::{NetworkItem, Peer, direct_routing, peer};

use crate::dataplane::inputs::Inputs;
use crate::netlink::link::{Framing, LinkKind};

/// Shortest prefix of a route that names a network. VPN clients replace the default route by shorter ones.
const NETWORK_PREFIX_MIN: u8 = 8;

/// Conditions for direct routing on this node.
#[derive(Debug)]
pub struct DirectRouting<'a> {
    inputs: &'a Inputs,
    mode: DirectRoutingMode,
    /// `OBSTACLE_*` if this host uses the tunnel with all nodes.
    obstacle: Option<u32>,
    ethernet_devices: BTreeSet<u32>,
}

impl<'a> DirectRouting<'a> {
    pub fn of(inputs: &'a Inputs) -> Self {
        let links = inputs.snapshot.links.values();
        let ethernet_links = links.filter(|link| link.framing == Framing::Ethernet);
        let ethernet_devices = ethernet_links.map(|link| link.index).collect();
        let mode = mode_of(inputs);
        Self { inputs, mode, obstacle: obstacle_of_host(inputs, mode), ethernet_devices }
    }

    /// True in the mode `auto`, in which direct frames have only private addresses.
    pub fn is_automatic(&self) -> bool {
        self.mode == DirectRoutingMode::Auto
    }

    /// Returns the device through which direct frames to a node would leave.
    ///
    /// # Errors
    /// The `OBSTACLE_*` that keeps all traffic with this node in the tunnel.
    pub fn device_towards(&self, peer: &Peer) -> Result<u32, u32> {
        if let Some(obstacle) = self.obstacle {
            return Err(obstacle);
        }
        let device = self.inputs.ways.get(&peer.addr).map(|route| route.ifindex);
        let device = device.filter(|index| self.ethernet_devices.contains(index));
        let device = device.ok_or(abi::OBSTACLE_NO_ETHERNET)?;
        // Without checksum offload, the VXLAN device segments every packet itself.
        let segments_in_software = self.inputs.snapshot.spoils_checksums
            || self.inputs.without_tunnel_offload.contains(&device);
        if !self.is_automatic() {
            Ok(device)
        } else if is_public(peer.addr) || self.inputs.underlay_addr().is_some_and(is_public) {
            Err(abi::OBSTACLE_PUBLIC_NODE)
        } else if segments_in_software {
            Ok(device)
        } else {
            Err(abi::OBSTACLE_TUNNEL_OFFLOAD)
        }
    }

    /// Returns the VNIs of the networks that may use direct routing. A direct frame does not name its network, so
    /// each of its addresses must have only one meaning on this node.
    pub fn networks(&self) -> BTreeSet<u32> {
        if self.obstacle.is_some() {
            return BTreeSet::new();
        }
        let ambiguous = ambiguous_networks(self.inputs);
        let unencrypted = self.inputs.networks().filter(|network| !network.encrypted);
        let vnis = unencrypted.map(|network| network.vni.get());
        vnis.filter(|vni| !ambiguous.contains(vni)).collect()
    }
}

/// Returns the mode of this node; it is off until the view contains the node.
pub(crate) fn mode_of(inputs: &Inputs) -> DirectRoutingMode {
    let own = peer(&inputs.view, &inputs.node_id);
    own.map_or(DirectRoutingMode::Off, |own| direct_routing(&inputs.view, own))
}

fn obstacle_of_host(inputs: &Inputs, mode: DirectRoutingMode) -> Option<u32> {
    let host = &inputs.snapshot;
    let Some(own) = inputs.underlay_addr().filter(|_| mode != DirectRoutingMode::Off) else {
        return Some(abi::OBSTACLE_SETTING);
    };
    if own.is_ipv6() {
        Some(abi::OBSTACLE_IPV6)
    } else if host.holder_of(own).is_none() {
        Some(abi::OBSTACLE_NAT)
    } else if host.encrypts || host.protected {
        Some(abi::OBSTACLE_IPSEC)
    } else if inputs.node_rules.kernel_encapsulates {
        Some(abi::OBSTACLE_KERNEL_ENCAPSULATION)
    } else if host.links.values().any(|link| link.kind == LinkKind::BondWithSeveralMacs) {
        Some(abi::OBSTACLE_BOND)
    } else {
        None
    }
}

/// Range of addresses, with the VNI of its network; ranges of the host have none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct AddressRange {
    first: IpAddr,
    prefix: u8,
    last: IpAddr,
    vni: Option<u32>,
}

impl AddressRange {
    fn new(subnet: IpNetwork, vni: Option<u32>) -> Self {
        Self { first: subnet.network(), prefix: subnet.prefix(), last: subnet.broadcast(), vni }
    }
}

/// Returns the VNIs of the networks that overlap another network, or the host's addresses and routes.
fn ambiguous_networks(inputs: &Inputs) -> BTreeSet<u32> {
    let mut ranges: Vec<_> = inputs.networks().flat_map(ranges_of_network).collect();
    ranges.extend(subnets_of_host(inputs).map(|subnet| AddressRange::new(subnet, None)));
    ranges.sort_unstable();
    // Two prefixes overlap only if one contains the other, and the wider one is sorted first.
    let mut ambiguous = BTreeSet::new();
    let mut widest: Option<AddressRange> = None;
    for range in ranges {
        match widest.filter(|widest| range.first <= widest.last) {
            Some(outer) => ambiguous.extend(outer.vni.into_iter().chain(range.vni)),
            None => widest = Some(range),
        }
    }
    ambiguous
}

fn ranges_of_network(network: &NetworkItem) -> impl Iterator<Item = AddressRange> {
    let vni = Some(network.vni.get());
    let ipv4 = IpNetwork::V4(network.subnet.subnet);
    let ipv6 = network.subnet.ipv6.map(IpNetwork::V6);
    [ipv4].into_iter().chain(ipv6).map(move |subnet| AddressRange::new(subnet, vni))
}

fn subnets_of_host(inputs: &Inputs) -> impl Iterator<Item = IpNetwork> {
    let host = &inputs.snapshot;
    let routes = host.routes.networks.iter().copied();
    let routes = routes.filter(|route| route.prefix() >= NETWORK_PREFIX_MIN);
    let addresses = host.addresses.iter().map(|address| Ipv4Network::from(address.addr));
    let ipv4 = routes.chain(addresses).chain([inputs.pool]).map(IpNetwork::V4);
    let ipv6 = host.ipv6.addresses.keys().map(|address| IpNetwork::from(IpAddr::V6(*address)));
    ipv4.chain(ipv6)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use swarmnet_model::view::Settings;
    use swarmnet_model::{Item, testing};

    use super::*;
    use crate::netlink::addr::Address;
    use crate::netlink::link::Link;
    use crate::netlink::route::ResolvedRoute;
    use crate::netlink::snapshot::Snapshot;

    const UPLINK: u32 = 2;

    fn node(name: &str, last: u8) -> Peer {
        Peer { routes_directly: true, ..testing::peer(name, last) }
    }

    /// Returns the inputs of a node that has the setting, and a neighbour at 10.20.20.110.
    fn inputs_with(networks: impl IntoIterator<Item = NetworkItem>) -> Inputs {
        let uplink = Link {
            index: UPLINK,
            name: "eth0".to_owned(),
            mac: [0; 6],
            mtu: 1500,
            up: true,
            framing: Framing::Ethernet,
            kind: LinkKind::Other,
            master: None,
        };
        let snapshot = Snapshot {
            links: [(uplink.name.clone(), uplink)].into(),
            addresses: vec![Address {
                ifindex: UPLINK,
                addr: [10, 20, 20, 100].into(),
                prefix: 24,
            }],
            ..Snapshot::default()
        };
        let mut view = testing::view(networks.into_iter().map(Into::into));
        view.extend([testing::keyed(node("node", 100))]);
        let route = ResolvedRoute { ifindex: UPLINK, mtu: None, source: None };
        Inputs {
            view: Arc::new(view),
            snapshot: Arc::new(snapshot),
            ways: Arc::new([(node("other", 110).addr, route)].into()),
            ..Inputs::empty()
        }
    }

    fn device_after(change: impl FnOnce(&mut Inputs)) -> Result<u32, u32> {
        let mut inputs = inputs_with([]);
        change(&mut inputs);
        DirectRouting::of(&inputs).device_towards(&node("other", 110))
    }

    fn uplink(inputs: &mut Inputs) -> &mut Link {
        Arc::make_mut(&mut inputs.snapshot).links.get_mut("eth0").unwrap()
    }

    #[test]
    fn each_obstacle_keeps_a_node_in_the_tunnel() {
        let replace_own = |own: Peer| {
            device_after(|inputs| Arc::make_mut(&mut inputs.view).extend([testing::keyed(own)]))
        };
        assert_eq!(device_after(|_| {}), Ok(UPLINK));
        assert_eq!(replace_own(testing::peer("node", 100)), Err(abi::OBSTACLE_SETTING));
        assert_eq!(replace_own(node("node", 99)), Err(abi::OBSTACLE_NAT));
        let by_ipv6 = Peer { addr: "fd00::1".parse().unwrap(), ..node("node", 100) };
        assert_eq!(replace_own(by_ipv6), Err(abi::OBSTACLE_IPV6));
        assert_eq!(
            device_after(|inputs| Arc::make_mut(&mut inputs.snapshot).protected = true),
            Err(abi::OBSTACLE_IPSEC)
        );
        assert_eq!(
            device_after(|inputs| Arc::make_mut(&mut inputs.node_rules).kernel_encapsulates = true),
            Err(abi::OBSTACLE_KERNEL_ENCAPSULATION)
        );
        assert_eq!(
            device_after(|inputs| uplink(inputs).kind = LinkKind::BondWithSeveralMacs),
            Err(abi::OBSTACLE_BOND)
        );
        assert_eq!(
            device_after(|inputs| uplink(inputs).framing = Framing::Bare),
            Err(abi::OBSTACLE_NO_ETHERNET)
        );
    }

    #[test]
    fn only_the_default_needs_private_nodes_and_an_interface_without_tunnel_offload() {
        let private = node("other", 110);
        let public = Peer { addr: [203, 0, 113, 110].into(), ..node("public", 120) };
        let mut inputs = inputs_with([]);
        let route = inputs.ways[&private.addr];
        Arc::make_mut(&mut inputs.ways).insert(public.addr, route);
        let devices = |inputs: &Inputs| {
            let routing = DirectRouting::of(inputs);
            (routing.is_automatic(), [&private, &public].map(|peer| routing.device_towards(peer)))
        };
        assert_eq!(devices(&inputs), (false, [Ok(UPLINK); 2]));

        let settings = Settings { has_automatic_direct_routing: true, ..testing::settings() };
        let items = [Item::Settings(settings), Item::Peer(testing::peer("node", 100))];
        Arc::make_mut(&mut inputs.view).extend(items.map(testing::keyed));
        let refused = Err(abi::OBSTACLE_PUBLIC_NODE);
        assert_eq!(devices(&inputs), (true, [Err(abi::OBSTACLE_TUNNEL_OFFLOAD), refused]));
        inputs.without_tunnel_offload = Arc::new([UPLINK].into());
        assert_eq!(devices(&inputs), (true, [Ok(UPLINK), refused]));
    }

    #[test]
    fn only_unencrypted_networks_with_unambiguous_addresses_may_be_direct() {
        let subnets = [
            ("plain", "10.0.1.0/24"),
            ("adjacent", "10.0.2.0/24"),
            ("wide", "10.1.0.0/16"),
            ("inside-wide", "10.1.5.0/24"),
            ("also-inside-wide", "10.1.9.0/24"),
            ("has-host-address", "10.20.20.96/28"),
            ("routed-by-host", "192.168.7.0/24"),
            ("gateway-pool", "172.31.241.0/24"),
            ("encrypted", "10.0.3.0/24"),
            ("ipv6-a", "10.0.4.0/24"),
            ("ipv6-b", "10.0.5.0/24"),
        ];
        let networks = subnets.into_iter().zip(0..).map(|((name, subnet), number)| {
            let mut network = testing::network(name, number);
            network.subnet = testing::subnet(subnet);
            network.subnet.ipv6 = name.starts_with("ipv6").then(|| "fd00::/64".parse().unwrap());
            network.encrypted = name == "encrypted";
            network
        });
        let mut inputs = inputs_with(networks);
        let routes = ["192.168.0.0/16", "0.0.0.0/1"].map(|route| route.parse().unwrap());
        Arc::make_mut(&mut inputs.snapshot).routes.networks = routes.into();
        let vnis = DirectRouting::of(&inputs).networks();
        let direct = inputs.networks().filter(|network| vnis.contains(&network.vni.get()));
        let names: Vec<_> = direct.map(|network| network.name.as_str()).collect();
        assert_eq!(names, ["adjacent", "plain"]);
    }
}
