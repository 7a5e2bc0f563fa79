//! Routes to one address through a device, and to a network through a neighbour.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnetwork::Ipv4Network;
use netlink_packet_route::route::{
    RouteAddress, RouteAttribute, RouteMessage, RouteMetric, RouteScope, RouteType,
};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage};
use rtnetlink::RouteMessageBuilder;
use rtnetlink::packet_core::NLM_F_DUMP;

use super::local_table::{self, LocalTable};
use super::{Netlink, NetlinkError, reservation};

/// Addresses for documentation (RFC 5737, RFC 3849), which stand for the internet in route lookups.
const OUTSIDE: Ipv4Addr = Ipv4Addr::new(203, 0, 113, 254);
const OUTSIDE6: Ipv6Addr = Ipv6Addr::new(0x2001, 0xdb8, 0xffff, 0, 0, 0, 0, 1);

/// Route to a single address, directly through a device. It is in the table `local`, so that no rule of the
/// operator hides it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostRoute {
    pub addr: Ipv4Addr,
    pub ifindex: u32,
    /// Source address of the host's own packets.
    pub source: Option<Ipv4Addr>,
}

/// Destinations of the routes, and the routes to the internet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Routes {
    /// Single addresses that the table `local` reaches directly through a device.
    pub hosts: Vec<HostRoute>,
    /// Networks of all tables: a VPN often has a table of its own.
    pub networks: BTreeSet<Ipv4Network>,
    /// Ranges that swarmnet keeps the engine from using.
    pub reservations: BTreeSet<Ipv4Network>,
    pub local: LocalTable,
    /// Route to the internet by IPv4.
    pub outside: Option<ResolvedRoute>,
    /// Route to the internet by IPv6.
    pub outside6: Option<ResolvedRoute>,
}

/// Route of the main table to a network, through a neighbour that counts as reachable on the device
/// (`onlink`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OnlinkRoute {
    pub net: Ipv4Network,
    pub via: Ipv4Addr,
    /// `None`: the MTU of the device.
    pub mtu: Option<u32>,
    pub ifindex: u32,
}

/// Route that the kernel chooses for packets to an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResolvedRoute {
    pub ifindex: u32,
    /// MTU of the route itself, as set with `ip route … mtu`.
    pub mtu: Option<u32>,
    /// Source address of the packets.
    pub source: Option<Ipv4Addr>,
}

impl Netlink {
    /// Returns the routes, also those of other programs.
    ///
    /// # Errors
    /// The kernel refused the dump.
    pub async fn routes(&self) -> Result<Routes, NetlinkError> {
        let mut messages = Vec::new();
        self.for_each_route(AddressFamily::Inet, |message| messages.push(message)).await?;
        let mut hosts: Vec<_> = messages.iter().filter_map(read_host).collect();
        hosts.sort_unstable();
        Ok(Routes {
            hosts,
            local: LocalTable::read(&messages),
            // The kernel reports a missing route as an error.
            outside: self.way_to(OUTSIDE).await.ok().flatten(),
            outside6: self.way_to(OUTSIDE6).await.ok().flatten(),
            networks: messages.iter().filter_map(read_network).collect(),
            reservations: messages.iter().filter_map(reservation::read).collect(),
        })
    }

    /// Calls `each` with the routes of all tables.
    pub(super) async fn for_each_route(
        &self,
        family: AddressFamily,
        mut each: impl FnMut(RouteMessage),
    ) -> Result<(), NetlinkError> {
        let mut filter = RouteMessage::default();
        filter.header.address_family = family;
        let visit = |object| {
            if let RouteNetlinkMessage::NewRoute(message) = object {
                each(message);
            }
        };
        let what = || "listing routes".to_owned();
        self.query(what, RouteNetlinkMessage::GetRoute(filter), NLM_F_DUMP, visit).await
    }

    /// Writes a route through a neighbour, and replaces any other route to the same network.
    ///
    /// # Errors
    /// The kernel refused.
    pub async fn set_onlink_route(&self, route: OnlinkRoute) -> Result<(), NetlinkError> {
        let what = || format!("routing {} by {}", route.net, route.via);
        let message = onlink_message(route);
        self.call(what, self.handle.route().replace(message).execute()).await
    }

    /// Writes the default route, directly through a device.
    ///
    /// # Errors
    /// The kernel refused.
    pub async fn set_default_route(&self, ifindex: u32) -> Result<(), NetlinkError> {
        let what = || format!("routing everything through device {ifindex}");
        let route = RouteMessageBuilder::<Ipv4Addr>::new_static().output_interface(ifindex);
        let message = route.scope(RouteScope::Link).build();
        self.call(what, self.handle.route().replace(message).execute()).await
    }

