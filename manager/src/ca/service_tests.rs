//! Tests of the gRPC service `Ca` over real sockets, on an in-memory store.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use swarmnet_model::{
    Availability, Clock, Cluster, ClusterId, JoinTokens, KeyId, NodeId, NodeState, Role, Timestamp,
    Version,
};
use swarmnet_proto::transport::join::{channel_to_pinned_root, fetch_root};
use swarmnet_proto::transport::{
    NodeIdentity, PeerIdentity, RootDigest, TlsContext, named_leader, serve,
};
use swarmnet_proto::v1::ca_client::CaClient;
use swarmnet_proto::v1::ca_server::CaServer;
use swarmnet_proto::v1::{IssueRequest, IssueResponse};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic::{Code, Status};

use super::*;
use crate::ids::OsIds;
use crate::store::{Change, LeaderHint, ProposeError, Store};

/// Leader that a manager names while it is not current. No test connects to it.
const LEADER: &str = "127.0.0.2:2377";

/// Clock of the machine, because certificates are checked against the machine's time.
struct TestClock;

impl Clock for TestClock {
    fn now(&self) -> Timestamp {
        #[expect(clippy::disallowed_methods, reason = "TLS checks certificates against this clock")]
        let since_epoch =
            std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap();
        Timestamp(i64::try_from(since_epoch.as_nanos()).unwrap())
    }
}

struct TestCluster {
    store: Store,
    tls: TlsContext,
    tokens: JoinTokens,
    root_pem: String,
    addr: SocketAddr,
    /// Whether the tables hold all acknowledged writes.
    is_current: Arc<AtomicBool>,
    stop: CancellationToken,
    tasks: JoinSet<()>,
}

impl TestCluster {
    async fn start() -> Self {
        let store = Store::for_tests(Arc::new(TestClock));
        let cluster = new_cluster();
        let (tokens, root) = (cluster.join_tokens.clone(), cluster.root_ca.clone());
        let tls = manager_identity(&cluster);
        let put = Change::PutCluster { cluster: Box::new(cluster), expected: None };
        store.propose(vec![put]).await.unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let stop = CancellationToken::new();
        let is_current = Arc::new(AtomicBool::new(true));
        let current = Arc::clone(&is_current);
        let ask: LeaderCheck = Box::new(move || {
            let leader = LeaderHint { node_id: NodeId::from_text("m2"), addr: LEADER.to_owned() };
            let checked = match current.load(Ordering::Relaxed) {
                true => Ok(()),
                false => Err(ProposeError::NotLeader { leader: Some(leader) }),
            };
            Box::pin(std::future::ready(checked))
        });
        let routes = Routes::new(CaServer::new(CaService::new(store.clone(), tls.clone(), ask)));
        let mut tasks = JoinSet::new();
        tls.set_members(members(store.watch()));
        let serving = serve(listener, tls.clone(), routes, stop.clone());
        tasks.spawn(async move { serving.await.unwrap() });
        Self { store, tls, tokens, root_pem: root.certificate_pem, addr, is_current, stop, tasks }
    }

    /// Joins the cluster like a node.
    async fn join(&self, token: &str, key: &NodeKey) -> Result<IssueResponse, Status> {
        let addr = self.addr.to_string();
        let digest = RootDigest::of_bundle(self.root_pem.as_bytes()).unwrap();
        let root = fetch_root(&addr, digest).await.unwrap();
        let channel = channel_to_pinned_root(&addr, &root).unwrap();
        let request = IssueRequest {
            csr_pem: key.csr_pem.clone().into_bytes(),
            token: token.to_owned(),
            availability: "drain".to_owned(),
            ..IssueRequest::default()
        };
        Ok(CaClient::new(channel).issue(request).await?.into_inner())
    }

    async fn joined(&self, token: &str) -> TlsContext {
        let key = NodeKey::generate().unwrap();
        let response = self.join(token, &key).await.unwrap();
        TlsContext::new(&NodeIdentity {
            certificate_pem: String::from_utf8(response.certificate_pem).unwrap(),
            key_pem: key.key_pem,
            root_ca_pem: self.root_pem.clone(),
        })
        .unwrap()
    }

