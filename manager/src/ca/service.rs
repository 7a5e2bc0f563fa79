//! gRPC service `Ca`: join, renewal and return of nodes.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::{Arc, Mutex};

use futures::future::BoxFuture;
use swarmnet_model::{
    Availability, Cluster, KeyId, Node, NodeId, NodeSpec, NodeState, NodeStatus, Role, Tables,
    Timestamp, Version,
};
use swarmnet_proto::transport::{PeerAddr, PeerIdentity, TlsContext, name_leader, once_certified};
use swarmnet_proto::v1::ca_server::Ca;
use swarmnet_proto::v1::{
    EncryptionNeed, GetRootRequest, GetRootResponse, IssueRequest, IssueResponse,
};
use tokio::net::UdpSocket;
use tonic::{Request, Response, Status};

use super::failed_joins::FailedJoins;
use super::join_encryption::{self, Admission, Joiner, PORT_TEST_DATAGRAM};
use super::token::{self, JoinToken};
use super::{CertificateRequest, IssueError, Subject, issue};
use crate::ids::OsIds;
use crate::nodes::address;
use crate::store::{Change, ProposeError, Store};

/// Docker's message for a token with a wrong secret.
const WRONG_TOKEN: &str = "A valid join token is necessary to join this cluster";
/// Datagrams for each request of a joining node that tests its encryption port; some may be lost.
const PORT_TEST_COPIES: usize = 3;

/// Succeeds if this manager leads and its tables hold all writes acknowledged before the call; else `NotLeader`.
pub type LeaderCheck = Box<dyn Fn() -> BoxFuture<'static, Result<(), ProposeError>> + Send + Sync>;

/// Issues certificates to joining, renewing and returning nodes.
pub struct CaService {
    store: Store,
    tls: TlsContext,
    leader_check: LeaderCheck,
    failed_joins: Mutex<FailedJoins>,
}

/// Checked fields of a join request.
struct JoinRequest {
    role: Role,
    availability: Availability,
    addr: IpAddr,
    key: KeyId,
}

impl CaService {
    pub fn new(store: Store, tls: TlsContext, leader_check: LeaderCheck) -> Self {
        Self { store, tls, leader_check, failed_joins: Mutex::default() }
    }

    /// Creates the node in the cluster state, then issues its certificate. A node is identified by its key: when a node
    /// without an answer asks again, it gets the same node id.
    async fn join(
        &self,
        source: IpAddr,
        issue_request: &IssueRequest,
    ) -> Result<IssueResponse, Status> {
        let tables = self.store.snapshot();
        let role = self.role_of(source, &issue_request.token, cluster(&tables)?)?;
        let request = read(issue_request)?;
        let key = request.key();
        if let Some(node) = holder(&tables, &key) {
            return self.certify(&node.id, request);
        }
        // The refusals below are final, so they must not come from stale tables.
        self.require_leader().await?;
        let tables = self.store.snapshot();
        let joiner = JoinRequest {
            role,
            availability: availability(&issue_request.availability)?,
            addr: advertised(&issue_request.advertise_addr, source)?,
            key,
        };
        if let Some(text) = address::other_version(&tables, None, joiner.addr) {
            return Err(Status::invalid_argument(text));
        }
        if let Some(rival) = address::rival(&tables, None, joiner.addr, Some(source)) {
            let text = format!("{} is the address of node {rival}", joiner.addr);
            return Err(Status::already_exists(text));
        }
        let encryption_need = check_encryption(&tables, joiner.addr, issue_request).await?;
        if encryption_need.is_some() {
            return Ok(IssueResponse { encryption_need, ..IssueResponse::default() });
        }
        let id = NodeId::generate(&mut OsIds);
        let node = new_node(id.clone(), joiner);
        let proposed = self.store.propose(vec![Change::CreateNode(Box::new(node))]).await;
        proposed.map_err(|error| refused(&error))?;
        tracing::info!(node.id = %id, role = role.as_str(), %source, "node joins");
        self.certify(&id, request)
    }

