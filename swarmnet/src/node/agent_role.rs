//! Interface of the agent for the node's state machine.

use std::net::IpAddr;
use std::sync::Arc;

use async_trait::async_trait;
use swarmnet_agent::Agent;
use swarmnet_agent::dataplane::DataPlane;
use swarmnet_model::{CertificateCommand, NodeId};
use swarmnet_proto::transport::TlsContext;
use tokio::sync::watch;

/// Known managers: node id, if known, and `host:port`.
pub(crate) type ManagerAddresses = Vec<(Option<NodeId>, String)>;

/// Settings for starting an agent.
pub(crate) struct AgentParts {
    pub(crate) tls: TlsContext,
    /// Stored `host:port` of the managers; sessions bring newer ones.
    pub(crate) managers: Vec<String>,
    /// Address that the user has chosen for this node; `None` for the address that the managers
    /// see.
    pub(crate) advertise: Option<IpAddr>,
    /// Address for VXLAN packets to this node; `None`: the node's address.
    pub(crate) data_path: Option<IpAddr>,
}

/// Starts agents.
#[async_trait]
pub(crate) trait Agents: Send + Sync + 'static {
    /// Starts an agent, which works from the stored view until a manager answers.
    async fn start(&self, parts: AgentParts) -> anyhow::Result<Arc<dyn AgentRole>>;

    /// Returns the data plane's probe of other nodes, for a manager.
    fn probe(&self) -> swarmnet_manager::NodeProbe;

    /// Returns the UDP port of this node's encrypted tunnel.
    fn encryption_port(&self) -> u16;

    /// Loads WireGuard, and removes a tunnel that an earlier swarm has left at the port. Only for a
    /// node outside a swarm.
    ///
    /// # Errors
    /// A sentence for the user, without its full stop.
    async fn prepare_encryption(&self) -> anyhow::Result<()>;
}

/// Agent of this node with its data plane, for requests of the API.
pub(crate) struct LocalAgent {
    pub(crate) agent: Agent,
    pub(crate) data_plane: DataPlane,
}

/// Running agent, as the node's state machine uses it.
#[async_trait]
pub(crate) trait AgentRole: Send + Sync + 'static {
    /// Returns the managers named in the latest session.
    fn managers(&self) -> watch::Receiver<ManagerAddresses>;

    /// Returns the certificate that the cluster wants this node to have; `None` until the first
    /// session.
    fn certificate_command(&self) -> watch::Receiver<Option<CertificateCommand>>;

    /// Returns whether the host name has changed since the agent reported it to the managers.
    fn is_renamed(&self) -> bool;

    /// Returns the agent that answers the API; `None` for the stand-in of a test.
    fn local(&self) -> Option<Arc<LocalAgent>>;

    /// Returns when the node has its full view from the managers.
    async fn ready(&self);

    /// Stops the agent; containers and data plane stay as they are.
    async fn stop(&self);

    /// Stops the agent, and removes the node's tasks, networks and data plane.
    async fn leave(&self) -> anyhow::Result<()>;
}
