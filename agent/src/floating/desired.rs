//! Pure: the floating addresses of the swarm, and this node's part in them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::PathBuf;

use swarmnet_ebpf::abi::Be32;
use swarmnet_ebpf::alias::{host_alias, node_alias};

use crate::netlink::link::Mac;

/// Address of a node in maps and heartbeats.
pub type NodeKey = Be32;

/// Floating addresses, with the facts that their elections need.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Desired {
    pub addresses: BTreeMap<IpAddr, Candidacy>,
    pub tunnel: Tunnel,
    /// Address and host name of each node; empty without a floating address.
    pub nodes: BTreeMap<NodeKey, (IpAddr, String)>,
    pub hook: Option<PathBuf>,
    /// False for a view from disk, which may lack addresses.
    pub is_complete: bool,
}

/// This node's end of the tunnel, which carries the heartbeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tunnel {
    pub own: IpAddr,
    pub port: u16,
    /// Index of the VXLAN device.
    pub ifindex: u32,
    /// Index of the interface with the node's address.
    pub uplink: u32,
}

/// Part of this node in the election for one address.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Candidacy {
    pub may_hold: bool,
    pub is_standby: bool,
    /// The other standbys.
    pub standbys: BTreeSet<NodeKey>,
    /// Interface in the subnet of the address.
    pub interface: Option<Interface>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Interface {
    pub index: u32,
    pub mac: Mac,
}

pub fn node_key(node: IpAddr) -> NodeKey {
    Be32::new(node_alias(node))
}

/// Returns the key of a floating address in the maps.
pub fn address_key(address: IpAddr) -> Be32 {
    Be32::new(match address {
        IpAddr::V4(address) => address,
        IpAddr::V6(address) => host_alias(address),
    })
}
