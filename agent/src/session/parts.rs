//! Dependencies of the sessions.

use std::net::IpAddr;
use std::sync::Arc;

use swarmnet_model::{CertificateOrder, LogOrder, NodeCertificate, NodeId, NodeView, RelayOrder};
use tokio::sync::{mpsc, watch};

use crate::devices::Devices;
use crate::engine::EngineFacts;
use crate::engine::facts::DaemonFacts;
use crate::health::Checkup;
use crate::managers::Connect;
use crate::managers::received_view::ReceivedView;
use crate::managers::task_reports::Reporter;
use crate::wiring::Wiring;

/// Dependencies of the sessions.
pub struct SessionParts {
    pub connect: Connect,
    pub node_id: NodeId,
    pub daemon: DaemonFacts,
    pub advertise_addr: Option<IpAddr>,
    /// `host:port` of the managers that were known when the agent started.
    pub managers: watch::Receiver<Vec<String>>,
    pub facts: watch::Receiver<Option<EngineFacts>>,
    pub devices: watch::Receiver<Devices>,
    pub reporter: Arc<Reporter>,
    pub wiring: Arc<dyn Wiring>,
    pub views: watch::Sender<ReceivedView>,
    /// Views to store on disk.
    pub stored: watch::Sender<Arc<NodeView>>,
    /// Managers named in the latest session.
    pub learned: watch::Sender<Vec<(NodeId, String)>>,
    /// Certificate of this node.
    pub certificate: watch::Receiver<NodeCertificate>,
    /// Certificate that the cluster wants this node to have; `None` until the first session.
    pub ordered: watch::Sender<Option<CertificateOrder>>,
    /// Reason why no session is open; `None` during a session.
    pub problem: watch::Sender<Option<String>>,
    /// Requests for logs and relayed connections, served by other parts of the agent.
    pub log_orders: mpsc::Sender<LogOrder>,
    pub relay_orders: mpsc::Sender<RelayOrder>,
    pub checkup: Checkup,
}
