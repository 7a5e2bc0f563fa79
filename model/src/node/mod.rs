//! Pure: nodes of the cluster.
//!
//! A node whose engine does not answer keeps its platform, engine labels, resources and volumes. Both the agent and the
//! dispatcher call `NodeDescription::with_engine_facts_of` for this.

pub mod constraint;
pub mod firewall;
pub mod host_network;
pub mod placement;
pub mod relay;
pub mod resources;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipnetwork::Ipv4Network;
use serde::{Deserialize, Serialize};

use crate::clock::Timestamp;
use crate::extensions::Extensions;
use crate::feature::Level;
use crate::id::{KeyId, NodeId};
use crate::labels::egress_source::SourceAddresses;
use crate::limits::ROUTES_PER_NODE_MAX;
use crate::network::encryption::{NodeEncryption, TunnelKey};
use crate::node::firewall::ClosedRange;
use crate::node::host_network::HostNetwork;
use crate::node::resources::GenericResource;
use crate::object_version::Version;
use crate::reason::NodeReason;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    #[default]
    Worker,
    Manager,
}

impl Role {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Worker => "worker",
            Self::Manager => "manager",
        }
    }

    /// Returns the OU of the role's certificates.
    pub fn organizational_unit(self) -> &'static str {
        match self {
            Self::Worker => "swarm-worker",
            Self::Manager => "swarm-manager",
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Availability {
    #[default]
    Active,
    Pause,
    Drain,
}

impl Availability {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Pause => "pause",
            Self::Drain => "drain",
        }
    }
}

/// Settings of a node, from the user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeSpec {
    pub name: Option<String>,
    pub labels: BTreeMap<String, String>,
    pub role: Role,
    pub availability: Availability,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NodeState {
    Unknown,
    Down,
    Ready,
    Disconnected,
}

impl NodeState {
    pub const ALL: [Self; 4] = [Self::Unknown, Self::Down, Self::Ready, Self::Disconnected];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Down => "down",
            Self::Ready => "ready",
            Self::Disconnected => "disconnected",
        }
    }
}

/// State of a node, as the dispatcher sees the node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct NodeStatus {
    pub state: NodeState,
    pub message: String,
    #[serde(default, skip_serializing)]
    pub reason: Option<NodeReason>,
    /// True for an overdue or down node with a single writer on shared storage, until no node reaches it.
    #[serde(skip)]
    pub is_reached: bool,
    /// Advertised or observed address of the node.
    pub addr: IpAddr,
}

impl NodeStatus {
    /// Returns a status without a reason code.
    pub fn new(state: NodeState, message: &str, addr: IpAddr) -> Self {
        Self { state, message: message.to_owned(), reason: None, is_reached: false, addr }
    }

    /// Returns a status with a reason code and its message.
    pub fn with_reason(state: NodeState, reason: NodeReason, addr: IpAddr) -> Self {
        Self { reason: Some(reason), ..Self::new(state, reason.message(), addr) }
    }

    /// True between the end of a session for lack of heartbeats and the state `Down`.
    pub fn is_overdue(&self) -> bool {
        matches!(self.reason, Some(NodeReason::Overdue | NodeReason::Silent))
    }

    /// True if new clients should go to the tasks of other nodes.
    pub fn is_unreachable(&self) -> bool {
        self.state == NodeState::Down || self.reason == Some(NodeReason::Silent)
    }
}

/// Data of tasks on a node. The lists of names have the named volumes of the driver `local`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct NodeVolumes {
    /// Volumes on the node's own disk.
    pub local: BTreeSet<String>,
    /// Local volumes without any file.
    pub empty: BTreeSet<String>,
    /// Volumes that the node has found empty after their last writer had stopped. `empty` may be older than a write.
    pub empty_after_stop: BTreeSet<String>,
    /// Volumes whose files are elsewhere: on a `device`, behind a link, or on a network file system.
    pub shared: BTreeSet<String>,
    /// Anonymous volumes and bind-mounted directories of tasks, by the keys of [`crate::rules::unnamed_data`].
    pub unnamed: BTreeMap<String, UnnamedData>,
}

/// A node's copy of data that has no volume name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnnamedData {
    /// Logical time of the last task that has started on this copy.
    pub written_at: Timestamp,
    pub is_database: bool,
}

/// Facts about a node's certificate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeCertificate {
    /// Version of the cluster's state in which the certificate was issued.
    pub issued_at: Version,
    /// SHA-256 of the certificates that the node trusts, in hexadecimal digits.
    pub root_digest: String,
}