    /// Issues a certificate for another key of a node with a valid certificate, under the role that the cluster gives
    /// the node. Changes of role and keys are written before, which only the leader can do.
    async fn renew(
        &self,
        peer: &PeerIdentity,
        request: CertificateRequest,
    ) -> Result<IssueResponse, Status> {
        let tables = self.store.snapshot();
        let node = tables.nodes.get(&peer.node_id).ok_or_else(|| not_a_node(&peer.node_id))?;
        if peer.issued_at <= tables.version && !node.may_have(&peer.key) {
            let text = format!("this certificate of node {} has been replaced", node.id);
            return Err(Status::permission_denied(text));
        }
        let mut keys = vec![peer.key.clone()];
        if request.key() != peer.key {
            keys.push(request.key());
        }
        self.certify_with_keys(node, keys, request).await
    }

    /// Issues a certificate to a node with an expired certificate. The node takes the role in the answer, and a manager
    /// that becomes a worker deletes its log. So the answer must not come from stale tables.
    async fn certify_returning(
        &self,
        issue_request: &IssueRequest,
    ) -> Result<IssueResponse, Status> {
        let request = read(issue_request)?;
        let stranger = || {
            Status::unauthenticated("this needs a join token, or the key of a node of the swarm")
        };
        // Unknown callers are refused before a majority is asked.
        returning(&self.store.snapshot(), issue_request, &request.key()).ok_or_else(stranger)?;
        self.require_leader().await?;
        let tables = self.store.snapshot();
        let node = returning(&tables, issue_request, &request.key()).ok_or_else(stranger)?;
        tracing::info!(node.id = %node.id, "node reconnected with an expired certificate");
        let keys = if node.keys.is_empty() { vec![request.key()] } else { node.keys.clone() };
        self.certify_with_keys(node, keys, request).await
    }

    async fn require_leader(&self) -> Result<(), Status> {
        (self.leader_check)().await.map_err(|error| refused(&error))
    }

    /// Writes the node's role and keys if they have changed, and issues the certificate.
    async fn certify_with_keys(
        &self,
        node: &Node,
        keys: Vec<KeyId>,
        request: CertificateRequest,
    ) -> Result<IssueResponse, Status> {
        let role = node.next_role();
        if (role, &keys) != (node.role, &node.keys) {
            let change = Change::SetNodeIdentity { id: node.id.clone(), role, keys };
            self.store.propose(vec![change]).await.map_err(|error| refused(&error))?;
        }
        if role != node.role {
            tracing::info!(node.id = %node.id, role = role.as_str(), "changing the role of a node");
        }
        self.certify(&node.id, request)
    }

    fn role_of(&self, source: IpAddr, text: &str, cluster: &Cluster) -> Result<Role, Status> {
        let now = self.store.now();
        let mut failed_joins = self.failed_joins.lock().expect("counting does not panic");
        if !failed_joins.may_try(source, now) {
            return Err(Status::resource_exhausted(
                "too many failed attempts to join from this address: try again in a second",
            ));
        }
        // Parsed only for an early refusal; the comparison with the cluster's tokens decides.
        let role = JoinToken::parse(text)
            .ok()
            .and_then(|token| token::role_of(&cluster.join_tokens, token.as_secret().expose()));
        role.ok_or_else(|| {
            failed_joins.count(source, now);
            tracing::warn!(%source, "join attempt with an invalid token; the node is refused");
            Status::invalid_argument(WRONG_TOKEN)
        })
    }

    /// Issues a certificate from the newest state of the node.
    fn certify(&self, id: &NodeId, request: CertificateRequest) -> Result<IssueResponse, Status> {
        let tables = self.store.snapshot();
        let node = tables.nodes.get(id).ok_or_else(|| not_a_node(id))?;
        let certificate_pem = certificate_of(&tables, node, request, self.store.now())
            .map_err(|error| not_issued(&error))?;
        Ok(IssueResponse {
            node_id: id.to_string(),
            role: node.role.as_str().to_owned(),
            certificate_pem: certificate_pem.into_bytes(),
            managers: managers(&tables),
            encryption_need: None,
        })
    }
}

