//! Pure: the slots of a published service for rendezvous hashing (`backend.h`): a seed and a backend id for
//! each task. The seed follows from the task's id, so all entry nodes send a client to the same task.
//!
//! Connections survive when the address that clients use moves to another node, because that node chooses the same
//! backend. Its next pass serves the address within a second.

use std::collections::BTreeSet;

use swarmnet_ebpf::abi::{SLOT_PAIRS_MAX, SLOT_SEED};

use super::active::ActiveBackend;
use crate::dataplane::policy::identity::task_tag;

/// Returns the slots of backends in the order of their tasks; `None` for more than the programs compare.
pub(super) fn slots(active: &[ActiveBackend<'_>]) -> Option<Vec<u32>> {
    let mut taken = BTreeSet::new();
    let pair = |backend: &ActiveBackend<'_>| {
        let mut seed = task_tag(backend.task) | SLOT_SEED;
        while !taken.insert(seed) {
            seed = seed.wrapping_add(1) | SLOT_SEED;
        }
        [seed, backend.id]
    };
    (active.len() <= SLOT_PAIRS_MAX as usize).then(|| active.iter().flat_map(pair).collect())
}

/// Returns slots of any form without their seeds.
pub fn backend_ids(slots: &[u32]) -> Vec<u32> {
    slots.iter().copied().filter(|slot| slot & SLOT_SEED == 0).collect()
}

#[cfg(test)]
mod tests {
    use swarmnet_model::{NodeId, TaskId};

    use super::*;

    #[test]
    fn seeds_are_the_same_for_every_version_and_never_equal() {
        let (task, node) = (&TaskId::from_text("abc"), &NodeId::from_text("n"));
        let backend = |id| ActiveBackend { task, node, id };
        assert_eq!(slots(&[backend(7), backend(8)]).unwrap(), [0xff16_78ba, 7, 0xff16_78bb, 8]);
        assert_eq!(slots(&Vec::from_iter((0..=SLOT_PAIRS_MAX).map(backend))), None);
    }
}
