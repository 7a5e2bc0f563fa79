//! Names the rule of network policy that decides about a traced TCP connection. The verdict is that of the programs.

use std::net::Ipv4Addr;

use swarmnet_ebpf::abi::VNI_HOST;
use swarmnet_model::labels::policy::{Entry, Peer, is_public};
use swarmnet_model::labels::{ALLOW, EGRESS, ISOLATE, TRUSTED};
use swarmnet_model::view::backends;
use swarmnet_model::{Attachment, Protocol};

use super::evidence::Evidence;
use super::parties::Parties;
use crate::dataplane::identity::Names;
use crate::dataplane::policy::desired::Policies;

/// First packet of a connection that has reached an endpoint of this node, has left by a gateway, or was denied.
pub(super) struct Call {
    pub(super) vni: u32,
    pub(super) from: Ipv4Addr,
    pub(super) to: Ipv4Addr,
    pub(super) port: u16,
    pub(super) is_denied: bool,
}

/// Returns the decision in words, and the remedy for a denial; `None` if no policy applies.
pub(super) fn explain(
    evidence: &Evidence,
    parties: &Parties,
    call: &Call,
) -> Option<(String, String)> {
    let Call { vni, from, to, port, is_denied } = *call;
    let own = if vni == VNI_HOST { from } else { to };
    // A denied call of a VIP has no backend's address.
    let service = parties.get(vni, own).service;
    let is_own = |address| {
        address == own || service.is_some() && parties.get(vni, address).service == service
    };
    let (_, endpoint) =
        evidence.journal.joined().find(|(_, it)| it.vni == vni && is_own(it.address.ip()))?;
    let policies = Policies::new(&evidence.view);
    let names = policies.names(endpoint)?;
    let policy = policies.of(endpoint, &names)?;
    let peer = if vni == VNI_HOST {
        Names { name: to.to_string(), stack: None }
    } else {
        caller(evidence, call)?
    };
    let fits = |entry: &Entry| {
        entry.ports.contains(Protocol::Tcp, port)
            && match &entry.peer {
                Peer::Name(name) => *name == peer.name || Some(name) == peer.stack.as_ref(),
                Peer::Prefix(prefix) => prefix.contains(to.into()),
                Peer::Internet => is_public(to.into()),
            }
    };
    let place = |label| match [ISOLATE.name, TRUSTED.name].contains(&label) {
        true => format!("{label} of network {}", evidence.network_name(vni)),
        false => format!("{label} of {}", names.name),
    };
    let wanted = format!("{}:{port}/tcp", peer.name);
    let text = match policy.rules.iter().find(|(_, entry)| !is_denied && fits(entry)) {
        Some((label, entry)) => format!("allowed by {}: {}", place(label), entry.text),
        None if is_denied => format!("denied by {}: no rule allows {wanted}", place(policy.label)),
        None if policy.is_audit => format!("audit: {} would deny {wanted}", place(policy.label)),
        None => return None,
    };
    let label = if vni == VNI_HOST {
        EGRESS
    } else if service.is_some() {
        ALLOW
    } else {
        TRUSTED
    };
    Some((text, format!("if the call is wanted, add {wanted} to {}", place(label.name))))
}

fn caller(evidence: &Evidence, call: &Call) -> Option<Names> {
    let network = &evidence.network_of(call.vni)?.id;
    let is_it = |it: &Attachment| it.network_id == *network && it.address.ip() == call.from;
    backends(&evidence.view)
        .find(|backend| backend.attachments.iter().any(is_it))
        .map(Names::of_backend)
}
