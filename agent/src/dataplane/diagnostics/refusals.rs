//! Reads which connections of this node's tasks and clients were refused recently, for `swarmnet status`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use swarmnet_ebpf::abi::{
    DROP_ENDPOINT_GONE, DROP_VIP_NO_BACKEND, MESH_SELF, Traffic, VNI_HOST, VNI_MESH_FWD,
};
use swarmnet_ebpf::conntrack::now_s;
use swarmnet_ebpf::map::{Maps, TrafficMap};
use swarmnet_model::diagnostics::applications::{RECENT, RECENT_FOR_CLIENTS, Refusal};
use swarmnet_model::view::{network, tasks};
use swarmnet_model::{NodePort, NodeView, Protocol};

use crate::endpoint_journal::EndpointJournal;

/// Returns the refusals of clients first, and then the most frequent ones.
pub(crate) fn recent(maps: &Maps, view: &NodeView, journal: &EndpointJournal) -> Vec<Refusal> {
    let mut owners = BTreeMap::new();
    for (task, gateway) in &journal.gateways {
        owners.insert((VNI_HOST, *gateway), task);
    }
    for task in tasks(view).map(|assigned| &assigned.task).filter(|task| task.is_live()) {
        for attachment in &task.attachments {
            if let Some(overlay) = network(view, &attachment.network_id) {
                owners.insert((overlay.vni.get(), attachment.address.ip()), &task.id);
            }
        }
    }
    let now = now_s();
    let mut refusals = Vec::new();
    // Maps that cannot be read have a finding of their own.
    for (pair, counted) in maps.entries::<TrafficMap>().unwrap_or_default() {
        let is_recent = u64::from(now.saturating_sub(counted.refused_at)) < RECENT.as_secs();
        if counted.refusals == 0 || !is_recent {
            continue;
        }
        let Some(task) = owners.get(&(pair.vni, pair.src.addr())) else { continue };
        let called = if pair.dst.addr() == MESH_SELF {
            None
        } else if pair.vni != VNI_HOST
            && [DROP_ENDPOINT_GONE, DROP_VIP_NO_BACKEND].contains(&counted.reason)
        {
            Some(pair.dst.addr())
        } else {
            continue;
        };
        refusals.push(Refusal { task: (*task).clone(), called, count: counted.refusals });
    }
    refusals.sort_by_key(|refusal| (refusal.called.is_some(), Reverse(refusal.count)));
    refusals
}

/// Returns the private ports that have refused a client. `add_private_refusal` in `count.h` writes these entries.
pub(crate) fn refusing_ports(maps: &Maps) -> BTreeSet<NodePort> {
    let entries = maps.entries::<TrafficMap>().unwrap_or_default().into_iter();
    entries
        .filter(|(key, counted)| key.vni == VNI_MESH_FWD && has_refused_client(counted))
        .filter_map(|(key, _)| {
            let protocol = Protocol::from_number(key.src.addr().to_bits().try_into().ok()?)?;
            Some(NodePort { port: key.dst.addr().to_bits().try_into().ok()?, protocol })
        })
        .collect()
}

/// True while the counters of a private port show a present problem.
pub(super) fn has_refused_client(counted: &Traffic) -> bool {
    u64::from(now_s().saturating_sub(counted.refused_at)) < RECENT_FOR_CLIENTS.as_secs()
}
