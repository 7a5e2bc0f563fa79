//! Published ports: clients on the uplinks, calls from the host itself, and the way to tasks of
//! this node.
//!
//! Owns: the programs on uplinks and on `lo`, the pair `swn-host`/`swn-hostp` with its routes and neighbour, the
//! maps `ports`, `allow_src`, `mesh_local`, `local_addrs`, those for IPv6, `conf` and the uplinks in `ifaces`; placeholder
//! sockets and reserved local ports; the firewall rules for egress and for clients. Does not own: backends.
//!
//! A published port needs no listener: a placeholder socket, bound and not listening, keeps other
//! programs from taking the port. If a program of the host has a port already, the mesh leaves the
//! port to the program. Inspect: `swarmnet debug ingress`, `nft list table ip swarmnet`.

pub mod apply;
pub mod claim;
pub mod connections;
pub mod desired;
pub mod detours;
pub mod firewall;
pub mod floating;
pub mod host_routes6;
pub mod ipv6;
pub mod observe;
pub mod placeholder;
pub mod plan;
pub mod port_addresses;
pub mod port_scope;
pub mod served_ports;
mod source_connections;
pub mod tc_watch;
pub mod uplinks;

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use swarmnet_ebpf::abi::{
    AllowKey, Be32, Be128, ConfValue, Iface, MeshKey, MeshTarget, Port, PortKey, Prefix6Key,
};
use swarmnet_ebpf::program::Hook;

use crate::dataplane::map_entries::log_text::Brief;
use crate::firewall::write::nft_rules::PortAddress;
use crate::netlink::link::Mac;

/// Host end of the veth pair that brings host processes into the mesh.
pub const HOST_DEVICE: &str = "swn-host";
/// Mesh end of the veth pair; it carries the program.
pub const HOST_PEER: &str = "swn-hostp";
/// MAC of the host end.
pub const HOST_MAC: Mac = [0x02, 0x73, 0x77, 0x6e, 0x00, 0x02];
/// MTU of the veth pair: between processes of one host, only the IPv4 packet length limits a
/// packet.
pub const HOST_MTU: u32 = 65_535;
/// Device through which the host sends packets to its own addresses.
pub const LOOPBACK: &str = "lo";
/// Index of [`LOOPBACK`] in every network namespace.
pub const LOOPBACK_INDEX: u32 = 1;
/// Places of our programs on [`LOOPBACK`].
pub const LOOPBACK_HOOKS: [Hook; 2] = [Hook::Loopback, Hook::LoopbackEgress];
/// MTU of the route to the aliases of nodes: as IPv6 fragments, the packets have 1,280 bytes.
const ALIAS_MTU: u32 = 1_252;

/// State of ingress in the kernel: desired or observed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct State {
    /// Node-wide settings; `None` until the devices exist.
    pub conf: Option<ConfValue>,
    pub pair: Option<Pair>,
    /// Those of [`LOOPBACK_HOOKS`] that have our program.
    pub loopback_hooks: Vec<Hook>,
    /// Uplinks with our program, by interface index.
    pub uplinks: BTreeMap<u32, Uplink>,
    /// Entries of the uplinks in map `ifaces`, by interface index.
    pub uplink_ifaces: BTreeMap<u32, Iface>,
    pub local_addrs: BTreeMap<Be32, u32>,
    /// IPv6 addresses of the host, by alias.
    pub local_addrs6: BTreeMap<Be32, Be128>,
    pub mesh_local: BTreeMap<MeshKey, MeshTarget>,
    pub ports: BTreeMap<PortKey, Port>,
    /// Clients that may reach ports with an allow list; the value has no meaning.
    pub clients: BTreeMap<AllowKey, u32>,
    pub clients6: BTreeMap<Prefix6Key, u32>,
    /// IPv6 routes of the uplinks; only while `clients6` has entries.
    pub routes6: BTreeMap<Prefix6Key, u32>,
    /// Ports that our placeholder sockets hold.
    pub held: BTreeSet<PortAddress>,
    /// Local ports that the kernel does not use for outgoing connections, because we reserved them.
    pub reserved: BTreeSet<u16>,
    /// True if the host forwards packets.
    pub forwarding: bool,
}

/// Device through which clients come.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Uplink {
    pub name: String,
    /// Program to attach: it depends on the header in front of the IP header.
    pub hook: Hook,
    /// True if the device also has the program at its egress.
    pub has_egress: bool,
}

impl Uplink {
    pub fn hooks(&self) -> impl Iterator<Item = Hook> {
        std::iter::once(self.hook).chain(self.has_egress.then_some(Hook::UplinkEgress))
    }
}

impl Brief for Uplink {
    fn brief(&self) -> String {
        self.name.clone()
    }
}

impl Brief for Prefix6Key {
    fn brief(&self) -> String {
        format!("{} of {}", ipv6::prefix(self), self.owner)
    }
}

/// Veth pair by which the host reaches the mesh.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pair {
    pub up: bool,
    pub program: bool,
    /// Source of the host's own packets into the mesh.
    pub source: Option<Ipv4Addr>,
    /// True if the host forwards IPv6 packets of tasks or clients through the pair.
    pub ipv6: bool,
    /// Alias of a node with an IPv6 address: the pair has this address, and the route to all aliases.
    pub alias: Option<Ipv4Addr>,
}
