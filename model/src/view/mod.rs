//! Pure: the view of a node: the node's own tasks, and the services and peers that the node's data
//! plane needs.
//!
//! A view is a set of keyed items. The managers compute the view from a snapshot; the dispatcher
//! sends the whole view once and then differences, each with a generation; the agent stores the
//! view and derives the desired state of every subsystem. All items share the same stream and the
//! same generation, so that "generation G is applied" has a single meaning.

pub mod local_network;
pub mod owners;
pub mod port_versions;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

pub use imbl::OrdMap;
pub use imbl::ordmap::DiffItem;
use ipnetwork::IpNetwork;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use self::port_versions::{PortVersion, VersionPorts};
use crate::clock::Timestamp;
use crate::defaults::DATA_PATH_PORT;
use crate::id::{ClusterId, NetworkId, NodeId, ServiceId, TaskId};
use crate::labels::egress_source::SourceNetwork;
use crate::labels::network_modes::{DirectRoutingMode, EncryptionMode};
use crate::labels::{NetworkLabels, ServiceLabels};
use crate::locality::Locality;
use crate::network::Subnet;
use crate::network::encryption::{EncryptionScope, TunnelKey};
use crate::network::endpoint::{Attachment, EndpointMode, PublishedPort, Vip};
use crate::network::publish::PublishRules;
use crate::network::vni::Vni;
use crate::secrets::secret_text::SecretText;
use crate::task::Task;

/// Key of an item in a view.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ItemKey {
    Settings,
    Peer(NodeId),
    Network(NetworkId),
    Service(ServiceId),
    Backend(TaskId),
    Task(TaskId),
}

/// Item of a view.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Item {
    Settings(Settings),
    Peer(Peer),
    Network(NetworkItem),
    Service(ServiceItem),
    Backend(Backend),
    Task(Box<AssignedTask>),
}

/// Items that a node has received, by key.
///
/// Cloning is O(1), and a view is compared with its successor in time proportional to the
/// differences: a view can hold a hundred thousand items of which a single item changes.
pub type NodeView = OrdMap<ItemKey, Item>;

/// Cluster-wide settings that a node needs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    pub cluster_id: ClusterId,
    pub data_path_port: u16,
    /// Network that represents the routing mesh: every node lists the network, but no task is on
    /// it.
    #[serde(default)]
    pub ingress: Option<NetworkItem>,
    #[serde(default)]
    pub encryption: EncryptionScope,
    #[serde(default)]
    pub encryption_mode: EncryptionMode,
    /// True if direct routing has the mode `auto`. The mode `true` is in [`Peer::routes_directly`].
    #[serde(default)]
    pub has_automatic_direct_routing: bool,
    /// Devices that services name; each node reports which of them it has.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub devices: BTreeSet<String>,
    /// As [`crate::Tables::egress_sources`]; each node reports its own address for each.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub egress_sources: BTreeSet<IpNetwork>,
    /// As [`crate::Cluster::uses_policy`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub uses_policy: bool,
    /// As [`crate::Tables::stack_callers`].
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub stack_callers: BTreeSet<String>,
    /// Sent as true, and never read. Without it, a node of the previous release chooses other backends.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub uses_rendezvous: bool,
}

/// Node of the cluster as a VTEP; the view also includes the receiving node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    pub node_id: NodeId,
    pub hostname: String,
    pub addr: IpAddr,
    /// The node's end of the encrypted tunnel, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tunnel_key: Option<TunnelKey>,
    /// As [`crate::Node::own_addresses`], if there are several, or a service has an egress policy.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub own_addresses: BTreeSet<IpAddr>,
    /// Labels of the node by which services prefer near tasks.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub zones: BTreeMap<String, String>,
    /// Floating addresses that the node may hold, each with true if the node is a standby: it takes
    /// the address over when the holder fails.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub floating: BTreeMap<IpAddr, bool>,
    /// Present while the node may talk in clear text, although the swarm's mode asks for encryption.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub switch: Option<Switch>,
    /// True if direct routing has the mode `true`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub routes_directly: bool,
}

/// Progress of a node that may still talk in clear text.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Switch {
    /// False while the node runs the previous release.
    pub is_supported: bool,
    /// As [`crate::NodeDescription::encrypted_peers`].
    pub encrypted_peers: BTreeSet<NodeId>,
}

