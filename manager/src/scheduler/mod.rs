//! Scheduler: assigns pending tasks to nodes (`Pending` → `Assigned`).
//!
//! Owns: the choice of a node for a task, and the explanation if no node fits. Does not own:
//! whether a placed task may stay (`enforcer`, `orchestrator`); a placed task never moves.
//!
//! ```text
//!   nodes (load) ──filter──► fit nodes ──rank──► AssignTask
//!                    └────► refusals by filter ──► ExplainTask
//! ```

mod filter;
mod generic;
mod granted;
mod nodes;
mod plan;
mod ports;
mod rank;

pub use plan::{Scheduler, plan};
pub(crate) use ports::open_ports;

#[cfg(test)]
mod tests;
