//! Pure: the cluster object: settings, certificate authority, join tokens.

pub mod attached;
pub mod call;
pub mod recent_calls;
pub mod tables;
pub mod tasks;
pub mod volumes;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ipnetwork::Ipv4Network;
use serde::{Deserialize, Serialize};

use crate::clock::Timestamp;
use crate::defaults;
use crate::document::Document;
use crate::extensions::Extensions;
use crate::id::{ClusterId, NodeId};
use crate::labels::SwarmLabels;
use crate::node::Node;
use crate::object_version::Version;
use crate::secrets::secret_text::SecretText;
use crate::task::container::LogDriver;
use crate::task::image_content::PushedTag;

/// Cluster-wide settings that users can change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClusterSpec {
    pub labels: SwarmLabels,
    /// Ended tasks kept per slot; negative: all.
    pub task_history_limit: i64,
    pub heartbeat_period: Duration,
    pub node_cert_expiry: Duration,
    pub snapshot_interval: u64,
    /// Log driver for tasks whose service sets no log driver.
    pub log_driver: Option<LogDriver>,
    /// True if managers need the unlock key after each start.
    pub autolock: bool,
    /// Number of forced rotations; a changed number requests a new certificate authority.
    pub force_rotate: u64,
    /// The whole spec as the user wrote it.
    pub document: Document,
}

impl Default for ClusterSpec {
    fn default() -> Self {
        Self {
            labels: SwarmLabels::default(),
            task_history_limit: defaults::TASK_HISTORY_LIMIT,
            heartbeat_period: defaults::HEARTBEAT_PERIOD,
            node_cert_expiry: defaults::NODE_CERT_EXPIRY,
            snapshot_interval: defaults::SNAPSHOT_INTERVAL,
            log_driver: None,
            autolock: false,
            force_rotate: 0,
            document: Document::default(),
        }
    }
}

/// Complete join tokens, `SWMTKN-1-…`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinTokens {
    pub worker: SecretText,
    pub manager: SecretText,
}

/// Certificate authority; the key exists only in this object, never in a file of its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RootCa {
    pub certificate_pem: String,
    pub key_pem: SecretText,
}

/// Rotation to another certificate authority, in progress: first every node gets a certificate of
/// `next`, then every node is told to trust only `next`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CaRotation {
    pub next: RootCa,
    /// Certificate of `next` from the previous authority, for nodes that trust only the previous
    /// authority.
    pub bridge_pem: String,
    /// Index of the entry that began the rotation. Certificates that were issued before are
    /// renewed.
    pub since: Version,
}

impl CaRotation {
    /// True if the node has a certificate of the new authority.
    pub fn has_certified(&self, node: &Node) -> bool {
        node.certificate().is_some_and(|certificate| certificate.issued_at >= self.since)
    }
}

/// Cluster object, which exists once per swarm.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Cluster {
    pub id: ClusterId,
    pub version: Version,
    pub created_at: Timestamp,
    pub updated_at: Timestamp,
    pub spec: ClusterSpec,
    /// Certificate authority that nodes trust.
    pub root_ca: RootCa,
    pub ca_rotation: Option<CaRotation>,
    /// Unlock key, `SWMKEY-1-…`; `None` while autolock is off.
    pub unlock_key: Option<SecretText>,
    pub join_tokens: JoinTokens,
    pub address_pools: Vec<Ipv4Network>,
    pub subnet_size_bits: u8,
    pub data_path_port: u16,
    /// Next Raft id; ids are never reused.
    pub next_raft_id: u64,
    /// True from the first policy label on. Until then, the nodes need no facts for policies.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub uses_policy: bool,
    #[serde(default, skip_serializing)]
    pub volumes: volumes::VolumeRecords,
    /// By their canonical names.
    #[serde(default, skip_serializing)]
    pub pushed_tags: BTreeMap<String, PushedTag>,
    /// Nodes that talk in clear text to each other until their encrypted path works. `None` in an upgraded or migrated
    /// swarm until the leader has listed them: all nodes do, and none switches yet.
    #[serde(default, skip_serializing)]
    pub switching_nodes: Option<BTreeSet<NodeId>>,
    #[serde(default, skip_serializing_if = "Extensions::is_empty")]
    pub extensions: Extensions,
}

impl Cluster {
    /// Returns a cluster with default settings, whose first manager has the Raft id 1. The first
    /// write sets times and version.
    pub fn new(id: ClusterId, root_ca: RootCa, join_tokens: JoinTokens) -> Self {
        let default_pool = defaults::ADDRESS_POOL.parse().expect("the default pool is a prefix");
        Self {
            id,
            version: Version::default(),
            created_at: Timestamp::UNSET,
            updated_at: Timestamp::UNSET,
            spec: ClusterSpec::default(),
            root_ca,
            ca_rotation: None,
            unlock_key: None,
            join_tokens,
            address_pools: vec![default_pool],
            subnet_size_bits: defaults::SUBNET_SIZE_BITS,
            data_path_port: defaults::DATA_PATH_PORT,
            next_raft_id: 2,
            uses_policy: false,
            volumes: Default::default(),
            pushed_tags: Default::default(),
            switching_nodes: Some(BTreeSet::new()),
            extensions: Default::default(),
        }
    }

    /// Returns the authority that signs certificates now.
    pub fn signing_ca(&self) -> &RootCa {
        self.ca_rotation.as_ref().map_or(&self.root_ca, |rotation| &rotation.next)
    }
}