    /// Lowers the MTU of all IPv4 and IPv6 routes that lead to a next hop on a device.
    ///
    /// # Errors
    /// The kernel refused.
    pub async fn limit_routes(&self, ifindex: u32, mtu: u32) -> Result<(), NetlinkError> {
        for family in [AddressFamily::Inet, AddressFamily::Inet6] {
            let mut routes = Vec::new();
            self.for_each_route(family, |route| routes.push(route)).await?;
            let of_device = routes.into_iter().filter(|route| output(route) == Some(ifindex));
            for route in of_device.filter_map(|route| with_mtu(route, mtu)) {
                let what = || format!("setting the MTU of a route through device {ifindex}");
                self.call(what, self.handle.route().replace(route).execute()).await?;
            }
        }
        Ok(())
    }

    /// Writes a host route, and replaces any other route to the same address.
    ///
    /// # Errors
    /// The kernel refused.
    pub async fn set_host_route(&self, route: HostRoute) -> Result<(), NetlinkError> {
        let what = || format!("routing {} through device {}", route.addr, route.ifindex);
        let request = self.handle.route().replace(host_message(route));
        self.call(what, request.execute()).await
    }

    /// Removes a host route; a missing route is no error.
    ///
    /// # Errors
    /// The kernel refused.
    pub async fn delete_host_route(&self, route: HostRoute) -> Result<(), NetlinkError> {
        let what = || format!("removing the route to {}", route.addr);
        match self.call(what, self.handle.route().del(host_message(route)).execute()).await {
            Err(error) if error.is_absent() => Ok(()),
            other => other,
        }
    }

    /// Returns the route to an address; `None` if packets to it do not leave through a device.
    ///
    /// # Errors
    /// The kernel has no route.
    pub async fn way_to(
        &self,
        addr: impl Into<IpAddr>,
    ) -> Result<Option<ResolvedRoute>, NetlinkError> {
        self.way_from(None, addr.into()).await
    }

    /// Like [`Self::way_to`] for packets from an address of the host, to which other routing rules may apply.
    /// A source of the other IP version is ignored.
    ///
    /// # Errors
    /// The kernel has no route.
    pub async fn way_from(
        &self,
        source: Option<IpAddr>,
        addr: IpAddr,
    ) -> Result<Option<ResolvedRoute>, NetlinkError> {
        let mut lookup = match addr {
            IpAddr::V4(to) => {
                RouteMessageBuilder::<Ipv4Addr>::new().destination_prefix(to, 32).build()
            }
            IpAddr::V6(to) => {
                RouteMessageBuilder::<Ipv6Addr>::new().destination_prefix(to, 128).build()
            }
        };
        if let Some(source) = source.filter(|source| source.is_ipv4() == addr.is_ipv4()) {
            lookup.header.source_prefix_length = lookup.header.destination_prefix_length;
            lookup.attributes.push(RouteAttribute::Source(source.into()));
        }
        self.look_up(lookup, addr).await
    }

    /// Like [`Self::way_to`] for packets that the host forwards from one of its devices.
    ///
    /// # Errors
    /// The kernel has no route.
    pub async fn way_forwarded(
        &self,
        ifindex: u32,
        source: Ipv4Addr,
        to: Ipv4Addr,
    ) -> Result<Option<ResolvedRoute>, NetlinkError> {
        let lookup = RouteMessageBuilder::<Ipv4Addr>::new().input_interface(ifindex);
        let lookup = lookup.source_prefix(source, 32).destination_prefix(to, 32);
        self.look_up(lookup.build(), to.into()).await
    }

    async fn look_up(
        &self,
        lookup: RouteMessage,
        addr: IpAddr,
    ) -> Result<Option<ResolvedRoute>, NetlinkError> {
        Ok(self.matching_routes(lookup, addr).await?.iter().find_map(way))
    }

    /// Returns the kernel's response to a lookup of the route to `addr`.
    pub(super) async fn matching_routes(
        &self,
        lookup: RouteMessage,
        addr: IpAddr,
    ) -> Result<Vec<RouteMessage>, NetlinkError> {
        let mut messages = Vec::new();
        let add = |object| {
            if let RouteNetlinkMessage::NewRoute(message) = object {
                messages.push(message);
            }
        };
        let what = || format!("looking up the route to {addr}");
        self.query(what, RouteNetlinkMessage::GetRoute(lookup), 0, add).await?;
        Ok(messages)
    }
}

