//! Pure: endpoints of services (VIPs, published ports) and attachments of tasks to networks.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use ipnetwork::Ipv4Network;
use serde::{Deserialize, Serialize};

use crate::id::NetworkId;
use crate::protocol::Protocol;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum EndpointMode {
    #[default]
    Vip,
    Dnsrr,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PublishMode {
    /// Every node serves the port.
    #[default]
    Ingress,
    /// Only the node of the task serves the port.
    Host,
}

/// Port as the user requests it; `published_port` 0 requests any free port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PortSpec {
    pub name: String,
    pub protocol: Protocol,
    pub target_port: u16,
    pub published_port: u16,
    pub mode: PublishMode,
}

/// Port as the allocator has assigned it; `published_port` is never 0 in ingress mode.
pub type PublishedPort = PortSpec;

/// Endpoint settings of a service, from the user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct EndpointSpec {
    pub mode: EndpointMode,
    pub ports: Vec<PortSpec>,
}

impl EndpointSpec {
    /// Returns the ports that a task's own node serves.
    pub fn host_ports(&self) -> impl Iterator<Item = &PublishedPort> {
        self.ports.iter().filter(|port| port.mode == PublishMode::Host && port.published_port != 0)
    }
}

/// Endpoint of a service: the allocator's answer to an [`EndpointSpec`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServiceEndpoint {
    /// Spec that this endpoint answers.
    pub spec: EndpointSpec,
    /// Ports in the order of `spec.ports`.
    pub ports: Vec<PublishedPort>,
    /// VIPs, with one per attached network, ordered by network id; empty for dnsrr.
    pub vips: Vec<Vip>,
    /// Addresses that slots keep from task to task, by network and slot number. A scale-down frees none.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub slot_addresses: SlotAddresses,
}

pub type SlotAddresses = BTreeMap<NetworkId, BTreeMap<u64, Ipv4Addr>>;

/// Virtual IP address of a service on a network, with the subnet's prefix length.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Vip {
    pub network_id: NetworkId,
    pub address: Ipv4Network,
}

/// Attachment of a task to a network.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Attachment {
    pub network_id: NetworkId,
    /// Address with the subnet's prefix length.
    pub address: Ipv4Network,
    pub aliases: Vec<String>,
}
