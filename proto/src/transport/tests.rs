//! Tests of the transport over real sockets.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use hyper::body::Frame;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose, SanType,
    date_time_ymd,
};
use swarmnet_model::{ClusterId, Role, SecretText, Version};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpSocket};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tonic::body::Body;
use tonic::codegen::{Service, http};
use tonic::service::Routes;
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status};

use super::join::{JoinError, channel_to_pinned_root, fetch_root};
use super::*;
use crate::v1::ca_client::CaClient;
use crate::v1::ca_server::{Ca, CaServer};
use crate::v1::{GetRootRequest, GetRootResponse, IssueRequest, IssueResponse};

struct Root {
    pem: String,
    issuer: Issuer<'static, KeyPair>,
    /// First and last year of the certificates that the authority issues.
    life: [i32; 2],
}

impl Root {
    fn new() -> Self {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, "swarm-ca");
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let pem = params.self_signed(&key).unwrap().pem();
        Self { pem, issuer: Issuer::new(params, key), life: [2000, 3000] }
    }

    fn issue(&self, node: &str, units: &[&str], cluster: &str) -> NodeIdentity {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::default();
        let mut name = rcgen::DistinguishedName::new();
        name.push(DnType::CommonName, node);
        // rcgen keeps one value per type, and treats the same OID as a custom type as another type.
        let types = [DnType::OrganizationalUnitName, DnType::CustomDnType(vec![2, 5, 4, 11])];
        for (unit, kind) in units.iter().zip(types) {
            name.push(kind, *unit);
        }
        name.push(DnType::OrganizationName, cluster);
        params.distinguished_name = name;
        params.subject_alt_names =
            units.iter().map(|unit| SanType::DnsName((*unit).try_into().unwrap())).collect();
        [params.not_before, params.not_after] = self.life.map(|year| date_time_ymd(year, 1, 1));
        let certificate = params.signed_by(&key, &self.issuer).unwrap();
        NodeIdentity {
            certificate_pem: certificate.pem(),
            key_pem: SecretText::new(key.serialize_pem()),
            root_ca_pem: self.pem.clone(),
        }
    }

    fn context(&self, node: &str, role: Role) -> TlsContext {
        TlsContext::new(&self.issue(node, &[role.organizational_unit()], "c1")).unwrap()
    }
}

/// Certificate service for tests: `GetRoot` is open to all, `Issue` is for managers and returns the
/// caller.
struct TestCa {
    tls: TlsContext,
}

#[tonic::async_trait]
impl Ca for TestCa {
    async fn get_root(
        &self,
        request: Request<GetRootRequest>,
    ) -> Result<Response<GetRootResponse>, Status> {
        let PeerAddr(addr) = request.extensions().get().copied().unwrap();
        assert!(addr.ip().is_loopback());
        let certificate_pem = self.tls.identity().root_ca_pem.into_bytes();
        Ok(Response::new(GetRootResponse { certificate_pem }))
    }

    async fn issue(
        &self,
        request: Request<IssueRequest>,
    ) -> Result<Response<IssueResponse>, Status> {
        let peer = self.tls.require(&request, &[Role::Manager])?;
        let node_id = peer.node_id.to_string();
        Ok(Response::new(IssueResponse { node_id, ..IssueResponse::default() }))
    }
}

struct TestServer {
    addr: SocketAddr,
    tls: TlsContext,
    stop: CancellationToken,
    tasks: JoinSet<()>,
}

impl TestServer {
    async fn start(tls: TlsContext) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let stop = CancellationToken::new();
        let routes = Routes::new(CaServer::new(TestCa { tls: tls.clone() }));
        let mut tasks = JoinSet::new();
        let (context, token) = (tls.clone(), stop.clone());
        tasks.spawn(async move { serve(listener, context, routes, token).await.unwrap() });
        Self { addr, tls, stop, tasks }
    }

    fn addr(&self) -> String {
        self.addr.to_string()
    }
}

async fn who_am_i(channel: Channel) -> Result<String, Status> {
    let call = async move { CaClient::new(channel).issue(IssueRequest::default()).await };
    let response = tokio::time::timeout(Duration::from_secs(5), call).await.unwrap()?;
    Ok(response.into_inner().node_id)
}