/// Returns a node's certificate, followed during a rotation by the bridge between the two authorities.
///
/// # Errors
/// `BadRoot`, `Signing`; `NoRoot` for tables without a cluster.
pub(crate) fn certificate_of(
    tables: &Tables,
    node: &Node,
    request: CertificateRequest,
    now: Timestamp,
) -> Result<String, IssueError> {
    let cluster = tables.cluster.as_deref().ok_or(IssueError::NoRoot)?;
    let subject = Subject {
        issued_at: tables.version,
        node_id: node.id.clone(),
        role: node.role,
        cluster_id: cluster.id.clone(),
        life: cluster.spec.node_cert_expiry,
    };
    let certificate = issue(cluster.signing_ca(), request, &subject, now, &mut OsIds)?;
    let bridge = cluster.ca_rotation.as_ref().map_or("", |rotation| &rotation.bridge_pem);
    Ok(certificate + bridge)
}

/// Returns `None` if the node at `addr` may join: it needs no encryption, or has passed the test.
async fn check_encryption(
    tables: &Tables,
    addr: IpAddr,
    issue_request: &IssueRequest,
) -> Result<Option<EncryptionNeed>, Status> {
    let port = u16::try_from(issue_request.encryption_port)
        .map_err(|_| Status::invalid_argument("invalid encryption port"))?;
    let joiner = Joiner {
        addr,
        data_path_addr: advertised(&issue_request.data_path_addr, addr)?,
        encryption_port: (port != 0).then_some(port),
        can_encrypt: issue_request.can_encrypt,
    };
    match join_encryption::decide(tables, joiner) {
        Admission::Granted => Ok(None),
        Admission::TooOld { refusal } => Err(Status::failed_precondition(refusal)),
        Admission::Blocked(need) => Ok(Some(need)),
        Admission::Untested { need, port } => {
            let target = SocketAddr::new(joiner.data_path_addr, port);
            if let Err(error) = send_port_test(target).await {
                tracing::warn!(
                    %error,
                    %target,
                    "cannot send datagrams to a joining node; its test of the encryption port fails"
                );
            }
            Ok(Some(need))
        }
    }
}

async fn send_port_test(target: SocketAddr) -> io::Result<()> {
    let any: IpAddr =
        if target.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).await?;
    for _ in 0..PORT_TEST_COPIES {
        socket.send_to(PORT_TEST_DATAGRAM, target).await?;
    }
    Ok(())
}

fn read(issue_request: &IssueRequest) -> Result<CertificateRequest, Status> {
    CertificateRequest::read(&issue_request.csr_pem).map_err(|error| not_issued(&error))
}

/// Returns the node with this key.
fn holder<'a>(tables: &'a Tables, key: &KeyId) -> Option<&'a Arc<Node>> {
    tables.nodes.values().find(|node| node.keys.contains(key))
}

/// Finds the node that presents an expired certificate, by its key. Stored tables may lack the keys of nodes that
/// have not renewed since a restore; the expired certificate identifies such nodes.
fn returning<'a>(
    tables: &'a Tables,
    issue_request: &IssueRequest,
    key: &KeyId,
) -> Option<&'a Arc<Node>> {
    holder(tables, key).or_else(|| {
        let cluster = tables.cluster.as_ref()?;
        let peer = once_certified(&issue_request.ended_pem, &cluster.root_ca.certificate_pem)?;
        let node = tables.nodes.get(&peer.node_id)?;
        (node.keys.is_empty() && peer.key == *key && peer.cluster_id == cluster.id).then_some(node)
    })
}

fn not_a_node(id: &NodeId) -> Status {
    Status::permission_denied(format!("node {id} is not part of the swarm"))
}

