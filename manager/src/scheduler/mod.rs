//! Scheduler: assigns pending tasks to nodes (`Pending` → `Assigned`).
//!
//! Owns: the choice of a node for a task, the start order of services, the explanation if no node fits,
//! and the comparison of nodes for a move (`balance`). Does not own:
//! whether a placed task may stay (`enforcer`, `orchestrator`); a placed task never moves.
//!
//! ```text
//!   nodes (load) ──filter──► fit nodes ──rank──► AssignTask
//!                    └────► refusals by filter ──► ExplainTask
//! ```

mod balance;
mod filter;
mod generic;
mod granted;
mod nodes;
mod plan;
mod ports;
mod rank;
mod replacement;
mod start_order;
mod volume_home;
mod volume_records;

pub(crate) use balance::Balance;
pub use plan::{Scheduler, plan};
pub(crate) use ports::open_ports;
pub use start_order::StartGate;
pub(crate) use volume_records::is_move_idle;

#[cfg(test)]
mod tests;
