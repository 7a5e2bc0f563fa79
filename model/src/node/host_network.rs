//! Pure: the facts of a node that decide whether it can hold a floating address.

use std::net::IpAddr;

use ipnetwork::IpNetwork;

/// Interfaces and options of a host, as far as floating addresses depend on them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostNetwork {
    /// Addresses of the host, each with the length of its subnet's prefix.
    pub addresses: Vec<IpNetwork>,
    /// True if a program moves floating addresses to this node.
    pub has_hook: bool,
    /// True from the start of a shutdown or of `docker swarm leave`.
    pub is_stopping: bool,
}

impl HostNetwork {
    /// True if an interface of the host has the address.
    pub fn owns(&self, address: IpAddr) -> bool {
        self.addresses.iter().any(|own| own.ip() == address)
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
