//! Runs the real volume commands with the real calls and planners of a manager, in virtual time.
//!
//! Only the hosts are simulated. Their volumes are temporary directories, and their tasks are a database that
//! writes a row at every tick. `database.rs` has the laws, which all tests check at every tick.
#![expect(clippy::unwrap_used, reason = "tests")]

mod backups;
mod clock;
mod cluster;
mod database;
mod faults;
mod host;
mod interruptions;
mod leader;
mod operator;
mod outages;
mod simulation;
mod turns;
