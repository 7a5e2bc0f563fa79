//! Pure: events of the cluster's objects, for `docker events`.

use std::collections::BTreeMap;

use crate::clock::Timestamp;

/// Kind of the object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EventKind {
    Node,
    Service,
    Network,
    Secret,
    Config,
}

impl EventKind {
    /// Returns the word the API uses.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Node => "node",
            Self::Service => "service",
            Self::Network => "network",
            Self::Secret => "secret",
            Self::Config => "config",
        }
    }
}

/// Change of the object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EventAction {
    Create,
    Update,
    Remove,
}

impl EventAction {
    /// Returns the word the API uses.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Update => "update",
            Self::Remove => "remove",
        }
    }
}

/// Event of scope `swarm`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    pub kind: EventKind,
    pub action: EventAction,
    pub id: String,
    /// Attributes of the object: always `name`; for an update also the changes, as `<what>.old` and
    /// `<what>.new`.
    pub attributes: BTreeMap<String, String>,
    pub time: Timestamp,
}
