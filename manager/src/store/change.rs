//! Pure: changes to the cluster state, stored as data in Raft entries.
//!
//! There are two kinds of change. Writes of specs and whole objects carry the version on which they were planned; if a
//! version does not match, the whole transaction is refused and the caller plans again. Field writes of the leader's
//! loops (`AssignTask`, `ReportTask`, …) carry the state that they expect; a field write that no longer fits is
//! skipped, because the next pass plans from the present state.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use swarmnet_model::labels::NetworkLabels;
use swarmnet_model::node::ManagerMember;
use swarmnet_model::task::slot_history::SlotHistory;
use swarmnet_model::{
    AttachedContainer, Attachment, CallId, Cluster, DesiredState, FileData, FileObject,
    FileObjectId, GenericResource, KeyId, Network, NetworkId, Node, NodeDescription, NodeId,
    NodeNetwork, NodeStatus, PublishedPort, Reply, Role, Service, ServiceEndpoint, ServiceId,
    SlotRecord, Tables, Task, TaskId, TaskStatus, Timestamp, UpdateStatus, Version, VolumeRecords,
};

/// Changes that are applied together, or not at all. Several transactions may share a Raft entry.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Transaction {
    /// Time on the leader's clock when it proposed the transaction. `apply` reads no clock.
    pub now: Timestamp,
    /// Shared between log, state machine and replication.
    pub changes: Arc<[Change]>,
    /// User's call that the transaction carries out, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub call: Option<CarriedOut>,
}

impl Transaction {
    /// Creates a transaction of the manager itself, without a user's call.
    pub fn new(now: Timestamp, changes: impl Into<Arc<[Change]>>) -> Self {
        Self { now, changes: changes.into(), call: None }
    }
}

/// User's call that a transaction carries out. The transaction is refused if the call was carried out before.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CarriedOut {
    pub id: CallId,
    pub reply: Reply,
    /// Same as in `SentCall`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub again_since: Option<Version>,
}

