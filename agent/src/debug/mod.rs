//! Read-only views of this node's data plane for people: entries of the maps, by name.
//!
//! Owns: the data of `swarmnet debug lb|overlay|ingress|drops`; their text is in `features/diagnostics`. The views read
//! only pinned maps and the agent's files, so they work without a daemon. They show the entries of the maps; an entry
//! without a name in the files is shown as a number.
//!
//! ```text
//!   pinned maps ─┐
//!   view.json    ├──► Evidence ──► lb, overlay, ingress, drops ──► table or JSON
//!   numbers.json ┘
//! ```

pub mod answer;
pub mod clients6;
mod connect;
pub mod drops;
mod egress_source;
pub mod evidence;
pub mod fill;
pub mod firewall;
mod flows;
mod frame;
mod hop;
pub mod ingress;
pub mod lb;
pub mod load;
pub mod lockouts;
mod names;
mod open_connections;
pub mod overlay;
mod parties;
mod policy;
mod port_owners;
mod traffic;
pub mod tunnels;
mod walk;

pub use swarmnet_ebpf::alias::is_client6_alias;

use swarmnet_ebpf::map::MapError;
use swarmnet_ebpf::program::DataplaneError;

use crate::session::stored::LocalError;

/// Failed debug command.
#[derive(Debug, thiserror::Error)]
pub enum DebugError {
    #[error(
        "no data plane is pinned in {bpffs}: is this node in a swarm, and is it the bpffs of the daemon?"
    )]
    NoPins { bpffs: String },
    #[error("reading the maps")]
    Maps(#[from] MapError),
    #[error("listing the interfaces of this node")]
    Interfaces(#[from] crate::netlink::NetlinkError),
    #[error("listing the sockets of this node")]
    Sockets(#[source] std::io::Error),
    #[error("reading the agent's files")]
    Files(#[from] LocalError),
    #[error("no such task on this node: {task}")]
    NoTask { task: String },
    #[error("this packet is not part of a trace")]
    NoTrace,
    #[error("this information is only available on a manager")]
    NoManager,
    #[error("{name:?} is not a valid DNS name")]
    NoName { name: String },
    #[error("loading the programs for a trace")]
    Programs(#[source] DataplaneError),
    #[error("running a program")]
    Run(#[source] std::io::Error),
    #[error("the packet loops on this node")]
    Circle,
    #[error("writing the answer")]
    Json(#[source] serde_json::Error),
    #[error("reading {path}")]
    File {
        path: String,
        #[source]
        source: std::io::Error,
    },
}
