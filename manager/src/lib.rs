//! Manager of a swarm: replicates the cluster state with Raft and plans the work of every node.
//!
//! Owns: the store, Raft, the control loops, the certificate authority and the managers' gRPC services. Does not own:
//! the HTTP API (`engine-api`), or work on a node (`agent`).
//!
//! ```text
//!   Call ──► control ──┐                       ┌──► allocator, orchestrator, scheduler, enforcer, …
//!                      ├─ propose ─► raft ─► store (Tables) ── watch ──┤
//!   agent ─► dispatcher┘                       └──► discovery ─► dispatcher ─► agents
//! ```
//!
//! Invariants: every write is a `store::Change` inside a Raft entry; loops run only on the leader, plan on a snapshot
//! and propose changes; all managers apply the same entries and so hold the same tables.

mod address;
pub mod allocator;
pub mod backup;
pub mod ca;
pub mod control;
mod counters;
pub mod discovery;
pub mod dispatcher;
pub mod enforcer;
pub mod events;
pub mod figures;
pub mod file_lock;
mod follow;
pub mod forward;
mod health;
pub mod ids;
pub mod leader;
mod leader_tasks;
#[cfg(test)]
mod leader_tests;
pub mod life;
pub mod logs;
mod lost_sessions;
mod manager;
mod manager_address;
#[cfg(test)]
mod manager_tests;
pub mod migrate;
pub mod orchestrator;
mod orders;
pub mod plan;
pub mod raft;
pub mod reaper;
mod registry_logins;
pub mod rejoin;
mod relay;
pub mod scheduler;
mod seal;
#[cfg(test)]
mod seeds;
#[cfg(test)]
mod simulated_hosts;
#[cfg(test)]
mod simulation;
pub mod starts;
pub mod store;
mod volume_memory;
mod volume_users;
#[cfg(test)]
mod world;

pub use dispatcher::absences::NodeProbe;
pub use manager::{Manager, ManagerConfig, ManagerError};
