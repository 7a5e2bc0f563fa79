//! Domain types of swarmnet: ids, specs, objects, task states, and the view that a node receives.
//!
//! Owns: the types that managers, agents and the API share, their defaults and limits.
//! Does not own: any wire, any clock, any IO. No tokio, tonic, prost or Docker JSON here; objects
//! are serde types so that the log and the node protocol can carry them as documents.
//!
//! ```text
//!   engine-api ──Call──► manager ──Tables──► (node view) ──Item──► agent
//! ```

pub mod backoff;
pub mod clock;
pub mod cluster;
pub mod compat;
pub mod constraint;
pub mod defaults;
pub mod diagnostics;
pub mod difference;
pub mod document;
pub mod error;
pub mod extensions;
pub mod feature;
pub mod finding_code;
pub mod gpu;
pub mod id;
pub mod labels;
pub mod limits;
pub mod locality;
pub mod migrate;
pub mod moment;
pub mod name;
pub mod network;
pub mod node;
pub mod object_version;
pub mod policy;
pub mod protocol;
pub mod reason;
pub mod reference;
pub mod rules;
pub mod secrets;
pub mod service;
pub mod spelling;
pub mod task;
pub mod template;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod view;
pub mod volume_move;

pub use backoff::Backoff;
pub use clock::{Clock, Timestamp};
pub use cluster::attached::{
    AttachCall, AttachRequest, AttachedContainer, AttachedEndpoint, AttachedNetworks,
    WantedAttachment,
};
pub use cluster::call::{Call, Reply, SentCall};
pub use cluster::recent_calls::RecentCalls;
pub use cluster::tables::{NetworkUser, Tables};
pub use cluster::volumes::{MovePhase, VolumeCall, VolumeMove, VolumeRecords};
pub use cluster::{CaRotation, Cluster, ClusterSpec, JoinTokens, RootCa};
pub use constraint::{Constraint, ConstraintError};
pub use diagnostics::connectivity::{Connectivity, ProbeReport};
pub use diagnostics::health::Health;
pub use diagnostics::logs::{LogCommand, LogLine, LogOptions, LogSelector, LogSource};
pub use document::Document;
pub use error::{CallError, Code, Layer};
pub use extensions::Extensions;
pub use feature::Feature;
pub use finding_code::FindingCode;
pub use id::{
    CallId, ClusterId, FileObjectId, IdSource, KeyId, MoveId, NetworkId, NodeId, ServiceId, TaskId,
};
pub use network::endpoint::{
    Attachment, EndpointMode, EndpointSpec, PortSpec, PublishMode, PublishedPort, ServiceEndpoint,
    Vip,
};
pub use network::node_network::{NodeNetwork, NodeNetworkAttachment, NodeNetworkSpec};
pub use network::node_port::{NodePort, PortOwner};
pub use network::predefined::PredefinedNetwork;
pub use network::vni::Vni;
pub use network::{IpamConfig, Network, NetworkSpec, Subnet};
pub use node::relay::{RelayCommand, RelayShare};
pub use node::resources::GenericResource;
pub use node::{
    Availability, CertificateCommand, Node, NodeCertificate, NodeDescription, NodeSpec, NodeState,
    NodeStatus, NodeVolumes, Role, UnnamedData,
};
pub use object_version::Version;
pub use protocol::Protocol;
pub use reason::{NodeReason, TaskReason};
pub use secrets::file_object::{
    FileData, FileObject, FileObjectKind, FileObjectSpec, FileReference, FileRevisions, FileTarget,
};
pub use secrets::secret_bytes::SecretBytes;
pub use secrets::secret_text::SecretText;
pub use service::registry::{RegistryAccess, RegistryAuth, RegistryLogin};
pub use service::update::{FailureAction, UpdateConfig, UpdateOrder, UpdateState, UpdateStatus};
pub use service::{JobStatus, Service, ServiceMode, ServiceSpec};
pub use task::container::ContainerSpec;
pub use task::slot_record::{SlotFacts, SlotRecord};
pub use task::state::{DesiredState, TaskState};
pub use task::{ContainerStatus, Task, TaskSpec, TaskStatus};
pub use view::local_network::{LocalNetwork, LocalNetworks};
pub use view::{Item, ItemKey, NodeView, ViewUpdate};
