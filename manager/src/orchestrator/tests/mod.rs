//! Tests of whole services through many planning passes: scenarios from files, and general
//! properties.

mod convergence;
mod history_limit;
mod laws;
mod maintenance;
mod scenarios;
mod shared_writers;
pub(crate) mod simulation;
mod update_scenarios;
