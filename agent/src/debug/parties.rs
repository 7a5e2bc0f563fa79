//! Owners of addresses: tasks, containers and services, by network.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use swarmnet_ebpf::abi::VNI_HOST;
use swarmnet_model::diagnostics::query::Party;
use swarmnet_model::view::{Backend, backends, network, services};
use swarmnet_model::{NetworkId, TaskId};

use super::evidence::Evidence;

/// Owners of the addresses that this node knows, by VNI and address. Gateway addresses are valid
/// only on their own node, so those of other nodes are left out.
pub(super) struct Parties(BTreeMap<(u32, Ipv4Addr), Party>);

impl Parties {
    pub(super) fn of(evidence: &Evidence) -> Self {
        let vni = |id: &NetworkId| network(&evidence.view, id).map(|network| network.vni.get());
        let mut known = BTreeMap::new();
        for service in services(&evidence.view) {
            let party = Party { name: service.name.clone(), service: Some(service.name.clone()) };
            for vip in &service.vips {
                let Some(vni) = vni(&vip.network_id) else { continue };
                known.insert((vni, vip.address.ip()), party.clone());
            }
        }
        for backend in backends(&evidence.view) {
            for attachment in &backend.attachments {
                let Some(vni) = vni(&attachment.network_id) else { continue };
                known.insert((vni, attachment.address.ip()), party(evidence, backend));
            }
        }
        for (_, endpoint) in evidence.journal.joined().filter(|(_, e)| e.is_gateway()) {
            known.insert((VNI_HOST, endpoint.address.ip()), party_of(evidence, &endpoint.task));
        }
        Self(known)
    }

    /// Returns the owner of an address; without an owner, the address itself is the name.
    pub(super) fn get(&self, vni: u32, addr: Ipv4Addr) -> Party {
        let unknown = || Party { name: addr.to_string(), service: None };
        self.0.get(&(vni, addr)).cloned().unwrap_or_else(unknown)
    }
}

fn party(evidence: &Evidence, backend: &Backend) -> Party {
    let service = backend.service_id.as_ref().map(|id| evidence.service_name(id));
    Party { name: backend.task_name.clone(), service }
}

fn party_of(evidence: &Evidence, task: &TaskId) -> Party {
    let unknown = || Party { name: task.to_string(), service: None };
    evidence.backend(task).map_or_else(unknown, |backend| party(evidence, backend))
}
