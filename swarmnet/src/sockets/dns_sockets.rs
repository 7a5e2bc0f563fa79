//! Keeps the resolver's sockets open over a restart of the daemon.
//!
//! The sockets are in a network namespace that only the daemon can create. So the daemon creates
//! them and puts copies into the supervisor's descriptor store (sd_notify(3)); the next daemon
//! receives the copies with its listening sockets. Without a store, tasks cannot resolve names
//! until the next daemon has created new sockets.

use std::os::fd::{AsFd as _, BorrowedFd, OwnedFd};

use anyhow::Context as _;
use sd_notify::NotifyState;
use swarmnet_agent::dns::Sockets;

/// Names in the descriptor store, and later in `LISTEN_FDNAMES`.
pub(crate) const UDP: &str = "resolver-udp";
pub(crate) const TCP: &str = "resolver-tcp";

/// Sockets of an earlier daemon from the store.
#[derive(Debug, Default)]
pub(crate) struct StoredSockets {
    pub(crate) udp: Option<OwnedFd>,
    pub(crate) tcp: Option<OwnedFd>,
}

impl StoredSockets {
    /// Returns the stored sockets, or creates and stores new ones.
    ///
    /// # Errors
    /// The kernel refuses a network namespace.
    pub(crate) fn or_new(self) -> anyhow::Result<Sockets> {
        if let (Some(udp), Some(tcp)) = (self.udp, self.tcp) {
            return Ok(Sockets { udp: udp.into(), tcp: tcp.into() });
        }
        let sockets = Sockets::open().context("making the sockets of the resolver")?;
        store(UDP, sockets.udp.as_fd());
        store(TCP, sockets.tcp.as_fd());
        Ok(sockets)
    }
}

/// Stores a socket, replacing an earlier socket of that name. Without a supervisor, this has no
/// effect.
fn store(name: &str, socket: BorrowedFd<'_>) {
    let named = NotifyState::FdName(name);
    let removed = sd_notify::notify(false, &[NotifyState::FdStoreRemove, named.clone()]);
    // Keeps the socket in the store even after a socket error.
    let unwatched = NotifyState::Custom("FDPOLL=0");
    let state = [NotifyState::FdStore, named, unwatched];
    let stored = removed.and_then(|()| sd_notify::notify_with_fds(false, &state, &[socket]));
    if let Err(error) = stored {
        tracing::warn!(%error, name, "the supervisor does not keep a socket of the resolver");
    }
}
