//! Dependencies of the sessions.

use std::net::IpAddr;
use std::sync::Arc;

use swarmnet_model::view::{Item, ItemKey, tasks};
use swarmnet_model::{
    CertificateCommand, DesiredState, LogCommand, NodeCertificate, NodeId, NodeView, RelayCommand,
};
use tokio::sync::{mpsc, watch};

use crate::devices::Devices;
use crate::engine::EngineFacts;
use crate::engine::facts::DaemonFacts;
use crate::health::Checkup;
use crate::managers::Connect;
use crate::managers::received_view::ReceivedView;
use crate::managers::task_reports::Reporter;
use crate::slot_data::MountRecords;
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
    pub mount_records: watch::Receiver<MountRecords>,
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
    pub certificate_command: watch::Sender<Option<CertificateCommand>>,
    /// Reason why no session is open; `None` during a session.
    pub problem: watch::Sender<Option<String>>,
    /// Requests for logs and relayed connections, served by other parts of the agent.
    pub log_commands: mpsc::Sender<LogCommand>,
    pub relay_commands: mpsc::Sender<RelayCommand>,
    pub checkup: Checkup,
}

impl SessionParts {
    /// Gives up the floating addresses, and stops the tasks that a clone has taken over from the original's stored
    /// view. Nothing is removed, because the operator may yet choose this host.
    pub(super) fn stop_as_clone(&self) {
        self.wiring.floating().set_removed(true);
        self.views.send_if_modified(|received| {
            let before = Arc::clone(&received.view);
            for assigned in tasks(&before).filter(|assigned| assigned.task.is_live()) {
                let mut stopped = assigned.clone();
                Arc::make_mut(&mut stopped.task).desired_state = DesiredState::Shutdown;
                stopped.withdrawn = true;
                let key = ItemKey::Task(stopped.task.id.clone());
                Arc::make_mut(&mut received.view).insert(key, Item::Task(Box::new(stopped)));
            }
            !Arc::ptr_eq(&before, &received.view)
        });
    }
}
