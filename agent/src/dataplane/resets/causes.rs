//! Pure: changes of the maps that may have ended connections.

use std::collections::{BTreeMap, BTreeSet};

use swarmnet_ebpf::abi::{EP_LOCAL, EP_REMOTE, Ep, EpKey};

use crate::dataplane::map_entries::sorted_map::SortedMap;

/// Sweeps for an address that has lost its holder. The next holder may need a moment until it can answer.
const SWEEPS: u8 = 4;

/// Reasons for a sweep.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Causes {
    /// Overlay addresses whose connections need a keepalive, each with its remaining sweeps.
    pub addresses: BTreeMap<EpKey, u8>,
    /// Endpoints of this node with a new policy, by endpoint index.
    pub restricted: BTreeSet<u32>,
    pub has_lost_backends: bool,
    pub has_new_bans: bool,
}

impl Causes {
    /// Returns the addresses that lose their task or container.
    pub fn of_addresses(desired: &SortedMap<EpKey, Ep>, observed: &SortedMap<EpKey, Ep>) -> Self {
        let holder = |ep: &Ep| (ep.kind, ep.identity.task, ep.ifindex);
        let lost = observed.entries().iter().filter(|(key, ep)| {
            [EP_LOCAL, EP_REMOTE].contains(&ep.kind)
                && desired.get(key).map(holder) != Some(holder(ep))
        });
        Self { addresses: lost.map(|(key, _)| (*key, SWEEPS)).collect(), ..Self::default() }
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub fn add(&mut self, more: Self) {
        for (key, sweeps) in more.addresses {
            let left = self.addresses.entry(key).or_default();
            *left = sweeps.max(*left);
        }
        self.restricted.extend(more.restricted);
        self.has_lost_backends |= more.has_lost_backends;
        self.has_new_bans |= more.has_new_bans;
    }

    pub(super) fn check_once(&mut self, addresses: BTreeSet<EpKey>) {
        self.add(Self {
            addresses: addresses.into_iter().map(|key| (key, 1)).collect(),
            ..Self::default()
        });
    }

    /// Returns what is left after a sweep that has found connections with these addresses.
    pub(super) fn repeated_for(self, connected: &BTreeSet<EpKey>) -> Self {
        let again =
            self.addresses.into_iter().filter(|(key, left)| *left > 1 && connected.contains(key));
        Self { addresses: again.map(|(key, left)| (key, left - 1)).collect(), ..Self::default() }
    }
}

#[cfg(test)]
mod tests {
    use swarmnet_ebpf::abi::{EP_VIP, Identity};

    use super::*;

    fn held(kind: u8, task: u32) -> SortedMap<EpKey, Ep> {
        BTreeMap::from([(
            EpKey::default(),
            Ep { kind, identity: Identity { task, ..Identity::default() }, ..Ep::default() },
        )])
        .into()
    }

    #[test]
    fn an_address_is_checked_a_few_times_after_it_has_lost_its_task() {
        let (old, connected) = (held(EP_REMOTE, 1), [EpKey::default()].into());
        assert!(Causes::of_addresses(&old, &old).is_empty());
        assert!(
            Causes::of_addresses(&SortedMap::default(), &held(EP_VIP, 0)).is_empty(),
            "its tasks may still answer"
        );
        for new in [SortedMap::default(), held(EP_REMOTE, 2), held(EP_LOCAL, 0)] {
            let causes = Causes::of_addresses(&new, &old);
            assert!(causes.clone().repeated_for(&[].into()).is_empty());
            let sweeps =
                std::iter::successors(Some(causes), |it| Some(it.clone().repeated_for(&connected)));
            assert_eq!(sweeps.take_while(|it| !it.is_empty()).count(), usize::from(SWEEPS));
        }
    }
}
