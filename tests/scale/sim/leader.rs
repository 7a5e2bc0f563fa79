//! A leader without nodes: its planners on Raft on disk, to count the entries that placing tasks takes.

use std::sync::Arc;

use swarmnet_manager::encryption::autolock::Autolock;
use swarmnet_manager::ids::OsIds;
use swarmnet_manager::leader::{self, loops::task_planners};
use swarmnet_manager::raft::{Leader, Member, RaftConfig, RaftGroup};
use swarmnet_manager::store::{Change, Store};
use swarmnet_model::limits::CHANGES_PER_TRANSACTION;
use swarmnet_model::{
    NodeId, NodeState, NodeStatus, Role, Service, ServiceId, Tables, TaskState, Timestamp,
};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::{
    MANAGER, MachineClock, PATIENCE, cluster, identity, known, node_addr, node_id, spec, until,
};

/// Plans and commits until every task that `given` asks for is on a node. Returns the number of Raft entries.
pub(crate) async fn place(given: Vec<Change>, wanted: usize) -> u64 {
    let (cluster, files) = (cluster(), tempfile::tempdir().unwrap());
    let node_id = NodeId::from_text(MANAGER);
    let config = RaftConfig {
        lock: Autolock::default(),
        state_dir: files.path().to_owned(),
        cluster_id: cluster.id.clone(),
        raft_id: 1,
        member: Member { node_id, addr: "127.0.0.1:1".to_owned() },
        tls: identity(&cluster, MANAGER, Role::Manager),
    };
    let group = Arc::new(RaftGroup::start(config).await.unwrap());
    group.found().await.unwrap();
    assert_eq!(group.await_leader(PATIENCE).await, Leader::Own, "the only manager leads");
    let proposer = Arc::new(group.proposer());
    let store = Store::new(group.tables(), proposer, Arc::new(MachineClock));
    for some in given.chunks(CHANGES_PER_TRANSACTION) {
        store.propose(some).await.unwrap();
    }
    let (cancel, mut running) = (CancellationToken::new(), JoinSet::new());
    let before = store.snapshot().version;
    running.spawn(leader::run(Arc::clone(&group), store.clone(), task_planners(), cancel.clone()));
    let placed = |tables: &Tables| {
        let tasks = tables.tasks.values();
        tasks.filter(|task| task.status.state >= TaskState::Assigned).count()
    };
    until(&store, "all tasks are placed", |tables| placed(tables) == wanted).await;
    let entries = store.snapshot().version.0 - before.0;
    cancel.cancel();
    while running.join_next().await.is_some() {}
    group.stop().await;
    entries
}

/// A cluster whose nodes are ready and whose services have no tasks yet.
pub(crate) fn given(nodes: u32, services: u32, replicas: u64) -> Vec<Change> {
    let mut changes = vec![Change::PutCluster { cluster: Box::new(cluster()), expected: None }];
    for at in 0..nodes {
        let (id, addr) = (node_id(at), node_addr(at));
        changes.push(known(&id, Role::Worker, addr, None));
        let status = NodeStatus::new(NodeState::Ready, "", addr.into());
        changes.push(Change::SetNodeStatus { id: NodeId::from_text(id), status });
    }
    let services = (0..services).map(|at| {
        let spec = spec(&format!("s{at}"), replicas);
        Service::new(ServiceId::generate(&mut OsIds), spec, Timestamp::UNSET)
    });
    changes.extend(services.map(|service| Change::CreateService(Box::new(service))));
    changes
}
