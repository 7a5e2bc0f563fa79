//! Pure: the levels of programs, and the features that the previous release lacks.
//!
//! A new feature gets the next level, also within a release. Each node reports the level of its program. After a
//! release, [`Level::MINIMUM`] becomes its level, and its features leave the table together with their checks.

use serde::Deserialize;

/// Position in the order of features: a program has all features up to its level.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub struct Level(pub u32);

impl Level {
    /// Level of the oldest program that a swarm accepts: that of the previous release.
    pub const MINIMUM: Self = Self(38);

    /// Checks that a node with this level can be in the swarm. An older program would ignore settings, such as a
    /// network policy.
    ///
    /// # Errors
    /// The level is below [`Self::MINIMUM`].
    pub fn check(self) -> Result<(), TooOld> {
        if self >= Self::MINIMUM { Ok(()) } else { Err(TooOld) }
    }

    /// Returns the level of this program.
    pub fn current() -> Self {
        Feature::ALL.iter().map(|feature| feature.row().level).fold(Self::MINIMUM, Self::max)
    }
}

/// Refusal of a node. The node can skip releases, because each release reads all stored data. The reboot removes
/// what the old program has left in the kernel.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "swarmnet on this node is too old for the swarm: install the managers' release on it, and reboot it"
)]
pub struct TooOld;

/// Feature that the previous release lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature {
    /// The Raft entry that converts stored records to their present form.
    RecordMigration,
    /// The next task of a slot gets its anonymous volumes. Each node does this by itself.
    KeptAnonymousVolumes,
    /// The nodes probe a lost node, and the leader stores the result without a new time for the node.
    LostNodeProbes,
    /// The values `*` of a policy and `none` of a deny list. For an older leader they are invalid, and allow nothing.
    LiftedRestrictions,
    /// The leader records the database ports of `docker stack deploy`, and restricts them in the views.
    PrivatePorts,
    /// All traffic between two nodes is encrypted if one of them has a public address.
    EncryptedNodes,
    /// The call that stops a single task.
    TaskStops,
}

/// Row of the table of features.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FeatureRow {
    /// Name for users, in the plural.
    pub(crate) title: &'static str,
    pub(crate) level: Level,
    /// First release with the feature.
    pub(crate) release: &'static str,
}

impl Feature {
    const ALL: &[Self] = &[
        Self::RecordMigration,
        Self::KeptAnonymousVolumes,
        Self::LostNodeProbes,
        Self::LiftedRestrictions,
        Self::PrivatePorts,
        Self::EncryptedNodes,
        Self::TaskStops,
    ];

    pub(crate) fn row(self) -> FeatureRow {
        match self {
            Self::RecordMigration => {
                FeatureRow { title: "migrated records", level: Level(39), release: "0.6" }
            }
            Self::KeptAnonymousVolumes => {
                FeatureRow { title: "kept anonymous volumes", level: Level(40), release: "0.6" }
            }
            Self::LostNodeProbes => {
                FeatureRow { title: "probes of lost nodes", level: Level(41), release: "0.6" }
            }
            Self::LiftedRestrictions => FeatureRow {
                title: "lifted policies and deny lists",
                level: Level(42),
                release: "0.6",
            },
            Self::PrivatePorts => {
                FeatureRow { title: "private database ports", level: Level(43), release: "0.6" }
            }
            Self::EncryptedNodes => FeatureRow {
                title: "encrypted paths between nodes",
                level: Level(44),
                release: "0.6",
            },
            Self::TaskStops => {
                FeatureRow { title: "stops of single tasks", level: Level(45), release: "0.6" }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_feature_raises_the_level() {
        let levels = Feature::ALL.iter().map(|feature| feature.row().level.0);
        assert!(levels.eq(Level::MINIMUM.0 + 1..=Level::current().0));
    }
}
