//! Pure: nodes that have the address or the host of another node.

pub(crate) mod address;
pub mod rejoin;
