//! Flow counters of this node, by name.

use std::collections::BTreeSet;
use std::net::IpAddr;

use swarmnet_ebpf::abi::{TOTAL_EVICTED, TOTAL_UNCOUNTED};
use swarmnet_ebpf::map::{FlowTotals, MapId};
use swarmnet_model::diagnostics::flows::{Flow, NodeFlows, Verdict};
use swarmnet_model::view::assigned;

use super::DebugError;
use super::evidence::Evidence;
use crate::dataplane::diagnostics::flows;
use crate::netlink::sock_diag::{SockDiag, in_sandbox};

/// Returns the flows since the node joined or was last booted.
///
/// # Errors
/// `Maps` if a map cannot be read.
pub(super) fn of(evidence: &Evidence) -> Result<NodeFlows, DebugError> {
    let NodeFlows { flows, own_names, .. } = flows::read(&evidence.maps, &evidence.view)?;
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

/// Returns the same flows, in which egress with an open TCP connection counts as seen now.
pub(super) fn with_open_egress(evidence: &Evidence) -> Result<NodeFlows, DebugError> {
    let mut counted = of(evidence)?;
    let is_egress = |flow: &Flow| {
        flow.id.verdict != Verdict::Denied && flow.id.callee.parse::<IpAddr>().is_ok()
    };
    let callers: BTreeSet<_> =
        counted.flows.iter().filter(|flow| is_egress(flow)).map(|flow| &flow.id.caller).collect();
    let mut open = BTreeSet::new();
    for (_, endpoint) in evidence.journal.joined().filter(|(_, endpoint)| endpoint.is_gateway()) {
        let service =
            assigned(&evidence.view, &endpoint.task).map(|assigned| &assigned.task.service_name);
        let Some(service) = service.filter(|service| callers.contains(service)) else { continue };
        for connection in in_sandbox(endpoint.sandbox.as_deref(), SockDiag::tcp_connections)
            .map_err(DebugError::Run)?
        {
            open.insert((
                service.clone(),
                connection.peer.ip().to_canonical().to_string(),
                connection.peer.port(),
            ));
        }
    }
    for flow in &mut counted.flows {
        if is_egress(flow)
            && open.contains(&(flow.id.caller.clone(), flow.id.callee.clone(), flow.id.port))
        {
            flow.seconds_ago = 0;
        }
    }
    Ok(counted)
}

pub(super) fn total(evidence: &Evidence, index: u32) -> Result<u64, DebugError> {
    Ok(evidence.maps.get::<FlowTotals>(&index)?.unwrap_or_default())
}
