//! Dispatcher: sends views to agents, receives task statuses, and decides which nodes are alive.
//!
//! Owns: a session per node ([`session`]), the loop that serves the sessions ([`run`]), node
//! liveness ([`liveness`]), the gRPC service ([`service`]), the connectivity test
//! ([`connectivity`]) and the health check of the swarm ([`health_checker`]). Does not own: the contents
//! of a view (`discovery`).
//!
//! ```text
//!   Tables ── discovery ──► view per session ── difference ──► stream to the agent
//!   agent ── Report ──► store (statuses), NodeBackends (applied generation) ──► withdrawn tasks
//! ```
//!
//! Stays true: only the leader has sessions; a session's generations grow by one; a slow session
//! gets fewer messages, and then a message with all missing changes; no state here survives a
//! change of leader, because the new leader rebuilds this state from the snapshot and the agents'
//! sessions.

pub(crate) mod absences;
pub mod clones;
pub mod connectivity;
mod drains;
mod encoded;
mod files;
pub mod health_checker;
mod images;
pub mod inbox;
pub mod liveness;
mod outgoing;
mod probe_reports;
mod report_pacing;
mod reported_status;
pub mod restored;
pub mod run;
pub mod service;
pub mod session;
mod share;
mod split_writes;
mod tunnel_keys;
mod withdrawal;
mod witnesses;
