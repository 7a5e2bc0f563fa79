//! Pure: standalone containers on swarm networks: the managers' records, and the calls of nodes about
//! containers.

use std::any::Any;
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, Ipv6Addr};

use serde::{Deserialize, Serialize};

use crate::clock::Timestamp;
use crate::id::{NetworkId, NodeId, TaskId};
use crate::network::endpoint::Attachment;
use crate::object_version::Version;
use crate::task::container::DnsConfig;

/// Standalone container that a user of a node has connected to swarm networks. Without a service and
/// without scheduling: the container holds its addresses from before the creation until the
/// removal, or until the last network is disconnected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttachedContainer {
    /// Id that the node has generated.
    pub id: TaskId,
    pub version: Version,
    pub created_at: Timestamp,
    pub updated_at: Timestamp,
    pub node_id: NodeId,
    /// Name in the node's engine; empty until the node has reported the name.
    pub name: String,
    pub container_id: String,
    /// True until the node reports that the container does not run.
    pub running: bool,
    /// Attachments, with one per network, never empty.
    pub attachments: Vec<Attachment>,
}

/// Requested attachment of a standalone container to a network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WantedAttachment {
    /// Id or name: a worker knows only the networks of its own tasks and containers.
    pub network: String,
    /// Requested address; `None`: any free address.
    pub address: Option<Ipv4Addr>,
    /// Requested IPv6 address; its twin is then the IPv4 address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address6: Option<Ipv6Addr>,
    pub aliases: Vec<String>,
}

/// Calls of a node about its own standalone containers. A repeated call changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AttachCall {
    /// Connects a container to networks, all or none; answered with the attachments in the order of
    /// `networks`.
    Attach { id: TaskId, name: String, networks: Vec<WantedAttachment> },
    /// Disconnects a container from a network, if the container still has that address on the
    /// network; `None`: from all networks.
    Detach { id: TaskId, from: Option<(NetworkId, Ipv4Addr)> },
    /// Reports the engine's facts about a container.
    Report { id: TaskId, name: String, container_id: String, running: bool },
}

/// Request to connect a standalone container of this node to swarm networks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttachRequest {
    /// New id, or the id of a container that is on a swarm network already.
    pub id: TaskId,
    /// Name of the container; empty: the engine chooses the name.
    pub name: String,
    pub networks: Vec<WantedAttachment>,
    /// False if the container has another way out of the node.
    pub gateway: bool,
    /// True if the container's way out has to be [`crate::defaults::PORTS_BRIDGE`], because it publishes ports.
    pub ports_bridge: bool,
    /// True if the container may be the router of others.
    pub has_net_admin: bool,
    /// Resolver settings that the user wants in the container.
    pub dns: DnsConfig,
}

/// Endpoints that a standalone container has been given, for the engine to connect.
pub struct AttachedNetworks {
    pub id: TaskId,
    /// Endpoints in the order of the request.
    pub endpoints: Vec<AttachedEndpoint>,
    /// Endpoint on the gateway network, if the container needs a way out of the node.
    pub gateway: Option<AttachedEndpoint>,
    /// Path of a resolv.conf for a new container, with the resolver that knows the container's
    /// networks.
    pub resolv_conf: String,
    /// Lease from the agent: while the lease is held, the agent keeps the addresses although the
    /// container does not exist yet.
    pub lease: Box<dyn Any + Send + Sync>,
}

/// Endpoint on an engine network of swarmnet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttachedEndpoint {
    /// Swarm network; `None`: the node's gateway network.
    pub network_id: Option<NetworkId>,
    pub engine_name: String,
    pub address: Ipv4Addr,
    pub address6: Option<Ipv6Addr>,
    /// Options for the network plugin.
    pub driver_options: BTreeMap<String, String>,
}
