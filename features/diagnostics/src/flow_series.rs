//! Pure: the flows of a node that get series in its metrics.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use swarmnet_model::diagnostics::flows::{Flow, FlowId, NodeFlows, Verdict};

/// Most flows with series of their own. Allowed egress and published ports each have as many again.
pub const SERIES_MAX: usize = 1_000;
/// Most allowed destinations of one caller: a crawler has thousands.
pub const DESTINATIONS_MAX: usize = 20;
/// Caller in the series of a published port.
const ALL_CLIENTS: &str = "clients/all";

/// Returns the flows for the metrics. The clients of a port are one flow, so that no address on the internet can
/// add a series.
pub fn select(node: &NodeFlows) -> Vec<Flow> {
    let is_allowed_egress =
        |flow: &Flow| flow.id.verdict == Verdict::Allowed && flow.id.is_egress();
    let (mut egress, mut others): (Vec<_>, Vec<_>) =
        node.flows.iter().cloned().partition(is_allowed_egress);
    others.sort_by_key(|flow| Reverse(flow.connections));

    // The remaining destinations have no sum, because it would fall with each eviction and look like a restart.
    egress.sort_by_key(|flow| Reverse(flow.bytes));
    let mut destinations = BTreeMap::<String, usize>::new();
    egress.retain(|flow| {
        let count = destinations.entry(flow.id.caller.clone()).or_default();
        *count += 1;
        *count <= DESTINATIONS_MAX
    });

    let mut ports = BTreeMap::<FlowId, Flow>::new();
    for client in &node.clients {
        let id = FlowId { caller: ALL_CLIENTS.to_owned(), ..client.id.clone() };
        ports
            .entry(id.clone())
            .and_modify(|sum| sum.absorb(client))
            .or_insert(Flow { id, ..*client });
    }
    let mut ports = Vec::from_iter(ports.into_values());
    ports.sort_by_key(|flow| Reverse(flow.connections));
    [others, egress, ports].into_iter().flat_map(|kind| kind.into_iter().take(SERIES_MAX)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flow(caller: &str, callee: &str, bytes: u64) -> Flow {
        let id = FlowId {
            caller: caller.into(),
            callee: callee.into(),
            name: None,
            port: 443,
            protocol: "tcp".into(),
            verdict: Verdict::Allowed,
        };
        Flow { id, connections: 1, refused: 0, bytes, seconds_ago: 0 }
    }

    #[test]
    fn neither_a_crawler_nor_clients_add_series_without_bound() {
        let address = |number: u64| format!("192.0.2.{number}");
        let crawled = (1..=200).map(|number| flow("crawler", &address(number), number));
        let node = NodeFlows {
            flows: crawled.chain([flow("sync", &address(1), 1)]).collect(),
            clients: (1..=200).map(|number| flow(&address(number), "web", 2)).collect(),
            ..NodeFlows::default()
        };
        let series = select(&node);
        assert_eq!(series.len(), DESTINATIONS_MAX + 2);
        assert!(series.contains(&flow("crawler", &address(200), 200)));
        assert!(series.contains(&flow("sync", &address(1), 1)));
        assert!(series.contains(&Flow { connections: 200, ..flow(ALL_CLIENTS, "web", 400) }));
    }
}
