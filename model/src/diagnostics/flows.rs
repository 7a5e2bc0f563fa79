//! Pure: counted connections by caller, callee, port and verdict.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::open_connections::OpenConnections;
use crate::limits::FLOWS_MAX;

/// Callee of DNS queries: the address in a task's `resolv.conf`.
pub const RESOLVER: &str = "169.254.77.53";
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
    /// DNS name by which the caller has looked this address up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// 0 for a protocol without ports.
    pub port: u16,
    pub protocol: String,
    pub verdict: Verdict,
}

impl FlowId {
    /// False for names that only a broken node sends.
    pub fn is_printable(&self) -> bool {
        [&self.caller, &self.callee, &self.protocol]
            .into_iter()
            .chain(&self.name)
            .all(|text| is_word(text))
    }

    /// True for a DNS query that the policy does not allow.
    pub fn is_lookup(&self) -> bool {
        self.callee == RESOLVER
    }

    /// Returns the callee for people: by its DNS name, if it has one.
    pub fn destination(&self) -> &str {
        self.name.as_ref().unwrap_or(&self.callee)
    }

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
    /// Those of the connections that have met a closed TCP port.
    #[serde(default)]
    pub refused: u64,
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
    /// Time for which the node has counted, at least; `None` if it is unknown.
    pub counted_seconds: Option<u64>,
}

/// Flows of the swarm.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Flows {
    pub flows: Vec<Flow>,
    /// Connections that are in no flow, for lack of room.
    pub lost: u64,
    /// Nodes whose flows are missing.
    pub silent: Vec<String>,
    /// [`NodeFlows::counted_seconds`] of the other nodes.
    #[serde(default)]
    pub counted_seconds: BTreeMap<String, Option<u64>>,
    #[serde(default)]
    pub open: Vec<OpenConnections>,
}

impl Flows {
    /// Keeps the flows that were counted within this time, or have an open connection.
    pub fn keep_recent(&mut self, seconds: u64) {
        let open: BTreeSet<_> =
            self.open.iter().map(|open| (&open.caller, &open.callee, open.port)).collect();
        self.flows.retain(|flow| {
            let id = &flow.id;
            let is_open =
                id.verdict != Verdict::Denied && open.contains(&(&id.caller, &id.callee, id.port));
            is_open || u64::from(flow.seconds_ago) <= seconds
        });
    }

    /// Returns the flows with DNS names in place of their addresses, of which a name may have thousands.
    pub fn by_name(&self) -> Vec<Flow> {
        let mut sum = FlowSum::default();
        for mut flow in self.flows.iter().cloned() {
            flow.id.callee = flow.id.name.take().unwrap_or(flow.id.callee);
            sum.add_flow(flow);
        }
        sum.flows.into_values().collect()
    }
}

/// Sum of the nodes' answers so far.
#[derive(Debug, Default)]
pub struct FlowSum {
    flows: BTreeMap<FlowId, Flow>,
    names: BTreeMap<String, String>,
    counted_seconds: BTreeMap<String, Option<u64>>,
    lost: u64,
}

impl FlowSum {
    pub fn add(&mut self, host: String, node: NodeFlows) {
        self.counted_seconds.insert(host, node.counted_seconds);
        let names = node
            .own_names
            .into_iter()
            .filter(|(hash, name)| hash.starts_with('#') && is_word(hash) && is_word(name));
        self.names.extend(names.take(FLOWS_MAX - self.names.len()));
        self.lost = self.lost.saturating_add(node.lost);
        node.flows.into_iter().for_each(|flow| self.add_flow(flow));
    }

    fn add_flow(&mut self, flow: Flow) {
        if let Some(sum) = self.flows.get_mut(&flow.id) {
            sum.connections = sum.connections.saturating_add(flow.connections);
            sum.refused = sum.refused.saturating_add(flow.refused);
            sum.bytes = sum.bytes.saturating_add(flow.bytes);
            sum.seconds_ago = sum.seconds_ago.min(flow.seconds_ago);
        } else if self.flows.len() < FLOWS_MAX && flow.id.is_printable() {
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
        Flows {
            flows: self.flows.into_values().collect(),
            lost: self.lost,
            silent,
            counted_seconds: self.counted_seconds,
            open: Vec::new(),
        }
    }
}

/// True if a node's text can stand in a terminal and in a stack file.
fn is_word(text: &str) -> bool {
    text.len() <= TEXT_BYTES_MAX
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "_.-/:#".contains(c))
}
