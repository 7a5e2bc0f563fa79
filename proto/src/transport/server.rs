//! gRPC server for connections of nodes: limited connections, limited handshakes, an identity on
//! every request.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::ready;
use std::time::Duration;

use swarmnet_model::Role;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::{CancellationToken, PollSemaphore};
use tonic::service::{InterceptorLayer, Routes};
use tonic::transport::Server;
use tonic::{Request, Status};

use super::bodies::Bodies;
use super::shares::{Bounds, Caller, HeldShare, Ranks, Shares};
use super::stream::{ConnectedPeer, PeerStream, Share};
use super::unauthenticated::{ConnectionSlot, UnauthenticatedConnections};
use super::{PeerAddr, PeerIdentity, TlsContext};

/// Longest TLS handshake; a slower peer is cut off. Thousands of handshakes at once take several
/// seconds.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Handshakes that are processed at the same moment; further handshakes wait for their turn. When
/// thousands of nodes return at once, connected nodes are still answered.
const HANDSHAKE_TURNS: usize = 4;
/// Places for handshakes and joiners together: all nodes of a large cluster return at once when
/// their manager does. Tests take up all places.
pub(super) const UNAUTHENTICATED_MAX: usize = if cfg!(test) { 512 } else { 8_192 };
/// Connections of nodes: ten thousand workers with a few connections each. A worker has a
/// connection for its session, for each reader of its logs and for each relayed connection. A manager
/// opens a connection for each call that the manager forwards to the leader.
const CONNECTIONS: Ranks = Ranks {
    unauthenticated: Bounds { each: 0, all: 0 },
    worker: Bounds { each: if cfg!(test) { 16 } else { 640 }, all: 32_768 },
    manager: Bounds { each: 4_096, all: 49_152 },
};
/// Longest connection without a certificate; a joiner needs only two calls.
const UNAUTHENTICATED_LIFE: Duration = Duration::from_secs(30);
/// Concurrent requests on a connection.
const STREAMS_PER_CONNECTION_MAX: u32 = 256;
/// Bytes of a request's header list; the headers of swarmnet's own calls are shorter than 300.
const HEADER_BYTES_MAX: u32 = 4 << 10;
/// Streams that were reset before they were served; a larger number is a rapid-reset flood.
const PENDING_RESETS_MAX: usize = 32;
const STREAM_WINDOW_BYTES: u32 = 2 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 8 << 20;
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(10);
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(10);
/// Time from the stop to the forced end of connections with open streams.
const STOP_GRACE: Duration = Duration::from_secs(2);
/// Wait after a failed accept (out of descriptors), so that the loop does not spin.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Serves the routes until `stop`; connections that outlive the stop by 2 s are cut.
///
/// Every request carries a [`PeerAddr`], and a [`PeerIdentity`] if the sender presented a valid
/// certificate of this cluster's root.
///
/// # Errors
/// Errors of the HTTP/2 server; a single bad connection is not an error.
///
/// Boxed, so that the server is compiled once, in this crate.
pub fn serve(
    listener: TcpListener,
    tls: TlsContext,
    routes: Routes,
    stop: CancellationToken,
) -> Pin<Box<dyn Future<Output = Result<(), tonic::transport::Error>> + Send>> {
    Box::pin(run(listener, tls, routes, stop))
}

async fn run(
    listener: TcpListener,
    tls: TlsContext,
    routes: Routes,
    stop: CancellationToken,
) -> Result<(), tonic::transport::Error> {
    let cut = CancellationToken::new();
    let (accepted_tx, accepted_rx) = mpsc::channel::<io::Result<PeerStream>>(64);
    let bodies = Bodies::new(tls.clone());
    let acceptor = Acceptor {
        tls,
        cut: cut.clone(),
        nodes: Arc::default(),
        unauthenticated: UnauthenticatedConnections::new(UNAUTHENTICATED_MAX),
        turns: Arc::new(Semaphore::new(HANDSHAKE_TURNS)),
        sender: accepted_tx,
    };
    let server = Server::builder()
        .max_concurrent_streams(STREAMS_PER_CONNECTION_MAX)
        .http2_max_header_list_size(HEADER_BYTES_MAX)
        .http2_max_pending_accept_reset_streams(Some(PENDING_RESETS_MAX))
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .http2_keepalive_interval(Some(KEEP_ALIVE_INTERVAL))
        .http2_keepalive_timeout(Some(KEEP_ALIVE_TIMEOUT))
        .layer(InterceptorLayer::new(name_the_peer))
        .layer(bodies)
        .add_routes(routes)
        .serve_with_incoming_shutdown(
            ReceiverStream::new(accepted_rx),
            stop.clone().cancelled_owned(),
        );
    let cutting = async {
        stop.cancelled().await;
        tokio::time::sleep(STOP_GRACE).await;
        cut.cancel();
        std::future::pending::<()>().await;
    };
    tokio::select! {
        result = server => result,
        () = acceptor.run(listener, &stop) => unreachable!("the accept loop waits after its stop"),
        () = cutting => unreachable!("the cut is followed by waiting"),
    }
}

