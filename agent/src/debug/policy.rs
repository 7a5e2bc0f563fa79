//! Names the rule of network policy that decides about a traced TCP connection. The verdict is that of the programs.

use std::net::Ipv4Addr;

use swarmnet_ebpf::abi::VNI_HOST;
use swarmnet_ebpf::map::{DnsNames, ResolvedMap};
use swarmnet_model::labels::{ALLOW, EGRESS, ISOLATE, TRUSTED};
use swarmnet_model::policy::rules::Party;
use swarmnet_model::view::backends;
use swarmnet_model::{Attachment, Protocol};

use super::evidence::Evidence;
use super::parties::Parties;
use crate::dataplane::policy::desired::Policies;
use crate::dataplane::policy::identity::{Names, hash};
use crate::dataplane::policy::lookups::is_of_node;
use crate::dataplane::policy::resolved;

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
    let resolved = evidence
        .maps
        .get::<ResolvedMap>(&resolved::key(hash(&names.name), to.into()))
        .ok()
        .flatten();
    let name = resolved.and_then(|it| Some(evidence.maps.get::<DnsNames>(&it.name).ok()??.name()));
    let party = match vni {
        VNI_HOST => Party::Destination {
            address: to.into(),
            name: name.as_deref(),
            is_of_node: is_of_node(&evidence.maps, to.into()).ok()?,
        },
        _ => Party::Caller(&peer.name, peer.stack.as_deref()),
    };
    let place = |label| match [ISOLATE.name, TRUSTED.name].contains(&label) {
        true => format!("{label} of network {}", evidence.network_name(vni)),
        false => format!("{label} of {}", names.name),
    };
    let wanted = format!("{}:{port}/tcp", party.domains().first().unwrap_or(&peer.name));
    let text = match policy.rule_for(party, Protocol::Tcp, port).filter(|_| !is_denied) {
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
    Some((text, format!("to allow the call, add {wanted} to {}", place(label.name))))
}

fn caller(evidence: &Evidence, call: &Call) -> Option<Names> {
    let network = &evidence.network_of(call.vni)?.id;
    let is_it = |it: &Attachment| it.network_id == *network && it.address.ip() == call.from;
    backends(&evidence.view)
        .find(|backend| backend.attachments.iter().any(is_it))
        .map(Names::of_backend)
}
