//! gRPC channels to managers.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::AsyncBufReadExt;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::transport::{Channel, Endpoint, Uri};
use tower::service_fn;

use super::{MANAGER_SERVER_NAME, TlsContext};

/// Time for the TCP connection and the TLS handshake; nodes of a cluster are a few milliseconds
/// apart.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// A manager that has vanished silently is noticed after interval + timeout.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(5);
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(5);
/// Lets a full view of a large cluster arrive without a round trip per 64 KiB.
const STREAM_WINDOW_BYTES: u32 = 2 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 8 << 20;

impl TlsContext {
    /// Returns a channel to the manager at `addr` (`host:port`). The channel connects when first
    /// used, and again after a failure, each time with the certificate in use at that moment.
    pub fn channel(&self, addr: &str) -> Channel {
        let (context, addr) = (self.clone(), addr.to_owned());
        if self.simulated_network().is_none() {
            return lazy_channel(move || (context.present_address(&addr), context.client_config()));
        }
        endpoint().connect_with_connector_lazy(service_fn(move |_: Uri| {
            let connect = context.simulated_network().expect("it is set once");
            let connected = connect(context.present_address(&addr));
            async move { connected.await.map(TokioIo::new) }
        }))
    }
}

/// Returns a channel that asks `target` for address and TLS configuration before each connection.
pub(super) fn lazy_channel(
    target: impl Fn() -> (String, Arc<ClientConfig>) + Send + Sync + 'static,
) -> Channel {
    let connector = service_fn(move |_: Uri| {
        let (addr, config) = target();
        async move { connect(&addr, config).await.map(TokioIo::new) }
    });
    endpoint().connect_with_connector_lazy(connector)
}

fn endpoint() -> Endpoint {
    // The authority only fills the `:authority` header; the connector knows the address.
    Endpoint::from_static("http://swarm-manager")
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .http2_keep_alive_interval(KEEP_ALIVE_INTERVAL)
        .keep_alive_timeout(KEEP_ALIVE_TIMEOUT)
        .keep_alive_while_idle(true)
}

/// Connects and finishes the TLS handshake. A client with a certificate also waits until the server
/// has accepted the certificate.
///
/// A TLS 1.3 server checks the certificate after the client's last message of the handshake. A
/// client that writes at once may find the connection broken before the client has read the reason.
pub(super) async fn connect(
    addr: &str,
    config: Arc<ClientConfig>,
) -> io::Result<TlsStream<TcpStream>> {
    let attempt = async {
        let stream = TcpStream::connect(addr).await?;
        stream.set_nodelay(true)?;
        let name = ServerName::try_from(MANAGER_SERVER_NAME).expect("the name is a DNS name");
        let has_certificate = config.client_auth_cert_resolver.has_certs();
        let mut stream = TlsConnector::from(config).connect(name, stream).await?;
        if has_certificate {
            // In HTTP/2 the server sends its settings first.
            stream.fill_buf().await?;
        }
        Ok(stream)
    };
    tokio::time::timeout(CONNECT_TIMEOUT, attempt)
        .await
        .unwrap_or_else(|_| Err(io::Error::new(io::ErrorKind::TimedOut, "no response within 5 s")))
}
