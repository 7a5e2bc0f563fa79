//! Routes of `swarmnet volume`. The manager that gets a move leads it, and carries the bytes between the nodes.

mod error;
mod list;
mod mover;
mod node;
mod pass;
mod plan;
mod routes;

pub(crate) use list::list;
pub(crate) use node::{answer_command, answer_pass};
pub(crate) use routes::{accept_loss, move_volumes};
