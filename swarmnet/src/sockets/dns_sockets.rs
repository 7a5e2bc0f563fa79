//! Keeps the resolver's sockets open over a restart of the daemon.
//!
//! The sockets are in a network namespace that only the daemon can create. So the daemon creates
//! them and puts copies into the supervisor's descriptor store (sd_notify(3)); the next daemon
//! receives the copies with its listening sockets. Without a store, tasks cannot resolve names
//! until the next daemon has created new sockets.

use std::os::fd::{AsFd as _, OwnedFd};

use anyhow::Context as _;
use swarmnet_agent::dns::Sockets;

use crate::process::supervisor::store;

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
        let sockets = Sockets::open().context("creating the resolver's sockets")?;
        store(UDP, sockets.udp.as_fd());
        store(TCP, sockets.tcp.as_fd());
        Ok(sockets)
    }
}
