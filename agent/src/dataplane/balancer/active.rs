//! Pure: the active backends of each service.

use swarmnet_model::{NodeId, TaskId};

use crate::dataplane::inputs::placements::Placements;
use crate::lookup::distribute;

/// Backend that gets new flows of its service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ActiveBackend<'a> {
    pub(super) task: &'a TaskId,
    pub(super) node: &'a NodeId,
    pub(super) id: u32,
}

/// Compact form of a backend that may get new flows.
#[derive(Clone, Copy)]
pub(super) struct Candidate {
    /// Position of the service in the view.
    pub(super) service: u32,
    /// VNI of the network; 0: the mesh of published ports.
    pub(super) vni: u32,
    /// Position of the backend in the placements.
    pub(super) backend: u32,
    pub(super) id: u32,
}

pub(super) struct ActiveBackends<'a> {
    placements: &'a Placements,
    /// Each list is sorted by VNI, then by task.
    by_service: Vec<Vec<Candidate>>,
}

impl<'a> ActiveBackends<'a> {
    pub(super) fn new(placements: &'a Placements, active: &[Candidate]) -> Self {
        let active = active.iter().map(|candidate| (candidate.service, *candidate));
        let mut by_service = distribute(placements.services_in_view(), active);
        for candidates in &mut by_service {
            candidates.sort_unstable_by_key(|candidate| (candidate.vni, candidate.backend));
        }
        Self { placements, by_service }
    }

    /// Returns the backends of a service on a network; `vni` 0: in the mesh.
    pub(super) fn of(&self, service: u32, vni: u32) -> Vec<ActiveBackend<'a>> {
        let expand = |candidate: &Candidate| {
            let backend = self.placements.backend(candidate.backend);
            ActiveBackend {
                task: &backend.task,
                node: self.placements.node_of(backend),
                id: candidate.id,
            }
        };
        self.candidates(service, vni).iter().map(expand).collect()
    }

    /// Returns only the ids of these backends.
    pub(super) fn ids(&self, service: u32, vni: u32) -> Vec<u32> {
        self.candidates(service, vni).iter().map(|candidate| candidate.id).collect()
    }

    fn candidates(&self, service: u32, vni: u32) -> &[Candidate] {
        let candidates = &self.by_service[service as usize];
        let start = candidates.partition_point(|candidate| candidate.vni < vni);
        let end = candidates.partition_point(|candidate| candidate.vni <= vni);
        &candidates[start..end]
    }
}
