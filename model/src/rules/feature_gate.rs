//! Pure: checks the program of a node, and whether the swarm can use a feature.

use crate::cluster::tables::Tables;
use crate::error::{CallError, Code};
use crate::feature::{Feature, FeatureRow, Level, TooOld};
use crate::name::short_list;
use crate::node::Node;

impl Node {
    /// Returns the level of the program that has described the node last; `None` until its first session.
    pub fn level(&self) -> Option<Level> {
        Some(self.description.as_ref()?.level.unwrap_or_default())
    }

    /// Checks the program that has described the node last.
    ///
    /// # Errors
    /// As [`Level::check`].
    pub fn check_level(&self) -> Result<(), TooOld> {
        self.level().map_or(Ok(()), Level::check)
    }

    /// False if the node has reported a program without the feature.
    pub fn supports(&self, feature: Feature) -> bool {
        self.level().is_none_or(|level| level >= feature.row().level)
    }
}

impl Tables {
    /// Checks that all managers have a feature, and so accept its log entries.
    ///
    /// # Errors
    /// `FailedPrecondition`, with the managers to upgrade and the release that they need.
    pub fn require(&self, feature: Feature) -> Result<(), CallError> {
        let managers = self.nodes.values().filter(|node| node.manager.is_some());
        let outdated = managers.filter(|node| !node.supports(feature));
        let outdated_hosts: Vec<_> = outdated.map(|node| node.hostname()).collect();
        if outdated_hosts.is_empty() {
            return Ok(());
        }
        let FeatureRow { title, release, .. } = feature.row();
        let hosts = short_list(outdated_hosts);
        let message =
            format!("{title} need swarmnet {release} or later on every manager: upgrade {hosts}");
        Err(CallError::manager(Code::FailedPrecondition, message))
    }
}
