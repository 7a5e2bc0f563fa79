//! Pure: the backends that may be ejected, and which of them are siblings.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use swarmnet_ebpf::abi::{Outcome, VNI_HOST};
use swarmnet_model::view::{BackendState, backend, network, service};
use swarmnet_model::{NodeView, TaskId};

use crate::dataplane::inputs::numbers::Numbers;

/// Backends behind one VIP, or behind the published ports of one service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Group {
    /// Id of one of the backends, the same for all of them.
    pub(super) first: u32,
    pub(super) size: usize,
}

pub(super) struct Replica {
    pub(super) task: TaskId,
    pub(super) group: Group,
}

/// Active backends that have a sibling, unless their service has turned ejection off.
#[derive(Default)]
pub(super) struct Replicas {
    by_id: BTreeMap<u32, Replica>,
    /// Backend ids by VNI and address.
    ids: BTreeMap<(u32, Ipv4Addr), u32>,
}

impl Replicas {
    pub(super) fn of(view: &NodeView, numbers: &Numbers) -> Self {
        let mut replicas = Self::default();
        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (key, id) in &numbers.backends {
            let Some(backend) = backend(view, &key.task) else { continue };
            let Some(service) = backend.service_id.as_ref().and_then(|id| service(view, id)) else {
                continue;
            };
            let is_balanced = match key.vni {
                VNI_HOST => !service.ports.is_empty(),
                _ => !service.vips.is_empty(),
            };
            if backend.state != BackendState::Active || service.keeps_failing_tasks || !is_balanced
            {
                continue;
            }
            for attachment in &backend.attachments {
                let overlay = network(view, &attachment.network_id);
                if overlay.is_some_and(|overlay| overlay.vni.get() == key.vni) {
                    replicas.ids.insert((key.vni, attachment.address.ip()), *id);
                }
            }
            groups.entry((&service.id, key.vni)).or_default().push((*id, &key.task));
        }
        for members in groups.values().filter(|members| members.len() > 1) {
            // The oldest backend changes least often, and a change starts the group's history anew.
            let first = members.iter().map(|(id, _)| *id).min().unwrap_or_default();
            let group = Group { first, size: members.len() };
            for (id, task) in members {
                replicas.by_id.insert(*id, Replica { task: (*task).clone(), group });
            }
        }
        replicas
    }

    pub(super) fn get(&self, id: u32) -> Option<&Replica> {
        self.by_id.get(&id)
    }

    /// Returns the id of the backend that a connection has called.
    pub(super) fn id_of(&self, outcome: &Outcome) -> Option<u32> {
        match outcome.vni {
            VNI_HOST => Some(outcome.backend_id),
            vni => self.ids.get(&(vni, outcome.addr.addr())).copied(),
        }
    }
}
