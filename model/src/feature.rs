//! Pure: the table of features that not every version of swarmnet has.
//!
//! A new feature gets the next level, also within a release. Each node reports the level of its program.

/// Position in the order of features: a program has all features up to its level.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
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
        Feature::ALL.iter().map(|feature| feature.row().level).max().unwrap_or_default()
    }
}

/// Refusal of a node. The node can skip releases, because each release reads all stored data. The reboot removes
/// what the old program has left in the kernel.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "swarmnet on this node is too old for the swarm: install the managers' release on it, and reboot it"
)]
pub struct TooOld;

impl Feature {
    /// Returns the advice for a node that lacks the feature.
    pub fn upgrade_advice(self, node: &str) -> String {
        format!("upgrade {node} to {}", self.needed_version())
    }

    /// Returns the versions that have the feature, as messages name them.
    pub fn needed_version(self) -> String {
        format!("swarmnet {} or later", self.row().release)
    }
}

/// Nodes that must have a feature before its use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    Managers,
    /// The managers, and all workers that are not down.
    AllNodes,
    /// The managers; the scheduler chooses a node with the feature.
    TaskNode,
    /// Two nodes that use the feature with each other, and the leader that tells them. Nothing is rejected.
    NodePair,
}

/// Row of the table of features.
#[derive(Clone, Copy, Debug)]
pub struct FeatureRow {
    /// Name for users, in the plural.
    pub title: &'static str,
    pub level: Level,
    /// First release with the feature.
    pub release: &'static str,
    pub scope: Scope,
    /// True if a manager of an earlier release cannot read its Raft log after a use of the feature.
    pub blocks_downgrade: bool,
}

macro_rules! features {
    ($($name:ident: $level:literal, $release:ident, $scope:ident, $blocks:literal, $title:literal;)+) => {
        /// Feature that older nodes lack.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Feature { $($name),+ }

        impl Feature {
            const ALL: &[Self] = &[$(Self::$name),+];

            pub fn row(self) -> FeatureRow {
                match self {
                    $(Self::$name => FeatureRow {
                        title: $title,
                        level: Level($level),
                        release: $release,
                        scope: Scope::$scope,
                        blocks_downgrade: $blocks,
                    }),+
                }
            }
        }
    };
}

const V0_2: &str = "0.2";
// Three releases are called 0.3.0. Their packages differ by the time of their source.
const V0_3: &str = "0.3";
const V0_3_MIDDLE: &str = "0.3.0+git20261231194951";
const V0_3_LAST: &str = "0.3.0+git20270102072819";
const V0_4: &str = "0.4";
const V0_5: &str = "0.5";