/// Copies address and identity of the peer from the connection to the request, where services look.
fn name_the_peer(mut request: Request<()>) -> Result<Request<()>, Status> {
    if let Some(ConnectedPeer { addr, identity }) =
        request.extensions_mut().remove::<ConnectedPeer>()
    {
        request.extensions_mut().insert(PeerAddr(addr));
        if let Some(identity) = identity {
            request.extensions_mut().insert(identity);
        }
    }
    Ok(request)
}

#[derive(Clone)]
struct Acceptor {
    tls: TlsContext,
    cut: CancellationToken,
    nodes: Arc<Shares>,
    unauthenticated: Arc<UnauthenticatedConnections>,
    turns: Arc<Semaphore>,
    sender: mpsc::Sender<io::Result<PeerStream>>,
}

impl Acceptor {
    /// Accepts connections until the stop, then waits for ever: the caller ends this future
    /// together with the server.
    async fn run(self, listener: TcpListener, stop: &CancellationToken) {
        let mut handshakes = JoinSet::new();
        loop {
            tokio::select! {
                () = stop.cancelled() => break,
                Some(_) = handshakes.join_next() => {}
                result = listener.accept() => match result {
                    Ok((stream, addr)) => {
                        // Unauthenticated until the peer has presented a certificate.
                        let slot = self.unauthenticated.enter(addr.ip());
                        handshakes.spawn(self.clone().admit(stream, addr, slot));
                    }
                    Err(error) => {
                        tracing::warn!(
                            %error,
                            "cannot accept a connection on the control port; trying again shortly"
                        );
                        tokio::time::sleep(ACCEPT_PAUSE).await;
                    }
                },
            }
        }
        drop(listener);
        drop(handshakes);
        std::future::pending::<()>().await;
    }

    async fn admit(self, stream: TcpStream, addr: SocketAddr, slot: ConnectionSlot) {
        let handshake = TlsAcceptor::from(self.tls.server_config()).accept(stream);
        let handshake = in_turn(Arc::clone(&self.turns), handshake);
        let handshake = tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake);
        let tls = match slot.lost.run_until_cancelled(handshake).await {
            Some(Ok(Ok(tls))) => tls,
            Some(Ok(Err(error))) => {
                tracing::debug!(%addr, %error, "TLS handshake failed");
                return;
            }
            Some(Err(_)) | None => return,
        };
        let Some(stream) = self.name(tls, addr, slot) else {
            return;
        };
        // A closed receiver means that the server has stopped.
        let _ = self.sender.send(Ok(stream)).await;
    }

    /// Returns the connection with the peer's identity; `None` if the certificate is valid but does
    /// not name a node, or if this node or all nodes together have too many connections.
    fn name(
        &self,
        tls: TlsStream<TcpStream>,
        addr: SocketAddr,
        slot: ConnectionSlot,
    ) -> Option<PeerStream> {
        let _ = tls.get_ref().0.set_nodelay(true);
        let shown = tls.get_ref().1.peer_certificates().and_then(|chain| chain.first());
        let identity = match shown.map(|der| PeerIdentity::from_certificate(der)).transpose() {
            Ok(identity) => identity,
            Err(error) => {
                tracing::warn!(
                    %addr,
                    %error,
                    "a peer's certificate does not identify a node; closing the connection"
                );
                return None;
            }
        };
        // A removed node has no more rights than a peer without certificate.
        let node = identity.as_ref().and_then(|peer| Some((peer, self.tls.role_of(peer)?)));
        let (share, life) = match node {
            Some((peer, role)) => (Share::Node(self.share(peer, role)?), None),
            None => (Share::Unauthenticated(slot), Some(UNAUTHENTICATED_LIFE)),
        };
        let peer = ConnectedPeer { addr, identity };
        Some(PeerStream::new(tls, peer, share, self.cut.clone(), life))
    }

    fn share(&self, peer: &PeerIdentity, role: Role) -> Option<HeldShare> {
        let caller = Caller::Node(peer.node_id.clone());
        let share = self.nodes.take(&caller, 1, CONNECTIONS.of(Some(role)));
        if share.is_none() {
            tracing::debug!(node.id = %peer.node_id, "too many connections: closing this one");
        }
        share
    }
}

/// Makes each step of `work` wait for its turn. A handshake that waits for its peer holds no turn:
/// a silent peer does not keep others out.
async fn in_turn<F: Future>(turns: Arc<Semaphore>, work: F) -> F::Output {
    let (mut turns, mut work) = (PollSemaphore::new(turns), pin!(work));
    poll_fn(|context| {
        let _turn = ready!(turns.poll_acquire(context));
        work.as_mut().poll(context)
    })
    .await
}
