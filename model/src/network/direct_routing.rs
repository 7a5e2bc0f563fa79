//! Pure: the setting for direct routing.

use crate::cluster::tables::Tables;

/// Value of the setting `network.direct-routing`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DirectRoutingMode {
    /// Only between private addresses, on interfaces without tunnel offload.
    Auto,
    On,
    Off,
}

impl Tables {
    /// Returns the setting `network.direct-routing`.
    pub fn direct_routing(&self) -> DirectRoutingMode {
        self.swarm_options().direct_routing.unwrap_or(DirectRoutingMode::Auto)
    }
}
