//! Logs of services and tasks: sends lines from the nodes to the log readers of this manager.
//!
//! Owns: the readers of this manager ([`broker`]), the choice of nodes to ask ([`plan`]), the
//! stream of a reader ([`subscription`]) and the order of its lines ([`merge`]), the way of
//! commands to the leader ([`commands`]), the gRPC service ([`service`]). Does not own: the lines
//! (agents read them from their engines), the output format for Docker's users (`engine-api`).
//!
//! ```text
//!   reader ─► subscription ──command──► leader ──session──► agent
//!      ▲                                                    │ reads its engine's logs
//!      └── bounded queue ◄── Publish (credit) ◄─────────────┘
//! ```
//!
//! Stays true: a node sends no more than its credit, and gets new credit when the reader has taken
//! the lines, so a slow reader stops the engines' logs and fills no memory; a node can send only
//! lines of its own tasks; a node that is asked again continues where it broke off ([`resume`]); a
//! log with missing lines ends with an error, and a reader that follows gets a warning instead. The
//! leader matters only while nodes are being asked.

pub mod broker;
pub mod commands;
mod merge;
mod plan;
mod resume;
pub mod service;
pub mod subscription;

pub use broker::Broker;
