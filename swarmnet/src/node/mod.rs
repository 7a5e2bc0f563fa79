//! Life of the node: how it enters a swarm, runs as a member, and leaves.
//!
//! A single task, `state_machine`, owns the node's membership. The API sends requests to the task,
//! and reads the published `status`.
//!
//! ```text
//!   outside ─┬─ docker swarm init ── checks, init ── new_cluster ─┐
//!            ├─ swarmnet restore ─── restore ─────── new_cluster ─┤
//!            ├─ swarmnet migrate ─── staged ──────────────────────┤
//!            └─ docker swarm join ── join ────────── pending_join ┤
//!   start of the daemon ──────────── file, identity ──────────────┤
//!                                                                 ▼
//!            ┌────────────────────────────────────────────────── member ──► status
//!            │   runs  agent_role                                 │ ▲
//!            │         manager_role ── calls                      │ │ --force-new-cluster:
//!            │   keeps renewal, locking ── identity (on disk)     │ │ force_new_cluster
//!            │         file (on disk)                             └─┘
//!            └─ docker swarm leave ─ leave ──► outside
//! ```
//!
//! `advertise` and `interfaces` choose the node's addresses, `device_address` and `lost_address` handle
//! their changes, and `texts` has the errors for users.

mod advertise;
mod agent_role;
mod calls;
mod checks;
mod device_address;
mod file;
mod force_new_cluster;
mod identity;
mod init;
mod interfaces;
mod join;
mod join_encryption;
mod leave;
mod locking;
pub(crate) mod lost_address;
mod manager_role;
mod member;
mod new_cluster;
mod pending_join;
mod pushed_images;
mod renewal;
mod request;
mod restore;
mod staged;
mod state_machine;
mod status;
mod task_api;
#[cfg(test)]
mod tests;
pub(crate) mod texts;

pub(crate) use advertise::UserAddresses;
pub(crate) use advertise::lacks_advertise_addr;
pub(crate) use agent_role::{AgentParts, AgentRole, Agents, LocalAgent, ManagerAddresses};
pub(crate) use file::has_membership;
pub(crate) use identity::IdentityFiles;
pub(crate) use new_cluster::identity as manager_identity;
pub(crate) use renewal::has_ended;
pub(crate) use request::{Answer, Request};
pub(crate) use staged::{is_staged_member, stage_first_manager, stage_member};
pub(crate) use state_machine::Node;
pub(crate) use status::Status;
pub(crate) use task_api::raft_view;
