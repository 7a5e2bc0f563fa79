//! Serves the Docker API by TCP with mutual TLS, for `DOCKER_HOST=tcp://…`. Each verified client is
//! connected to the daemon's own socket.
//!
//! Until the output of a connection has ended, closing it resets it, even if the daemon is
//! killed. Otherwise a client would take a cut of the output that waits here for the normal end.

use std::io;
use std::io::ErrorKind::{BrokenPipe, ConnectionReset};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use socket2::{SockRef, Socket, TcpKeepalive};
use swarmnet_proto::transport::{TlsAcceptor, UnauthenticatedConnections, docker_acceptor};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, copy, sink, split};
use tokio::net::{TcpListener, TcpStream, UnixStream};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::tcp::accept;

/// Most connections in their handshake, and most verified ones: local clients keep a share of the socket.
const CONNECTIONS_MAX: usize = 256;
const HANDSHAKE: Duration = Duration::from_secs(10);
/// Pause before the next try, while the engine still has the port or a file is missing.
const RETRY: Duration = Duration::from_secs(2);
const KEEPALIVE: Duration = Duration::from_secs(30);

/// The options `tls-addr`, `tlscacert`, `tlscert` and `tlskey`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TcpApi {
    pub(crate) addr: SocketAddr,
    pub(crate) authority: PathBuf,
    pub(crate) certificate: PathBuf,
    pub(crate) key: PathBuf,
}

impl TcpApi {
    /// Reads the three files.
    pub(crate) fn acceptor(&self) -> anyhow::Result<TlsAcceptor> {
        let read = |path: &Path| {
            std::fs::read(path).with_context(|| format!("reading {}", path.display()))
        };
        Ok(docker_acceptor(&read(&self.authority)?, &read(&self.certificate)?, &read(&self.key)?)?)
    }

    /// Serves until dropped; `problem` has the reason while the port is closed.
    pub(crate) async fn serve(self, api_socket: PathBuf, problem: watch::Sender<Option<String>>) {
        let open = async || anyhow::Ok((self.acceptor()?, TcpListener::bind(self.addr).await?));
        let (acceptor, listener) = loop {
            let text = match open().await {
                Ok(opened) => break opened,
                Err(error) => {
                    format!("cannot serve the API at tls-addr {}: {error:#}", self.addr)
                }
            };
            if problem.send_replace(Some(text.clone())).as_ref() != Some(&text) {
                tracing::error!("{text}; trying again");
            }
            sleep(RETRY).await;
        };
        problem.send_replace(None);
        tracing::info!(addr = %self.addr, "serving the API over TCP");
        accept(listener, acceptor, api_socket.into()).await;
    }
}

async fn accept(listener: TcpListener, acceptor: TlsAcceptor, api_socket: Arc<Path>) {
    let handshakes = UnauthenticatedConnections::new(CONNECTIONS_MAX);
    let verified = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    let mut open = JoinSet::new();
    loop {
        while open.try_join_next().is_some() {}
        let (stream, client) = accept::accept(&listener).await;
        let (slot, acceptor) = (handshakes.enter(client.ip()), acceptor.clone());
        let (verified, api_socket) = (Arc::clone(&verified), Arc::clone(&api_socket));
        let serving = async move {
            let socket = SockRef::from(&stream).try_clone()?;
            let stream = slot.lost.run_until_cancelled(handshake(&acceptor, stream)).await;
            let stream = stream.context("too many handshakes")??;
            drop(slot);
            let _permit = verified.try_acquire().context("too many connections")?;
            let api = UnixStream::connect(api_socket).await?;
            anyhow::Ok(forward(stream, &socket, api).await?)
        };
        open.spawn(async move {
            if let Err(error) = serving.await {
                tracing::debug!(%client, "a TCP client of the API disconnected: {error:#}");
            }
        });
    }
}

/// Copies both directions between a client with its TCP `socket` and the API, until both have ended.
async fn forward(
    client: impl AsyncRead + AsyncWrite,
    socket: &Socket,
    mut api: UnixStream,
) -> io::Result<()> {
    socket.set_linger(Some(Duration::ZERO))?;
    let (mut from_client, mut to_client) = split(client);
    let (mut from_api, mut to_api) = api.split();
    let input = async {
        match copy(&mut from_client, &mut to_api).await {
            // A program that takes no more input may still have output.
            Err(error) if matches!(error.kind(), BrokenPipe | ConnectionReset) => {
                copy(&mut from_client, &mut sink()).await?;
            }
            Err(error) => return Err(error),
            Ok(_) => to_api.shutdown().await?,
        }
        Ok(())
    };
    let output = async {
        // If the API closes with unread input, its socket reports a reset after the whole output.
        if let Err(error) = copy(&mut from_api, &mut to_client).await
            && error.kind() != ConnectionReset
        {
            return Err(error);
        }
        to_client.shutdown().await?;
        socket.set_linger(None)
    };
    tokio::try_join!(input, output).map(drop)
}

async fn handshake(
    acceptor: &TlsAcceptor,
    stream: TcpStream,
) -> io::Result<impl AsyncRead + AsyncWrite + use<>> {
    stream.set_nodelay(true)?;
    SockRef::from(&stream).set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE))?;
    timeout(HANDSHAKE, acceptor.accept(stream)).await?
}
