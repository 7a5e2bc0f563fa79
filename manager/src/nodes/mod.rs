//! Pure: nodes that have the address, the name or the host of another node.

pub(crate) mod address;
pub(crate) mod lost_labels;
pub(crate) mod namesakes;
pub mod rejoin;
