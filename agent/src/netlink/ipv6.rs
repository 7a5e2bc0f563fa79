//! IPv6 addresses and routes of the host.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};

use futures::TryStreamExt;
use ipnetwork::Ipv6Network;
use netlink_packet_route::AddressFamily;
use netlink_packet_route::address::{AddressAttribute, AddressMessage, AddressScope};
use netlink_packet_route::route::{RouteAddress, RouteAttribute, RouteMessage, RouteType};
use rtnetlink::RouteMessageBuilder;

use super::{Netlink, NetlinkError};

/// IPv6 configuration of the host; empty on a host without an address beyond its links.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ipv6Config {
    /// Addresses, each with the index of its device.
    pub addresses: BTreeMap<Ipv6Addr, u32>,
    /// Routes of all tables: a VPN often has a table of its own.
    pub routes: Vec<Route6>,
}

/// Route to an IPv6 network through a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Route6 {
    pub net: Ipv6Network,
    pub ifindex: u32,
}

impl Netlink {
    /// Returns the IPv6 addresses and routes of the namespace.
    ///
    /// # Errors
    /// The kernel refused a dump.
    pub async fn ipv6_config(&self) -> Result<Ipv6Config, NetlinkError> {
        let mut request = self.handle.address().get();
        request.message_mut().header.family = AddressFamily::Inet6;
        let dump = request.execute().try_collect::<Vec<_>>();
        let messages = self.call(|| "listing IPv6 addresses".to_owned(), dump).await?;
        let on_device = |it: &AddressMessage| Some((served_address(it)?, it.header.index));
        let addresses: BTreeMap<_, _> = messages.iter().filter_map(on_device).collect();
        if addresses.is_empty() {
            return Ok(Ipv6Config::default());
        }
        let all = RouteMessageBuilder::<Ipv6Addr>::new().build();
        let dump = self.handle.route().get(all).execute().try_collect::<Vec<_>>();
        let messages = self.call(|| "listing IPv6 routes".to_owned(), dump).await?;
        Ok(Ipv6Config { addresses, routes: messages.iter().flat_map(routes).collect() })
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

/// Reads a unicast route, once for each of its devices.
fn routes(message: &RouteMessage) -> Vec<Route6> {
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
    let net = net.filter(|_| message.header.kind == RouteType::Unicast);
    devices.into_iter().filter_map(|ifindex| Some(Route6 { net: net?, ifindex })).collect()
}
