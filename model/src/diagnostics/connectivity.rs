//! Pure: the connectivity test: commands to nodes, reports of nodes, and the result for the user.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::clock::Timestamp;
use crate::diagnostics::applications::ApplicationFacts;
use crate::diagnostics::health::Finding;
use crate::diagnostics::routing::{PathRouting, RoutingFound};
use crate::id::NodeId;

/// Number of [`PathFound::gaps`] that shows lasting loss. A node stops counting there.
pub const LOSSY_GAPS: u32 = 10;

/// Command to a node to send test frames to all peers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeCommand {
    /// Number of the test; frames and reports with another number are ignored.
    pub test: u64,
    /// Time of the leader's clock.
    #[serde(default)]
    pub now: Option<Timestamp>,
    /// True to leave out the paths between nodes, because the cluster has too many.
    #[serde(default)]
    pub without_ways: bool,
    /// If there are any, the node only reports which of these nodes answer.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost_nodes: Vec<NodeId>,
}

/// Report of a node on a connectivity test.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ProbeReport {
    pub test: u64,
    /// Largest packet of a task that this node must be able to send to every peer.
    pub mtu: u32,
    pub paths: Vec<PathFound>,
    /// The same two for the encrypted tunnel, to the peers that have one.
    pub encrypted_mtu: u32,
    pub encrypted_paths: Vec<PathFound>,
    /// Empty while direct routing is off, and in a health check.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub routing: Vec<RoutingFound>,
    /// Reason why the node could not test at all.
    pub problem: Option<String>,
    /// Faults on the node itself.
    #[serde(rename = "alerts")]
    pub findings: Vec<Finding>,
    pub applications: ApplicationFacts,
    /// Those of [`ProbeCommand::lost_nodes`] that have answered.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub reached: Vec<NodeId>,
}

/// Results of a node on the path to another node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PathFound {
    pub to: NodeId,
    /// Error of the operating system, if the system refused to send.
    pub refused: Option<String>,
    /// Small frames that were sent.
    pub sent: u32,
    pub answered: u32,
    /// Runs of lost frames among them.
    #[serde(default)]
    pub gaps: u32,
    pub round_trip_us: Option<u64>,
    /// True if frames of the other node have arrived.
    pub heard: bool,
    /// Largest packet that arrived in one piece.
    pub largest: u32,
    /// True if a packet of full size came back by the other node's tunnel device, fragmented or
    /// not.
    pub whole: bool,
    /// Share of the frames of a bulk transfer that were lost; `None` without such a transfer.
    #[serde(default)]
    pub bulk_loss_percent: Option<u32>,
}

/// Result of a connectivity test.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Connectivity {
    pub nodes: Vec<NodeTested>,
    pub paths: Vec<PathTested>,
}

impl Connectivity {
    /// True if every node was tested and every path carries full frames.
    pub fn is_good(&self) -> bool {
        self.nodes.iter().all(|node| node.problem.is_none())
            && self.paths.iter().all(|path| path.problem.is_none())
    }
}

/// Node in the result of a test.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeTested {
    pub id: NodeId,
    pub hostname: String,
    pub addr: IpAddr,
    pub problem: Option<Problem>,
}

/// Path from a node to another node in the result of a test.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PathTested {
    /// Host names of both nodes.
    pub from: String,
    pub to: String,
    pub sent: u32,
    pub answered: u32,
    pub round_trip_us: Option<u64>,
    /// Largest packet that tasks on `from` may send.
    pub mtu: u32,
    /// Largest packet that arrived in one piece.
    pub largest: u32,
    pub problem: Option<Problem>,
    /// `None` from a manager of swarmnet 0.5 while direct routing is off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub routing: Option<PathRouting>,
}

/// Fault on a node or path, with the remedy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    /// Place of the fault: `node` or `node → node`.
    pub hop: String,
    pub what: String,
    pub fix: String,
}