pub(super) fn onlink_message(route: OnlinkRoute) -> RouteMessage {
    let mut message = RouteMessageBuilder::<Ipv4Addr>::new_static()
        .destination_prefix(route.net.network(), route.net.prefix())
        .gateway(route.via)
        .output_interface(route.ifindex)
        .onlink()
        .build();
    let metrics = route.mtu.map(|mtu| RouteAttribute::Metrics(vec![RouteMetric::Mtu(mtu)]));
    message.attributes.extend(metrics);
    message
}

pub(super) fn host_message(route: HostRoute) -> RouteMessage {
    let builder = RouteMessageBuilder::<Ipv4Addr>::new_static()
        .destination_prefix(route.addr, 32)
        .table_id(local_table::TABLE.into())
        .output_interface(route.ifindex)
        .scope(RouteScope::Link);
    match route.source {
        Some(source) => builder.pref_source(source).build(),
        None => builder.build(),
    }
}

/// Returns the route with this MTU; `None` if it has no next hop, or is narrow enough.
fn with_mtu(mut route: RouteMessage, mtu: u32) -> Option<RouteMessage> {
    route.attributes.iter().find(|attribute| matches!(attribute, RouteAttribute::Gateway(_)))?;
    let mut metrics = Vec::new();
    route.attributes.retain_mut(|attribute| {
        let RouteAttribute::Metrics(known) = attribute else { return true };
        metrics.append(known);
        false
    });
    if metrics.iter().any(|metric| matches!(metric, RouteMetric::Mtu(known) if *known <= mtu)) {
        return None;
    }
    metrics.retain(|metric| !matches!(metric, RouteMetric::Mtu(_)));
    metrics.push(RouteMetric::Mtu(mtu));
    route.attributes.push(RouteAttribute::Metrics(metrics));
    Some(route)
}

pub(super) fn output(message: &RouteMessage) -> Option<u32> {
    message.attributes.iter().find_map(|attribute| {
        let RouteAttribute::Oif(index) = attribute else { return None };
        Some(*index)
    })
}

/// Reads a route. Only an MTU that the operator has set counts: a learned path MTU expires, and a
/// forged ICMP error could set it.
fn way(message: &RouteMessage) -> Option<ResolvedRoute> {
    let (mut mtu, mut learned) = (None, false);
    for attribute in &message.attributes {
        if let RouteAttribute::Metrics(metrics) = attribute {
            mtu = metrics.iter().find_map(|metric| {
                let RouteMetric::Mtu(value) = metric else { return None };
                Some(*value)
            });
        } else if let RouteAttribute::CacheInfo(info) = attribute {
            learned = info.expires != 0;
        }
    }
    let (ifindex, source) = (output(message)?, source(message));
    Some(ResolvedRoute { ifindex, mtu: mtu.filter(|_| !learned), source })
}

pub(super) fn destination(message: &RouteMessage) -> Option<Ipv4Addr> {
    message.attributes.iter().find_map(|attribute| {
        let RouteAttribute::Destination(RouteAddress::Inet(addr)) = attribute else { return None };
        Some(*addr)
    })
}

pub(super) fn gateway(message: &RouteMessage) -> Option<Ipv4Addr> {
    message.attributes.iter().find_map(|attribute| {
        let RouteAttribute::Gateway(RouteAddress::Inet(addr)) = attribute else { return None };
        Some(*addr)
    })
}

pub(super) fn source(message: &RouteMessage) -> Option<Ipv4Addr> {
    message.attributes.iter().find_map(|attribute| {
        let RouteAttribute::PrefSource(RouteAddress::Inet(addr)) = attribute else { return None };
        Some(*addr)
    })
}

fn read_host(message: &RouteMessage) -> Option<HostRoute> {
    let header = &message.header;
    let single = header.destination_prefix_length == 32;
    let is_direct = header.kind == RouteType::Unicast && gateway(message).is_none();
    if !single || !is_direct || header.table != local_table::TABLE {
        return None;
    }
    let (addr, ifindex) = (destination(message)?, output(message)?);
    Some(HostRoute { addr, ifindex, source: source(message) })
}

fn read_network(message: &RouteMessage) -> Option<Ipv4Network> {
    let header = &message.header;
    let is_network = (1..32).contains(&header.destination_prefix_length);
    if !is_network || matches!(header.kind, RouteType::Local | RouteType::Throw) {
        return None;
    }
    Ipv4Network::new(destination(message)?, header.destination_prefix_length).ok()
}
