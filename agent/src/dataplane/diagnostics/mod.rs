//! State and counters of the data plane, for the node's health report and for `swarmnet flows`.
//!
//! Owns: reading them from the maps, and removing the counters that are no longer used. Does not own: the
//! check of the node's health (`health`), the answers to `swarmnet debug` (`debug`).

pub(super) mod counter_cleanup;
pub(crate) mod flows;
pub(super) mod refusals;
pub(super) mod state;
pub(crate) mod task_ports;