#[tonic::async_trait]
impl Ca for CaService {
    async fn get_root(
        &self,
        _request: Request<GetRootRequest>,
    ) -> Result<Response<GetRootResponse>, Status> {
        let tables: Arc<Tables> = self.store.snapshot();
        let certificate_pem = cluster(&tables)?.root_ca.certificate_pem.clone().into_bytes();
        Ok(Response::new(GetRootResponse { certificate_pem }))
    }

    async fn issue(
        &self,
        request: Request<IssueRequest>,
    ) -> Result<Response<IssueResponse>, Status> {
        let issue_request = request.get_ref();
        if !issue_request.token.is_empty() {
            let PeerAddr(source) = *request
                .extensions()
                .get()
                .ok_or_else(|| Status::internal("the source address is unknown"))?;
            return self.join(source.ip().to_canonical(), issue_request).await.map(Response::new);
        }
        if request.extensions().get::<PeerIdentity>().is_some() {
            let peer = self.tls.require(&request, &[Role::Worker, Role::Manager])?;
            return self.renew(&peer, read(issue_request)?).await.map(Response::new);
        }
        self.certify_returning(issue_request).await.map(Response::new)
    }
}

fn cluster(tables: &Tables) -> Result<&Cluster, Status> {
    tables
        .cluster
        .as_deref()
        .ok_or_else(|| Status::unavailable("this manager does not hold the cluster state yet"))
}

fn managers(tables: &Tables) -> Vec<String> {
    tables
        .nodes
        .values()
        .filter_map(|node| node.manager.as_ref().map(|member| member.addr.clone()))
        .collect()
}

fn availability(text: &str) -> Result<Availability, Status> {
    [Availability::Active, Availability::Pause, Availability::Drain]
        .into_iter()
        .find(|availability| availability.as_str() == text.to_ascii_lowercase())
        .or_else(|| text.is_empty().then_some(Availability::Active))
        .ok_or_else(|| Status::invalid_argument(format!("invalid Availability: {text:?}")))
}

/// Returns an address that the node advertises, or `default` for an empty text.
fn advertised(text: &str, default: IpAddr) -> Result<IpAddr, Status> {
    let invalid = |_| Status::invalid_argument(format!("invalid advertise address {text:?}"));
    let addr: IpAddr = if text.is_empty() { default } else { text.parse().map_err(invalid)? };
    Ok(addr.to_canonical())
}

fn new_node(id: NodeId, joiner: JoinRequest) -> Node {
    Node {
        id,
        version: Version::default(),
        spec_version: Version::default(),
        created_at: Timestamp::UNSET,
        updated_at: Timestamp::UNSET,
        spec: NodeSpec {
            role: joiner.role,
            availability: joiner.availability,
            ..NodeSpec::default()
        },
        description: None,
        status: NodeStatus::new(NodeState::Unknown, "", joiner.addr),
        role: joiner.role,
        keys: vec![joiner.key],
        manager: None,
        volume_uses: Default::default(),
        lost_labels: Default::default(),
        extensions: Default::default(),
    }
}

fn not_issued(error: &IssueError) -> Status {
    match error {
        IssueError::BadRequest | IssueError::WeakKey => Status::invalid_argument(error.to_string()),
        IssueError::BadRoot(_)
        | IssueError::Signing(_)
        | IssueError::NoRoot
        | IssueError::NoRootKey
        | IssueError::Expired
        | IssueError::Names
        | IssueError::NotBelieved(_) => {
            let source = std::error::Error::source(error).map(ToString::to_string);
            tracing::error!(%error, source, "cannot issue a certificate; the node's request fails");
            Status::internal(error.to_string())
        }
    }
}

fn refused(error: &ProposeError) -> Status {
    match error {
        ProposeError::NotLeader { leader } => {
            let status = Status::unavailable("this manager is not the leader");
            match leader {
                Some(leader) => name_leader(status, &leader.addr),
                None => status,
            }
        }
        ProposeError::Unavailable | ProposeError::TimedOut | ProposeError::OverShare => {
            Status::unavailable(error.to_string())
        }
        ProposeError::Refused(_) | ProposeError::TooLarge { .. } => {
            Status::internal(error.to_string())
        }
    }
}
