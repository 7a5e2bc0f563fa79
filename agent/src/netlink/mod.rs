//! Typed kernel configuration: links, addresses, routes, neighbours, namespaces, sockets.
//!
//! Owns: the only raw netlink attributes of the agent. Does not own: the choice of devices
//! (`sandbox`, `overlay`, `ingress`), the rules of nft and iptables (`firewall`).
//!
//! Every call ends within [`CALL_TIMEOUT`]. Reads list all objects and filter, because a list of a
//! few hundred devices costs less than one look-up per device; IPv6 routes are looked up. Test: `agent/tests/host/netlink.rs`
//! (root).

pub mod addr;
mod attributes;
pub mod blackholes;
pub mod conntrack;
pub mod diag_message;
mod exchange;
pub mod family;
mod gateway_routes6;
pub mod ipv6;
pub mod link;
pub mod local_table;
pub mod monitor;
pub mod neighbor;
pub mod netns;
pub mod protocol;
mod query;
pub mod queue;
mod reservation;
pub mod route;
pub mod rule;
pub mod snapshot;
pub mod sock_diag;
pub mod sysctl;
pub mod tunnel_namespace;
pub mod wireguard;
pub mod xfrm;

use std::fs::File;
use std::future::Future;
use std::io;
use std::time::Duration;

use rtnetlink::Handle;
use tokio::runtime;
use tokio_util::sync::{CancellationToken, DropGuard};

/// Longest wait for an answer of the kernel, which normally takes milliseconds.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// Failed netlink call.
#[derive(Debug, thiserror::Error)]
pub enum NetlinkError {
    #[error("using a netlink socket")]
    Socket(#[source] io::Error),
    #[error("{what}")]
    Refused {
        what: String,
        #[source]
        source: rtnetlink::Error,
    },
    #[error("{what}: no response within {} s", CALL_TIMEOUT.as_secs())]
    Timeout { what: String },
    #[error("counting IPsec policies")]
    Policies(#[source] io::Error),
    #[error("using the network namespace of the encrypted tunnel")]
    Namespace(#[source] io::Error),
    #[error("calling WireGuard")]
    Wireguard(#[source] io::Error),
    #[error("device {name} does not exist")]
    LinkMissing { name: String },
    #[error("this kernel has no {kind} devices: install the package with its module {kind}")]
    KindMissing { kind: &'static str },
    #[error("this kernel has no qdisc {kind}: install the package with its module sch_{kind}")]
    QdiscMissing { kind: &'static str },
    #[error("configuring the qdisc {kind}")]
    Qdisc {
        kind: &'static str,
        #[source]
        source: io::Error,
    },
}

/// Connection to rtnetlink in the network namespace of the thread that opened it.
#[derive(Debug)]
pub struct Netlink {
    handle: Handle,
    /// Ends the thread of the connection when it is dropped.
    _end: DropGuard,
}

impl Netlink {
    /// Opens a connection.
    ///
    /// The connection has a thread of its own: a request waits inside the kernel for the one lock
    /// of all devices (RTNL), which is held for tenths of a second while namespaces come and go.
    ///
    /// # Errors
    /// `Socket` if the kernel refuses a socket or a thread.
    pub fn open() -> Result<Self, NetlinkError> {
        Self::try_open().map_err(NetlinkError::Socket)
    }

    /// Opens a connection inside a network namespace.
    ///
    /// # Errors
    /// `Socket`, also if the process may not enter the namespace.
    pub fn open_inside(namespace: &File) -> Result<Self, NetlinkError> {
        swarmnet_ebpf::netns::inside(namespace, Self::try_open).map_err(NetlinkError::Socket)
    }

    fn try_open() -> io::Result<Self> {
        let runtime = runtime::Builder::new_current_thread().enable_io().build()?;
        let (connection, handle, _) = {
            let _inside = runtime.enter();
            rtnetlink::new_connection()?
        };
        let end = CancellationToken::new();
        let ended = end.clone();
        std::thread::Builder::new().name("netlink".to_owned()).spawn(move || {
            runtime.block_on(async {
                tokio::select! {
                    // The requests that are waiting get the connection's error.
                    _ = connection => {}
                    () = ended.cancelled() => {}
                }
            });
        })?;
        Ok(Self { handle, _end: end.drop_guard() })
    }

    async fn call<T>(
        &self,
        what: impl FnOnce() -> String,
        answer: impl Future<Output = Result<T, rtnetlink::Error>>,
    ) -> Result<T, NetlinkError> {
        match tokio::time::timeout(CALL_TIMEOUT, answer).await {
            Ok(Ok(value)) => Ok(value),
            Ok(Err(source)) => Err(NetlinkError::Refused { what: what(), source }),
            Err(_) => Err(NetlinkError::Timeout { what: what() }),
        }
    }
}

impl NetlinkError {
    /// True if the kernel says that the object exists already (`EEXIST`).
    pub fn is_exists(&self) -> bool {
        self.errno() == Some(nix::errno::Errno::EEXIST as i32)
    }

    /// True if the kernel says that another socket has a port (`EADDRINUSE`).
    pub fn is_port_taken(&self) -> bool {
        self.errno() == Some(nix::errno::Errno::EADDRINUSE as i32)
    }

    /// True if the kernel says that the object does not exist (any more).
    pub fn is_absent(&self) -> bool {
        let gone = [nix::errno::Errno::ENODEV, nix::errno::Errno::ENOENT, nix::errno::Errno::ESRCH];
        self.errno().is_some_and(|errno| gone.iter().any(|e| *e as i32 == errno))
    }

    /// Names the missing kernel module, if the kernel knows no devices of this kind (`EOPNOTSUPP`).
    fn of_adding(self, kind: &'static str) -> Self {
        let is_unknown = self.errno() == Some(nix::errno::Errno::EOPNOTSUPP as i32);
        if is_unknown { Self::KindMissing { kind } } else { self }
    }

    fn errno(&self) -> Option<i32> {
        match self {
            Self::Refused { source: rtnetlink::Error::NetlinkError(message), .. } => {
                message.to_io().raw_os_error()
            }
            Self::Wireguard(error) => error.raw_os_error(),
            Self::Refused { .. }
            | Self::Socket(_)
            | Self::Policies(_)
            | Self::Namespace(_)
            | Self::Timeout { .. }
            | Self::KindMissing { .. }
            | Self::QdiscMissing { .. }
            | Self::Qdisc { .. }
            | Self::LinkMissing { .. } => None,
        }
    }
}
