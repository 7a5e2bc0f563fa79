//! Interface between tasks, network plugin and data plane.
//!
//! The data plane decides which engine networks a task needs and how its endpoints look; the task
//! runner creates the networks and the container. The engine then calls the plugin, which sends
//! commands to the data plane.
//!
//! ```text
//!   task, session ──Wiring──► dataplane ◄──commands── plugin ◄── engine
//! ```

pub mod commands;
pub mod plane_state;
pub mod plugin_error;
pub mod task_networks;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddrV4};
use std::path::PathBuf;

use async_trait::async_trait;
use ipnetwork::{Ipv4Network, Ipv6Network};
use swarmnet_model::diagnostics::applications::ApplicationFacts;
use swarmnet_model::diagnostics::routing::RoutingFound;
use swarmnet_model::labels::egress_source::SourceAddresses;
use swarmnet_model::network::dual_stack::DualStack;
use swarmnet_model::network::encryption::NodeEncryption;
use swarmnet_model::node::firewall::ClosedRange;
use swarmnet_model::view::Peer;
use swarmnet_model::{
    Attachment, NetworkId, NodeId, NodeNetworkAttachment, NodeView, PredefinedNetwork, ProbeReport,
    Task, TaskId,
};
use tokio::sync::watch;

use crate::floating::FloatingAddresses;
use crate::managers::received_view::ReceivedView;
use crate::metrics::AgentMetrics;
use crate::wiring::plane_state::PlaneState;

/// Engine networks of a task, in the order in which the container is connected.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskNetworks {
    /// Attachments in the order of the task's spec, the gateway network last.
    pub networks: Vec<TaskNetwork>,
    /// Node-local address of the gateway interface; part of the task's status.
    pub gateway: Option<Ipv4Addr>,
    /// File mounted as `/etc/resolv.conf`; `None` for the engine's own.
    pub resolv_conf: Option<PathBuf>,
    /// Path of the file mounted as `/etc/hosts`, `None` for the engine's own. The runner writes the
    /// file, because only the runner knows the container's name.
    pub hosts: Option<PathBuf>,
    /// Built-in network of the engine (host or bridge) for the container, instead of swarm
    /// networks.
    pub predefined: Option<PredefinedNetwork>,
    /// Node-local networks that the engine wires itself.
    pub node_networks: Vec<NodeNetworkAttachment>,
}

/// Engine network of a task, with the container's endpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskNetwork {
    pub engine_name: String,
    /// Swarm network behind the engine network; `None` for the node's gateway network.
    pub network_id: Option<NetworkId>,
    /// Settings for creating the network if the engine lacks it.
    pub create: EngineNetworkSpec,
    pub address: Ipv4Addr,
    /// Options that Docker passes to the plugin's `CreateEndpoint`.
    pub driver_options: BTreeMap<String, String>,
    pub aliases: Vec<String>,
}

impl TaskNetwork {
    /// Returns the container's IPv6 address on a dual-stack network.
    pub fn address6(&self) -> Option<Ipv6Addr> {
        let both = DualStack { ipv4: self.create.subnet, ipv6: self.create.subnet6? };
        Some(both.ipv6_of(self.address))
    }
}

/// Settings for creating an engine network.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EngineNetworkSpec {
    pub driver: String,
    pub ipam_driver: String,
    pub ipam_options: BTreeMap<String, String>,
    pub subnet: Ipv4Network,
    pub subnet6: Option<Ipv6Network>,
    pub options: BTreeMap<String, String>,
    /// [`NETWORK_LABEL`] is added by the runner.
    pub labels: BTreeMap<String, String>,
    pub internal: bool,
}

/// Label of every engine network that the agent created and may remove. The value is the swarm
/// network's id, [`GATEWAY_LABEL_VALUE`], [`PORTS_LABEL_VALUE`] or [`PLACEHOLDER_LABEL_VALUE`].
pub const NETWORK_LABEL: &str = "swarmnet.network";
/// Value of [`NETWORK_LABEL`] on the node's gateway network.
pub const GATEWAY_LABEL_VALUE: &str = "gateway";
/// Value of [`NETWORK_LABEL`] on the bridge for the published ports of standalone containers.
pub const PORTS_LABEL_VALUE: &str = "ports";
/// Value of [`NETWORK_LABEL`] on a network that only has a name. After a migration from Docker Swarm, the
/// `NetworkMode` of a standalone container names a network that is gone. The mode cannot be changed, and
/// engines since 24 start or connect a container only while a network of this name exists.
pub const PLACEHOLDER_LABEL_VALUE: &str = "placeholder";

