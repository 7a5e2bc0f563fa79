//! Pure: the active backends of each service.

use swarmnet_model::{NodeId, TaskId};

/// Backend that gets new flows of its service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ActiveBackend<'a> {
    /// Position of the service in the view.
    pub(super) service: u32,
    /// VNI of the network; 0: the mesh of published ports.
    pub(super) vni: u32,
    pub(super) task: &'a TaskId,
    pub(super) node: &'a NodeId,
    pub(super) id: u32,
}

/// Active backends of a view, sorted by service and VNI, then by task.
pub(super) struct ActiveBackends<'a>(Vec<ActiveBackend<'a>>);

impl<'a> ActiveBackends<'a> {
    /// Expects the backends in the order of their tasks.
    pub(super) fn new(mut backends: Vec<ActiveBackend<'a>>) -> Self {
        backends.sort_by_key(|active| (active.service, active.vni));
        Self(backends)
    }

    /// Returns the backends of a service on a network; `vni` 0: in the mesh.
    pub(super) fn of(&self, service: u32, vni: u32) -> &[ActiveBackend<'a>] {
        let key = (service, vni);
        let from = self.0.partition_point(|active| (active.service, active.vni) < key);
        let rest = self.0.get(from..).unwrap_or_default();
        let count = rest.iter().take_while(|active| (active.service, active.vni) == key).count();
        rest.get(..count).unwrap_or_default()
    }
}
