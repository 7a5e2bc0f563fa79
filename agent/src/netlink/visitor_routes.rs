//! IPv6 on the gateway device of a task, for visitors of its published ports.
//!
//! Programs in the task must behave as before. So the visitors' destination is a local route, and no
//! address that programs could list or announce. Only replies find a route out, by rules; a program
//! that calls an IPv6 address is still refused at once. UDP needs a real address, because the kernel
//! chooses the source of each reply.

use std::collections::BTreeSet;
use std::net::Ipv6Addr;

use netlink_packet_route::IpProtocol;
use netlink_packet_route::address::AddressHeaderFlags;
use netlink_packet_route::route::RouteType;
use netlink_packet_route::rule::{RuleAction, RuleAttribute, RulePortRange};
use rtnetlink::{RouteMessageBuilder, RuleAddRequest};
use swarmnet_ebpf::abi::{TASK6, VMAC};

use super::{Netlink, NetlinkError};

/// Next hop of replies; a permanent neighbour, so the device needs no link-local address.
const NEXT_HOP6: Ipv6Addr = Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 1);
/// Routing table of replies.
const TABLE: u32 = 0x7377;
const TABLE_LOCAL: u32 = 255;
/// Priorities of the rules: before those of a VPN in the task, and after the table `main`.
const RULE_FIRST: u32 = 1;
const RULE_LAST: u32 = 32_767;

impl Netlink {
    /// Lets the namespace receive visitors on a device, and answer by TCP and from `udp_ports`.
    /// Idempotent.
    ///
    /// # Errors
    /// The kernel refused, for example because it has no routing rules for IPv6.
    pub async fn route_visitors(
        &self,
        ifindex: u32,
        udp_ports: &BTreeSet<u16>,
    ) -> Result<(), NetlinkError> {
        self.set_neighbor_of(ifindex, NEXT_HOP6.into(), VMAC).await?;
        let route = || RouteMessageBuilder::<Ipv6Addr>::new().output_interface(ifindex);
        let local = route().destination_prefix(TASK6, 128).kind(RouteType::Local);
        for route in [route().gateway(NEXT_HOP6).table_id(TABLE), local.table_id(TABLE_LOCAL)] {
            let request = self.handle.route().add(route.build()).execute();
            self.add_once("a route for IPv6 visitors", request).await?;
        }
        let replies = self.rule(RULE_FIRST).source_prefix(TASK6, 128);
        self.add_once("the rule for replies", replies.execute()).await?;
        for port in udp_ports {
            let mut rule = self.rule(RULE_LAST);
            rule.message_mut().attributes.extend([
                RuleAttribute::IpProtocol(IpProtocol::Udp),
                RuleAttribute::SourcePortRange(RulePortRange { start: *port, end: *port }),
            ]);
            self.add_once("a rule for replies by UDP", rule.execute()).await?;
        }
        if udp_ports.is_empty() {
            return Ok(());
        }
        let mut address = self.handle.address().add(ifindex, TASK6.into(), 128);
        address.message_mut().header.flags = AddressHeaderFlags::Nodad;
        self.add_once("the address for IPv6 visitors", address.execute()).await
    }

    fn rule(&self, priority: u32) -> RuleAddRequest<Ipv6Addr> {
        let rule = self.handle.rule().add().v6().priority(priority);
        rule.table_id(TABLE).action(RuleAction::ToTable)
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
