//! The manager's readers for `swarmnet move`; `control/migrate.rs` checks the objects that come along.

pub mod swarmkit;