    /// Requests a certificate like a node with an expired certificate.
    async fn come_back(&self, key: &NodeKey, ended_pem: &[u8]) -> Result<IssueResponse, Status> {
        let channel = channel_to_pinned_root(&self.addr.to_string(), &self.root_pem).unwrap();
        let request = IssueRequest {
            csr_pem: key.csr_pem.clone().into_bytes(),
            ended_pem: ended_pem.to_vec(),
            ..IssueRequest::default()
        };
        Ok(CaClient::new(channel).issue(request).await?.into_inner())
    }

    async fn renew(&self, node: &TlsContext) -> Result<IssueResponse, Status> {
        let key = NodeKey::generate().unwrap();
        let request = IssueRequest { csr_pem: key.csr_pem.into_bytes(), ..IssueRequest::default() };
        let channel = node.channel(&self.addr.to_string());
        Ok(CaClient::new(channel).issue(request).await?.into_inner())
    }

    async fn stop(mut self) {
        self.stop.cancel();
        while let Some(ended) = self.tasks.join_next().await {
            ended.unwrap();
        }
    }
}

fn new_cluster() -> Cluster {
    let root_ca = new_root(TestClock.now(), &mut OsIds).unwrap();
    let digest = RootDigest::of_bundle(root_ca.certificate_pem.as_bytes()).unwrap();
    let token = || JoinToken::generate(digest, &mut OsIds).as_secret().clone();
    let tokens = JoinTokens { worker: token(), manager: token() };
    Cluster::new(ClusterId::generate(&mut OsIds), root_ca, tokens)
}

fn manager_identity(cluster: &Cluster) -> TlsContext {
    let key = NodeKey::generate().unwrap();
    let subject = Subject {
        issued_at: Version(0),
        node_id: NodeId::from_text("m1"),
        role: Role::Manager,
        cluster_id: cluster.id.clone(),
        life: Duration::from_secs(3600),
    };
    let request = CertificateRequest::read(key.csr_pem.as_bytes()).unwrap();
    let certificate_pem =
        issue(&cluster.root_ca, request, &subject, TestClock.now(), &mut OsIds).unwrap();
    TlsContext::new(&NodeIdentity {
        certificate_pem,
        key_pem: key.key_pem,
        root_ca_pem: cluster.root_ca.certificate_pem.clone(),
    })
    .unwrap()
}

#[tokio::test]
async fn a_joiner_becomes_a_node_with_the_role_of_its_token() {
    let cluster = TestCluster::start().await;
    let tokens = cluster.tokens.clone();
    for (token, role) in [(&tokens.worker, Role::Worker), (&tokens.manager, Role::Manager)] {
        let tls = cluster.joined(token.expose()).await;
        assert_eq!(tls.role(), role);
        let tables = cluster.store.snapshot();
        let node = &tables.nodes[&tls.node_id()];
        assert_eq!((node.spec.role, node.role), (role, role));
        assert_eq!(node.spec.availability, Availability::Drain);
        assert_eq!(node.status.state, NodeState::Unknown);
        assert_eq!(node.status.addr.to_string(), "127.0.0.1");
    }
    cluster.stop().await;
}

#[tokio::test]
async fn a_wrong_secret_is_refused_in_dockers_words_and_leaves_no_node() {
    let cluster = TestCluster::start().await;
    let digest = RootDigest::of_bundle(cluster.root_pem.as_bytes()).unwrap();
    let wrong = JoinToken::generate(digest, &mut OsIds);
    let key = NodeKey::generate().unwrap();
    let status = cluster.join(wrong.as_secret().expose(), &key).await.unwrap_err();
    assert_eq!(status.code(), Code::InvalidArgument);
    assert_eq!(status.message(), "A valid join token is necessary to join this cluster");
    assert!(cluster.store.snapshot().nodes.is_empty());
    cluster.stop().await;
}

