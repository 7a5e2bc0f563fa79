//! The dialogue of `swarmnet move`: checks, questions and progress.

pub mod back;
pub mod forward;
mod nodes;
mod terminal;
mod verify;
mod watch;
