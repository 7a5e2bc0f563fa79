//! Pure: checks whether a node, or the swarm, can use a feature.

use crate::cluster::tables::Tables;
use crate::compat::level_of_version;
use crate::error::{CallError, Code};
use crate::feature::{Feature, FeatureRow, Level, Scope, TooOld};
use crate::name::short_list;
use crate::network::encryption::NodeEncryption;
use crate::node::{Node, NodeState};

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
        self.description.as_ref().is_none_or(|description| {
            let of_version = || level_of_version(&description.swarmnet_version);
            description.level.unwrap_or_else(of_version) >= feature.row().level
        })
    }

    /// Returns the reason why the node cannot encrypt; `None` if it can, or has yet to report.
    pub fn encryption_blocker(&self) -> Option<&str> {
        match &self.description.as_ref()?.encryption {
            Some(NodeEncryption::Unable { reason }) => Some(reason),
            None if !self.supports(Feature::EncryptedNetworks) => Some("its swarmnet is too old"),
            Some(NodeEncryption::Ready(_)) | None => None,
        }
    }
}

impl Tables {
    /// True if every manager has the feature, and so accepts its log entries.
    pub fn managers_support(&self, feature: Feature) -> bool {
        self.nodes.values().all(|node| node.manager.is_none() || node.supports(feature))
    }

    /// Checks the features that labels need. An older manager that comes to lead would ignore a label, close
    /// the ports for an unknown rule, and open them for a rule with IPv6 prefixes.
    ///
    /// # Errors
    /// As [`Self::require`], with the label.
    pub fn require_for_labels(&self, features: &[(String, Feature)]) -> Result<(), CallError> {
        features.iter().try_for_each(|(label, feature)| {
            let named = |it: CallError| CallError {
                message: format!("label {label}: {}", it.message),
                ..it
            };
            self.require(*feature).map_err(named)
        })
    }

    /// Checks that all nodes in the scope of a feature have the feature.
    ///
    /// # Errors
    /// `FailedPrecondition`, with the nodes to upgrade and the version that they need.
    pub fn require(&self, feature: Feature) -> Result<(), CallError> {
        let FeatureRow { title, scope, .. } = feature.row();
        let with_workers = scope == Scope::AllNodes;
        let counts = |node: &Node| {
            node.manager.is_some() || with_workers && node.status.state != NodeState::Down
        };
        let outdated = self.nodes.values().filter(|node| counts(node) && !node.supports(feature));
        let outdated_hosts: Vec<_> = outdated.map(|node| node.hostname()).collect();
        if outdated_hosts.is_empty() {
            return Ok(());
        }
        let role = if with_workers { "node" } else { "manager" };
        let hosts = short_list(outdated_hosts);
        let version = feature.needed_version();
        let message = format!("{title} need {version} on every {role}: upgrade {hosts}");
        Err(CallError::manager(Code::FailedPrecondition, message))
    }
}
