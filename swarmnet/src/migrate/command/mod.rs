//! The dialogue of `swarmnet move`: checks, questions and progress.

pub(crate) mod back;
pub(crate) mod forward;
mod nodes;
mod terminal;
mod verify;
mod watch;