/// Network on which this node has a task or a standalone container.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct NetworkItem {
    pub id: NetworkId,
    pub name: String,
    pub vni: Vni,
    pub subnet: Subnet,
    pub internal: bool,
    pub attachable: bool,
    /// MTU of tasks, if the user has set the MTU of the network.
    pub mtu: Option<u32>,
    #[serde(default)]
    pub shown: NetworkShown,
    #[serde(skip)]
    pub encrypted: bool,
}

impl NetworkItem {
    pub fn as_source(&self) -> SourceNetwork<'_> {
        SourceNetwork { name: &self.name, is_internal: self.internal, options: &self.shown.options }
    }
}

/// Network in a sent or stored view. An encrypted network has another shape, and no flag.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum NetworkDocument {
    Encrypted {
        #[serde(with = "NetworkItem")]
        encrypted: NetworkItem,
    },
    Clear(#[serde(with = "NetworkItem")] NetworkItem),
}

impl Serialize for NetworkItem {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.encrypted {
            true => NetworkDocument::Encrypted { encrypted: self.clone() }.serialize(serializer),
            false => Self::serialize(self, serializer),
        }
    }
}

impl<'de> Deserialize<'de> for NetworkItem {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(match NetworkDocument::deserialize(deserializer)? {
            NetworkDocument::Encrypted { encrypted } => Self { encrypted: true, ..encrypted },
            NetworkDocument::Clear(network) => network,
        })
    }
}

/// Fields of a network that only lists and inspections need.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkShown {
    /// As [`crate::Network::pending_delete`]: another network may already have the name.
    pub removed: bool,
    pub created_at: Timestamp,
    pub labels: NetworkLabels,
    pub options: BTreeMap<String, String>,
    /// As [`crate::IpamConfig::auxiliary`].
    pub auxiliary: BTreeMap<String, Ipv4Addr>,
}

/// Service that shares a network with this node, or publishes ports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceItem {
    pub id: ServiceId,
    pub name: String,
    /// Stack of the service; for tasks of the same stack, the service's name means this service
    /// first.
    #[serde(default)]
    pub stack: Option<String>,
    pub mode: EndpointMode,
    /// VIPs on networks that this node has.
    pub vips: Vec<Vip>,
    /// Networks of the service that this node has; the service's names resolve on these networks
    /// also while no task runs.
    #[serde(default)]
    pub networks: Vec<ServiceNetwork>,
    /// Published ports in ingress mode only, with the target ports of the present spec.
    pub ports: Vec<PublishedPort>,
    /// Those of `ports` that lead only to the tasks of one version.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub versions: Vec<VersionPorts>,
    /// Access rules for the ports, also for ports in host mode.
    #[serde(default)]
    pub publish: PublishRules,
    /// True if the service has floating addresses, and ports in host mode.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub floats_host_ports: bool,
    /// Tasks that callers of the VIPs prefer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vip_prefer: Option<Locality>,
    /// True if a task that fails new connections still gets its share of them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_failing_tasks: bool,
}

/// Network for the tasks of a service, with the service's aliases on the network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceNetwork {
    pub network_id: NetworkId,
    pub aliases: Vec<String>,
}

/// State of a backend, which determines whether traffic may go to the task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum BackendState {
    /// The addresses are known, so that the guards accept the task's packets, but the task serves
    /// no traffic yet.
    Placed,
    /// Running and healthy: new flows go to the task.
    Active,
    /// No new flows; open flows finish.
    Draining,
    /// The node is lost, or about to stop. Open TCP connections continue, in case only the managers cannot reach the
    /// node; other traffic goes to another backend, if the service has one.
    Down,
}

/// Location and state of a service's task, or of a standalone container on a swarm network. A task is a
/// backend from `Assigned` until the task has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backend {
    /// Id of the task; for a standalone container, the id of the attachment.
    pub task_id: TaskId,
    /// Name of the task; for a standalone container, the container's name, empty until the name is
    /// known.
    pub task_name: String,
    /// Host name inside the container; `None` until the container exists, unless the spec has one.
    #[serde(default)]
    pub hostname: Option<String>,
    /// Service of the task; `None` for a standalone container, which is `Active` while the container
    /// runs.
    pub service_id: Option<ServiceId>,
    pub node_id: NodeId,
    pub state: BackendState,
    /// Attachments to networks that this node has.
    pub attachments: Vec<Attachment>,
    /// Address of the task that is local to the task's node, to which the mesh delivers.
    pub gateway: Option<Ipv4Addr>,
    /// Replaces `gateway` if the mesh must encrypt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encrypted_gateway: Option<Ipv4Addr>,
    /// Version of a task that has asked for other ingress ports than its service has now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outdated_version: Option<PortVersion>,
    /// True while only the wait for a listener keeps the task from being active. DNS names such a task,
    /// because a program may look for its peers before it listens.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_listener: bool,
    /// True if the service names its callers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub limits_callers: bool,
    /// Stack of the task, which stays known when the service is removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stack: Option<String>,
}

