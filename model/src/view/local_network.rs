//! Pure: swarm networks as the Docker Engine of a node has them.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use ipnetwork::Ipv4Network;

use crate::id::{NetworkId, TaskId};
use crate::network::endpoint::PublishedPort;
use crate::view::NodeView;

/// Swarm network that the engine of this node has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalNetwork {
    pub id: NetworkId,
    pub name: String,
    pub internal: bool,
    pub attachable: bool,
    pub subnet: Ipv4Network,
    pub gateway: Ipv4Addr,
    pub vni: u32,
    /// Id (64 hex digits) and name of the engine network that represents this network.
    pub engine_id: String,
    pub engine_name: String,
}

/// Swarm networks and published ports of this node.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LocalNetworks {
    /// View that the managers have sent to this node.
    pub view: NodeView,
    pub networks: Vec<LocalNetwork>,
    /// Name of the engine network of gateway attachments, which users do not see; empty if the
    /// engine does not have the network.
    pub gateway_engine_name: String,
    /// Host-mode ports that this node serves, by task.
    pub host_ports: BTreeMap<TaskId, Vec<PublishedPort>>,
}

impl LocalNetworks {
    /// Returns the overlay that an engine network (id or name) represents.
    pub fn by_engine(&self, id_or_name: &str) -> Option<&LocalNetwork> {
        let same = |n: &&LocalNetwork| n.engine_id == id_or_name || n.engine_name == id_or_name;
        self.networks.iter().find(same)
    }

    /// Returns the overlay that a user means by name, id, or id of the engine's network.
    pub fn by_reference(&self, reference: &str) -> Option<&LocalNetwork> {
        let same = |n: &&LocalNetwork| {
            n.name == reference || n.id.as_str() == reference || n.engine_id == reference
        };
        self.networks.iter().find(same)
    }

    /// True for the name of the engine's gateway network.
    pub fn is_gateway(&self, engine_name: &str) -> bool {
        !self.gateway_engine_name.is_empty() && self.gateway_engine_name == engine_name
    }
}
