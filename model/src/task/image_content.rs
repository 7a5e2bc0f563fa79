//! Pure: the content behind the image names in a spec. `model/src/rules/service_images.rs` has the rules.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::clock::Timestamp;
use crate::id::NodeId;

/// Content ids by architecture. A content id is a digest of an image's layers and settings. Unlike the engine's id,
/// it is the same in both image stores.
pub type ContentIds = BTreeMap<String, String>;

/// What `swarmnet image push` has put behind a tag.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PushedTag {
    pub contents: ContentIds,
    pub pushed_at: Timestamp,
}

/// Content that a task must run, or that a version of a service has run. If empty, names are resolved as in Docker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ImageContent {
    /// Pushed images, by their names in the spec. Only managers choose these.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub pushed: BTreeMap<String, ContentIds>,
    /// What nodes have found behind the container's tag, the most credible report first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub reported: Vec<ReportedImage>,
    /// True after a rollback, when this content applies even if the tags have moved.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_restored: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportedImage {
    pub architecture: String,
    /// See `TaskStatus::image_digest`.
    pub digest: String,
    pub nodes: BTreeSet<NodeId>,
}

/// Content of the two versions of a service, stored beside their specs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceImages {
    pub current: ImageContent,
    pub previous: ImageContent,
    /// Logical time of the last task from before a forced update that followed a rollback. The rollback also takes back
    /// the count of forced updates, so the new spec can equal that of tasks with the abandoned image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outdated_until: Option<Timestamp>,
}

impl ServiceImages {
    /// Returns the content after a rollback. A version without a record follows its tags.
    #[must_use]
    pub(crate) fn rolled_back(self) -> Self {
        let current = ImageContent { is_restored: true, ..self.previous };
        Self { current, previous: self.current, outdated_until: None }
    }
}

impl ImageContent {
    pub fn is_empty(&self) -> bool {
        self.pushed.is_empty() && self.reported.is_empty()
    }

    /// Returns the report that a node follows: its own, or else one for its architecture. Any other comes last,
    /// because a registry's digest can cover several architectures.
    pub fn report_for(&self, node: &NodeId, architecture: &str) -> Option<&ReportedImage> {
        self.reported
            .iter()
            .min_by_key(|image| (!image.nodes.contains(node), image.architecture != architecture))
    }
}