/// Task that this node must run or stop.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssignedTask {
    /// Shared object: the managers keep a single copy for the tables and all views.
    pub task: Arc<Task>,
    /// True once every node has withdrawn the backend, or the time limit has passed, and the stop
    /// delay is over: the agent may send the stop signal.
    pub withdrawn: bool,
    /// Longest stop delay of a task that must end. An agent without managers waits this much longer.
    #[serde(default, skip_serializing_if = "Duration::is_zero")]
    pub stop_delay: Duration,
    /// Registry credentials for the task's image; a node keeps credentials in memory only.
    #[serde(default)]
    pub registry_auth: Option<SecretText>,
    /// Newest credentials of any service for the same registry, if these are other credentials.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub newest_registry_auth: Option<SecretText>,
    /// Present labels of the service, as [`crate::policy::labels::for_nodes`] selects them. They come with the task,
    /// so no node starts it without them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub policy: ServiceLabels,
}

/// New view, or the difference to the previous view.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewUpdate {
    /// Number that grows with each update of a session; an update that is not newer is ignored.
    pub generation: u64,
    /// True: `put` is the whole view. False: the update changes generation `generation - 1`.
    pub full: bool,
    pub put: Vec<(ItemKey, Item)>,
    pub removed: Vec<ItemKey>,
}

/// Returns the difference that turns `old` into `new`; `None` if they are equal.
pub fn difference(old: &NodeView, new: &NodeView, generation: u64) -> Option<ViewUpdate> {
    let mut update = ViewUpdate { generation, full: false, put: Vec::new(), removed: Vec::new() };
    for change in old.diff(new) {
        match change {
            DiffItem::Add(key, item) | DiffItem::Update { new: (key, item), .. } => {
                update.put.push((key.clone(), item.clone()));
            }
            DiffItem::Remove(key, _) => update.removed.push(key.clone()),
        }
    }
    let changed = !update.put.is_empty() || !update.removed.is_empty();
    changed.then_some(update)
}

/// Applies an update to a view; the caller has checked the generation.
pub fn apply(view: &mut NodeView, update: ViewUpdate) {
    if update.full {
        view.clear();
    }
    for key in &update.removed {
        view.remove(key);
    }
    view.extend(update.put);
}

/// Returns the nodes of a view.
pub fn peers(view: &NodeView) -> impl Iterator<Item = &Peer> {
    let from = ItemKey::Peer(NodeId::from_text(""));
    items(view, from).map_while(|item| if let Item::Peer(it) = item { Some(it) } else { None })
}

/// Returns the UDP port of the tunnel.
pub fn data_path_port(view: &NodeView) -> u16 {
    match view.get(&ItemKey::Settings) {
        Some(Item::Settings(settings)) => settings.data_path_port,
        _ => DATA_PATH_PORT,
    }
}

/// Returns the parts of the swarm that are encrypted.
pub fn encryption_scope(view: &NodeView) -> EncryptionScope {
    match view.get(&ItemKey::Settings) {
        Some(Item::Settings(settings)) => settings.encryption,
        _ => EncryptionScope::Nothing,
    }
}

/// Returns the mode for the encryption between nodes.
pub fn encryption_mode(view: &NodeView) -> EncryptionMode {
    match view.get(&ItemKey::Settings) {
        Some(Item::Settings(settings)) => settings.encryption_mode,
        _ => EncryptionMode::Never,
    }
}

/// Returns the mode of direct routing for the node `own`.
pub fn direct_routing(view: &NodeView, own: &Peer) -> DirectRoutingMode {
    match view.get(&ItemKey::Settings) {
        _ if own.routes_directly => DirectRoutingMode::On,
        Some(Item::Settings(settings)) if settings.has_automatic_direct_routing => {
            DirectRoutingMode::Auto
        }
        _ => DirectRoutingMode::Off,
    }
}

