//! Pure: overlay networks.

pub mod address_range;
pub mod bans;
mod block_list;
pub mod dual_stack;
pub mod encryption;
pub mod endpoint;
pub mod node_network;
pub mod node_port;
pub mod port;
pub mod port_addresses;
pub mod predefined;
pub mod private_ports;
pub mod publish;
pub mod vni;

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use ipnetwork::{Ipv4Network, Ipv6Network};
use serde::{Deserialize, Serialize};

use crate::clock::Timestamp;
use crate::document::Document;
use crate::id::NetworkId;
use crate::labels::NetworkLabels;
use crate::labels::egress_source::SourceNetwork;
use crate::network::dual_stack::{DualStack, Ipv6Spec};
use crate::network::encryption::{ENCRYPTED_OPTION, WIREGUARD_OVERHEAD};
use crate::network::vni::Vni;
use crate::object_version::Version;

/// Driver option for the MTU of an overlay network: the length of the packets between nodes.
pub const MTU_OPTION: &str = "com.docker.network.driver.mtu";
/// Bytes that the tunnel adds to a packet: headers of Ethernet, VXLAN, UDP and IPv4.
pub const VXLAN_OVERHEAD: u32 = 50;
/// Smallest MTU of an IPv4 link (RFC 791).
pub const MTU_MIN: u32 = 68;

/// Returns the bytes that the clear or the encrypted tunnel adds to a packet.
pub const fn tunnel_overhead(encrypted: bool) -> u32 {
    if encrypted { VXLAN_OVERHEAD + WIREGUARD_OVERHEAD } else { VXLAN_OVERHEAD }
}

/// Returns the MTU in the encrypted tunnel, on a path whose clear tunnel has `clear_mtu`.
pub fn encrypted_mtu(clear_mtu: u32) -> u32 {
    clear_mtu.saturating_sub(WIREGUARD_OVERHEAD).max(MTU_MIN)
}

/// Spec of a network, from the user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkSpec {
    pub name: String,
    pub labels: NetworkLabels,
    pub internal: bool,
    pub attachable: bool,
    pub ingress: bool,
    /// Address settings with at most one IPv4 subnet; empty: the allocator chooses.
    pub ipam: Vec<IpamConfig>,
    /// `None`: the network has only IPv4.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ipv6: Option<Ipv6Spec>,
    /// Driver options (`com.docker.network.driver.mtu`, …).
    pub options: BTreeMap<String, String>,
    /// The whole create request as the user wrote it.
    pub document: Document,
}

impl NetworkSpec {
    /// Returns the MTU of tasks, if the user has set the MTU of the network.
    pub fn task_mtu(&self) -> Option<u32> {
        let outer: u32 = self.options.get(MTU_OPTION)?.parse().ok()?;
        Some(outer.saturating_sub(tunnel_overhead(self.asks_for_encryption())).max(MTU_MIN))
    }

    pub fn as_source(&self) -> SourceNetwork<'_> {
        SourceNetwork { name: &self.name, is_internal: self.internal, options: &self.options }
    }

    pub fn asks_for_encryption(&self) -> bool {
        self.options.contains_key(ENCRYPTED_OPTION)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct IpamConfig {
    pub subnet: Option<Ipv4Network>,
    pub range: Option<Ipv4Network>,
    pub gateway: Option<Ipv4Addr>,
    /// Addresses that belong to hosts outside the cluster, by the names that the user gave.
    pub auxiliary: BTreeMap<String, Ipv4Addr>,
}

/// Subnet that the allocator has assigned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subnet {
    pub subnet: Ipv4Network,
    pub range: Option<Ipv4Network>,
    /// First address of the subnet unless the user chose an address; no program listens on the
    /// gateway.
    pub gateway: Ipv4Addr,
    /// IPv6 subnet of a dual-stack network.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ipv6: Option<Ipv6Network>,
}

impl Subnet {
    pub fn dual_stack(&self) -> Option<DualStack> {
        self.ipv6.map(|ipv6| DualStack { ipv4: self.subnet, ipv6 })
    }
}

/// Network with the managers' bookkeeping.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Network {
    pub id: NetworkId,
    pub version: Version,
    pub created_at: Timestamp,
    pub updated_at: Timestamp,
    pub spec: NetworkSpec,
    pub vni: Vni,
    pub subnet: Subnet,
    /// True once the user has removed the network while tasks on the network still stop. The
    /// network is hidden and the name is free; VNI and subnet become free when the last of these
    /// tasks has ended.
    #[serde(default)]
    pub pending_delete: bool,
    /// True if packets between nodes are encrypted. The spec's option alone does not decide this.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub encrypted: bool,
}

impl Network {
    /// Returns the addresses that belong to hosts outside the cluster, by name.
    pub fn auxiliary(&self) -> impl Iterator<Item = (&String, &Ipv4Addr)> {
        self.spec.ipam.iter().flat_map(|config| &config.auxiliary)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tasks_get_the_mtu_of_the_network_less_the_tunnel() {
        let with = |mtu: &str| NetworkSpec {
            options: BTreeMap::from([(MTU_OPTION.to_owned(), mtu.to_owned())]),
            ..NetworkSpec::default()
        };
        assert_eq!(with("1450").task_mtu(), Some(1_400));
        assert_eq!(with("70").task_mtu(), Some(68), "a stored network may have such a value");
        assert_eq!(NetworkSpec::default().task_mtu(), None);
        let mut encrypted = with("1500");
        encrypted.options.insert(ENCRYPTED_OPTION.to_owned(), "false".to_owned());
        assert_eq!(encrypted.task_mtu(), Some(1_390));
    }
}