#[tokio::test]
async fn a_manager_is_known_by_its_certificate() {
    let root = Root::new();
    let server = TestServer::start(root.context("m1", Role::Manager)).await;
    let peer = root.context("m2", Role::Manager);
    assert_eq!(who_am_i(peer.channel(&server.addr())).await.unwrap(), "m2");
}

#[tokio::test]
async fn the_own_manager_is_reached_by_an_address_that_leads_elsewhere() {
    let root = Root::new();
    let server = TestServer::start(root.context("m1", Role::Manager)).await;
    let advertised = "203.0.113.7:2377".to_owned();
    server.tls.set_own_manager(OwnManager { advertised, listening: server.addr });
    let channel = server.tls.channel("203.0.113.7:2377");
    assert_eq!(who_am_i(channel).await.unwrap(), "m1");
}

#[tokio::test]
async fn a_worker_is_refused_what_only_managers_may_ask() {
    let root = Root::new();
    let server = TestServer::start(root.context("m1", Role::Manager)).await;
    let peer = root.context("w1", Role::Worker);
    let status = who_am_i(peer.channel(&server.addr())).await.unwrap_err();
    assert_eq!(status.code(), Code::PermissionDenied);
}

#[tokio::test]
async fn a_caller_without_certificate_gets_the_root_and_nothing_else() {
    let root = Root::new();
    let server = TestServer::start(root.context("m1", Role::Manager)).await;
    let channel = channel_to_pinned_root(&server.addr(), &root.pem).unwrap();
    CaClient::new(channel.clone()).get_root(GetRootRequest {}).await.unwrap();
    assert_eq!(who_am_i(channel).await.unwrap_err().code(), Code::Unauthenticated);
}

#[tokio::test]
async fn a_certificate_of_a_foreign_root_is_refused() {
    let (ours, theirs) = (Root::new(), Root::new());
    let server = TestServer::start(ours.context("m1", Role::Manager)).await;
    let mut identity = theirs.issue("m1", &["swarm-manager"], "c1");
    // The stranger trusts our root, so that only the stranger's own certificate is refused.
    identity.root_ca_pem = ours.pem.clone();
    let stranger = TlsContext::new(&identity).unwrap();
    let status = who_am_i(stranger.channel(&server.addr())).await.unwrap_err();
    assert!(matches!(status.code(), Code::Unavailable | Code::Unknown), "{status}");
    // A client refuses a server of a foreign root.
    let client = theirs.context("m2", Role::Manager);
    let status = who_am_i(client.channel(&server.addr())).await.unwrap_err();
    assert_eq!(status.code(), Code::Unavailable);
}

#[tokio::test]
async fn a_worker_cannot_pose_as_a_manager_to_clients() {
    let root = Root::new();
    let server = TestServer::start(root.context("w1", Role::Worker)).await;
    let client = root.context("m2", Role::Manager);
    let status = who_am_i(client.channel(&server.addr())).await.unwrap_err();
    assert_eq!(status.code(), Code::Unavailable);
}

#[tokio::test]
async fn certificates_count_before_their_time_and_not_after_it() {
    let (mut root, present) = (Root::new(), [2000, 3000]);
    let mut talk = async |server, client| {
        root.life = server;
        let server = TestServer::start(root.context("m1", Role::Manager)).await;
        root.life = client;
        who_am_i(root.context("m2", Role::Manager).channel(&server.addr())).await
    };
    let (to_come, ended) = ([2900, 2901], [2000, 2001]);
    assert_eq!(talk(to_come, to_come).await.unwrap(), "m2", "this clock is behind");
    // The client learns the reason each time, however soon the server closes the connection.
    for _ in 0..20 {
        let refused = talk(present, ended).await.unwrap_err();
        assert!(format!("{refused:?}").contains("CertificateExpired"), "{refused:?}");
    }
    let refused = talk(ended, present).await.unwrap_err();
    assert!(refused.message().contains("certificate expired"), "{refused}");
}

#[tokio::test]
async fn another_cluster_under_the_same_root_is_refused() {
    let root = Root::new();
    let server = TestServer::start(root.context("m1", Role::Manager)).await;
    let other = TlsContext::new(&root.issue("m2", &["swarm-manager"], "c2")).unwrap();
    let status = who_am_i(other.channel(&server.addr())).await.unwrap_err();
    assert_eq!(status.code(), Code::PermissionDenied);
}

