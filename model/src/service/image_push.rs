//! Pure: the messages of `swarmnet image`.

use serde::{Deserialize, Serialize};

use super::image_name::kept_name;
use crate::id::NodeId;

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PushRequest {
    pub image: String,
    /// Names of the target nodes; empty for all nodes.
    #[serde(default)]
    pub nodes: Vec<String>,
}

/// Line of the response.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum PushProgress {
    Node { name: String, state: PushState },
    Done,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PushState {
    Sending { bytes: u64 },
    Loaded { bytes: u64 },
    Present,
    Down,
    OtherPlatform { node: String, image: String },
    Failed(String),
}

/// Notice to a node that swarmnet has brought an image, and may remove it when it is unused.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PushedImage {
    pub image: String,
    pub was_absent: bool,
}

/// One content of a pushed tag.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PushedContent {
    pub image: String,
    pub architecture: String,
    pub content: String,
}

impl PushedContent {
    pub fn kept_name(&self) -> String {
        kept_name(&self.image, &self.content)
    }
}

/// Request to a manager to bring a pushed image to a node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FetchRequest {
    pub node: NodeId,
    pub pushed: PushedContent,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReleaseRequest {
    pub image: String,
}

/// Row of `swarmnet image ls`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListedImage {
    #[serde(flatten)]
    pub pushed: PushedContent,
    /// False if the tag has been pushed again or released since.
    pub is_current: bool,
    /// Services that run this content, or whose next task would.
    pub services: Vec<String>,
    /// Services that a rollback would return to it.
    pub rollbacks: Vec<String>,
    /// Nodes that have confirmed that they have it.
    pub nodes: Vec<String>,
    pub unreachable_nodes: Vec<String>,
}