/// Returns whether the swarm has ever had a network policy.
pub fn uses_policy(view: &NodeView) -> bool {
    matches!(view.get(&ItemKey::Settings), Some(Item::Settings(settings)) if settings.uses_policy)
}

/// Returns the source addresses and prefixes that services and networks name.
pub fn egress_sources(view: &NodeView) -> BTreeSet<IpNetwork> {
    match view.get(&ItemKey::Settings) {
        Some(Item::Settings(settings)) => settings.egress_sources.clone(),
        _ => BTreeSet::new(),
    }
}

/// Returns the services that hide their namesakes in policies.
pub fn stack_callers(view: &NodeView) -> &BTreeSet<String> {
    static NONE: BTreeSet<String> = BTreeSet::new();
    if let Some(Item::Settings(it)) = view.get(&ItemKey::Settings) {
        &it.stack_callers
    } else {
        &NONE
    }
}

/// Returns the networks of a view.
pub fn networks(view: &NodeView) -> impl Iterator<Item = &NetworkItem> {
    let from = ItemKey::Network(NetworkId::from_text(""));
    items(view, from).map_while(|item| if let Item::Network(it) = item { Some(it) } else { None })
}

/// Returns the services of a view.
pub fn services(view: &NodeView) -> impl Iterator<Item = &ServiceItem> {
    let from = ItemKey::Service(ServiceId::from_text(""));
    items(view, from).map_while(|item| if let Item::Service(it) = item { Some(it) } else { None })
}

/// Returns the backends of a view.
pub fn backends(view: &NodeView) -> impl Iterator<Item = &Backend> {
    let from = ItemKey::Backend(TaskId::from_text(""));
    items(view, from).map_while(|item| if let Item::Backend(it) = item { Some(it) } else { None })
}

/// Returns the tasks of this node from a view.
pub fn tasks(view: &NodeView) -> impl Iterator<Item = &AssignedTask> {
    let from = ItemKey::Task(TaskId::from_text(""));
    items(view, from).map_while(|item| if let Item::Task(it) = item { Some(&**it) } else { None })
}

/// Returns the items of a view from a key on. Keys of a kind are adjacent, so that a search for
/// networks does not walk over 100,000 backends.
fn items(view: &NodeView, from: ItemKey) -> impl Iterator<Item = &Item> {
    view.range(from..).map(|(_, item)| item)
}

/// Returns a task of this node from a view.
pub fn assigned<'a>(view: &'a NodeView, id: &TaskId) -> Option<&'a AssignedTask> {
    match view.get(&ItemKey::Task(id.clone())) {
        Some(Item::Task(task)) => Some(task),
        _ => None,
    }
}

/// Returns a service of a view.
pub fn service<'a>(view: &'a NodeView, id: &ServiceId) -> Option<&'a ServiceItem> {
    match view.get(&ItemKey::Service(id.clone())) {
        Some(Item::Service(service)) => Some(service),
        _ => None,
    }
}

/// Returns a backend of a view.
pub fn backend<'a>(view: &'a NodeView, id: &TaskId) -> Option<&'a Backend> {
    match view.get(&ItemKey::Backend(id.clone())) {
        Some(Item::Backend(backend)) => Some(backend),
        _ => None,
    }
}

/// Returns a network of a view.
pub fn network<'a>(view: &'a NodeView, id: &NetworkId) -> Option<&'a NetworkItem> {
    match view.get(&ItemKey::Network(id.clone())) {
        Some(Item::Network(network)) => Some(network),
        _ => None,
    }
}

/// Returns a node of a view.
pub fn peer<'a>(view: &'a NodeView, node: &NodeId) -> Option<&'a Peer> {
    match view.get(&ItemKey::Peer(node.clone())) {
        Some(Item::Peer(peer)) => Some(peer),
        _ => None,
    }
}

/// Returns the address of a node in a view.
pub fn node_addr(view: &NodeView, node: &NodeId) -> Option<IpAddr> {
    peer(view, node).map(|peer| peer.addr)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{peer, view};

    #[test]
    fn a_difference_turns_one_view_into_the_other() {
        let old = view([peer("a", 1).into(), peer("b", 2).into()]);
        let new = view([peer("b", 3).into(), peer("c", 4).into()]);
        let update = difference(&old, &new, 7).unwrap();
        assert_eq!((update.put.len(), update.removed.len()), (2, 1));
        let mut view = old.clone();
        apply(&mut view, update);
        assert_eq!(view, new);
        assert_eq!(difference(&new, &new, 8), None);
    }
}