#[tokio::test]
async fn role_changes_apply_to_open_connections() {
    let root = Root::new();
    let server = TestServer::start(root.context("m1", Role::Manager)).await;
    let [removed, demoted, newer] =
        ["removed", "demoted", "newer"].map(|node| root.context(node, Role::Manager));
    let [removed, demoted] = [removed, demoted].map(|node| node.channel(&server.addr()));
    who_am_i(removed.clone()).await.unwrap();
    who_am_i(demoted.clone()).await.unwrap();
    server.tls.set_members(Box::new(|node| {
        Some((Version(7), (node.as_str() == "demoted").then_some(Role::Worker)))
    }));
    for (channel, reason) in [(removed, "was removed"), (demoted, "is a worker")] {
        let status = who_am_i(channel).await.unwrap_err();
        assert_eq!(status.code(), Code::PermissionDenied);
        assert!(status.message().contains(reason), "{status}");
    }
    let mut peer = PeerIdentity::from_certificate(
        &pem::certificates(newer.identity().certificate_pem.as_bytes()).unwrap()[0],
    )
    .unwrap();
    peer.issued_at = Version(8);
    assert_eq!(server.tls.role_of(&peer), Some(Role::Manager), "this manager lags behind");
}

#[tokio::test]
async fn a_certificate_with_both_roles_names_nobody() {
    let root = Root::new();
    let server = TestServer::start(root.context("m1", Role::Manager)).await;
    let double = root.issue("m2", &["swarm-worker", "swarm-manager"], "c1");
    assert!(TlsContext::new(&double).is_err());
    let der = pem::certificates(double.certificate_pem.as_bytes()).unwrap();
    assert!(PeerIdentity::from_certificate(&der[0]).is_err());
    drop(server);
}

#[tokio::test]
async fn a_renewed_certificate_is_used_by_existing_channels() {
    let root = Root::new();
    let first = TestServer::start(root.context("m1", Role::Manager)).await;
    let client = root.context("n1", Role::Worker);
    let channel = client.channel(&first.addr());
    assert!(who_am_i(channel.clone()).await.is_err());
    client.replace(&root.issue("n1", &["swarm-manager"], "c1")).unwrap();
    assert_eq!(client.role(), Role::Manager);
    assert_eq!(client.cluster_id(), ClusterId::from_text("c1"));
    assert_eq!(who_am_i(client.channel(&first.addr())).await.unwrap(), "n1");
}

#[tokio::test]
async fn a_joiner_pins_the_root_by_its_digest() {
    let root = Root::new();
    let server = TestServer::start(root.context("m1", Role::Manager)).await;
    let digest = RootDigest::of_bundle(root.pem.as_bytes()).unwrap();
    let fetched = fetch_root(&server.addr(), digest).await.unwrap();
    assert_eq!(RootDigest::of_bundle(fetched.as_bytes()), Some(digest));
    let error = fetch_root(&server.addr(), RootDigest([7; 32])).await.unwrap_err();
    assert!(matches!(error, JoinError::Fingerprint), "{error}");
}

#[tokio::test]
async fn a_joiner_is_told_that_nobody_listens() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap().to_string();
    drop(listener);
    let error = fetch_root(&addr, RootDigest([7; 32])).await.unwrap_err();
    assert!(matches!(error, JoinError::Unreachable { .. }), "{error}");
}

#[tokio::test]
async fn the_server_ends_after_its_stop_although_clients_stay_connected() {
    let root = Root::new();
    let mut server = TestServer::start(root.context("m1", Role::Manager)).await;
    let channel = root.context("m2", Role::Manager).channel(&server.addr());
    who_am_i(channel.clone()).await.unwrap();
    // This connection sends no bytes, so the handshake never ends.
    let silent = tokio::net::TcpStream::connect(server.addr).await.unwrap();
    server.stop.cancel();
    let ended = tokio::time::timeout(Duration::from_secs(5), server.tasks.join_next()).await;
    ended.unwrap().unwrap().unwrap();
    assert_eq!(who_am_i(channel).await.unwrap_err().code(), Code::Unavailable);
    drop(silent);
}

