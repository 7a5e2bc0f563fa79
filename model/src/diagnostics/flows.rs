//! Pure: counted connections by caller, callee, port and verdict.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::open_connections::OpenConnections;
use crate::limits::FLOWS_MAX;

/// Callee of DNS queries: the address in a task's `resolv.conf`.
pub const RESOLVER: &str = "169.254.77.53";
/// Caller of the sum of a published port's clients that are not listed by address.
pub const OTHER_CLIENTS: &str = "clients/other";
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
    /// Service, `container/NAME`, or `#` and the hash of a name that is not known any more. For a published port,
    /// the address of a client, or [`OTHER_CLIENTS`].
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

    /// True for a call of an address outside the swarm.
    pub fn is_egress(&self) -> bool {
        self.callee.parse::<IpAddr>().is_ok()
    }

    /// True for calls of a published port.
    pub fn is_of_clients(&self) -> bool {
        self.caller == OTHER_CLIENTS || self.caller.parse::<IpAddr>().is_ok()
    }

    /// Returns caller, callee and port of a flow that can have open connections.
    pub fn tcp_call(&self) -> Option<(&String, &String, u16)> {
        let call = (&self.caller, &self.callee, self.port);
        (self.protocol == "tcp" && self.verdict != Verdict::Denied).then_some(call)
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

impl Flow {
    /// Adds the counts of another flow.
    pub fn absorb(&mut self, other: &Self) {
        self.connections = self.connections.saturating_add(other.connections);
        self.refused = self.refused.saturating_add(other.refused);
        self.bytes = self.bytes.saturating_add(other.bytes);
        self.seconds_ago = self.seconds_ago.min(other.seconds_ago);
    }
}

/// Marks the flows of the `open` calls as seen now, however idle their connections are. Of a call with several
/// verdicts, only the last one is in force.
pub fn mark_open(flows: &mut [Flow], open: &BTreeSet<(String, String, u16)>) {
    let call_of = |id: &FlowId| {
        let (caller, callee, port) = id.tcp_call()?;
        let call = open.get(&(caller.clone(), callee.clone(), port))?;
        Some((call, id.name.clone()))
    };
    let mut last = BTreeMap::new();
    for flow in flows.iter() {
        if let Some(call) = call_of(&flow.id) {
            let seconds_ago = last.entry(call).or_insert(u32::MAX);
            *seconds_ago = flow.seconds_ago.min(*seconds_ago);
        }
    }
    for flow in flows {
        if call_of(&flow.id).is_some_and(|call| last.get(&call) == Some(&flow.seconds_ago)) {
            flow.seconds_ago = 0;
        }
    }
}

/// Flows that a node has counted: calls of its endpoints, and their egress.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeFlows {
    pub flows: Vec<Flow>,
    /// Calls of published ports. They are apart from the other flows, because no policy applies to them.
    #[serde(default)]
    pub clients: Vec<Flow>,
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
    /// Names of the services and containers that a filter may name, also those without flows.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub names: BTreeSet<String>,
}

impl Flows {
    /// Adds the open connections on overlays, whose flows then count as seen now.
    pub fn add_open(&mut self, open: Vec<OpenConnections>) {
        let calls = open.iter().map(|pair| (pair.caller.clone(), pair.callee.clone(), pair.port));
        mark_open(&mut self.flows, &calls.collect());
        self.open = open;
    }

    /// Keeps the flows that were seen within this time.
    pub fn keep_recent(&mut self, seconds: u64) {
        self.flows.retain(|flow| u64::from(flow.seconds_ago) <= seconds);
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
    clients: Vec<Flow>,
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
        self.clients.extend(node.clients.into_iter().take(FLOWS_MAX - self.clients.len()));
    }

    /// Adds the clients of published ports, which are left out otherwise. As they come last, they displace no flow.
    pub fn include_clients(&mut self) {
        for flow in std::mem::take(&mut self.clients) {
            self.add_flow(flow);
        }
    }

    fn add_flow(&mut self, flow: Flow) {
        if let Some(sum) = self.flows.get_mut(&flow.id) {
            sum.absorb(&flow);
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
            names: self.names.into_values().collect(),
        }
    }
}

/// True if a node's text can stand in a terminal and in a stack file.
fn is_word(text: &str) -> bool {
    text.len() <= TEXT_BYTES_MAX
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "_.-/:#".contains(c))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flow(caller: &str, protocol: &str, verdict: Verdict, seconds_ago: u32) -> Flow {
        let id = FlowId {
            caller: caller.into(),
            callee: "db".into(),
            name: None,
            port: 53,
            protocol: protocol.into(),
            verdict,
        };
        Flow { id, connections: 1, refused: 0, bytes: 0, seconds_ago }
    }

    #[test]
    fn an_open_connection_renews_only_the_last_verdict_of_its_call() {
        let mut flows = [
            flow("app", "tcp", Verdict::Allowed, 100),
            flow("app", "tcp", Verdict::Audited, 200),
            flow("app", "tcp", Verdict::Denied, 50),
            flow("app", "udp", Verdict::Allowed, 100),
            flow("other", "tcp", Verdict::Allowed, 100),
        ];
        mark_open(&mut flows, &[("app".to_owned(), "db".to_owned(), 53)].into());
        assert_eq!(flows.map(|flow| flow.seconds_ago), [0, 200, 50, 100, 100]);
    }

    #[test]
    fn clients_are_in_a_sum_only_on_request() {
        let sum = || {
            let clients = vec![flow("192.0.2.1", "tcp", Verdict::Allowed, 0)];
            let mut sum = FlowSum::default();
            sum.add("n1".into(), NodeFlows { clients, ..NodeFlows::default() });
            sum
        };
        assert!(sum().finish(Vec::new()).flows.is_empty());
        let mut with_clients = sum();
        with_clients.include_clients();
        assert_eq!(with_clients.finish(Vec::new()).flows.len(), 1);
    }
}
