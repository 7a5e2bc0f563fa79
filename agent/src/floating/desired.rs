//! Pure: the floating addresses of the swarm, and this node's part in them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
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
    /// Address of this node into which a cloud translates floating IPv4 addresses.
    pub anchor: Option<Ipv4Addr>,
    /// Hash of the option `allowed-clients`.
    pub allowed_clients: u32,
    /// Number in the pings of all nodes, without which a ping counts for nothing.
    pub ping_token: [u8; 4],
    /// False for a view from disk, which may lack addresses.
    pub is_complete: bool,
}

impl Desired {
    /// Returns the destination, as a key of the maps, with which the clients of an address arrive.
    pub(super) fn destination(&self, address: IpAddr) -> Be32 {
        address_key(self.anchor.filter(|_| address.is_ipv4()).map_or(address, IpAddr::V4))
    }
}

/// This node's end of the tunnel, which carries the heartbeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tunnel {
    pub own: IpAddr,
    /// Index of the VXLAN device.
    pub ifindex: u32,
    /// Index of the interface with the node's address.
    pub uplink: u32,
}

/// Part of this node in the election for one address.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Candidacy {
    pub may_hold: bool,
    pub is_standby: bool,
    /// True if the node never takes the address, but passes advertisements on, and checks the holder.
    pub is_witness: bool,
    /// The other standbys, and the other witnesses.
    pub standbys: BTreeSet<NodeKey>,
    pub witnesses: BTreeSet<NodeKey>,
    /// Interface in the subnet of the address.
    pub interface: Option<Interface>,
    /// True if the host itself has the address, as the images of some clouds arrange.
    pub is_on_interface: bool,
    /// Protocol and number of a port of each service.
    pub first_ports: Vec<(u8, u16)>,
}

impl Candidacy {
    pub(super) fn is_member(&self) -> bool {
        self.is_standby || self.is_witness
    }

    /// Returns the other members of the election.
    pub(super) fn peers(&self) -> impl Iterator<Item = NodeKey> {
        self.standbys.iter().chain(&self.witnesses).copied()
    }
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
