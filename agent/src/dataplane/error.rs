//! Errors of the data plane: a failed start, or a request that failed.

use swarmnet_model::NodePort;

use crate::dataplane::kernel::loader::LoadError;
use crate::error::chain;
use crate::netlink::NetlinkError;
use crate::wiring::commands::LoopError;

/// Failed start of the data plane, or failed request to it.
#[derive(Debug, thiserror::Error)]
pub enum DataPlaneError {
    #[error("reading the data plane's files")]
    State(#[source] std::io::Error),
    #[error("finding the network namespace of the resolver")]
    Resolver(#[source] std::io::Error),
    #[error("opening netlink")]
    Netlink(#[from] NetlinkError),
    #[error("reading the network namespace's cookie (Linux 5.14 or later is needed)")]
    Cookie(#[source] std::io::Error),
    #[error("loading the eBPF programs")]
    Load(#[from] LoadError),
    #[error("reading the kernel's state: {}", chain(.reason.as_ref()))]
    Unreadable { reason: LoopError },
    #[error("taking the data plane down: {}", chain(.reason.as_ref()))]
    Teardown { reason: LoopError },
    #[error("{program} still listens on port {port}: stop it first")]
    InUse { port: NodePort, program: String },
    #[error("the data plane has stopped")]
    Stopped,
}
