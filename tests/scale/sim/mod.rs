//! A real manager (Raft on disk, gRPC with mutual TLS) for nodes that only say that they run tasks.

mod authority;
pub(crate) mod host;
pub(crate) mod leader;
pub(crate) mod node;

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use swarmnet_manager::store::{Change, Store};
use swarmnet_model::id::base36;
use swarmnet_model::limits::CHANGES_PER_TRANSACTION;
use swarmnet_model::node::ManagerMember;
use swarmnet_model::{
    Call, Cluster, ContainerSpec, Document, EndpointSpec, Node, NodeId, NodeSpec, NodeState,
    NodeStatus, Role, ServiceMode, ServiceSpec, Tables, TaskSpec, TaskState, Timestamp, Version,
};

pub(crate) use authority::{MachineClock, cluster, identity};
use host::{Host, Place};

/// Longest time of one phase (all nodes join, all tasks run, all are gone), on a machine that has
/// other work as well.
const PATIENCE: Duration = Duration::from_secs(300);
const LOOK_EVERY: Duration = Duration::from_millis(50);
const MANAGER: &str = "manager";

/// A cluster with one manager.
pub(crate) struct Swarm {
    cluster: Cluster,
    host: Host,
}

impl Swarm {
    /// Founds a cluster in which `nodes` workers are known and none has come yet.
    pub(crate) async fn found(nodes: u32) -> Self {
        let cluster = cluster();
        let host = found(&cluster).await;
        let workers: Vec<Change> =
            (0..nodes).map(|at| known(&node_id(at), Role::Worker, node_addr(at), None)).collect();
        for some in workers.chunks(CHANGES_PER_TRANSACTION) {
            host.manager.store().propose(some.to_vec()).await.unwrap();
        }
        Self { cluster, host }
    }

    pub(crate) fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    pub(crate) fn addr(&self) -> &str {
        &self.host.addr
    }

    pub(crate) fn tables(&self) -> Arc<Tables> {
        self.host.manager.store().snapshot()
    }

    pub(crate) async fn wait(&self, what: &str, there: impl Fn(&Tables) -> bool) {
        until(self.host.manager.store(), what, there).await;
    }

    /// Creates services and waits until all their tasks run. Returns the number of Raft entries.
    pub(crate) async fn fill(&self, services: u32, replicas: u64) -> u64 {
        let wanted = usize::try_from(u64::from(services) * replicas).unwrap();
        let before = self.tables().version;
        for service in 0..services {
            let spec = Box::new(spec(&format!("s{service}"), replicas));
            let call = Call::CreateService { spec, registry_auth: None };
            self.host.manager.call(call).await.unwrap();
        }
        let running = |tables: &Tables| {
            let tasks = tables.tasks.values();
            tasks.filter(|task| task.status.state >= TaskState::Running && task.is_live()).count()
        };
        self.wait("all tasks run", |tables| running(tables) == wanted).await;
        self.tables().version.0 - before.0
    }

    pub(crate) async fn remove_services(&self) {
        for id in self.tables().services.keys().cloned() {
            self.host.manager.call(Call::RemoveService { id }).await.unwrap();
        }
    }

    pub(crate) async fn stop(self) {
        self.host.stop().await;
    }
}

/// Starts the first manager of a cluster.
pub(crate) async fn found(cluster: &Cluster) -> Host {
    let place = Place::new(cluster, MANAGER).await;
    let member = ManagerMember { raft_id: 1, addr: place.addr.clone() };
    let bootstrap = vec![
        Change::PutCluster { cluster: Box::new(cluster.clone()), expected: None },
        known(MANAGER, Role::Manager, [10, 63, 0, 1].into(), Some(member)),
    ];
    place.start(cluster, 1, Some(bootstrap)).await
}

/// Waits for a state; says how far it got if the time does not suffice.
async fn until(store: &Store, what: &str, there: impl Fn(&Tables) -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !there(&store.snapshot()) {
        assert!(Instant::now() < deadline, "not in time: {what}: {}", told(&store.snapshot()));
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// True once every worker has a session.
pub(crate) fn are_ready(tables: &Tables) -> bool {
    let mut workers = tables.nodes.values().filter(|node| node.manager.is_none());
    workers.all(|node| node.status.state == NodeState::Ready)
}

/// Says how far nodes and tasks are.
fn told(tables: &Tables) -> String {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for task in tables.tasks.values() {
        *counts.entry(task.status.state.as_str()).or_default() += 1;
    }
    let ready = tables.nodes.values().filter(|node| node.status.state == NodeState::Ready).count();
    format!("{ready} of {} nodes are ready, tasks: {counts:?}", tables.nodes.len())
}

pub(crate) fn node_id(at: u32) -> String {
    base36(u128::from(at) + 1)
}

pub(crate) fn node_addr(at: u32) -> Ipv4Addr {
    Ipv4Addr::from(u32::from(Ipv4Addr::new(10, 64, 0, 0)) + at + 1)
}

/// A node that has not come yet.
pub(crate) fn known(
    id: &str,
    role: Role,
    addr: Ipv4Addr,
    manager: Option<ManagerMember>,
) -> Change {
    Change::CreateNode(Box::new(Node {
        id: NodeId::from_text(id),
        version: Version::default(),
        spec_version: Version::default(),
        created_at: Timestamp::UNSET,
        updated_at: Timestamp::UNSET,
        spec: NodeSpec { role, ..NodeSpec::default() },
        description: None,
        status: NodeStatus::new(NodeState::Down, "", addr.into()),
        role,
        keys: Vec::new(),
        manager,
        volume_uses: Default::default(),
        lost_labels: Default::default(),
        extensions: Default::default(),
    }))
}

pub(crate) fn spec(name: &str, replicas: u64) -> ServiceSpec {
    ServiceSpec {
        name: name.to_owned(),
        labels: Default::default(),
        task: TaskSpec {
            container: ContainerSpec { image: "nginx".to_owned(), ..ContainerSpec::default() },
            ..TaskSpec::default()
        },
        mode: ServiceMode::Replicated { replicas },
        update: None,
        rollback: None,
        endpoint: EndpointSpec::default(),
        document: Document::default(),
    }
}
