//! Pure: the reports of a swarm about itself, as they travel between nodes and to commands. `features/diagnostics`
//! judges and prints them.

pub mod activity;
pub mod applications;
pub mod closed_ports;
pub mod connectivity;
pub mod event;
pub mod failed_update;
pub mod floating;
pub mod flows;
pub mod health;
pub mod logs;
pub mod open_connections;
pub mod query;
pub mod routing;
pub mod task_evidence;
pub mod task_ports;
pub mod task_stream;
pub mod usage;
