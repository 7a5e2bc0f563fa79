//! This node's part in `swarmnet volume`: it measures, sends, receives, exports and imports the engine's local volumes.
//!
//! ```text
//!   source: send ◄── signature ── receive :target      Passes repeat until one finds no difference.
//!                ─── archive ───►                      Then the copy gets the volume's name, by one rename.
//! ```

mod acl;
mod archive;
mod backup;
#[cfg(test)]
mod backup_tests;
mod baseline;
mod budget;
mod change_times;
mod commands;
mod compression;
mod containers;
#[cfg(test)]
mod dialect_tests;
mod dumpdir;
mod export;
mod frames;
mod handle;
mod host;
mod import;
mod notes;
mod owners;
mod pax;
mod receive;
#[cfg(test)]
mod round_trip_tests;
mod send;
mod signature;
mod sparse;
mod tar_header;
mod tar_reader;
#[cfg(test)]
mod tests;
mod walk;
mod zstd_header;

pub use commands::Volumes;
pub use host::{Engine, Preflight};