#[tokio::test]
async fn a_follower_decides_no_join_and_names_the_leader() {
    let cluster = TestCluster::start().await;
    cluster.is_current.store(false, Ordering::Relaxed);
    let key = NodeKey::generate().unwrap();
    let status = cluster.join(cluster.tokens.worker.expose(), &key).await.unwrap_err();
    assert_eq!((status.code(), named_leader(&status)), (Code::Unavailable, Some(LEADER)));
    assert!(cluster.store.snapshot().nodes.is_empty());
    cluster.stop().await;
}

#[tokio::test]
async fn guessing_tokens_is_slowed_down() {
    let cluster = TestCluster::start().await;
    let channel = channel_to_pinned_root(&cluster.addr.to_string(), &cluster.root_pem).unwrap();
    let mut client = CaClient::new(channel);
    let mut codes = Vec::new();
    for _ in 0..30 {
        let request = IssueRequest { token: "SWMTKN-1-x-y".into(), ..IssueRequest::default() };
        codes.push(client.issue(request).await.unwrap_err().code());
    }
    assert!(codes[..10].iter().all(|code| *code == Code::InvalidArgument), "{codes:?}");
    assert!(codes.contains(&Code::ResourceExhausted), "{codes:?}");
    cluster.stop().await;
}

#[tokio::test]
async fn a_node_renews_under_its_own_name() {
    let cluster = TestCluster::start().await;
    let node = cluster.joined(cluster.tokens.worker.expose()).await;
    let renewed = cluster.renew(&node).await.unwrap();
    assert_eq!(renewed.node_id, node.node_id().to_string());
    assert_eq!(renewed.role, "worker");
    assert_eq!(cluster.store.snapshot().nodes.len(), 1);
    cluster.stop().await;
}

#[tokio::test]
async fn a_removed_node_gets_no_certificate() {
    let cluster = TestCluster::start().await;
    let node = cluster.joined(cluster.tokens.worker.expose()).await;
    cluster.store.propose(vec![Change::RemoveNode { id: node.node_id() }]).await.unwrap();
    let status = cluster.renew(&node).await.unwrap_err();
    assert_eq!(status.code(), Code::PermissionDenied);
    cluster.stop().await;
}

#[tokio::test]
async fn without_certificate_and_token_nothing_is_issued() {
    let cluster = TestCluster::start().await;
    let channel = channel_to_pinned_root(&cluster.addr.to_string(), &cluster.root_pem).unwrap();
    let request = IssueRequest {
        csr_pem: NodeKey::generate().unwrap().csr_pem.into_bytes(),
        ..IssueRequest::default()
    };
    let status = CaClient::new(channel).issue(request).await.unwrap_err();
    assert_eq!(status.code(), Code::Unauthenticated);
    cluster.stop().await;
}

#[tokio::test]
async fn a_joiner_that_missed_the_answer_is_the_same_node() {
    let cluster = TestCluster::start().await;
    let key = NodeKey::generate().unwrap();
    let token = cluster.tokens.worker.expose();
    let first = cluster.join(token, &key).await.unwrap();
    let second = cluster.join(token, &key).await.unwrap();
    assert_eq!(first.node_id, second.node_id);
    assert_eq!(cluster.store.snapshot().nodes.len(), 1);
    cluster.stop().await;
}

#[tokio::test]
async fn a_node_without_a_valid_certificate_is_known_by_its_key() {
    let cluster = TestCluster::start().await;
    let (key, stranger) = (NodeKey::generate().unwrap(), NodeKey::generate().unwrap());
    let joined = cluster.join(cluster.tokens.worker.expose(), &key).await.unwrap();
    let back = cluster.join("", &key).await.unwrap();
    assert_eq!((back.node_id.as_str(), back.role.as_str()), (&*joined.node_id, "worker"));
    assert_eq!(cluster.join("", &stranger).await.unwrap_err().code(), Code::Unauthenticated);

    // After a renewal, the old key stays valid while the answer may have been lost, and no longer.
    let node = TlsContext::new(&NodeIdentity {
        certificate_pem: String::from_utf8(joined.certificate_pem).unwrap(),
        key_pem: key.key_pem.clone(),
        root_ca_pem: cluster.root_pem.clone(),
    })
    .unwrap();
    cluster.renew(&node).await.unwrap();
    assert_eq!(cluster.join("", &key).await.unwrap().node_id, joined.node_id);
    let keys = cluster.store.snapshot().nodes.values().next().unwrap().keys.clone();
    assert_eq!(keys.len(), 2);
    cluster.stop().await;
}

