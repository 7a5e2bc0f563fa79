//! Sign of life of a waiting daemon: idle TCP connections to each of Docker's managers.
//!
//! Docker holds all ports that are open between the nodes, so the daemons cannot talk. But a manager sees
//! its connections in the kernel, and they end with their process. The source port tells the node.

use std::collections::BTreeSet;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use socket2::SockRef;
use tokio::net::{TcpSocket, lookup_host};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::docker_node::DockerNode;

/// Source ports lie above the kernel's ephemeral ports.
const FIRST_PORT: u16 = 61_000;
/// Life of a connection. A Docker manager that stops waits for connections without a TLS handshake.
const HOLD_TIME: Duration = Duration::from_millis(500);
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// State of a connection in `/proc/net/tcp`.
const ESTABLISHED: &str = "01";

/// Returns the source ports of a node. With two, the nodes of a large swarm are rarely taken for each other.
fn ports_of(node: &str) -> [u16; 2] {
    let hash =
        |factor| node.bytes().fold(0_u16, |sum, byte| (sum * factor + u16::from(byte)) % 2_203);
    [FIRST_PORT + hash(23), FIRST_PORT + 2_203 + hash(29)]
}

/// Holds the connections until the result is dropped.
pub(super) fn show(node: &DockerNode) -> anyhow::Result<JoinSet<()>> {
    let (ports, mut connections) = (ports_of(node.certified()?.node_id.as_str()), JoinSet::new());
    for (manager, port) in
        node.managers()?.iter().flat_map(|it| ports.map(|port| (it.clone(), port)))
    {
        connections.spawn(async move {
            loop {
                if let Err(error) = hold(&manager, port).await {
                    tracing::debug!(manager, port, %error, "no sign of life");
                    sleep(RETRY_PAUSE).await;
                }
            }
        });
    }
    Ok(connections)
}

async fn hold(manager: &str, port: u16) -> io::Result<()> {
    let to = lookup_host(manager).await?.next().ok_or(io::ErrorKind::NotFound)?;
    let (socket, from) = match to {
        SocketAddr::V4(_) => {
            (TcpSocket::new_v4()?, SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)))
        }
        SocketAddr::V6(_) => {
            (TcpSocket::new_v6()?, SocketAddr::from((Ipv6Addr::UNSPECIFIED, port)))
        }
    };
    socket.set_reuseaddr(true)?;
    // Without TIME_WAIT, the next connection can have the same ports at once.
    SockRef::from(&socket).set_linger(Some(Duration::ZERO))?;
    socket.bind(from)?;
    let _open = socket.connect(to).await?;
    sleep(HOLD_TIME).await;
    Ok(())
}

/// Source ports of the connections to this manager.
#[derive(Default)]
pub(crate) struct LiveDaemons(BTreeSet<u16>);

impl LiveDaemons {
    /// Looks several times, because a daemon keeps renewing its connections.
    pub(crate) async fn observe(node: &DockerNode) -> anyhow::Result<Self> {
        let (own, mut found) = (node.listen_port()?, Self::default());
        for _ in 0..3 {
            sleep(HOLD_TIME / 3).await;
            let ipv6 = std::fs::read_to_string("/proc/net/tcp6").unwrap_or_default();
            let table = std::fs::read_to_string("/proc/net/tcp")? + &ipv6;
            found.0.extend(table.lines().filter_map(|line| source_port(line, own)));
        }
        Ok(found)
    }

    pub(crate) fn contains(&self, node: &str) -> bool {
        ports_of(node).iter().all(|port| self.0.contains(port))
    }
}

fn source_port(line: &str, own: u16) -> Option<u16> {
    let mut fields = line.split_whitespace().skip(1);
    let mut port = || u16::from_str_radix(fields.next()?.split_once(':')?.1, 16).ok();
    let (local, remote) = (port()?, port()?);
    (local == own && fields.next()? == ESTABLISHED).then_some(remote)
}
