//! Flow counters of this node, by name.

use std::collections::BTreeMap;

use swarmnet_ebpf::abi::{FLOW_CALLER, FLOW_EGRESS, FlowName, TOTAL_EVICTED, TOTAL_UNCOUNTED};
use swarmnet_ebpf::conntrack::now_s;
use swarmnet_ebpf::map::{DnsNames, FlowNames, FlowStats, FlowTotals, MapId};
use swarmnet_model::diagnostics::flows::{Flow, FlowId, NodeFlows, Verdict};
use swarmnet_model::labels::policy::protocol_name;
use swarmnet_model::view::{backends, services};

use super::DebugError;
use super::evidence::Evidence;
use crate::dataplane::identity::{Names, hash};

/// Returns the flows since the node joined or was last booted.
///
/// # Errors
/// `Maps` if a map cannot be read.
pub(super) fn of(evidence: &Evidence) -> Result<NodeFlows, DebugError> {
    let (own, now) = (evidence.maps.entries::<FlowNames>()?, now_s());
    let present = backends(&evidence.view)
        .map(|it| Names::of_backend(it).name)
        .chain(services(&evidence.view).map(|it| it.name.clone()));
    let mut names: BTreeMap<u64, String> =
        own.iter().map(|(hash, name)| (*hash, name.name())).collect();
    let own_names = names.iter().map(|(hash, name)| (unnamed(*hash), name.clone())).collect();
    names.extend(present.map(|name| (hash(&name), name)));
    let name = |hash: u64| names.get(&hash).cloned().unwrap_or_else(|| unnamed(hash));
    let (dns_names, mut flows) = (evidence.maps.entries::<DnsNames>()?, Vec::new());
    for (key, stat) in
        evidence.maps.entries::<FlowStats>()?.iter().filter(|(key, _)| key.side != FLOW_CALLER)
    {
        for (verdict, count) in
            Verdict::ALL.into_iter().zip(stat.of).filter(|(_, count)| count.seen != 0)
        {
            let callee = if key.side == FLOW_EGRESS {
                key.addr.addr().to_canonical().to_string()
            } else {
                name(key.callee)
            };
            let id = FlowId {
                caller: name(key.caller),
                callee,
                name: dns_names
                    .get(&key.callee)
                    .filter(|_| key.side == FLOW_EGRESS)
                    .map(FlowName::name),
                port: key.port.port(),
                protocol: protocol_name(key.proto),
                verdict,
            };
            flows.push(Flow {
                id,
                connections: count.connections,
                refused: count.refused.into(),
                bytes: count.bytes,
                seconds_ago: now.saturating_sub(count.seen),
            });
        }
    }
    // An upgrade pins the same counters anew.
    let oldest = flows.iter().map(|flow| u64::from(flow.seconds_ago)).max();
    let pinned = evidence.pins.map(MapId::FlowStats).metadata().and_then(|it| it.modified());
    let age = pinned.ok().and_then(|at| at.elapsed().ok()).map(|it| it.as_secs());
    Ok(NodeFlows {
        counted_seconds: age.max(oldest),
        flows,
        lost: total(evidence, TOTAL_UNCOUNTED)? + total(evidence, TOTAL_EVICTED)?,
        own_names,
    })
}

pub(super) fn total(evidence: &Evidence, index: u32) -> Result<u64, DebugError> {
    Ok(evidence.maps.get::<FlowTotals>(&index)?.unwrap_or_default())
}

fn unnamed(hash: u64) -> String {
    format!("#{hash:016x}")
}
