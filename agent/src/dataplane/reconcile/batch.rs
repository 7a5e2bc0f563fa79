//! New and changed entries of the two largest maps, which are written with few system calls.

use std::fmt;

use swarmnet_ebpf::abi::{Backend, Ep, EpKey};
use swarmnet_ebpf::map::{Backends, Eps, MapError, Maps, TypedMap};

use crate::dataplane::map_entries::changes::Edit;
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
        let mut errors = write_entries::<Eps>(maps, &self.endpoints);
        errors.extend(write_entries::<Backends>(maps, &self.backends));
        // A full map does not fail the round, so it must not hide another error.
        let worst = errors.into_iter().min_by_key(|error| matches!(error, MapError::Full { .. }));
        worst.map_or(Ok(()), Err)
    }
}

/// Writes entries to a map, and continues after an error.
fn write_entries<M: TypedMap>(maps: &Maps, entries: &[(M::Key, M::Value)]) -> Vec<MapError> {
    entries
        .chunks(CALL_ENTRIES_MAX)
        .filter_map(|chunk| maps.set_many::<M>(chunk.iter().copied()).err())
        .collect()
}

impl fmt::Display for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} endpoints and {} backends set", self.endpoints.len(), self.backends.len())
    }
}

#[cfg(test)]
mod tests {
    use swarmnet_ebpf::map::MapId;
    use swarmnet_ebpf::memory::MemoryMaps;

    use super::*;

    fn batch(endpoints: u32, backends: u32) -> Batch {
        Batch {
            endpoints: (0..endpoints)
                .map(|vni| (EpKey { vni, ..EpKey::default() }, Ep::default()))
                .collect(),
            backends: (0..backends).map(|id| (id, Backend::default())).collect(),
        }
    }

    #[test]
    fn all_entries_are_written_whichever_map_has_more() {
        for batch in [batch(3, 2), batch(20_000, 1), batch(0, 20_000)] {
            let maps = MemoryMaps::new().maps();
            batch.write(&maps).unwrap();
            assert_eq!(Vec::from_iter(maps.entries::<Eps>().unwrap()), batch.endpoints);
            assert_eq!(Vec::from_iter(maps.entries::<Backends>().unwrap()), batch.backends);
        }
    }

    #[test]
    fn a_full_map_does_not_hide_the_failure_of_the_other_one() {
        let memory = MemoryMaps::new();
        memory.limit(MapId::Eps, 1);
        memory.fail_next(MapId::Backends, 1);
        let batch = batch(10_000, 10_000);
        assert!(matches!(batch.write(&memory.maps()), Err(MapError::Injected { .. })));
        assert!(matches!(batch.write(&memory.maps()), Err(MapError::Full { .. })));
        assert_eq!(memory.maps().entries::<Backends>().unwrap().len(), batch.backends.len());
    }
}
