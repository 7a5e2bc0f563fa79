//! Interfaces of tasks, as the host sees them: the host sides of veth pairs, their programs, routes
//! and map entries.
//!
//! Owns: devices `swo…` and `swg…` after Join, the programs on them, host route and neighbour of
//! gateways, the device `swd…` that leads to the resolver, the maps `ifaces` (without uplinks),
//! `clients` and `netns`, and the pool of gateway addresses with its reservation. Does not own: making the pair
//! (`reconcile/endpoint.rs`, during Join), the inside of the sandbox (the engine; `tracking`,
//! `listener` and `gateway_mtu` adjust it).
//!
//! Our devices are recognised by the prefix of their name. A device without a journal entry is
//! removed, once a complete view has come. Inspect: `ip -d link`, `bpftool map dump pinned
//! …/maps/ifaces`.

pub mod apply;
pub mod desired;
pub mod gateway_mtu;
pub mod gateway_pool;
pub mod kill_switch;
pub mod listener;
pub mod observe;
pub mod plan;
pub mod resolver;
pub mod tracking;

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use ipnetwork::Ipv4Network;
use swarmnet_ebpf::abi::{DnsClient, Iface, NetnsValue};
use swarmnet_ebpf::program::Hook;

use crate::dataplane::kernel::resolver_namespace::RESOLVER_PREFIX;
use crate::dataplane::map_entries::log_text::Brief;
use crate::netlink::link::Mac;

/// Prefix of host sides of overlay attachments.
pub const OVERLAY_PREFIX: &str = "swo";
/// Prefix of host sides of gateway attachments.
pub const GATEWAY_PREFIX: &str = "swg";

/// Returns the hook for the program of one of our host sides; `None` for every other device.
pub fn hook_of(device: &str) -> Option<Hook> {
    let hooks = [
        (OVERLAY_PREFIX, Hook::Task),
        (GATEWAY_PREFIX, Hook::Gateway),
        (RESOLVER_PREFIX, Hook::Resolver),
    ];
    hooks.into_iter().find(|(prefix, _)| device.starts_with(prefix)).map(|(_, hook)| hook)
}

/// State of the host sides in the kernel: desired or observed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct State {
    pub links: BTreeMap<String, HostSide>,
    /// Entries of map `ifaces` by interface index, without uplinks.
    pub ifaces: BTreeMap<u32, Iface>,
    /// Addresses to which the resolver's answers go, by endpoint index.
    pub dns_clients: BTreeMap<u32, DnsClient>,
    /// Subnets of sandboxes, by namespace cookie.
    pub netns: BTreeMap<u64, NetnsValue>,
    /// Gateway pools that the engine must not give to a bridge network, even while no task runs.
    pub reservations: BTreeSet<Ipv4Network>,
}

/// Host side of one veth pair.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostSide {
    /// Interface index; 0 for a device that does not exist yet.
    pub ifindex: u32,
    pub gateway: bool,
    pub up: bool,
    pub mac: Mac,
    /// True if the device carries our program; a gateway also needs that of its egress.
    pub program: bool,
    /// Route and neighbour of the far side; only for gateways.
    pub reach: Option<GatewayRoute>,
}

impl Brief for HostSide {
    fn brief(&self) -> String {
        let kind = if self.gateway { "gateway" } else { "overlay" };
        let state = if self.up { "up" } else { "down" };
        let program = if self.program { "" } else { " without program" };
        let reach = self.reach.map(|reach| format!(" to {}", reach.addr)).unwrap_or_default();
        format!("{kind} ifindex={} {state}{program}{reach}", self.ifindex)
    }
}

/// Route and neighbour by which the host reaches the far side of a gateway attachment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GatewayRoute {
    pub addr: Ipv4Addr,
    /// Source of the host's own packets; `None` until the node knows its address.
    pub source: Option<Ipv4Addr>,
    pub mac: Mac,
    /// True if the host side has the address of the task's default gateway, which REDIRECT needs.
    pub has_address: bool,
}
