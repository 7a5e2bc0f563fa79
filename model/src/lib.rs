//! Domain types of swarmnet: ids, specs, objects, task states, and the view that a node receives.
//!
//! Owns: the types that managers, agents and the API share, their defaults and limits.
//! Does not own: any wire, any clock, any IO. No tokio, tonic, prost or Docker JSON here; objects
//! are serde types so that the log and the node protocol can carry them as documents.
//!
//! ```text
//!   engine-api ──Call──► manager ──Tables──► (node view) ──Item──► agent
//! ```

pub mod address_range;
pub mod attached;
pub mod call;
pub mod clock;
pub mod cluster;
pub mod compat;
pub mod connectivity;
pub mod constraint;
pub mod container;
pub mod defaults;
pub mod difference;
pub mod docker_swarm;
pub mod document;
pub mod dual_stack;
pub mod encryption;
pub mod endpoint;
pub mod error;
pub mod event;
pub mod extensions;
pub mod feature;
mod feature_gate;
pub mod file_object;
pub mod file_objects;
pub mod gpu;
pub mod health;
pub mod id;
pub mod image_name;
pub mod labels;
pub mod limits;
pub mod local_network;
pub mod local_volumes;
pub mod logs;
pub mod look;
pub mod moment;
pub mod name;
pub mod network;
pub mod node;
pub mod node_network;
pub mod node_port;
pub mod placement;
pub mod port;
pub mod predefined;
pub mod publish;
pub mod reason;
pub mod recent_calls;
pub mod registry;
pub mod relay;
pub mod resources;
pub mod restart;
pub mod secret_bytes;
pub mod secret_text;
pub mod service;
pub mod slot_record;
pub mod state;
pub mod tables;
pub mod task;
pub mod template;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod up_to_date;
pub mod update;
pub mod update_rules;
pub mod version;
pub mod view;
pub mod vni;
pub mod warnings;

pub use attached::{
    AttachCall, AttachRequest, AttachedContainer, AttachedEndpoint, AttachedNetworks,
    WantedAttachment,
};
pub use call::{Call, Reply, SentCall};
pub use clock::{Clock, Timestamp};
pub use cluster::{CaRotation, Cluster, ClusterSpec, JoinTokens, RootCa};
pub use connectivity::{Connectivity, Findings};
pub use constraint::{Constraint, ConstraintError};
pub use container::ContainerSpec;
pub use document::Document;
pub use endpoint::{
    Attachment, EndpointMode, EndpointSpec, PortSpec, Protocol, PublishMode, PublishedPort,
    ServiceEndpoint, Vip,
};
pub use error::{CallError, Code, Layer};
pub use extensions::Extensions;
pub use feature::Feature;
pub use file_object::{
    FileData, FileObject, FileObjectKind, FileObjectSpec, FileReference, FileRevisions, FileTarget,
};
pub use health::Health;
pub use id::{
    CallId, ClusterId, FileObjectId, IdSource, KeyId, NetworkId, NodeId, ServiceId, TaskId,
};
pub use local_network::{LocalNetwork, LocalNetworks};
pub use logs::{LogLine, LogOptions, LogOrder, LogSelector, LogSource};
pub use network::{IpamConfig, Network, NetworkSpec, Subnet};
pub use node::{
    Availability, CertificateOrder, Node, NodeCertificate, NodeDescription, NodeSpec, NodeState,
    NodeStatus, NodeVolumes, Role,
};
pub use node_network::{NodeNetwork, NodeNetworkAttachment, NodeNetworkSpec};
pub use node_port::{NodePort, PortOwner};
pub use predefined::PredefinedNetwork;
pub use reason::{NodeReason, TaskReason};
pub use recent_calls::RecentCalls;
pub use registry::{RegistryAccess, RegistryAuth, RegistryLogin};
pub use relay::RelayOrder;
pub use resources::GenericResource;
pub use secret_bytes::SecretBytes;
pub use secret_text::SecretText;
pub use service::{JobStatus, Service, ServiceMode, ServiceSpec};
pub use slot_record::{SlotFacts, SlotRecord};
pub use state::{DesiredState, TaskState};
pub use tables::{NetworkUser, Tables};
pub use task::{ContainerStatus, Task, TaskSpec, TaskStatus};
pub use update::{FailureAction, UpdateConfig, UpdateOrder, UpdateState, UpdateStatus};
pub use version::Version;
pub use view::{Item, ItemKey, NodeView, ViewUpdate};
pub use vni::Vni;
