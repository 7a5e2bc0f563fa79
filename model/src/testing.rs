//! Builders for tests: tasks, items of a node's view, and whole views. Behind the feature `testing`.
//!
//! Every builder returns a complete object. A test names only the fields that it is about:
//!
//! ```text
//!   let network = NetworkItem { internal: true, ..testing::network("front", 1) };
//!   let view = testing::view([testing::settings().into(), network.into()]);
//! ```

use std::net::Ipv4Addr;

use crate::clock::Timestamp;
use crate::defaults::DATA_PATH_PORT;
use crate::document::Document;
use crate::id::{ClusterId, NetworkId, NodeId, ServiceId, TaskId};
use crate::labels::{Labels, ParsedLabels};
use crate::network::Subnet;
use crate::network::endpoint::{Attachment, EndpointMode, EndpointSpec};
use crate::network::vni::Vni;
use crate::node::{Node, NodeState, NodeStatus, Role};
use crate::object_version::Version;
use crate::task::state::{DesiredState, TaskState};
use crate::task::{Task, TaskSpec, TaskStatus};
use crate::view::{
    AssignedTask, Backend, BackendState, Item, ItemKey, NetworkItem, NodeView, Peer, ServiceItem,
    Settings,
};

/// Returns a view with these items.
pub fn view(items: impl IntoIterator<Item = Item>) -> NodeView {
    items.into_iter().map(keyed).collect()
}

/// Returns an item with its key, for a view or an update.
pub fn keyed(item: impl Into<Item>) -> (ItemKey, Item) {
    let item = item.into();
    let key = match &item {
        Item::Settings(_) => ItemKey::Settings,
        Item::Peer(peer) => ItemKey::Peer(peer.node_id.clone()),
        Item::Network(network) => ItemKey::Network(network.id.clone()),
        Item::Service(service) => ItemKey::Service(service.id.clone()),
        Item::Backend(backend) => ItemKey::Backend(backend.task_id.clone()),
        Item::Task(assigned) => ItemKey::Task(assigned.task.id.clone()),
    };
    (key, item)
}

/// Returns the settings of the cluster `cluster1`.
pub fn settings() -> Settings {
    Settings {
        cluster_id: ClusterId::from_text("cluster1"),
        data_path_port: DATA_PATH_PORT,
        ingress: None,
        encryption: Default::default(),
        encryption_mode: Default::default(),
        has_automatic_direct_routing: false,
        uses_policy: false,
        uses_rendezvous: false,
        egress_sources: Default::default(),
        stack_callers: Default::default(),
        devices: Default::default(),
    }
}

/// Returns the node `id` with the address 10.20.20.`last`; the id is also the host name.
pub fn peer(id: &str, last: u8) -> Peer {
    Peer {
        node_id: NodeId::from_text(id),
        hostname: id.to_owned(),
        addr: [10, 20, 20, last].into(),
        tunnel_key: None,
        zones: Default::default(),
        own_addresses: Default::default(),
        floating: Default::default(),
        switch: None,
        routes_directly: false,
    }
}

/// Returns a worker without a description.
pub fn node(id: &str, state: NodeState, addr: [u8; 4]) -> Node {
    Node {
        id: NodeId::from_text(id),
        version: Version::default(),
        spec_version: Version::default(),
        created_at: Timestamp::UNSET,
        updated_at: Timestamp::UNSET,
        spec: Default::default(),
        description: None,
        status: NodeStatus::new(state, "", addr.into()),
        role: Role::Worker,
        keys: Vec::new(),
        manager: None,
        volume_uses: Default::default(),
        lost_labels: Default::default(),
        extensions: Default::default(),
    }
}

/// Returns the network 10.0.`number`.0/24 with the VNI 4096 + `number`; the id is also the name.
pub fn network(id: &str, number: u8) -> NetworkItem {
    NetworkItem {
        id: NetworkId::from_text(id),
        name: id.to_owned(),
        vni: Vni::new(Vni::FIRST_AUTOMATIC + u32::from(number)).expect("24 bits hold the number"),
        subnet: subnet(&format!("10.0.{number}.0/24")),
        internal: false,
        attachable: false,
        mtu: None,
        shown: Default::default(),
        encrypted: false,
    }
}

