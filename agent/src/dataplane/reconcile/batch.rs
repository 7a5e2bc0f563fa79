//! New and changed entries of the two largest maps, which are written with few system calls.

use std::fmt;

use swarmnet_ebpf::abi::{Backend, Ep, EpKey};
use swarmnet_ebpf::map::{Backends, Eps, MapError, Maps, TypedMap};

use crate::dataplane::edit::Edit;
use crate::dataplane::reconcile::parallel::join;
use crate::dataplane::{balancer, overlay};

/// Most entries per system call, which limits the size of its buffers.
const CALL_ENTRIES_MAX: usize = 4_096;

/// Entries that do not depend on each other. They refer to nodes, and services refer to them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch {
    pub(super) endpoints: Vec<(EpKey, Ep)>,
    pub(super) backends: Vec<(u32, Backend)>,
}

impl Batch {
    pub(super) fn count(&self) -> usize {
        self.endpoints.len() + self.backends.len()
    }

    pub(super) fn endpoint_actions(&self) -> impl Iterator<Item = overlay::plan::Action> {
        self.endpoints
            .iter()
            .map(|(key, endpoint)| overlay::plan::Action::Endpoint(*key, *endpoint))
    }

    pub(super) fn backend_actions(&self) -> impl Iterator<Item = balancer::plan::Action> {
        self.backends
            .iter()
            .map(|(id, backend)| balancer::plan::Action::Backend(Edit::Set(*id, *backend)))
    }

    /// Writes the entries. If a map is full, the entries that fit are written.
    pub(super) fn write(&self, maps: &Maps) -> Result<(), MapError> {
        let (mut errors, of_endpoints) = join(
            self.endpoints.len().min(self.backends.len()),
            || write_entries::<Backends>(maps, &self.backends),
            || write_entries::<Eps>(maps, &self.endpoints),
        );
        errors.extend(of_endpoints);
        // A full map does not fail the round, so it must not hide another error.
        let worst = errors.into_iter().min_by_key(|error| matches!(error, MapError::Full { .. }));
        worst.map_or(Ok(()), Err)
    }
}

fn write_entries<M: TypedMap>(maps: &Maps, entries: &[(M::Key, M::Value)]) -> Vec<MapError> {
    let results =
        entries.chunks(CALL_ENTRIES_MAX).map(|chunk| maps.set_many::<M>(chunk.iter().copied()));
    results.filter_map(Result::err).collect()
}

impl fmt::Display for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} endpoints and {} backends set", self.endpoints.len(), self.backends.len())
    }
}
