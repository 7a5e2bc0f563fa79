//! Diagnostics: turns the facts that managers and agents collect into findings.

mod connectivity;
pub mod node;
pub mod swarm;
