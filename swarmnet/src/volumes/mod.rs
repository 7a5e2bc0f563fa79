//! This node's part in `swarmnet volume`: it measures, sends and receives the engine's local volumes.
//!
//! ```text
//!   source: send ◄── signature ── receive :target      Passes repeat until one finds no difference.
//!                ─── archive ───►                      Then the copy gets the volume's name, by one rename.
//! ```

mod archive;
mod commands;
mod handle;
mod receive;
mod send;
mod signature;
#[cfg(test)]
mod tests;
mod walk;

pub(crate) use commands::Volumes;
