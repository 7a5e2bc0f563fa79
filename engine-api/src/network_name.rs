//! Pure: engine networks that represent overlays, told from the user's own networks.

/// Driver of the engine networks that represent overlays; hidden from users.
pub(crate) const PLUGIN_DRIVER: &str = "swarmnet";
/// Label of the engine networks that the agent creates; a prune spares networks with this label.
pub(crate) const PLUGIN_LABEL: &str = "swarmnet.network";
/// Value of the label on a network that keeps the name of a Docker Swarm network for old containers.
pub(crate) const PLACEHOLDER: &str = "placeholder";
/// Networks of every engine; no other network may take these names.
pub(crate) const PREDEFINED: [&str; 4] = ["bridge", "host", "none", "default"];
