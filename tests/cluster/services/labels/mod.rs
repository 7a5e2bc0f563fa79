//! Labels for features that Docker Swarm lacks, tried with the examples of `docs/concepts/services.md`.

pub(crate) mod containers;
mod example;
pub(crate) mod placement;
pub(crate) mod settings;
pub(crate) mod starts;
