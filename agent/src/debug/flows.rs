//! Flow counters of this node, by name.

use std::collections::BTreeSet;

use swarmnet_ebpf::abi::{TOTAL_EVICTED, TOTAL_UNCOUNTED};
use swarmnet_ebpf::map::{FlowTotals, MapId};
use swarmnet_model::diagnostics::flows::{NodeFlows, mark_open};

use super::DebugError;
use super::evidence::Evidence;
use crate::dataplane::diagnostics::flows;
use crate::dataplane::policy::identity::Names;
use crate::netlink::sock_diag::{SockDiag, in_sandbox};

/// Returns the flows since the node joined or was last booted.
///
/// # Errors
/// `Maps` if a map cannot be read.
pub(super) fn of(evidence: &Evidence) -> Result<NodeFlows, DebugError> {
    let counted = flows::read(&evidence.maps, &evidence.view)?;
    // An upgrade pins the same counters anew.
    let oldest = counted.flows.iter().map(|flow| u64::from(flow.seconds_ago)).max();
    let pinned = evidence.pins.map(MapId::FlowStats).metadata().and_then(|it| it.modified());
    let age = pinned.ok().and_then(|at| at.elapsed().ok()).map(|it| it.as_secs());
    Ok(NodeFlows {
        counted_seconds: age.max(oldest),
        lost: total(evidence, TOTAL_UNCOUNTED)? + total(evidence, TOTAL_EVICTED)?,
        ..counted
    })
}

/// Returns the same flows, in which egress and clients with an open TCP connection count as seen now.
pub(super) fn with_open_connections(evidence: &Evidence) -> Result<NodeFlows, DebugError> {
    let mut counted = of(evidence)?;
    let egress = counted.flows.iter().filter(|flow| flow.id.is_egress());
    let mut names: BTreeSet<_> = egress.map(|flow| &flow.id.caller).collect();
    names.extend(counted.clients.iter().map(|flow| &flow.id.callee));
    let mut open = BTreeSet::new();
    for (_, endpoint) in evidence.journal.joined().filter(|(_, endpoint)| endpoint.is_gateway()) {
        let own = Names::of_own(&evidence.view, &endpoint.task).map(|own| own.name);
        let Some(own) = own.filter(|own| names.contains(own)) else { continue };
        for connection in in_sandbox(endpoint.sandbox.as_deref(), SockDiag::tcp_connections)
            .map_err(DebugError::Run)?
        {
            // Either end may be the caller; the wrong direction matches no flow.
            let peer = connection.peer.ip().to_canonical().to_string();
            open.insert((own.clone(), peer.clone(), connection.peer.port()));
            open.insert((peer, own.clone(), connection.local.port()));
        }
    }
    mark_open(&mut counted.flows, &open);
    mark_open(&mut counted.clients, &open);
    Ok(counted)
}

pub(super) fn total(evidence: &Evidence, index: u32) -> Result<u64, DebugError> {
    Ok(evidence.maps.get::<FlowTotals>(&index)?.unwrap_or_default())
}
