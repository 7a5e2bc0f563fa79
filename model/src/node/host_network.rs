//! Pure: the facts of a node that decide whether it can hold a floating address.

use std::net::IpAddr;

use ipnetwork::IpNetwork;
use serde::Deserialize;

/// Interfaces and options of a host, as far as floating addresses depend on them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct HostNetwork {
    /// Addresses of the host, each with the length of its subnet's prefix.
    pub addresses: Vec<IpNetwork>,
    /// True if a program moves floating addresses to this node.
    pub has_hook: bool,
    /// True from just before the host or its engine stops, until both are back.
    pub is_stopping: bool,
    /// True once the node has handed its floating addresses over, until its daemon restarts.
    pub has_handed_over: bool,
}

/// Part of a node that is about to stop. The host includes the other parts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StoppingPart {
    FloatingAddresses,
    Engine,
    Host,
}

impl HostNetwork {
    /// True if the address is the host's own. The images of some clouds put floating addresses on an interface.
    pub fn owns(&self, address: IpAddr) -> bool {
        !self.has_hook && self.addresses.iter().any(|own| own.ip() == address)
    }

    /// True if the host can bring the clients of the address to itself.
    pub fn reaches(&self, address: IpAddr) -> bool {
        self.has_hook || self.addresses.iter().any(|subnet| is_host_in(*subnet, address))
    }
}

/// True if the address is in the subnet, and neither its first nor its last address.
pub fn is_host_in(subnet: IpNetwork, address: IpAddr) -> bool {
    subnet.contains(address) && ![subnet.network(), subnet.broadcast()].contains(&address)
}

/// True if the address may be reached from the internet: it is neither private, nor in the shared range of VPNs.
pub fn is_public(address: IpAddr) -> bool {
    let is_private = match address {
        IpAddr::V4(ip) => {
            ip.is_private() || ip.is_link_local() || matches!(ip.octets(), [100, 64..128, ..])
        }
        IpAddr::V6(ip) => ip.is_unique_local() || ip.is_unicast_link_local(),
    };
    !is_private && !address.is_loopback() && !address.is_unspecified()
}
