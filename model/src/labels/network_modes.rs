//! Pure: the values of the settings for the traffic between nodes.

use serde::{Deserialize, Serialize};

/// Value of the setting `network.direct-routing`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DirectRoutingMode {
    /// Only between private addresses, on interfaces without tunnel offload.
    Auto,
    On,
    Off,
}

/// Value of the setting `network.encryption`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EncryptionMode {
    Auto,
    Always,
    /// Also the mode in a view from the previous release.
    #[default]
    Never,
}
