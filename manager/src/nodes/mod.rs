//! Pure: the records of nodes: their addresses, names and hosts, and their switch to encryption.

pub(crate) mod address;
pub(crate) mod encryption_switch;
pub(crate) mod lost_labels;
pub(crate) mod namesakes;
pub mod rejoin;
