//! Pure: the holder of a floating address, and its last move.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::clock::Timestamp;

/// Floating address as a node sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FloatingAddress {
    pub address: IpAddr,
    /// Host name of the holder; `None` while this node hears none.
    pub holder: Option<String>,
    pub is_held_here: bool,
    /// Time of the last move, by the clock of the node that took the address.
    pub moved_at: Option<Timestamp>,
    /// Cause of the last move, such as `node01 failed`; empty without a move.
    pub cause: String,
    /// Host names of the standbys that could take the address over now.
    #[serde(default)]
    pub standbys: Vec<String>,
}
