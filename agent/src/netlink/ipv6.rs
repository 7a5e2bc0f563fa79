//! IPv6 addresses and routes of the host.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};

use ipnetwork::Ipv6Network;
use netlink_packet_route::AddressFamily;
use netlink_packet_route::address::{AddressAttribute, AddressMessage, AddressScope};
use netlink_packet_route::route::{
    RouteAddress, RouteAttribute, RouteFlags, RouteMessage, RouteType,
};
use rtnetlink::RouteMessageBuilder;
use swarmnet_ebpf::abi::{GATEWAYS6, MESH_SELF, NEXT_HOP, gateway6};
use swarmnet_model::limits::ADDRESSES_PER_NODE_MAX;

use super::addr::AddressState;
use super::{Netlink, NetlinkError};

/// Most routes that a listing returns.
pub const ROUTES6_MAX: usize = 65_536;
/// Last bits of an address that are changed, one at a time, to find a neighbour on its subnet.
const NEIGHBOR_BITS: u8 = 8;

/// IPv6 configuration of the host; empty on a host without an address beyond its links. Reading it lists
/// no routes, because a router has hundreds of thousands.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ipv6Config {
    /// Addresses, each with the index of its device.
    pub addresses: BTreeMap<Ipv6Addr, u32>,
    pub states: BTreeMap<Ipv6Addr, AddressState>,
    /// Prefix lengths of the first addresses' subnets; none for an address without a subnet.
    pub prefixes: BTreeMap<Ipv6Addr, u8>,
    /// Device of the route to the tasks' gateway addresses.
    pub gateways_device: Option<u32>,
}

/// Route to an IPv6 network through a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Route6 {
    pub net: Ipv6Network,
    pub ifindex: u32,
}

impl Netlink {
    /// Returns the IPv6 configuration of the namespace.
    ///
    /// # Errors
    /// The kernel refused the dump, or did not answer.
    pub async fn ipv6_config(&self) -> Result<Ipv6Config, NetlinkError> {
        let messages = self.address_messages(AddressFamily::Inet6).await?;
        let on_device = |it: &AddressMessage| Some((served_address(it)?, it.header.index));
        let addresses: BTreeMap<_, _> = messages.iter().filter_map(on_device).collect();
        let with_state = |message| Some((served_address(message)?, AddressState::of(message)));
        let states = messages.iter().filter_map(with_state).collect();
        let mut prefixes = BTreeMap::new();
        let lengths = messages.iter().filter_map(|it| Some((served_address(it)?, &it.header)));
        let lengths: BTreeMap<_, _> = lengths.collect();
        for (address, header) in lengths.into_iter().take(ADDRESSES_PER_NODE_MAX) {
            let prefix = match header.prefix_len {
                128 => self.routed_prefix(address, header.index).await?,
                prefix => Some(prefix),
            };
            prefixes.extend(prefix.filter(|prefix| *prefix > 0).map(|prefix| (address, prefix)));
        }
        let mut to_gateways = None;
        if let Some(ifindex) = addresses.get(&gateway6(MESH_SELF)) {
            let route = self.matching_route(gateway6(NEXT_HOP), *ifindex).await?;
            to_gateways = route.filter(|route| route.net.ip() == GATEWAYS6);
        }
        Ok(Ipv6Config {
            addresses,
            states,
            prefixes,
            gateways_device: to_gateways.map(|route| route.ifindex),
        })
    }

    /// Returns the widest routes of all tables, the widest first: a VPN often has a table of its own.
    ///
    /// # Errors
    /// The kernel refused the dump, or did not finish it in time.
    pub async fn routes6(&self) -> Result<Vec<Route6>, NetlinkError> {
        let keep_widest = |all: &mut Vec<Route6>| {
            all.sort_by_key(|route| route.net.prefix());
            all.truncate(ROUTES6_MAX);
        };
        let mut all = Vec::new();
        let add = |message: RouteMessage| {
            if message.header.kind == RouteType::Unicast {
                all.extend(entries(&message));
            }
            if all.len() >= 2 * ROUTES6_MAX {
                keep_widest(&mut all);
            }
        };
        self.for_each_route(AddressFamily::Inet6, add).await?;
        keep_widest(&mut all);
        Ok(all)
    }

    /// Returns the prefix length of the narrowest route around an address of a device, since an address
    /// from DHCPv6 has no prefix of its own. The address itself would find only its local route.
    async fn routed_prefix(&self, own: Ipv6Addr, ifindex: u32) -> Result<Option<u8>, NetlinkError> {
        for bit in 0..NEIGHBOR_BITS {
            let neighbor = Ipv6Addr::from_bits(own.to_bits() ^ (1 << bit));
            let route = self.matching_route(neighbor, ifindex).await?;
            match route {
                Some(route) if route.ifindex == ifindex && route.net.contains(own) => {
                    return Ok(Some(route.net.prefix()));
                }
                Some(_) => {}
                None => break,
            }
        }
        Ok(None)
    }

    /// Returns the entry of the routing tables that leads to an address, by the given device if one does.
    async fn matching_route(
        &self,
        to: Ipv6Addr,
        ifindex: u32,
    ) -> Result<Option<Route6>, NetlinkError> {
        let request = RouteMessageBuilder::<Ipv6Addr>::new().destination_prefix(to, 128);
        let mut request = request.output_interface(ifindex).build();
        request.header.flags = RouteFlags::FibMatch;
        match self.matching_routes(request, to.into()).await {
            Ok(messages) => {
                Ok(messages.iter().flat_map(entries).min_by_key(|it| it.ifindex != ifindex))
            }
            // Each kind of missing or rejecting route has an error of its own.
            Err(NetlinkError::Refused { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// Reads an IPv6 address that is neither loopback nor link-local. `IFA_LOCAL` exists only on
/// point-to-point devices, where `IFA_ADDRESS` is the far end.
pub(super) fn served_address(message: &AddressMessage) -> Option<Ipv6Addr> {
    if matches!(message.header.scope, AddressScope::Host | AddressScope::Link) {
        return None;
    }
    let mut found = None;
    for attribute in &message.attributes {
        if let AddressAttribute::Local(IpAddr::V6(addr)) = attribute {
            return Some(*addr);
        } else if let AddressAttribute::Address(IpAddr::V6(addr)) = attribute {
            found = Some(*addr);
        }
    }
    found
}

/// Reads a route, once for each of its devices.
fn entries(message: &RouteMessage) -> Vec<Route6> {
    let (mut destination, mut devices) = (Ipv6Addr::UNSPECIFIED, Vec::new());
    for attribute in &message.attributes {
        if let RouteAttribute::Destination(RouteAddress::Inet6(addr)) = attribute {
            destination = *addr;
        } else if let RouteAttribute::Oif(index) = attribute {
            devices.push(*index);
        } else if let RouteAttribute::MultiPath(hops) = attribute {
            devices.extend(hops.iter().map(|hop| hop.interface_index));
        }
    }
    let net = Ipv6Network::new(destination, message.header.destination_prefix_length).ok();
    devices.into_iter().filter_map(|ifindex| Some(Route6 { net: net?, ifindex })).collect()
}
