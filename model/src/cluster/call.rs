//! Pure: writes that the API requests from the managers, as data that a follower can forward to the
//! leader.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::cluster::volumes::VolumeCall;
use crate::cluster::{ClusterSpec, RootCa};
use crate::id::{CallId, FileObjectId, IdSource, NetworkId, NodeId, ServiceId, TaskId};
use crate::network::NetworkSpec;
use crate::network::node_network::NodeNetworkSpec;
use crate::node::NodeSpec;
use crate::object_version::Version;
use crate::secrets::file_object::FileObjectSpec;
use crate::secrets::secret_text::SecretText;
use crate::service::ServiceSpec;
use crate::service::image_push::PushedContent;
use crate::service::registry::RegistryAuth;

/// Write request to the managers. The API has resolved references to ids; the managers validate the
/// request again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Call {
    UpdateCluster {
        version: Version,
        spec: ClusterSpec,
        rotate_worker_token: bool,
        rotate_manager_token: bool,
        rotate_unlock_key: bool,
        /// Replacement of the present certificate authority.
        new_ca: Option<RootCa>,
    },
    CreateService {
        spec: Box<ServiceSpec>,
        #[serde(default)]
        registry_auth: Option<SecretText>,
    },
    UpdateService {
        id: ServiceId,
        version: Version,
        /// `None`: roll back to the previous spec.
        spec: Option<Box<ServiceSpec>>,
        #[serde(default)]
        registry_auth: RegistryAuth,
    },
    RemoveService {
        id: ServiceId,
    },
    /// Withdraws and stops a task; its restart policy decides about a successor.
    StopTask {
        id: TaskId,
    },
    CreateNetwork {
        spec: Box<NetworkSpec>,
    },
    CreateNodeNetwork {
        spec: Box<NodeNetworkSpec>,
    },
    /// Sets policy labels of a network; `None` removes a label.
    SetNetworkPolicy {
        id: NetworkId,
        labels: BTreeMap<String, Option<String>>,
    },
    RemoveNetwork {
        id: NetworkId,
    },
    CreateFileObject {
        spec: Box<FileObjectSpec>,
    },
    UpdateFileObject {
        id: FileObjectId,
        version: Version,
        spec: Box<FileObjectSpec>,
    },
    RemoveFileObject {
        id: FileObjectId,
    },
    UpdateNode {
        id: NodeId,
        version: Version,
        spec: NodeSpec,
    },
    RemoveNode {
        id: NodeId,
        force: bool,
    },
    Volume(VolumeCall),
    /// Makes a tag mean this content on all nodes of an architecture.
    RecordPush(PushedContent),
    /// Returns a pushed tag to its registry.
    ReleaseTag {
        image: String,
    },
}

/// Call on the way to the leader. A repeated call, also to the next leader, is carried out only
/// once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SentCall {
    pub id: CallId,
    pub call: Call,
    /// Set for a repeated call: up to this version, the call had not been carried out.
    pub again_since: Option<Version>,
}

impl SentCall {
    /// Returns a call that is sent for the first time.
    pub fn new(call: Call, ids: &mut dyn IdSource) -> Self {
        Self { id: CallId::generate(ids), call, again_since: None }
    }
}

/// Answer to a [`Call`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    Done,
    /// Id of the created object.
    Created(String),
}
