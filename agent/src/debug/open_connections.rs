//! Open TCP connections of this node's containers over overlay networks, from the kernel's list of sockets.

use std::collections::{BTreeMap, BTreeSet};

use swarmnet_model::diagnostics::open_connections::{OpenConnections, OpenSum};
use swarmnet_model::view::owners::Owners;

use super::DebugError;
use super::evidence::Evidence;
use crate::netlink::diag_message::{TcpConnection, TcpInfo};
use crate::netlink::sock_diag::in_sandbox;

pub(super) fn of(evidence: &Evidence) -> Result<Vec<OpenConnections>, DebugError> {
    let (mut owners, mut sum) = (Owners::default(), OpenSum::default());
    owners.update(&evidence.view);
    let on_overlays = evidence.journal.joined().filter(|(_, it)| !it.is_gateway());
    for (sandbox, task) in
        BTreeMap::from_iter(on_overlays.map(|(_, it)| (it.sandbox.as_deref(), &it.task)))
    {
        let Some(own) = evidence.backend(task) else { continue };
        let sockets = in_sandbox(sandbox, |diag| {
            Ok((BTreeSet::from_iter(diag.tcp_ports()?), diag.tcp_infos()?))
        });
        let (listening, connections) = sockets.map_err(DebugError::Run)?;
        for TcpInfo { ends: TcpConnection { local, peer }, rtt_us, segments, retransmissions } in
            connections
        {
            let Some(other) =
                owners.get(&own.attachments, peer.ip()).and_then(|it| it.service.clone())
            else {
                continue;
            };
            let (caller, callee, port, connections) = match listening.contains(&local.port()) {
                true => (other, own.flow_name(), local.port(), 0),
                false => (own.flow_name(), other, peer.port(), 1),
            };
            let (segments, retransmissions) = (segments.into(), retransmissions.into());
            sum.add(OpenConnections {
                caller,
                callee,
                port,
                connections,
                rtt_us,
                segments,
                retransmissions,
            });
        }
    }
    Ok(sum.finish())
}
