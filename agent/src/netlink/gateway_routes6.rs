//! IPv6 routes of gateway devices: in a task for its clients, on the host for the way out of tasks.
//!
//! Clients must not change how the programs of a task behave. So the clients' destination is a local route, and no
//! address that programs could list or announce. Only replies find a route out, by rules; a program
//! that calls an IPv6 address is still refused at once. UDP needs a real address, because the kernel
//! chooses the source of each reply.

use std::collections::BTreeSet;
use std::net::Ipv6Addr;

use netlink_packet_route::IpProtocol;
use netlink_packet_route::address::AddressHeaderFlags;
use netlink_packet_route::route::RouteType;
use netlink_packet_route::rule::RulePortRange;
use rtnetlink::{RouteMessageBuilder, RuleMessageBuilder};
use swarmnet_ebpf::abi::{GATEWAYS6, GATEWAYS6_PREFIX, MESH_SELF, VMAC, gateway6};

use super::protocol::port_ranges;
use super::{Netlink, NetlinkError};

/// Next hop on both kinds of device; a permanent neighbour, so a device needs no link-local address.
const NEXT_HOP6: Ipv6Addr = Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 1);
/// Routing table of replies.
const TABLE: u32 = 0x7377;
const TABLE_LOCAL: u32 = 255;
/// Priorities of the rules: before those of a VPN in the task, and after the table `main`.
const RULE_FIRST: u32 = 1;
const RULE_LAST: u32 = 32_767;

impl Netlink {
    /// Lets the namespace receive clients at the address `own` of a device, and answer by TCP and from `udp_ports`.
    /// Idempotent.
    ///
    /// # Errors
    /// The kernel refused, for example because it has no routing rules for IPv6.
    pub async fn route_clients6(
        &self,
        ifindex: u32,
        own: Ipv6Addr,
        udp_ports: &BTreeSet<u16>,
    ) -> Result<(), NetlinkError> {
        self.set_neighbor_of(ifindex, NEXT_HOP6.into(), VMAC).await?;
        let route = || RouteMessageBuilder::<Ipv6Addr>::new_static().output_interface(ifindex);
        let local = route().destination_prefix(own, 128).kind(RouteType::Local);
        for route in [route().gateway(NEXT_HOP6).table_id(TABLE), local.table_id(TABLE_LOCAL)] {
            let request = self.handle.route().add(route.build()).execute();
            self.add_once("a route for IPv6 clients", request).await?;
        }
        let replies = self.handle.rule().add(rule(RULE_FIRST).source_prefix(own, 128).build());
        self.add_once("the rule for replies", replies.execute()).await?;
        // The kernel takes no rule for port 65535.
        for (start, end) in port_ranges(&(udp_ports - &BTreeSet::from([u16::MAX]))) {
            let ports = RulePortRange::new(start, end);
            let by_udp = rule(RULE_LAST).ip_protocol(IpProtocol::Udp).source_port_range(ports);
            let request = self.handle.rule().add(by_udp.build());
            self.add_once("a rule for replies by UDP", request.execute()).await?;
        }
        if udp_ports.is_empty() { Ok(()) } else { self.add_address6(ifindex, own).await }
    }

    /// Leads the IPv6 gateway addresses of all tasks through a device of the host. Idempotent.
    ///
    /// # Errors
    /// The kernel refused.
    pub async fn route_gateways6(&self, ifindex: u32) -> Result<(), NetlinkError> {
        self.set_neighbor_of(ifindex, NEXT_HOP6.into(), VMAC).await?;
        // The source of the host's ICMPv6 errors, if the host has no other address.
        self.add_address6(ifindex, gateway6(MESH_SELF)).await?;
        let route = RouteMessageBuilder::<Ipv6Addr>::new_static().output_interface(ifindex);
        let route = route.destination_prefix(GATEWAYS6, GATEWAYS6_PREFIX).gateway(NEXT_HOP6);
        // As for IPv4, the table `local` comes before all rules of the operator, which could misroute replies.
        let route = route.table_id(TABLE_LOCAL);
        self.add_once("the IPv6 route to tasks", self.handle.route().add(route.build()).execute())
            .await
    }

    async fn add_address6(&self, ifindex: u32, addr: Ipv6Addr) -> Result<(), NetlinkError> {
        let mut address = self.handle.address().add_ip(ifindex, addr.into(), 128);
        address.message_mut().header.flags = AddressHeaderFlags::NoDad;
        self.add_once("an IPv6 address", address.execute()).await
    }

    async fn add_once(
        &self,
        object: &str,
        request: impl Future<Output = Result<(), rtnetlink::Error>>,
    ) -> Result<(), NetlinkError> {
        match self.call(|| format!("adding {object}"), request).await {
            Err(error) if error.is_exists() => Ok(()),
            other => other,
        }
    }
}

/// Begins a rule that leads to the table of replies.
fn rule(priority: u32) -> RuleMessageBuilder<Ipv6Addr> {
    RuleMessageBuilder::<Ipv6Addr>::new().priority(priority).table_id(TABLE)
}
