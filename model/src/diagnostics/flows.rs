//! Pure: counted connections by caller, callee, port and verdict.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::limits::FLOWS_MAX;

/// Longest name in a flow; only a broken node sends longer ones.
const TEXT_BYTES_MAX: usize = 300;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    Allowed,
    /// Passed, but would be denied without the mode `audit`.
    Audited,
    Denied,
}

impl Verdict {
    /// All verdicts, in the order of the kernel's counters.
    pub const ALL: [Self; 3] = [Self::Allowed, Self::Audited, Self::Denied];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Allowed => "allowed",
            Self::Audited => "audited",
            Self::Denied => "denied",
        }
    }
}

/// Subject of a counter.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FlowId {
    /// Service, `container/NAME`, or `#` and the hash of a name that is not known any more.
    pub caller: String,
    /// As the caller, or an address outside.
    pub callee: String,
    /// 0 for a protocol without ports.
    pub port: u16,
    pub protocol: String,
    pub verdict: Verdict,
}

impl FlowId {
    /// Returns port and protocol, as labels have them.
    pub fn port_text(&self) -> String {
        if self.port == 0 {
            self.protocol.clone()
        } else {
            format!("{}/{}", self.port, self.protocol)
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Flow {
    #[serde(flatten)]
    pub id: FlowId,
    pub connections: u64,
    /// Estimated from samples.
    pub bytes: u64,
    /// Time since the last count.
    pub seconds_ago: u32,
}

/// Flows that a node has counted: calls of its endpoints, and their egress.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeFlows {
    pub flows: Vec<Flow>,
    /// Connections that are in no flow, for lack of room.
    pub lost: u64,
    /// Names of the node's present and former endpoints, by the hashes that other nodes show.
    pub own_names: BTreeMap<String, String>,
}

/// Flows of the swarm.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Flows {
    pub flows: Vec<Flow>,
    /// Connections that are in no flow, for lack of room.
    pub lost: u64,
    /// Nodes whose flows are missing.
    pub silent: Vec<String>,
}

/// Sum of the nodes' answers so far.
#[derive(Debug, Default)]
pub struct FlowSum {
    flows: BTreeMap<FlowId, Flow>,
    names: BTreeMap<String, String>,
    lost: u64,
}

impl FlowSum {
    pub fn add(&mut self, node: NodeFlows) {
        let names = node
            .own_names
            .into_iter()
            .filter(|(hash, name)| hash.starts_with('#') && is_word(hash) && is_word(name));
        self.names.extend(names.take(FLOWS_MAX - self.names.len()));
        self.lost = self.lost.saturating_add(node.lost);
        node.flows.into_iter().for_each(|flow| self.add_flow(flow));
    }

    fn add_flow(&mut self, flow: Flow) {
        let FlowId { caller, callee, protocol, .. } = &flow.id;
        if let Some(sum) = self.flows.get_mut(&flow.id) {
            sum.connections = sum.connections.saturating_add(flow.connections);
            sum.bytes = sum.bytes.saturating_add(flow.bytes);
            sum.seconds_ago = sum.seconds_ago.min(flow.seconds_ago);
        } else if self.flows.len() < FLOWS_MAX
            && [caller, callee, protocol].into_iter().all(|it| is_word(it))
        {
            self.flows.insert(flow.id.clone(), flow);
        } else {
            self.lost = self.lost.saturating_add(flow.connections);
        }
    }

    /// Returns the sum, with the names that only the caller's own node remembers.
    pub fn finish(mut self, silent: Vec<String>) -> Flows {
        for mut flow in std::mem::take(&mut self.flows).into_values() {
            if let Some(name) = self.names.get(&flow.id.caller) {
                flow.id.caller.clone_from(name);
            }
            self.add_flow(flow);
        }
        Flows { flows: self.flows.into_values().collect(), lost: self.lost, silent }
    }
}

/// True if a node's text can stand in a terminal and in a stack file.
fn is_word(text: &str) -> bool {
    text.len() <= TEXT_BYTES_MAX
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "_.-/:#".contains(c))
}
