//! Pure: volumes.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::common::{Labels, nullable};

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Volume {
    pub name: String,
    #[serde(default)]
    pub driver: String,
    #[serde(default)]
    pub mountpoint: String,
    #[serde(default, deserialize_with = "nullable")]
    pub labels: Labels,
    #[serde(default, deserialize_with = "nullable")]
    pub options: BTreeMap<String, String>,
    pub usage_data: Option<VolumeUsage>,
}

/// The size is -1 if the engine does not know it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct VolumeUsage {
    pub size: i64,
}

/// Answer to `GET /volumes` and `GET /system/df`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct VolumeList {
    #[serde(deserialize_with = "nullable")]
    pub volumes: Vec<Volume>,
}

impl Volume {
    /// True if the data is in the engine's own directory, and not a mount of something else.
    pub fn is_plain_local(&self) -> bool {
        self.driver == "local" && self.options.is_empty()
    }
}
