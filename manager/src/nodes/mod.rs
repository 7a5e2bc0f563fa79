//! Pure: the records of nodes: their addresses, names and hosts, and their switch to encryption.

pub(crate) mod address;
pub(crate) mod encryption_switch;
pub mod lost_labels;
pub mod namesakes;
pub mod rejoin;