#[tokio::test]
async fn half_open_handshakes_from_several_addresses_do_not_keep_nodes_out() {
    let root = Root::new();
    let server = TestServer::start(root.context("m1", Role::Manager)).await;
    // The start of a TLS record, so that the server waits for the rest.
    let hello = [22, 3, 1, 2, 0, 1];
    let mut half_open = Vec::new();
    for n in 0..server::UNAUTHENTICATED_MAX + 64 {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(SocketAddr::from(([127, 0, 0, 10 + u8::try_from(n % 4).unwrap()], 0))).unwrap();
        let mut stream = socket.connect(server.addr).await.unwrap();
        stream.write_all(&hello).await.unwrap();
        half_open.push(stream);
    }
    let peer = root.context("m2", Role::Manager);
    assert_eq!(who_am_i(peer.channel(&server.addr())).await.unwrap(), "m2");
}

/// A request body that stops in the middle of its message.
struct Unfinished(Option<Bytes>);

impl hyper::body::Body for Unfinished {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        self.0.take().map_or(Poll::Pending, |data| Poll::Ready(Some(Ok(Frame::data(data)))))
    }
}

/// Returns how the server ends a call whose message never ends.
async fn begin_call(mut channel: Channel) -> Code {
    // Announced length: 64 KiB, the longest message of the method.
    let body = Body::new(Unfinished(Some(Bytes::from_static(&[0, 0, 1, 0, 0, 7]))));
    let request = http::Request::post("http://m1/swarmnet.v1.Ca/Issue")
        .header("content-type", "application/grpc")
        .body(body)
        .unwrap();
    let answered = async {
        poll_fn(|context| channel.poll_ready(context)).await.unwrap();
        channel.call(request).await.unwrap()
    };
    let answer = tokio::time::timeout(Duration::from_secs(10), answered).await.unwrap();
    Status::from_header_map(answer.headers()).unwrap().code()
}

#[tokio::test]
async fn unfinished_calls_of_a_node_are_bounded_and_end() {
    let root = Root::new();
    let server = TestServer::start(root.context("m1", Role::Manager)).await;
    let greedy = root.context("w1", Role::Worker).channel(&server.addr());
    let mut calls = JoinSet::new();
    for _ in 0..20 {
        calls.spawn(begin_call(greedy.clone()));
    }
    assert_eq!(calls.join_next().await.unwrap().unwrap(), Code::ResourceExhausted);
    let peer = root.context("m2", Role::Manager);
    assert_eq!(who_am_i(peer.channel(&server.addr())).await.unwrap(), "m2");
    let codes = calls.join_all().await;
    let late = codes.iter().filter(|code| **code == Code::DeadlineExceeded).count();
    assert_eq!(late, 16, "a share of 1 MiB: {codes:?}");
    assert_eq!(who_am_i(greedy).await.unwrap_err().code(), Code::PermissionDenied, "it is heard");
}

#[tokio::test]
async fn connections_of_a_node_do_not_keep_others_out() {
    let root = Root::new();
    let server = TestServer::start(root.context("m1", Role::Manager)).await;
    let greedy = root.context("w1", Role::Worker);
    let mut channels = Vec::new();
    for _ in 0..16 {
        channels.push(greedy.channel(&server.addr()));
        let heard = who_am_i(channels.last().unwrap().clone()).await.unwrap_err();
        assert_eq!(heard.code(), Code::PermissionDenied);
    }
    let refused = who_am_i(greedy.channel(&server.addr())).await.unwrap_err();
    assert_ne!(refused.code(), Code::PermissionDenied, "{refused}");
    let peer = root.context("m2", Role::Manager);
    assert_eq!(who_am_i(peer.channel(&server.addr())).await.unwrap(), "m2");
}

#[test]
fn a_key_that_does_not_fit_is_refused() {
    let root = Root::new();
    let mut identity = root.issue("m1", &["swarm-manager"], "c1");
    identity.key_pem = root.issue("m2", &["swarm-manager"], "c1").key_pem;
    assert!(matches!(TlsContext::new(&identity), Err(IdentityError::Mismatch(_))));
    identity.key_pem = SecretText::new("");
    assert!(matches!(TlsContext::new(&identity), Err(IdentityError::Key)));
}
