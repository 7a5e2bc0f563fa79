//! Discovery: computes each node's view: tasks of the node, networks, services, backends and peers.
//!
//! Owns: the pure computation of a node's view from a snapshot ([`views::NodeViews`]) and the
//! barrier before a stop signal ([`drain`]). Does not own: sending views (`dispatcher`).
//!
//! ```text
//!   Tables ──NodeViews::of(node)──► NodeView ──dispatcher──► agent
//! ```
//!
//! Stays true: a view contains a network only while the node has a task or a standalone container in
//! this network; a service only if the service shares a network with the node or publishes ports; a
//! backend (`Placed`) from the moment the task has a node, so that peers accept the task's address
//! before the first packet.

pub mod node_backends;
mod peers;
pub mod plan;
mod port_versions;
mod publish;
pub(crate) mod registry_logins;
pub mod views;

pub use registry_logins::logins_of;
