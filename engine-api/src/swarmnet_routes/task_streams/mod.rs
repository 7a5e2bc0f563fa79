//! `swarmnet port forward` and `swarmnet debug capture` on a manager: finds the tasks, and requests streams
//! from their nodes. All routes are POST, so a socket proxy that allows only GET keeps them closed.

pub(crate) mod capture;
pub(crate) mod forward;
pub(crate) mod frames;
pub(crate) mod node;
mod target;
