//! Pure: labels `swarmnet.*`, with which users ask for features that Docker's API has no field for.
//!
//! Objects store and send the text of their labels. [`ParsedLabels`] reads this text once, by the rows of
//! `table.rs`, and all other code uses the typed options. `options.rs` says what an invalid stored value means.

pub mod after;
pub mod bandwidth;
pub mod compose;
pub mod container;
pub mod egress_source;
mod label;
pub mod network_modes;
mod options;
mod parsed;
mod place;
pub mod policy;
pub mod port_addresses;
pub mod schedule;
mod table;
#[cfg(test)]
mod tests;
pub mod traefik;
pub mod value;

pub use label::{BadLabel, Labels, with_prefix};
pub use options::{FileLabels, NetworkLabels, ServiceLabels, SwarmLabels};
pub use parsed::ParsedLabels;
pub use place::Place;
pub use table::*;
