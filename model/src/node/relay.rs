//! Pure: a manager's request for a connection to the API of a node.

use serde::{Deserialize, Serialize};

use crate::id::NodeId;

/// Command to a node to connect the node's API socket with a manager.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RelayCommand {
    /// Random id that nobody can guess: a node that knows the id has received this order.
    pub id: String,
    /// Manager that waits for the connection.
    pub manager: NodeId,
    #[serde(default)]
    pub share: RelayShare,
}

/// Part of a node's relay that a connection counts against, so that a connection pool blocks no `docker exec`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RelayShare {
    #[default]
    Commands,
    /// Port forwarding and captures.
    TaskStreams,
}
