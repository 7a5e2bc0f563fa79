//! Pure: nodes of a swarm.

use serde::Deserialize;
use serde_json::json;

use super::common::{Labels, Version, nullable};
use crate::document::Document;

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Node {
    #[serde(rename = "ID")]
    pub id: String,
    #[serde(default)]
    pub version: Version,
    #[serde(default)]
    pub created_at: String,
    #[serde(default)]
    pub updated_at: String,
    pub spec: Document<NodeSpec>,
    #[serde(default)]
    pub description: NodeDescription,
    pub status: NodeStatus,
    #[serde(default, deserialize_with = "nullable")]
    pub manager_status: ManagerStatus,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct NodeSpec {
    pub name: String,
    pub role: String,
    pub availability: String,
    #[serde(deserialize_with = "nullable")]
    pub labels: Labels,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct NodeDescription {
    pub hostname: Option<String>,
    pub platform: Platform,
    pub resources: Resources,
    pub engine: EngineDescription,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Platform {
    #[serde(rename = "OS")]
    pub os: String,
    pub architecture: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Resources {
    #[serde(rename = "NanoCPUs")]
    pub nano_cpus: i64,
    pub memory_bytes: i64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct EngineDescription {
    pub engine_version: String,
    #[serde(deserialize_with = "nullable")]
    pub labels: Labels,
    #[serde(deserialize_with = "nullable")]
    pub plugins: Vec<PluginDescription>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct PluginDescription {
    #[serde(rename = "Type")]
    pub kind: String,
    pub name: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct NodeStatus {
    pub state: String,
    pub message: String,
    pub addr: String,
}

/// State of a manager in Raft; empty for a worker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct ManagerStatus {
    pub leader: bool,
    pub reachability: String,
    pub addr: String,
}

impl Node {
    /// Returns the host name, or the id of a node that has never reported one.
    pub fn hostname(&self) -> &str {
        self.description.hostname.as_deref().unwrap_or(&self.id)
    }

    pub fn is_ready(&self) -> bool {
        self.status.state == "ready"
    }

    pub fn is_manager(&self) -> bool {
        self.spec.role == "manager"
    }
}

impl Document<NodeSpec> {
    pub fn set_role(&mut self, role: &str) {
        self.set(&["Role"], json!(role));
    }

    pub fn set_availability(&mut self, availability: &str) {
        self.set(&["Availability"], json!(availability));
    }

    pub fn set_labels(&mut self, labels: &Labels) {
        self.set(&["Labels"], json!(labels));
    }
}
