//! Pure: protects the slots in the kernel from a view that comes from disk.
//!
//! The file is written a little later than the maps, so after a crash it may lack the newest backends.

use std::collections::BTreeSet;

use super::{ServiceEntry, State, rendezvous};

impl State {
    /// Keeps each service that has more backends in the kernel, unless one of those was a local task that has ended.
    pub fn keep_newer_services_of(&mut self, observed: &Self, devices: &BTreeSet<u32>) {
        for (index, entry) in &mut self.services {
            let Some(held) = observed.services.get(index) else { continue };
            let held_ids = backend_ids(held);
            let exists = |id: &u32| {
                observed
                    .backends
                    .get(id)
                    .is_some_and(|backend| backend.node != 0 || devices.contains(&backend.ifindex))
            };
            if held_ids.is_subset(&backend_ids(entry)) || !held_ids.iter().all(exists) {
                continue;
            }
            entry.clone_from(held);
            for id in held_ids {
                if let Some(backend) = observed.backends.get(&id) {
                    self.backends.insert(id, *backend);
                }
            }
        }
    }
}

fn backend_ids(entry: &ServiceEntry) -> BTreeSet<u32> {
    let lists = [&entry.vip_slots, &entry.mesh_slots, &entry.local_slots];
    lists.into_iter().flat_map(|slots| rendezvous::backend_ids(slots)).collect()
}

#[cfg(test)]
mod tests {
    use swarmnet_ebpf::abi::Backend;

    use super::*;
    use crate::dataplane::map_entries::sorted_map::SortedMap;

    const ENDED: u32 = 0;
    const LOCAL: u32 = 1;

    fn state(ids: &[u32]) -> State {
        let backend = |id: &u32| {
            (*id, Backend { node: id.saturating_sub(LOCAL), ifindex: *id, ..Backend::default() })
        };
        let service = ServiceEntry { vip_slots: ids.to_vec(), ..ServiceEntry::default() };
        State {
            services: [(1, service)].into(),
            backends: SortedMap::new(ids.iter().map(backend).collect(), u64::from),
            sockets: true,
        }
    }

    fn slots(stored: &[u32], kernel: &[u32]) -> Vec<u32> {
        let mut desired = state(stored);
        desired.keep_newer_services_of(&state(kernel), &[LOCAL].into());
        desired.services[&1].vip_slots.clone()
    }

    #[test]
    fn an_older_file_takes_no_backend_away() {
        assert_eq!(slots(&[], &[LOCAL, 2, 3]), [LOCAL, 2, 3]);
        assert_eq!(slots(&[LOCAL, 2], &[LOCAL, 3]), [LOCAL, 3]);
    }

    #[test]
    fn the_file_fills_empty_maps_and_an_ended_local_task_leaves() {
        assert_eq!(slots(&[2, 3], &[]), [2, 3]);
        assert_eq!(slots(&[2], &[ENDED, 2]), [2]);
    }
}