features! {
    // level, release, scope, blocks a downgrade, title
    DataPathAddr:      1, V0_2, Managers, true,  "data path addresses";
    EncryptedNetworks: 2, V0_2, AllNodes, true,  "encrypted networks";
    Ipv6AccessRules:   3, V0_2, Managers, false, "IPv6 prefixes in swarmnet.publish labels";
    Ipv6Networks:      4, V0_2, AllNodes, true,  "networks with IPv6";
    ServiceLabels:     5, V0_2, Managers, false, "labels for start order, schedules, rebalancing and sticky sessions";
    ContainerOptions:  6, V0_2, TaskNode, false, "labels for devices, privileges, shared memory and fixed addresses";
    MixedNetworks:     7, V0_2, TaskNode, false, "tasks on macvlan and overlay networks together";
    SchedulePrefixes:  8, V0_3, Managers, false, "schedules with @every or CRON_TZ";
    DeviceRequests:    9, V0_3, TaskNode, false, "CDI devices and GPU capabilities";
    NetworkPolicy:    10, V0_3, TaskNode, true,  "network policies";
    Locality:         11, V0_3, AllNodes, false, "locality preferences";
    Floating:         12, V0_3, AllNodes, false, "floating addresses";
    LongPortRanges:   13, V0_3_MIDDLE, AllNodes, false, "services with more than 2,768 published ports";
    Rendezvous:       14, V0_3_MIDDLE, AllNodes, false, "stable choices of tasks for published ports";
    FailoverDelay:    15, V0_3_MIDDLE, Managers, false, "failover times above two seconds";
    SlotAddresses:    16, V0_3_MIDDLE, Managers, true,  "persistent slot addresses";
    VolumeMoves:      17, V0_3_MIDDLE, AllNodes, false, "the commands of swarmnet volume";
    FloatingPorts:    18, V0_3_MIDDLE, AllNodes, false, "host-mode ports and shared port numbers at floating addresses";
    LabelSpellings:   19, V0_3_MIDDLE, AllNodes, false, "alternative spellings of label values";
    PolicyNames:      20, V0_3_MIDDLE, AllNodes, false, "policies with DNS names, `*`, port lists, long ranges or an egress mode";
    DenyLists:        21, V0_3_MIDDLE, AllNodes, false, "deny lists for published ports";
    TaskStreams:      22, V0_3_MIDDLE, TaskNode, false, "captures and port forwarding";
    TaskApi:          23, V0_3_MIDDLE, TaskNode, false, "read-only API sockets for tasks";
    SwarmDenyList:    24, V0_3_LAST, Managers, false, "deny lists for the whole swarm";
    VolumeMaintenance: 25, V0_3_LAST, AllNodes, false, "export, import and prune of volumes, and checked moves";
    SecurityOptions:  26, V0_3_LAST, TaskNode, false, "labels for security options";
    SecretVariables:  27, V0_3_LAST, TaskNode, false, "secrets in environment variables";
    VolumeRestores:   28, V0_4, AllNodes, false, "imports with --replace or --strip-components";
    ImageRecords:     29, V0_4, AllNodes, false, "records of pushed images and of the images for a rollback";
    PortAddresses:    30, V0_4, AllNodes, false, "addresses for single published ports";
    StartConditions:  31, V0_4, Managers, false, "the conditions `started` and `healthy` in swarmnet.after";
    AcknowledgedFindings: 32, V0_4, Managers, false, "acknowledged findings of swarmnet status";
    ImportChecks:     33, V0_5, AllNodes, false, "checks of imports for incremental archives and standalone readers";
    DirectRouting:    34, V0_5, NodePair, false, "direct paths between nodes";
    BandwidthLimits:  35, V0_5, AllNodes, false, "bandwidth limits";
    EgressSources:    36, V0_5, AllNodes, false, "source addresses for egress";
    ServedVersions:   37, V0_5, Managers, false, "rollbacks that skip a version that has never served";
    PortableContentIds: 38, V0_5, AllNodes, false, "content ids of images that are equal on all engines";
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_feature_raises_the_level() {
        assert!(Feature::ALL.iter().map(|it| it.row().level.0).eq(1..=Level::current().0));
    }

    #[test]
    fn the_reference_has_all_features() {
        let line = |feature: &Feature| {
            let FeatureRow { title, release, scope, blocks_downgrade, .. } = feature.row();
            let nodes = match scope {
                Scope::Managers => "managers",
                Scope::AllNodes => "all nodes",
                Scope::TaskNode => "managers and the task's node",
                Scope::NodePair => "the leader and both nodes; others keep using VXLAN",
            };
            let blocks = if blocks_downgrade { "yes" } else { "no" };
            let release = if release.starts_with(V0_3) { V0_3 } else { release };
            format!("| {title} | {release} on {nodes} | {blocks} |\n")
        };
        let rows: String = Feature::ALL.iter().map(line).collect();
        let page = format!(
            "# Features by release\n\n\
            <!-- Generated by `make reference` from model/src/feature.rs. -->\n\n\
            During [an upgrade](installation.md#upgrade), a feature is rejected until these nodes support it.\n\
            Early packages of 0.3 lack some of its features; the error names the version that you need.\n\n\
            | feature | needs | blocks a downgrade |\n|---|---|---|\n{rows}"
        );
        expect_test::expect_file!["../../docs/reference/features.md"].assert_eq(&page);
    }
}
