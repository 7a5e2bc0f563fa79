//! Pure: the labels of `swarmnet compose deploy` that managers and agents read.

use super::Labels;

/// Prefix of the labels in which a deploy keeps its notes.
pub const PREFIX: &str = "compose.swarmnet.";
/// Label of a service, with the names in `swarmnet.after` that come from `depends_on`.
pub const DEPENDS_ON: &str = "compose.swarmnet.depends-on";
/// Label of every service, with a digest of its container's settings. For a job, the digest covers the whole stack.
pub const DIGEST: &str = "compose.swarmnet.digest";
/// Label of a container, which a deploy increases to start a service that has ended.
pub const START: &str = "compose.swarmnet.start";
/// Label of a container, with a name that resolves to the container itself, as its host name does.
pub const OWN_NAME: &str = "compose.swarmnet.own-name";

/// True if a name in the label `swarmnet.after` comes from `depends_on`.
pub fn depends_on(labels: &Labels, name: &str) -> bool {
    labels.get(DEPENDS_ON).is_some_and(|names| names.split(',').any(|listed| listed == name))
}
