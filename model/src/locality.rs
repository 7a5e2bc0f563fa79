//! Pure: locality: the tasks that a node prefers for the VIP and the published ports of a service.

use serde::{Deserialize, Serialize};

/// Tasks that count as near.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Locality {
    /// Tasks on the same node.
    Local,
    /// Tasks on nodes with the same value of this node label.
    Zone(String),
}

impl Locality {
    /// Reads `local` or `node.labels.NAME`.
    pub fn parse(text: &str) -> Option<Self> {
        if text == "local" {
            return Some(Self::Local);
        }
        let name = text.strip_prefix("node.labels.").filter(|name| !name.is_empty())?;
        let is_name = |c: char| c.is_ascii_alphanumeric() || "-_./".contains(c);
        name.chars().all(is_name).then(|| Self::Zone(name.to_owned()))
    }

    /// Returns the name of the node label.
    pub fn node_label(&self) -> Option<&str> {
        match self {
            Self::Local => None,
            Self::Zone(name) => Some(name),
        }
    }
}
