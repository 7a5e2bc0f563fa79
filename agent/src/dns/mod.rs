//! DNS resolver of the node: answers names of services and tasks, forwards all other queries.
//!
//! Owns: which task sees which names, the sockets and their network namespace. Does not own: how
//! queries get from a task to the sockets (`sandbox`, `ebpf`), keeping the sockets open during a
//! restart (the supervisor).
//!
//! ```text
//!   view, journal ──► table ──► zone ┐
//!   task ──query──► udp, tcp ──► answer ──► reply
//!                                   └──miss──► forward ──► upstreams
//! ```
//!
//! The source address of a query identifies the attachment that asks (`DNS_CLIENTS` + index), so a task
//! sees only the names of its own networks. Names in the zone are answered at once, without waiting
//! for upstreams.

pub mod answer;
pub mod counters;
pub mod egress;
pub mod failed_lookups;
pub mod feed;
#[cfg(test)]
mod fixture;
mod forward;
pub mod index;
pub mod message;
pub mod name;
mod name_server;
pub mod name_targets;
mod owners;
mod peer_limit;
mod records;
mod resolv_conf;
mod server;
mod sockets;
pub mod table;
pub(crate) mod task_lookup;
mod tcp;
mod udp;
pub mod zone;

use std::io;
use std::net::UdpSocket;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::thread::JoinHandle;

use nix::sys::socket::setsockopt;
use nix::sys::socket::sockopt::{RcvBuf, RcvBufForce};
use tokio::runtime::Handle;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::dns::resolv_conf::HostUpstreams;
pub use crate::dns::resolv_conf::UpstreamFiles;
use counters::Counters;
pub(crate) use name_server::NameServer;
pub(crate) use resolv_conf::ENGINE_RESOLVER;
use server::Server;
pub use server::Settings;
pub use sockets::Sockets;
pub use table::Table;
use udp::UdpLoop;

/// Receive buffer in bytes, for queries that arrive in bursts or while the daemon restarts: some
/// twenty thousand queries, each counted with the kernel's overhead. The kernel's default holds under
/// three hundred.
const WAITING_MAX: usize = 8 << 20;

/// Returns the name servers of this host's engine, else of the host.
pub(crate) fn host_name_servers() -> Arc<[NameServer]> {
    HostUpstreams::new(UpstreamFiles::here()).servers()
}

/// Answers tasks until `stop` is cancelled. Until the first view has arrived, queries wait in the
/// sockets: an empty zone would give wrong answers.
pub async fn serve(
    sockets: Sockets,
    table: Arc<Table>,
    counters: Arc<Counters>,
    policy: Arc<dyn egress::EgressPolicy>,
    stop: CancellationToken,
) {
    let mut fed = table.fed();
    if !matches!(stop.run_until_cancelled(fed.wait_for(|fed| *fed)).await, Some(Ok(_))) {
        return;
    }
    let settings =
        Settings { counters, policy: Some(policy), ..Settings::new(UpstreamFiles::here()) };
    match Resolver::start(sockets, table, settings) {
        Ok(resolver) => {
            stop.cancelled().await;
            resolver.stop().await;
        }
        Err(error) => tracing::error!(
            %error,
            "cannot start the resolver; tasks cannot resolve names until the daemon restarts"
        ),
    }
}

/// Enlarges the receive buffer. Without `CAP_NET_ADMIN` the host's limit for unprivileged sockets
/// applies.
fn widen(socket: &UdpSocket) -> io::Result<()> {
    let forced = setsockopt(socket, RcvBufForce, &WAITING_MAX);
    Ok(forced.or_else(|_| setsockopt(socket, RcvBuf, &WAITING_MAX))?)
}

/// Running resolver. Call `stop` before dropping the value, else replies in progress are lost.
pub struct Resolver {
    server: Arc<Server>,
    thread: JoinHandle<()>,
    /// Closing this end stops the UDP thread.
    running: UnixStream,
    _stop: DropGuard,
}

impl Resolver {
    /// Starts to answer queries at the sockets from `table`. Must be called inside a tokio runtime.
    ///
    /// # Errors
    /// The sockets or the thread cannot be set up.
    pub fn start(sockets: Sockets, table: Arc<Table>, settings: Settings) -> io::Result<Self> {
        sockets.udp.set_nonblocking(true)?;
        widen(&sockets.udp)?;
        sockets.tcp.set_nonblocking(true)?;
        let server = Arc::new(Server::new(table, settings, Handle::current()));
        let stop = server.stop.clone().drop_guard();
        let listener = tokio::net::TcpListener::from_std(sockets.tcp)?;
        server.spawn(tcp::serve(listener, Arc::clone(&server)));
        let (running, stopped) = UnixStream::pair()?;
        let udp =
            UdpLoop { socket: Arc::new(sockets.udp), server: Arc::clone(&server), stop: stopped };
        let thread = std::thread::Builder::new().name("dns".to_owned()).spawn(|| udp.run())?;
        Ok(Self { server, thread, running, _stop: stop })
    }

    /// Stops answering. Queries that arrive later wait in the sockets for the next daemon.
    pub async fn stop(self) {
        drop(self.running);
        self.server.stop.cancel();
        self.server.tasks.close();
        self.server.tasks.wait().await;
        let thread = self.thread;
        let joined = tokio::task::spawn_blocking(|| thread.join()).await;
        if !matches!(joined, Ok(Ok(()))) {
            tracing::warn!("the thread that answers DNS queries has failed; stopping without it");
        }
    }

    pub fn counters(&self) -> &Counters {
        &self.server.counters
    }
}

#[cfg(test)]
mod server_tests;
