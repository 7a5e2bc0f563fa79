//! Pure: the swarm object, secrets and configs. Objects with tokens or keys do not implement `Debug`.

use serde::Deserialize;
use serde_json::json;

use super::common::{Labels, Named, Version, nullable};
use crate::document::Document;

#[derive(Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Swarm {
    #[serde(rename = "ID")]
    pub id: String,
    pub version: Version,
    pub created_at: String,
    pub spec: Document<SwarmSpec>,
    #[serde(rename = "TLSInfo")]
    pub tls_info: TlsInfo,
    pub root_rotation_in_progress: bool,
    pub join_tokens: JoinTokens,
    #[serde(deserialize_with = "nullable")]
    pub default_addr_pool: Vec<String>,
    pub subnet_size: u8,
    pub data_path_port: u16,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct SwarmSpec {
    #[serde(deserialize_with = "nullable")]
    pub labels: Labels,
    pub task_defaults: TaskDefaults,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct TaskDefaults {
    #[serde(deserialize_with = "nullable")]
    pub log_driver: Named,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct TlsInfo {
    pub trust_root: String,
}

#[derive(Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct JoinTokens {
    pub worker: String,
    pub manager: String,
}

#[derive(Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct UnlockKey {
    pub unlock_key: String,
}

/// Secret or config.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct FileObject {
    #[serde(rename = "ID")]
    pub id: String,
    #[serde(default)]
    pub created_at: String,
    pub spec: Document<FileSpec>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct FileSpec {
    pub name: String,
    #[serde(deserialize_with = "nullable")]
    pub templating: Named,
}

impl Document<SwarmSpec> {
    pub fn set_labels(&mut self, labels: &Labels) {
        self.set(&["Labels"], json!(labels));
    }

    /// Sets the default log driver, without options. An empty name removes the default.
    pub fn set_log_driver(&mut self, name: &str) {
        self.set(&["TaskDefaults", "LogDriver"], json!({"Name": name}));
    }
}
