//! How a node proves itself: locked, after its certificate has ended, after a join that was cut off.

use swarmnet_manager::ca::{CertificateRequest, NodeKey, Subject, issue};
use swarmnet_manager::ids::OsIds;
use swarmnet_model::{Clock, Cluster, SecretText};
use swarmnet_proto::transport::PeerIdentity;

use super::*;
use crate::clock::SystemClock;

#[tokio::test]
async fn a_locked_manager_needs_its_key_after_each_start() {
    let node = TestNode::start().await;
    let spec = ClusterSpec { autolock: true, ..ClusterSpec::default() };
    node.control.init(InitRequest { spec, ..node.init_request() }).await.unwrap();
    let tables = node.control.read().await.unwrap();
    let key = tables.cluster.as_ref().unwrap().unlock_key.clone().unwrap();
    let state = node.dir.path().join("state");
    let sealed = |name: &str| {
        std::fs::read_to_string(state.join(name)).unwrap().starts_with("swarmnet sealed")
    };
    eventually("the keys are sealed", async || {
        sealed("certificates/swarm-node.key") && sealed("raft/dek")
    })
    .await;
    let (dir, port) = node.stop().await;

    let node = TestNode::start_in(dir, port).await;
    assert_eq!(node.control.local_node().state, LocalState::Locked);
    let error = node.control.read().await.unwrap_err().to_string();
    assert!(error.starts_with("Swarm is encrypted and needs to be unlocked"), "{error}");
    let error = node.control.leave(false).await.unwrap_err().to_string();
    assert!(error.starts_with("Swarm is encrypted and locked."), "{error}");
    for (text, code) in [("x", Code::InvalidArgument), (OTHER_KEY, Code::Unauthenticated)] {
        let refused = node.control.unlock(SecretText::new(text)).await.unwrap_err();
        assert_eq!(refused.code, code, "{refused}");
    }
    node.control.unlock(key.clone()).await.unwrap();
    let unlocked = node.control.read().await.unwrap();
    assert_eq!(unlocked.nodes.len(), 1);
    assert_eq!(node.control.unlock(key).await.unwrap_err().to_string(), "swarm is not locked");

    let cluster = unlocked.cluster.as_ref().unwrap();
    node.control.call(open(cluster)).await.unwrap();
    eventually("the keys are open", async || {
        !sealed("certificates/swarm-node.key") && !sealed("raft/dek")
    })
    .await;
    let (dir, port) = node.stop().await;
    let node = TestNode::start_in(dir, port).await;
    eventually("it needs no key", async || node.control.read().await.is_ok()).await;
    node.stop().await;
}

const OTHER_KEY: &str = "SWMKEY-1-AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";

fn open(cluster: &Cluster) -> Call {
    Call::UpdateCluster {
        version: cluster.version,
        spec: ClusterSpec { autolock: false, ..cluster.spec.clone() },
        rotate_worker_token: false,
        rotate_manager_token: false,
        rotate_unlock_key: false,
        new_ca: None,
    }
}

#[tokio::test]
async fn a_join_goes_on_after_a_restart() {
    let (manager, joiner) = (TestNode::start().await, TestNode::start().await);
    manager.init().await;
    let token = manager.worker_token().await;
    let (dir, port) = manager.stop().await;
    let mut joins = JoinSet::new();
    let request = joiner.join_request_to(port, &token);
    let TestNode { control, dir: own_dir, port: own_port, stop, mut tasks, .. } = joiner;
    let control = Arc::new(control);
    let asking = Arc::clone(&control);
    joins.spawn(async move { asking.join(request).await });
    eventually("it tries to join", async || control.local_node().state == LocalState::Pending)
        .await;
    stop.cancel();
    while tasks.join_next().await.is_some() {}

    let joiner = TestNode::start_in(own_dir, own_port).await;
    assert_eq!(joiner.control.local_node().state, LocalState::Pending);
    let manager = TestNode::start_in(dir, port).await;
    let joined = async || joiner.control.local_node().state == LocalState::Active;
    eventually("it has joined", joined).await;
    assert!(!joiner.dir.path().join("state/join.json").exists(), "the token is left on disk");
    assert!(manager.control.read().await.unwrap().nodes.contains_key(&joiner.id()));
    joiner.stop().await;
    manager.stop().await;
}