#[tokio::test]
async fn a_demoted_manager_has_the_rights_of_a_worker_whatever_its_certificate_says() {
    let cluster = TestCluster::start().await;
    let node = cluster.joined(cluster.tokens.manager.expose()).await;
    let tables = cluster.store.snapshot();
    let mut demoted = swarmnet_model::Node::clone(&tables.nodes[&node.node_id()]);
    demoted.spec.role = Role::Worker;
    let expected = demoted.spec_version;
    let change = Change::UpdateNode { node: Box::new(demoted), expected };
    cluster.store.propose(vec![change]).await.unwrap();
    let peer = PeerIdentity::from_pem(&node.identity().certificate_pem).unwrap();
    assert_eq!((peer.role, cluster.tls.role_of(&peer)), (Role::Manager, Some(Role::Worker)));
    cluster.stop().await;
}

#[tokio::test]
async fn an_old_key_gets_no_certificate_unless_nobody_knows_the_newer_ones() {
    let cluster = TestCluster::start().await;
    let node = cluster.joined(cluster.tokens.worker.expose()).await;
    let known = |keys| Change::SetNodeIdentity { id: node.node_id(), role: Role::Worker, keys };
    let others = [1, 2].map(|key| KeyId::from_text(format!("key{key}"))).to_vec();
    cluster.store.propose(vec![known(others)]).await.unwrap();
    assert_eq!(cluster.renew(&node).await.unwrap_err().code(), Code::PermissionDenied);
    cluster.store.propose(vec![known(vec![])]).await.unwrap();
    cluster.renew(&node).await.unwrap();
    cluster.stop().await;
}

#[tokio::test]
async fn a_node_whose_keys_nobody_knows_is_known_by_its_ended_certificate() {
    let cluster = TestCluster::start().await;
    let (key, stranger) = (NodeKey::generate().unwrap(), NodeKey::generate().unwrap());
    let joined = cluster.join(cluster.tokens.worker.expose(), &key).await.unwrap();
    let ended = joined.certificate_pem;
    let id = NodeId::from_text(joined.node_id);
    let forget = Change::SetNodeIdentity { id: id.clone(), role: Role::Worker, keys: vec![] };
    cluster.store.propose(vec![forget]).await.unwrap();
    for (key, certificate) in [(&key, &b""[..]), (&stranger, &ended)] {
        let refused = cluster.come_back(key, certificate).await.unwrap_err();
        assert_eq!(refused.code(), Code::Unauthenticated);
    }
    assert_eq!(cluster.come_back(&key, &ended).await.unwrap().node_id, id.as_str());
    assert_eq!(cluster.store.snapshot().nodes[&id].keys.len(), 1);
    // From now on, the node is recognized by its key.
    assert_eq!(cluster.come_back(&key, b"").await.unwrap().node_id, id.as_str());
    cluster.stop().await;
}

#[tokio::test]
async fn a_manager_that_lags_behind_gives_no_role_to_a_node_that_comes_back() {
    let cluster = TestCluster::start().await;
    let key = NodeKey::generate().unwrap();
    cluster.join(cluster.tokens.manager.expose(), &key).await.unwrap();
    cluster.is_current.store(false, Ordering::Relaxed);
    assert_eq!(cluster.come_back(&key, b"").await.unwrap_err().code(), Code::Unavailable);
    cluster.is_current.store(true, Ordering::Relaxed);
    assert_eq!(cluster.come_back(&key, b"").await.unwrap().role, "manager");
    cluster.stop().await;
}
