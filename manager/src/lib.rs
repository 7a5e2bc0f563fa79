//! Manager of a swarm: replicates the cluster state with Raft and plans the work of every node.
//!
//! Owns: the store, Raft, the control loops, the certificate authority and the managers' gRPC services. Does not own:
//! the HTTP API (`engine-api`), work on a node (`agent`), or findings about the swarm (`features/diagnostics`).
//!
//! ```text
//!   Call ──► control ──┐                       ┌──► allocator, orchestrator, scheduler, enforcer, …
//!                      ├─ propose ─► raft ─► store (Tables) ── watch ──┤
//!   agent ─► dispatcher┘                       └──► discovery ─► dispatcher ─► agents
//! ```
//!
//! Invariants: every write is a `store::Change` inside a Raft entry; loops run only on the leader, plan on a snapshot
//! and propose changes; all managers apply the same entries and so hold the same tables.

mod activity;
pub mod allocator;
pub mod ca;
pub mod control;
pub mod discovery;
pub mod dispatcher;
pub mod encryption;
pub mod events;
pub mod forward;
pub mod ids;
pub mod judge;
pub mod leader;
pub mod logs;
mod manager;
#[cfg(test)]
mod manager_tests;
pub mod metrics;
pub mod nodes;
pub mod orchestrator;
pub mod plan;
pub mod raft;
mod role_checks;
pub mod scheduler;
#[cfg(test)]
mod simulated_hosts;
#[cfg(test)]
mod simulation;
pub mod store;
pub mod task_history;
mod volumes;
#[cfg(any(test, feature = "testing"))]
pub mod world;

pub use dispatcher::absences::NodeProbe;
pub use manager::{Manager, ManagerConfig, ManagerError};
pub use volumes::volume_memory::records_after_restore;