/// Write to the tables. `apply` overwrites the versions and times inside objects.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Change {
    /// `expected` `None` creates the cluster.
    PutCluster {
        cluster: Box<Cluster>,
        expected: Option<Version>,
    },

    CreateNode(Box<Node>),
    /// Writes the spec, the uses of volumes and the extensions; `expected` is the node's spec version.
    UpdateNode {
        node: Box<Node>,
        expected: Version,
    },
    /// Role for the node's next certificate, and the keys that the node may use. Skipped if the node is gone.
    // Older logs have this alias, and no keys.
    #[serde(alias = "SetNodeRole")]
    SetNodeIdentity {
        id: NodeId,
        role: Role,
        #[serde(default)]
        keys: Vec<KeyId>,
    },
    /// The node's membership in Raft: present for a manager, `None` for a worker. Refused if the node's desired role
    /// does not match, because a user may have changed the role since.
    SetManager {
        id: NodeId,
        member: Option<ManagerMember>,
    },
    /// Removes the node, and orphans its unfinished tasks.
    RemoveNode {
        id: NodeId,
    },
    /// Skipped if the node is gone.
    DescribeNode {
        id: NodeId,
        description: Box<NodeDescription>,
    },
    /// Skipped if the node is gone.
    SetNodeStatus {
        id: NodeId,
        status: NodeStatus,
    },

    CreateNetwork(Box<Network>),
    /// Replaces the labels; `expected` is the network's version.
    SetNetworkLabels {
        id: NetworkId,
        expected: Version,
        labels: NetworkLabels,
    },
    /// Refused while a service or task uses the network. While tasks on the network are still stopping, the network is
    /// only marked.
    RemoveNetwork {
        id: NetworkId,
    },
    /// Refused if another network has the name.
    CreateNodeNetwork(Box<NodeNetwork>),
    /// Refused while a service or task uses the network.
    RemoveNodeNetwork {
        id: NetworkId,
    },

    /// Refused if another service that is not being removed has the name.
    CreateService(Box<Service>),
    /// Writes spec, previous spec and update status; `expected` is the service's spec version.
    UpdateService {
        service: Box<Service>,
        expected: Version,
    },
    /// Marks the service for removal, sets the desired state of its tasks to `Remove`, and frees its ports and VIPs.
    MarkServiceRemoved {
        id: ServiceId,
    },
    /// Refused while the service has tasks.
    RemoveService {
        id: ServiceId,
    },
    /// VIPs and ports from the allocator for the service's endpoint spec; skipped if the spec has changed.
    SetServiceEndpoint {
        id: ServiceId,
        spec_version: Version,
        endpoint: Box<ServiceEndpoint>,
    },
    /// Skipped if the spec has changed.
    SetUpdateStatus {
        id: ServiceId,
        spec_version: Version,
        status: Option<UpdateStatus>,
    },

    /// Refused if the id exists.
    CreateTask(Box<Task>),
    /// New → Pending. Skipped if the task is not `New` any more.
    AllocateTask {
        id: TaskId,
        attachments: Vec<Attachment>,
        #[serde(default)]
        mesh: Option<Attachment>,
    },
    /// Pending → Assigned. Skipped unless the task is `Pending`; a task never changes node.
    AssignTask {
        id: TaskId,
        node_id: NodeId,
        message: String,
        /// Generic resources of the node that the task gets.
        #[serde(default)]
        generic: Vec<GenericResource>,
        /// Host-mode ports to which the spec gives no number.
        #[serde(default)]
        ports: Vec<PublishedPort>,
    },
    /// Stops a task whose node no longer meets its requirements: sets the desired state `Shutdown` and a message; after
    /// the stop, the task is `Rejected`. Skipped unless the task has a node and is live.
    RejectTask {
        id: TaskId,
    },
    /// Explains why the task waits. Skipped unless it is `New` or `Pending`.
    ExplainTask {
        id: TaskId,
        /// Message in its stored form, with the reason code.
        message: String,
        err: Option<String>,
    },
    /// Skipped if the task should end already and `desired` is not a later state.
    SetDesiredState {
        id: TaskId,
        desired: DesiredState,
    },
    /// State that an agent reports. Skipped if the task is not on that node, or would go back to an earlier state.
    ReportTask {
        id: TaskId,
        node_id: NodeId,
        status: Box<TaskStatus>,
    },
    /// Ends a task for which no agent will report the end. Skipped if the task has ended.
    EndTask {
        id: TaskId,
        status: Box<TaskStatus>,
    },
    /// Deletes a task from the tables.
    RemoveTask {
        id: TaskId,
    },

    /// Writes a standalone container on swarm networks; `expected` `None` creates the object. Refused if the container's
    /// node or a network is gone, or if a new address of the container is in use.
    PutAttached {
        container: Box<AttachedContainer>,
        expected: Option<Version>,
    },
    /// Removes the container's object and frees its addresses.
    RemoveAttached {
        id: TaskId,
    },

    /// Creates a secret or config. Refused if an object of the same kind has the name.
    CreateFileObject(Box<FileObject>),
    /// Writes the labels. With `data`, adds a revision and updates the services that use the object. `expected` is the
    /// object's version.
    UpdateFileObject {
        id: FileObjectId,
        expected: Version,
        labels: BTreeMap<String, String>,
        data: Option<FileData>,
    },
    /// Refused while a service uses the object, except services that are being removed.
    RemoveFileObject {
        id: FileObjectId,
    },

    /// Gives a stored task the records about its predecessors. Skipped if the task has them.
    RecordSlot {
        id: TaskId,
        history: Box<SlotHistory>,
        record: Option<SlotRecord>,
    },
}

impl Change {
    /// Writes an edited copy of a node, unless its spec has changed since the copy.
    pub(crate) fn update_node(node: Node) -> Self {
        Self::UpdateNode { expected: node.spec_version, node: Box::new(node) }
    }

    /// Writes other records about volumes, unless the cluster object changes first; `None` without a difference.
    pub fn put_volume_records(tables: &Tables, volumes: VolumeRecords) -> Option<Self> {
        let present = tables.cluster.as_deref().filter(|it| it.volumes != volumes)?;
        let cluster = Box::new(Cluster { volumes, ..present.clone() });
        Some(Self::PutCluster { cluster, expected: Some(present.version) })
    }
}

/// Reason for which a transaction was refused as a whole.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refused {
    #[error("{kind} {id} was modified concurrently")]
    Conflict { kind: String, id: String },
    #[error("{kind} {id} does not exist")]
    Missing { kind: String, id: String },
    #[error("{kind} {id} exists already")]
    Exists { kind: String, id: String },
    #[error("{kind} {id} is in use by {user}")]
    InUse { kind: String, id: String, user: String },
    #[error("the request was already applied")]
    Repeated { reply: Reply },
    #[error("it is unknown whether the request was applied")]
    Forgotten,
}