/// Reason why a task cannot be connected to its networks.
#[derive(Debug, thiserror::Error)]
pub enum PrepareError {
    /// The node's view does not hold a network of the task yet.
    #[error("network {network} is not known on this node yet")]
    UnknownNetwork { network: NetworkId },
    /// All node-local addresses are in use.
    #[error("no node-local gateway address is free")]
    NoGatewayAddress,
    /// A file for the task's `/etc` cannot be written.
    #[error("writing the task's files for /etc failed")]
    EtcFile(#[source] std::io::Error),
    /// A reservation cannot be stored on disk.
    #[error("reserving the task's addresses failed")]
    Journal(#[source] std::io::Error),
    /// This node can never connect the task.
    #[error("{reason}")]
    Impossible { reason: String },
}

impl PrepareError {
    /// True if the cause usually passes within seconds. A full or read-only disk does not: another
    /// node is then the better place.
    pub fn is_temporary(&self) -> bool {
        match self {
            Self::UnknownNetwork { .. } | Self::NoGatewayAddress => true,
            Self::EtcFile(_) | Self::Journal(_) | Self::Impossible { .. } => false,
        }
    }
}

/// Data plane as seen by tasks and session; [`crate::dataplane::DataPlane`] in the daemon.
#[async_trait]
pub trait Wiring: Send + Sync + 'static {
    /// Passes a newer view to the data plane.
    fn set_view(&self, received: ReceivedView);

    /// Returns the generation that both the kernel and the DNS names hold completely.
    fn applied(&self) -> watch::Receiver<u64>;

    /// Returns the networks that the host's routes lead to.
    fn routes(&self) -> watch::Receiver<Vec<Ipv4Network>>;

    /// Returns this node's addresses for the sources of egress that the swarm uses.
    fn egress_sources(&self) -> watch::Receiver<SourceAddresses>;

    /// Returns the ports that this node's input rules close.
    fn closed_ranges(&self) -> watch::Receiver<Vec<ClosedRange>>;

    /// Returns the report on this node's encrypted tunnel.
    fn encryption(&self) -> watch::Receiver<Option<NodeEncryption>>;

    /// Returns the nodes to which this one has switched from clear text to encryption.
    fn encrypted_peers(&self) -> watch::Receiver<BTreeSet<NodeId>>;

    /// Returns the handle of the floating addresses.
    fn floating(&self) -> &FloatingAddresses;

    /// Returns the address of a manager that has called this node; each call is returned once.
    fn take_call(&self) -> Option<SocketAddrV4>;

    /// Returns the engine networks of a task and reserves the task's node-local address.
    ///
    /// Idempotent: the same task gets the same answer, also after a restart.
    ///
    /// # Errors
    /// `PrepareError`; `is_temporary` tells whether to try again.
    async fn prepare(&self, task: &Task, view: &NodeView) -> Result<TaskNetworks, PrepareError>;

    /// Returns the engine networks of a standalone container, as [`Self::prepare`] does for a task: the
    /// container's attachments, then the gateway network if `gateway` is true and an attachment is
    /// not internal.
    ///
    /// # Errors
    /// `PrepareError`; `is_temporary` tells whether to try again.
    async fn attach(
        &self,
        id: &TaskId,
        attachments: &[Attachment],
        view: &NodeView,
        gateway: bool,
    ) -> Result<TaskNetworks, PrepareError>;

    /// Lets a running task that publishes ports see the real addresses of IPv6 clients, and gives its
    /// gateway the final MTU. Idempotent. After a failure the task sees aliases, or keeps the tunnel's MTU.
    async fn admit_clients(&self, task: &Task);

    /// Releases the reservations of a task whose container is stopped or removed.
    async fn release(&self, task: &TaskId);

    /// Removes the files and records of a task whose container is removed.
    async fn forget(&self, task: &TaskId);

    /// Calls [`Self::forget`] for all tasks except the given ones. Must be called once, before any
    /// new task is prepared.
    fn forget_others(&self, tasks: &BTreeSet<TaskId>);

    /// Sends test frames to every peer and returns the replies; `test` is the number of the test.
    async fn probe(&self, test: u64) -> ProbeReport;

    /// Returns those of the peers whose kernels answer.
    async fn reached(&self, _peers: Vec<Peer>) -> Vec<NodeId> {
        Vec::new()
    }

    /// Tests whether traffic to these peers is direct; empty while direct routing is off.
    async fn test_routing(&self, peers: Vec<Peer>) -> Vec<RoutingFound>;

    /// Returns the data plane's counters.
    fn metrics(&self) -> AgentMetrics;

    /// Returns the state of the data plane for health checks.
    async fn inspect(&self) -> PlaneState;

    /// Returns the calls and lookups of tasks that have failed recently.
    async fn failed_requests(&self) -> ApplicationFacts {
        ApplicationFacts::default()
    }
}
