//! Tasks, data plane and files in memory, for tests.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use ipnetwork::Ipv4Network;
use swarmnet_model::diagnostics::routing::RoutingFound;
use swarmnet_model::labels::egress_source::SourceAddresses;
use swarmnet_model::network::encryption::NodeEncryption;
use swarmnet_model::node::firewall::ClosedRange;
use swarmnet_model::view::{AssignedTask, Peer};
use swarmnet_model::{
    Attachment, Clock, DesiredState, FileData, FileReference, NetworkId, NodeId, NodeView,
    ProbeReport, Task, TaskId, TaskState, TaskStatus, Timestamp, testing,
};
use tokio::sync::watch;

use crate::files::{FileSource, FilesError};
use crate::floating::FloatingAddresses;
use crate::managers::received_view::ReceivedView;
use crate::metrics::AgentMetrics;
use crate::wiring::plane_state::PlaneState;
use crate::wiring::{EngineNetworkSpec, PrepareError, TaskNetwork, TaskNetworks, Wiring};

/// A task `<service>-<slot>` of image `nginx`, assigned to `n1` and meant to run.
pub(crate) fn task(service: &str, slot: u64) -> Task {
    let mut task = Task {
        slot,
        node_id: Some(NodeId::from_text("n1")),
        status: TaskStatus::new(Timestamp::UNSET, TaskState::Assigned, "assigned"),
        attachments: vec![testing::attachment("net", "10.0.1.5/24")],
        ..testing::task(&format!("{service}-{slot}"), service)
    };
    task.spec.container.image = "nginx".to_owned();
    task
}

pub(crate) fn assigned(service: &str, slot: u64, desired: DesiredState) -> AssignedTask {
    testing::assigned(Task { desired_state: desired, ..task(service, slot) })
}

/// Networks of a task: an overlay and the gateway network.
pub(crate) fn networks() -> TaskNetworks {
    let network = |name: &str, id: Option<&str>, address: [u8; 4], subnet: &str| TaskNetwork {
        engine_name: name.to_owned(),
        network_id: id.map(NetworkId::from_text),
        create: EngineNetworkSpec {
            driver: "swarmnet".to_owned(),
            ipam_driver: "swarmnet".to_owned(),
            ipam_options: [("id".to_owned(), name.to_owned())].into(),
            subnet: subnet.parse().unwrap(),
            options: Default::default(),
            labels: Default::default(),
            internal: false,
            subnet6: None,
        },
        address: Ipv4Addr::from(address),
        driver_options: [("swarmnet.task".to_owned(), "web-1".to_owned())].into(),
        aliases: Vec::new(),
    };
    TaskNetworks {
        networks: vec![
            network("net", Some("net"), [10, 0, 1, 5], "10.0.1.0/24"),
            network("swarmnet_gateway", None, [172, 31, 240, 2], "172.31.240.0/20"),
        ],
        gateway: Some(Ipv4Addr::new(172, 31, 240, 2)),
        resolv_conf: None,
        hosts: None,
        predefined: None,
        node_networks: Vec::new(),
    }
}

/// Fake data plane: every task is on one overlay and the gateway; views are applied at once.
#[derive(Default)]
pub(crate) struct FakeWiring {
    applied: watch::Sender<u64>,
    routes: watch::Sender<Vec<Ipv4Network>>,
    egress_sources: watch::Sender<SourceAddresses>,
    closed_ranges: watch::Sender<Vec<ClosedRange>>,
    encryption: watch::Sender<Option<NodeEncryption>>,
    encrypted_peers: watch::Sender<BTreeSet<NodeId>>,
    floating: FloatingAddresses,
    released: Mutex<Vec<TaskId>>,
    /// True if no reservation can be stored.
    full_disk: AtomicBool,
}

impl FakeWiring {
    pub(crate) fn fill_disk(&self) {
        self.full_disk.store(true, Ordering::Relaxed);
    }

    pub(crate) fn released(&self) -> Vec<TaskId> {
        self.released.lock().unwrap().clone()
    }
}

#[async_trait]
impl Wiring for FakeWiring {
    fn set_view(&self, received: ReceivedView) {
        self.applied.send_replace(received.generation());
    }

    fn applied(&self) -> watch::Receiver<u64> {
        self.applied.subscribe()
    }

    fn routes(&self) -> watch::Receiver<Vec<Ipv4Network>> {
        self.routes.subscribe()
    }

    fn egress_sources(&self) -> watch::Receiver<SourceAddresses> {
        self.egress_sources.subscribe()
    }

    fn closed_ranges(&self) -> watch::Receiver<Vec<ClosedRange>> {
        self.closed_ranges.subscribe()
    }

    fn encrypted_peers(&self) -> watch::Receiver<BTreeSet<NodeId>> {
        self.encrypted_peers.subscribe()
    }

    fn encryption(&self) -> watch::Receiver<Option<NodeEncryption>> {
        self.encryption.subscribe()
    }

    fn floating(&self) -> &FloatingAddresses {
        &self.floating
    }

    fn take_call(&self) -> Option<SocketAddrV4> {
        None
    }

    async fn prepare(&self, _task: &Task, _view: &NodeView) -> Result<TaskNetworks, PrepareError> {
        if self.full_disk.load(Ordering::Relaxed) {
            return Err(PrepareError::Journal(ErrorKind::StorageFull.into()));
        }
        Ok(networks())
    }

    async fn attach(
        &self,
        _id: &TaskId,
        _attachments: &[Attachment],
        _view: &NodeView,
        gateway: bool,
    ) -> Result<TaskNetworks, PrepareError> {
        let mut wired = networks();
        wired.networks.truncate(1 + usize::from(gateway));
        wired.gateway = wired.gateway.filter(|_| gateway);
        Ok(wired)
    }

    async fn admit_clients(&self, _task: &Task) {}

    async fn forget(&self, _task: &TaskId) {}

    fn forget_others(&self, _tasks: &BTreeSet<TaskId>) {}

    async fn release(&self, task: &TaskId) {
        self.released.lock().unwrap().push(task.clone());
    }

    async fn probe(&self, test: u64) -> ProbeReport {
        ProbeReport { test, ..ProbeReport::default() }
    }

    async fn test_routing(&self, _peers: Vec<Peer>) -> Vec<RoutingFound> {
        Vec::new()
    }

    fn metrics(&self) -> AgentMetrics {
        AgentMetrics::default()
    }

    async fn inspect(&self) -> PlaneState {
        PlaneState::default()
    }
}

/// Clock that stands still.
pub(crate) struct FixedClock;

impl Clock for FixedClock {
    fn now(&self) -> Timestamp {
        Timestamp(1)
    }
}

/// Tasks without secrets and configs.
pub(crate) struct NoFiles;

#[async_trait]
impl FileSource for NoFiles {
    async fn files(&self, _task: &TaskId) -> Result<Vec<(FileReference, FileData)>, FilesError> {
        Ok(Vec::new())
    }
}
