//! Pure: the reports of a swarm about itself.

pub mod activity;
pub mod applications;
pub mod closed_ports;
pub mod connectivity;
pub mod event;
pub mod floating;
pub mod flows;
pub mod health;
pub mod logs;
pub mod open_connections;
pub mod query;
pub mod remedies;
pub mod rollout;
pub mod routing;
pub mod task_evidence;
pub mod task_stream;
pub mod usage;
