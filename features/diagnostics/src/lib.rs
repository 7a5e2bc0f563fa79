//! Diagnostics: judges the facts that managers and agents collect, and words the results for people.
//!
//! Owns: the findings of `swarmnet status`, the result of the connectivity test, and the text of the diagnostic
//! commands. Does not own: reading the kernel, the engine or the store (`agent`, `manager`), the types that travel
//! between nodes (`model/src/diagnostics`), or the command line (`swarmnet`).
//!
//! ```text
//!   agent ── facts ──► node ── findings ──┐
//!                                         ▼
//!   leader ── tables, reports of nodes ──► connectivity, swarm ── Health ──► verdict, text ──► terminal
//! ```
//!
//! The binary passes [`node::JUDGE`] to the agent and [`swarm::JUDGE`] to the manager, so neither depends on this
//! crate. A check that is part of reading its subject, such as the host's firewall or the election of a floating
//! address, words its findings where it reads.
//!
//! Invariant: every module is pure.

mod connectivity;
pub mod flow_series;
pub mod node;
pub mod swarm;
pub mod text;
pub mod verdict;
