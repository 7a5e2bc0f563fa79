//! New and changed entries of the two largest maps, which are written with few system calls.

use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering};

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
        let endpoints = Queue::<Eps>::new(&self.endpoints);
        let backends = Queue::<Backends>::new(&self.backends);
        // A thread that has finished its map helps with the other one.
        let (first, second) = join(
            self.count(),
            || [endpoints.write(maps), backends.write(maps)],
            || [backends.write(maps), endpoints.write(maps)],
        );
        let errors = first.into_iter().chain(second).flatten();
        // A full map does not fail the round, so it must not hide another error.
        let worst = errors.min_by_key(|error| matches!(error, MapError::Full { .. }));
        worst.map_or(Ok(()), Err)
    }
}

/// Entries of a map, from which threads take one system call's share at a time.
struct Queue<'a, M: TypedMap> {
    entries: &'a [(M::Key, M::Value)],
    taken: AtomicUsize,
}

impl<'a, M: TypedMap> Queue<'a, M> {
    fn new(entries: &'a [(M::Key, M::Value)]) -> Self {
        Self { entries, taken: AtomicUsize::new(0) }
    }

    fn write(&self, maps: &Maps) -> Vec<MapError> {
        let take = || {
            self.entries.chunks(CALL_ENTRIES_MAX).nth(self.taken.fetch_add(1, Ordering::Relaxed))
        };
        let results =
            std::iter::from_fn(take).map(|chunk| maps.set_many::<M>(chunk.iter().copied()));
        results.filter_map(Result::err).collect()
    }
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