/// Certificate that the managers want a node to have, and the authorities that the node must trust.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateCommand {
    pub role: Role,
    /// Oldest accepted version: a certificate from an earlier state of the cluster is renewed at
    /// once.
    pub issued_since: Version,
    pub root_ca_pem: String,
}

/// Description of a node, sent by the node itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, remote = "Self")]
pub struct NodeDescription {
    pub hostname: String,
    pub os: String,
    /// Architecture in the engine's words (`x86_64`).
    pub architecture: String,
    pub nano_cpus: i64,
    pub memory_bytes: i64,
    /// Version of swarmnet, for `swarmnet status`, which warns of nodes with different versions.
    pub swarmnet_version: String,
    /// Level of the node's program; a description without one counts as level 0.
    #[serde(default, skip_serializing)]
    pub level: Option<Level>,
    /// `None` while the engine does not answer.
    pub engine_version: Option<String>,
    pub engine_labels: BTreeMap<String, String>,
    /// Plugins of the engine as (type, name): `("Volume", "local")`.
    pub plugins: Vec<(String, String)>,
    /// Generic resources, from `node-generic-resources` of the engine's configuration.
    pub generic: Vec<GenericResource>,
    /// Networks that the node's own routes lead to: overlays with the same addresses would hide
    /// these networks from tasks. Only the widest networks, at most [`ROUTES_PER_NODE_MAX`].
    pub routes: Vec<Ipv4Network>,
    pub certificate: Option<NodeCertificate>,
    /// Address for VXLAN packets to this node; `None`: the node's address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_path_addr: Option<IpAddr>,
    /// State of the encrypted tunnel; `None` while the node needs none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub encryption: Option<NodeEncryption>,
    /// Those of [`crate::Cluster::switching_nodes`] to which this node has begun to encrypt all traffic.
    #[serde(default, skip_serializing)]
    pub encrypted_peers: BTreeSet<NodeId>,
    #[serde(default, skip_serializing)]
    pub volumes: NodeVolumes,
    /// Devices that services name, each with true if the node has the device.
    #[serde(default, skip_serializing)]
    pub devices: BTreeMap<String, bool>,
    #[serde(default, skip_serializing)]
    pub egress_sources: SourceAddresses,
    /// Ports that the input rules would close; empty if the node does not obey them.
    #[serde(default, skip_serializing)]
    pub closed_ranges: Vec<ClosedRange>,
    /// `None` until the node has described itself with these facts.
    #[serde(default, skip_serializing)]
    pub host_network: Option<HostNetwork>,
    #[serde(default, skip_serializing_if = "Extensions::is_empty")]
    pub extensions: Extensions,
}

impl NodeDescription {
    /// Returns this description of a node whose engine does not answer, with the engine's facts from
    /// `known`. Version and plugins stay empty: the node takes no new tasks.
    #[must_use]
    pub fn with_engine_facts_of(self, known: &Self) -> Self {
        Self {
            os: known.os.clone(),
            architecture: known.architecture.clone(),
            nano_cpus: known.nano_cpus,
            memory_bytes: known.memory_bytes,
            engine_labels: known.engine_labels.clone(),
            generic: known.generic.clone(),
            volumes: NodeVolumes { unnamed: self.volumes.unnamed, ..known.volumes.clone() },
            ..self
        }
    }
}

/// Returns the widest networks, none inside another, which a node reports to the managers.
pub fn reported_routes(routes: impl IntoIterator<Item = Ipv4Network>) -> Vec<Ipv4Network> {
    let mut all: Vec<_> = routes.into_iter().collect();
    all.sort_unstable_by_key(|route| (route.prefix(), route.network()));
    let mut widest: Vec<Ipv4Network> = Vec::new();
    for route in all {
        if widest.len() == ROUTES_PER_NODE_MAX {
            break;
        }
        if !widest.iter().any(|wider| route.is_subnet_of(*wider)) {
            widest.push(route);
        }
    }
    widest
}

/// Raft membership of a node. The leader is not stored: each manager asks its own Raft.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ManagerMember {
    /// Id in Raft, never reused.
    pub raft_id: u64,
    /// `host:port` of the manager's control port.
    pub addr: String,
}

/// Marker among the keys of a node that may have newer keys than the tables know, because the
/// tables come from a backup or from a manager that lagged behind.
const UNKNOWN_KEY: &str = "unknown";

