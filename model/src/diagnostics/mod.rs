//! Pure: the reports of a swarm about itself.

pub mod connectivity;
pub mod event;
pub mod floating;
pub mod flows;
pub mod health;
pub mod logs;
pub mod open_connections;
pub mod query;
pub mod task_stream;