/// Returns a subnet; the first address is the gateway's.
pub fn subnet(text: &str) -> Subnet {
    let subnet: ipnetwork::Ipv4Network = text.parse().expect("the test names a valid subnet");
    let gateway = Ipv4Addr::from(u32::from(subnet.network()) + 1);
    Subnet { subnet, range: None, gateway, ipv6: None }
}

/// Returns an attachment to a network, with an address such as `10.0.1.5/24`.
pub fn attachment(network: &str, address: &str) -> Attachment {
    Attachment {
        network_id: NetworkId::from_text(network),
        address: address.parse().expect("the test names a valid address"),
        aliases: Vec::new(),
    }
}

/// Returns a service without VIPs and ports; the id is also the name.
pub fn service(id: &str) -> ServiceItem {
    ServiceItem {
        id: ServiceId::from_text(id),
        name: id.to_owned(),
        stack: None,
        mode: EndpointMode::Vip,
        vips: Vec::new(),
        networks: Vec::new(),
        ports: Vec::new(),
        versions: Vec::new(),
        publish: Default::default(),
        floats_host_ports: false,
        vip_prefer: None,
        keeps_failing_tasks: false,
    }
}

/// Returns an active backend on the node `node`, without service and attachments; the id is also
/// the name.
pub fn backend(id: &str, node: &str) -> Backend {
    Backend {
        task_id: TaskId::from_text(id),
        task_name: id.to_owned(),
        hostname: None,
        service_id: None,
        node_id: NodeId::from_text(node),
        state: BackendState::Active,
        attachments: Vec::new(),
        gateway: None,
        encrypted_gateway: None,
        outdated_version: None,
        lacks_listener: false,
        limits_callers: false,
        stack: None,
    }
}

/// Returns a new task in slot 1 of a service, without node and attachments; the service's id is
/// also its name.
pub fn task(id: &str, service: &str) -> Task {
    Task {
        id: TaskId::from_text(id),
        version: Version::default(),
        created_at: Timestamp::UNSET,
        updated_at: Timestamp::UNSET,
        service_id: ServiceId::from_text(service),
        service_name: service.to_owned(),
        service_labels: Default::default(),
        slot: 1,
        job_iteration: None,
        node_id: None,
        spec: TaskSpec::default(),
        endpoint_spec: EndpointSpec::default(),
        document: Document::default(),
        desired_state: DesiredState::Running,
        status: TaskStatus::new(Timestamp::UNSET, TaskState::New, "created"),
        attachments: Vec::new(),
        mesh: None,
        assigned_generic: Vec::new(),
        chosen_ports: Vec::new(),
        default_log_driver: None,
        history: Vec::new(),
        revisions: Default::default(),
        slot_facts: Default::default(),
        extensions: Default::default(),
    }
}

/// Returns the task as the managers assign it: not withdrawn, without registry credentials.
pub fn assigned(task: Task) -> AssignedTask {
    AssignedTask {
        task: task.into(),
        withdrawn: false,
        stop_delay: Default::default(),
        registry_auth: None,
        newest_registry_auth: None,
        policy: Default::default(),
    }
}

impl From<Settings> for Item {
    fn from(settings: Settings) -> Self {
        Self::Settings(settings)
    }
}

impl From<Peer> for Item {
    fn from(peer: Peer) -> Self {
        Self::Peer(peer)
    }
}

impl From<NetworkItem> for Item {
    fn from(network: NetworkItem) -> Self {
        Self::Network(network)
    }
}

impl From<ServiceItem> for Item {
    fn from(service: ServiceItem) -> Self {
        Self::Service(service)
    }
}

impl From<Backend> for Item {
    fn from(backend: Backend) -> Self {
        Self::Backend(backend)
    }
}

impl From<AssignedTask> for Item {
    fn from(assigned: AssignedTask) -> Self {
        Self::Task(Box::new(assigned))
    }
}

/// Returns labels with these names and values.
pub fn labels<O>(pairs: &[(&str, &str)]) -> ParsedLabels<O> {
    Labels::from_iter(pairs.iter().map(|(name, text)| ((*name).into(), (*text).into()))).into()
}

/// Changes a task in the tables.
pub fn edit_task(tables: &mut crate::Tables, id: &str, edit: impl FnOnce(&mut Task)) {
    let mut task = Task::clone(&tables.tasks[&TaskId::from_text(id)]);
    edit(&mut task);
    tables.tasks.insert(task);
}