/// Node with the managers' bookkeeping.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Node {
    pub id: NodeId,
    pub version: Version,
    /// Index of the last write that changed the spec.
    pub spec_version: Version,
    pub created_at: Timestamp,
    pub updated_at: Timestamp,
    pub spec: NodeSpec,
    /// `None` until the node's first session.
    pub description: Option<NodeDescription>,
    pub status: NodeStatus,
    /// Role in the certificate that was issued last.
    pub role: Role,
    /// Keys that the node may have: of the newest certificate and of the certificate before, in
    /// case the newest has not arrived. A holder of such a key is this node, also with an expired
    /// certificate.
    #[serde(default)]
    pub keys: Vec<KeyId>,
    pub manager: Option<ManagerMember>,
    /// Local volumes that were written last on this node. Between two nodes, the later time counts.
    #[serde(default, skip_serializing)]
    pub volume_uses: BTreeMap<String, Timestamp>,
    /// Labels of a removed node of the same name, which the operator has not set on this one. They grant nothing.
    #[serde(default, skip_serializing)]
    pub lost_labels: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Extensions::is_empty")]
    pub extensions: Extensions,
}

impl Node {
    /// True if a valid certificate with this key can belong to the node.
    pub fn may_have(&self, key: &KeyId) -> bool {
        // Stored tables from a restored backup may have no keys at all.
        let is_open =
            self.keys.is_empty() || self.keys.iter().any(|known| known.as_str() == UNKNOWN_KEY);
        is_open || self.keys.contains(key)
    }

    /// Returns the known keys and the marker for unknown keys, for tables that may lack newer keys
    /// until the node renews its certificate.
    pub fn keys_and_unknown(&self) -> Vec<KeyId> {
        let unknown = KeyId::from_text(UNKNOWN_KEY);
        let known = self.keys.iter().filter(|known| **known != unknown).cloned();
        known.chain([unknown.clone()]).collect()
    }

    /// Returns the node's own facts about its certificate; `None` until the first session.
    pub fn certificate(&self) -> Option<&NodeCertificate> {
        self.description.as_ref()?.certificate.as_ref()
    }

    /// Returns the role of the node's next certificate. A manager stays a manager until it has left
    /// Raft: a manager must not stop while its vote counts.
    pub fn next_role(&self) -> Role {
        match (self.spec.role, &self.manager) {
            (Role::Worker, None) => Role::Worker,
            (Role::Manager, _) | (Role::Worker, Some(_)) => Role::Manager,
        }
    }

    /// Returns the host name, or the id while the node has not described itself.
    pub fn hostname(&self) -> &str {
        self.description.as_ref().map_or(self.id.as_str(), |d| &d.hostname)
    }

    /// Returns the node's end of the encrypted tunnel, if the node has reported one.
    pub fn tunnel_key(&self) -> Option<TunnelKey> {
        match self.description.as_ref()?.encryption.as_ref()? {
            NodeEncryption::Ready(key) => Some(*key),
            NodeEncryption::Unable { .. } => None,
        }
    }

    /// Returns the reason why the node cannot encrypt; `None` if it can, or has yet to report.
    pub fn encryption_blocker(&self) -> Option<&str> {
        match self.description.as_ref()?.encryption.as_ref()? {
            NodeEncryption::Unable { reason } => Some(reason),
            NodeEncryption::Ready(_) => None,
        }
    }

    /// Returns whether the node has a device; `None` until the node has looked for the device.
    pub fn has_device(&self, device: &str) -> Option<bool> {
        self.description.as_ref()?.devices.get(device).copied()
    }

    /// Returns the node's facts for floating addresses, if the node has reported them.
    pub fn host_network(&self) -> Option<&HostNetwork> {
        self.description.as_ref()?.host_network.as_ref()
    }

    /// True if the node hands its floating addresses over, before a shutdown or before it leaves.
    pub fn is_stopping(&self) -> bool {
        self.host_network().is_some_and(|host| host.is_stopping)
    }

    /// True if the node has handed its floating addresses over.
    pub fn has_handed_over(&self) -> bool {
        self.host_network().is_some_and(|host| host.has_handed_over)
    }

    /// False while the node reports that its Docker Engine does not answer.
    pub fn has_engine(&self) -> bool {
        self.description.as_ref().is_none_or(|described| described.engine_version.is_some())
    }

    /// Returns the address for VXLAN packets to the node.
    pub fn data_path_addr(&self) -> IpAddr {
        let own = self.description.as_ref().and_then(|description| description.data_path_addr);
        own.unwrap_or(self.status.addr)
    }

    /// Returns the architecture as images name it; empty until the node has described its engine.
    pub fn architecture(&self) -> &str {
        self.description
            .as_ref()
            .map_or("", |description| constraint::architecture(&description.architecture))
    }
}
