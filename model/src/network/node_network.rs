//! Pure: swarm networks of a driver that works on each node alone: macvlan, ipvlan, bridge.
//!
//! The swarm stores the name and the user's request. The engine of each node creates the network
//! for the first task on the node, and assigns the addresses.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::clock::Timestamp;
use crate::document::Document;
use crate::id::NetworkId;
use crate::object_version::Version;

/// Spec of a node network, from the user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeNetworkSpec {
    pub name: String,
    pub driver: String,
    pub labels: BTreeMap<String, String>,
    /// The whole create request as the user wrote it, for the engines.
    pub document: Document,
}

/// Node network with the managers' bookkeeping.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeNetwork {
    pub id: NetworkId,
    pub version: Version,
    pub created_at: Timestamp,
    pub updated_at: Timestamp,
    pub spec: NodeNetworkSpec,
}

/// Attachment of a task to a node network. The task has a copy of the spec, because node networks
/// never change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeNetworkAttachment {
    pub network_id: NetworkId,
    pub spec: NodeNetworkSpec,
    pub aliases: Vec<String>,
    pub driver_options: BTreeMap<String, String>,
}
