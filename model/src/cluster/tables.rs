//! Pure: the whole cluster state as one value that is cheap to clone.

use std::fmt;
use std::sync::{Arc, LazyLock};

use imbl::OrdMap;
use ipnetwork::Ipv4Network;
use serde::{Deserialize, Serialize};

use crate::clock::Timestamp;
use crate::cluster::Cluster;
use crate::cluster::attached::AttachedContainer;
use crate::cluster::recent_calls::RecentCalls;
use crate::cluster::tasks::Tasks;
use crate::cluster::volumes::VolumeRecords;
use crate::id::{FileObjectId, NetworkId, NodeId, ServiceId, TaskId};
use crate::labels::SwarmOptions;
use crate::labels::network_modes::DirectRoutingMode;
use crate::network::Network;
use crate::network::encryption::EncryptionScope;
use crate::network::node_network::NodeNetwork;
use crate::node::Node;
use crate::object_version::Version;
use crate::secrets::file_object::{FileObject, FileObjectKind};
use crate::secrets::file_objects::FileObjects;
use crate::service::Service;
use crate::task::Task;

/// Objects of the cluster at the same moment.
///
/// Cloning is O(1) (persistent maps), so each reader and planner works on its own snapshot.
/// Maps are ordered by id; every writer is `manager::store::apply`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Tables {
    /// Index of the last applied entry.
    pub version: Version,
    /// `None` before the cluster's first entry.
    pub cluster: Option<Arc<Cluster>>,
    pub nodes: OrdMap<NodeId, Arc<Node>>,
    pub networks: OrdMap<NetworkId, Arc<Network>>,
    pub node_networks: OrdMap<NetworkId, Arc<NodeNetwork>>,
    pub services: OrdMap<ServiceId, Arc<Service>>,
    pub tasks: Tasks,
    /// Standalone containers on swarm networks.
    pub attached: OrdMap<TaskId, Arc<AttachedContainer>>,
    /// Secrets and configs.
    pub file_objects: FileObjects,
    /// Replies to recent calls of users.
    pub calls: RecentCalls,
}

/// Object that keeps a network from being removed.
#[derive(Clone, Copy, Debug)]
pub enum NetworkUser<'a> {
    Service(&'a Service),
    Task(&'a Task),
    Attached(&'a AttachedContainer),
}

impl NetworkUser<'_> {
    /// Returns the name that users know.
    pub fn name(&self) -> String {
        match self {
            Self::Service(service) => service.spec.name.clone(),
            Self::Task(task) => task.name(),
            Self::Attached(container) => container.name.clone(),
        }
    }
}

impl fmt::Display for NetworkUser<'_> {
    /// Writes `service <id>` or `task <id>`; Docker's users see an attachment as a task.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Service(service) => write!(f, "service {}", service.id),
            Self::Task(task) => write!(f, "task {}", task.id),
            Self::Attached(container) => write!(f, "task {}", container.id),
        }
    }
}

impl Tables {
    /// Returns the logical time of something new: `now`, unless the clock is behind a task, or behind the record that
    /// a task has left of its volume. See [`Task::logical_time`].
    pub fn logical_time(&self, now: Timestamp) -> Timestamp {
        let records = self.nodes.values().flat_map(|node| node.volume_uses.values().copied());
        match records.chain(self.tasks.newest_logical_time()).max() {
            Some(newest) if newest > now => Timestamp(newest.0.saturating_add(1)),
            Some(_) | None => now,
        }
    }

    /// Returns the services that are not being removed.
    pub fn kept_services(&self) -> impl Iterator<Item = &Service> {
        self.services.values().map(AsRef::as_ref).filter(|service| !service.pending_delete)
    }

    /// Returns the node of a task, if it has one that still exists.
    pub fn node_of(&self, task: &Task) -> Option<&Node> {
        self.nodes.get(task.node_id.as_ref()?).map(AsRef::as_ref)
    }

    /// Returns the options of the swarm, most of which are defaults for its services.
    pub fn swarm_options(&self) -> &SwarmOptions {
        static NONE: LazyLock<SwarmOptions> = LazyLock::new(SwarmOptions::default);
        self.cluster.as_ref().map_or(&NONE, |cluster| cluster.spec.labels.options())
    }

    pub fn volume_records(&self) -> &VolumeRecords {
        static NONE: VolumeRecords = VolumeRecords {
            moves: Vec::new(),
            outdated: Vec::new(),
            lost: Vec::new(),
            left: Vec::new(),
            suspended: Vec::new(),
            consents: Vec::new(),
            held: std::collections::BTreeMap::new(),
            former_homes: Vec::new(),
            original_replicas: std::collections::BTreeMap::new(),
            events: Vec::new(),
        };
        self.cluster.as_ref().map_or(&NONE, |cluster| &cluster.volumes)
    }