/// Replaces the node's certificate by one of the same key that has ended.
fn age(state: &Path, cluster: &Cluster) {
    let own = std::fs::read_to_string(state.join("certificates/swarm-node.crt")).unwrap();
    certify(state, cluster, PeerIdentity::from_pem(&own).unwrap().role, Duration::ZERO);
}

/// Replaces the node's certificate by another one of the same key.
fn certify(state: &Path, cluster: &Cluster, role: Role, life: Duration) {
    let path = state.join("certificates/swarm-node.crt");
    let own = PeerIdentity::from_pem(&std::fs::read_to_string(&path).unwrap()).unwrap();
    let key = std::fs::read_to_string(state.join("certificates/swarm-node.key")).unwrap();
    let request = NodeKey::known(&SecretText::new(key)).unwrap().csr_pem;
    let subject = Subject {
        issued_at: own.issued_at,
        node_id: own.node_id,
        role,
        cluster_id: own.cluster_id,
        life,
    };
    let request = CertificateRequest::read(request.as_bytes()).unwrap();
    let other = issue(&cluster.root_ca, request, &subject, SystemClock.now(), &mut OsIds).unwrap();
    write(&path, &other).unwrap();
}

#[tokio::test]
async fn a_worker_by_its_certificate_alone_keeps_the_log_of_its_manager() {
    let node = TestNode::start().await;
    node.init().await;
    let cluster = Cluster::clone(node.control.read().await.unwrap().cluster.as_ref().unwrap());
    let (dir, port) = node.stop().await;
    certify(&dir.path().join("state"), &cluster, Role::Worker, Duration::from_secs(3600));
    let node = TestNode::start_in(dir, port).await;
    assert!(!node.control.local_node().is_manager);
    let log = node.dir.path().join("state/raft/log.redb");
    assert!(log.exists(), "a majority may need it");
    node.certificate_command.send_replace(Some(CertificateCommand {
        role: Role::Worker,
        issued_since: Version(0),
        root_ca_pem: cluster.root_ca.certificate_pem.clone(),
    }));
    eventually("its managers want no log of it", async || !log.exists()).await;
    node.stop().await;
}

#[tokio::test]
async fn nodes_come_back_after_their_certificates_have_ended() {
    let (manager, worker) = (TestNode::start().await, TestNode::start().await);
    manager.init().await;
    let token = manager.worker_token().await;
    worker.control.join(worker.join_request(&manager, &token)).await.unwrap();
    let cluster = Cluster::clone(manager.control.read().await.unwrap().cluster.as_ref().unwrap());
    let (worker_dir, worker_port) = worker.stop().await;
    let (manager_dir, manager_port) = manager.stop().await;
    for dir in [&worker_dir, &manager_dir] {
        age(&dir.path().join("state"), &cluster);
    }
    let certificate = |dir: &tempfile::TempDir| {
        std::fs::read_to_string(dir.path().join("state/certificates/swarm-node.crt")).unwrap()
    };
    let [old_worker, old_manager] = [&worker_dir, &manager_dir].map(certificate);
    let worker = TestNode::start_in(worker_dir, worker_port).await;
    let manager = TestNode::start_in(manager_dir, manager_port).await;
    eventually("the manager has certified itself", async || {
        certificate(&manager.dir) != old_manager
    })
    .await;
    eventually("the worker has a new certificate", async || certificate(&worker.dir) != old_worker)
        .await;
    worker.stop().await;
    manager.stop().await;
}