    /// Returns the secrets, or the configs, by id.
    pub fn file_objects_of(&self, kind: FileObjectKind) -> impl Iterator<Item = &Arc<FileObject>> {
        self.file_objects.values().filter(move |object| object.kind == kind)
    }

    /// Returns the names of the services that use a secret or config, without services under
    /// removal.
    pub fn users_of_file_object<'a>(
        &'a self,
        id: &'a FileObjectId,
    ) -> impl Iterator<Item = &'a str> {
        let uses = move |service: &&Arc<Service>| {
            let mut files = service.spec.task.container.files.iter();
            !service.pending_delete && files.any(|file| file.object_id == *id)
        };
        self.services.values().filter(uses).map(|service| service.spec.name.as_str())
    }

    /// Returns the networks by id, without networks under removal.
    pub fn kept_networks(&self) -> impl Iterator<Item = &Arc<Network>> {
        self.networks.values().filter(|network| !network.pending_delete)
    }

    /// Returns a network unless the network is under removal.
    pub fn kept_network(&self, id: &NetworkId) -> Option<&Arc<Network>> {
        self.networks.get(id).filter(|network| !network.pending_delete)
    }

    /// True if a network has this name; networks under removal do not count.
    pub fn is_network_name(&self, name: &str) -> bool {
        self.kept_networks().any(|network| network.spec.name == name)
            || self.node_networks.values().any(|network| network.spec.name == name)
    }

    /// Returns the objects that keep a network from being removed: services, tasks that still take
    /// part, and standalone containers. Services under removal do not count: Docker removes a stack's
    /// networks right after the services, whose tasks are stopping by then.
    pub fn users_of_network<'a>(
        &'a self,
        id: &'a NetworkId,
    ) -> impl Iterator<Item = NetworkUser<'a>> {
        let wants =
            move |service: &&Arc<Service>| !service.pending_delete && service.spec.task.wants(id);
        let other = move |task: &&Arc<Task>| {
            task.is_live()
                && task.spec.wants(id)
                && !self.services.get(&task.service_id).is_some_and(|service| wants(&service))
        };
        let services = self.services.values().filter(wants).map(|s| NetworkUser::Service(s));
        let tasks = self.tasks.values().filter(other).map(|task| NetworkUser::Task(task));
        let on_it = move |container: &&Arc<AttachedContainer>| {
            container.attachments.iter().any(|held| held.network_id == *id)
        };
        let attached = self.attached.values().filter(on_it).map(|c| NetworkUser::Attached(c));
        services.chain(tasks).chain(attached)
    }

    /// True if a task that has not ended has an address on the network.
    pub fn is_network_held(&self, id: &NetworkId) -> bool {
        let mut there = self.tasks.values().filter(|task| !task.status.state.is_terminal());
        there.any(|task| task.attachments.iter().any(|held| held.network_id == *id))
    }

    /// Returns the standalone containers of a node that are on swarm networks, by id.
    pub fn attached_on<'a>(
        &'a self,
        node: &'a NodeId,
    ) -> impl Iterator<Item = &'a Arc<AttachedContainer>> {
        self.attached.values().filter(move |container| container.node_id == *node)
    }

    /// Returns the nodes' own routes, each with the node.
    pub fn routes(&self) -> impl Iterator<Item = (&Node, Ipv4Network)> {
        self.nodes.values().flat_map(|node| {
            let described = node.description.iter().flat_map(|it| &it.routes);
            described.map(move |route| (&**node, *route))
        })
    }

    /// Returns the network that represents the routing mesh.
    pub fn ingress_network(&self) -> Option<&Arc<Network>> {
        self.kept_networks().find(|network| network.spec.ingress)
    }

    /// Returns the setting `network.direct-routing`.
    pub fn direct_routing(&self) -> DirectRoutingMode {
        self.swarm_options().direct_routing.unwrap_or(DirectRoutingMode::Auto)
    }

    /// Returns the parts of the swarm that are encrypted. A removed network counts until its last
    /// task has ended.
    pub fn encryption_scope(&self) -> EncryptionScope {
        if self.ingress_network().is_some_and(|ingress| ingress.encrypted) {
            EncryptionScope::AllPorts
        } else if self.networks.values().any(|network| network.encrypted) {
            EncryptionScope::Networks
        } else {
            EncryptionScope::Nothing
        }
    }

    /// True if one of the task's networks is encrypted.
    pub fn is_on_encrypted_network(&self, task: &Task) -> bool {
        let mut networks = task.spec.networks.iter();
        networks.any(|wanted| self.networks.get(&wanted.network_id).is_some_and(|n| n.encrypted))
    }

    /// True if the task runs only on a node with an encrypted tunnel.
    pub fn needs_encryption(&self, task: &Task) -> bool {
        self.is_on_encrypted_network(task)
            || task.has_ingress_ports() && self.encryption_scope() == EncryptionScope::AllPorts
    }
}
