//! Applies planned changes to services, slots and backends, in an order that packets cannot notice.

use std::cell::LazyCell;
use std::collections::{BTreeSet, VecDeque};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use swarmnet_ebpf::abi::{SVC_USED, Service, SlotRange};
use swarmnet_ebpf::map::{Backends, MapError, Maps, Svc, SvcStats};

use super::plan::Action;
use super::slots::{Range, SLOTS, Slots};
use super::thin::thin;
use super::{ServiceEntry, observe};
use crate::dataplane::kernel::{ApplyError, Kernel};
use crate::dataplane::map_entries::changes::Edit;

/// Time before a slot range that a service has left is written again. The longest run of a BPF
/// program, which may still read the range, takes microseconds.
const REST: Duration = Duration::from_secs(1);
/// Shorter rest for slot ranges while less than half of the slots are free.
const REST_MIN: Duration = Duration::from_millis(10);
/// Slots that are kept free for services with one slot per backend: a few large services cannot
/// take all slots.
const RESERVE: u32 = SLOTS / 4;

/// Function that writes a slot range of a service.
type Store = fn(&Maps, u32, SlotRange) -> Result<(), MapError>;

/// Writes services and backends into the maps, and remembers the slot ranges that rest.
#[derive(Debug, Default)]
pub struct ServiceWriter {
    /// Slot ranges that services have left, oldest first.
    resting: VecDeque<(Range, Instant)>,
    /// Free and taken slot ranges; `None`: to be read from the map.
    slots: Option<Slots>,
    /// Number of slot ranges written so far; dumps of the map show it.
    tag: u16,
    cgroup: Option<PathBuf>,
}

impl ServiceWriter {
    /// Returns a writer that puts the socket programs on `cgroup`.
    pub fn new(cgroup: Option<PathBuf>) -> Self {
        Self { cgroup, ..Self::default() }
    }

    /// Forgets the slot ranges: after a failure, and whenever all maps are read back.
    pub fn read_again(&mut self) {
        self.slots = None;
    }

    /// Applies an action.
    ///
    /// # Errors
    /// The kernel refused, or the slots do not fit.
    pub fn apply(&mut self, kernel: &Kernel, action: &Action) -> Result<(), ApplyError> {
        match action {
            Action::Backend(edit) => kernel.write::<Backends>(edit),
            Action::Service(Edit::Set(index, entry)) => self.set(&kernel.maps, *index, entry),
            Action::Service(Edit::Remove(index)) => self.remove(&kernel.maps, *index),
            Action::AttachSockets => match &self.cgroup {
                Some(cgroup) => Ok(kernel.plane.attach_cgroup(cgroup)?),
                None => Ok(()),
            },
            Action::DetachSockets => Ok(kernel.plane.detach_cgroup()?),
        }
    }

    /// Writes new slots into a free range first; then the store of one word switches the service
    /// over.
    fn set(&mut self, maps: &Maps, index: u32, entry: &ServiceEntry) -> Result<(), ApplyError> {
        let mut current = maps.get::<Svc>(&index)?.unwrap_or_default();
        if current.flags & SVC_USED == 0 || (current.vni, current.vip) != (entry.vni, entry.vip) {
            self.rest_all(&current);
            current =
                Service { vni: entry.vni, vip: entry.vip, flags: SVC_USED, ..Service::default() };
            maps.set::<Svc>(&index, &current)?;
        }
        let tables: [(u64, &[u32], Store); 3] = [
            (current.vip_slots, &entry.vip_slots, Maps::store_vip_slots),
            (current.mesh_slots, &entry.mesh_slots, Maps::store_mesh_slots),
            (current.near_slots, &entry.local_slots, Maps::store_near_slots),
        ];
        for (word, ids, store) in tables {
            if self.read(maps, word)?.iter().ne(ids) {
                let range = self.fill(maps, ids)?;
                store(maps, index, range)?;
                self.rest(word);
            }
        }
        Ok(())
    }

    fn remove(&mut self, maps: &Maps, index: u32) -> Result<(), ApplyError> {
        let before = maps.get::<Svc>(&index)?.unwrap_or_default();
        for store in [Maps::store_vip_slots, Maps::store_mesh_slots, Maps::store_near_slots] {
            store(maps, index, SlotRange::default())?;
        }
        maps.set::<Svc>(&index, &Service::default())?;
        self.rest_all(&before);
        maps.delete::<SvcStats>(&index)?;
        Ok(())
    }

    fn read(&self, maps: &Maps, word: u64) -> Result<Vec<u32>, ApplyError> {
        let range = SlotRange::unpack(word);
        Ok(if range.count == 0 { Vec::new() } else { maps.slots(range.base, range.count.into())? })
    }

    /// Writes the slots into a free range; fewer slots if the space is short.
    fn fill(&mut self, maps: &Maps, ids: &[u32]) -> Result<SlotRange, ApplyError> {
        if ids.is_empty() {
            return Ok(SlotRange::default());
        }
        if self.slots.is_none() {
            self.slots = Some(self.taken(maps)?);
        }
        self.end_rest();
        let found = self.slots.as_mut().and_then(|slots| place(slots, ids));
        let (base, ids) = found.ok_or(ApplyError::NoSlots { count: ids.len() })?;
        maps.write_slots(base, &ids)?;
        self.tag = self.tag.wrapping_add(1);
        let count = u16::try_from(ids.len()).unwrap_or(u16::MAX);
        Ok(SlotRange { base, count, tag: self.tag })
    }

    fn taken(&self, maps: &Maps) -> Result<Slots, ApplyError> {
        let resting = self.resting.iter().map(|(range, _)| *range);
        Ok(Slots::with(observe::ranges(maps)?.into_iter().chain(resting)))
    }

    /// Frees the ranges whose rest is over: BPF programs no longer read them.
    fn end_rest(&mut self) {
        if self.resting.is_empty() {
            return;
        }
        let is_tight = self.slots.as_ref().is_some_and(|slots| slots.free() < SLOTS / 2);
        let rest = if is_tight { REST_MIN } else { REST };
        while let Some((range, _)) =
            self.resting.front().filter(|(_, since)| since.elapsed() >= rest)
        {
            if let Some(slots) = &mut self.slots {
                slots.give_back(*range);
            }
            self.resting.pop_front();
        }
    }

    fn rest_all(&mut self, service: &Service) {
        [service.vip_slots, service.mesh_slots, service.near_slots]
            .into_iter()
            .for_each(|word| self.rest(word));
    }

    fn rest(&mut self, word: u64) {
        let range = SlotRange::unpack(word);
        if range.count > 0 {
            self.resting.push_back(((range.base, range.count.into()), Instant::now()));
        }
    }
}

/// Takes a free range for a service. If the space is short, the service gets fewer slots, but at
/// least one per backend.
fn place(slots: &mut Slots, ids: &[u32]) -> Option<(u32, Vec<u32>)> {
    let one_each = LazyCell::new(|| ids.iter().collect::<BTreeSet<_>>().len());
    let mut part = ids.to_vec();
    loop {
        let count = u16::try_from(part.len()).ok()?.into();
        let left = slots.free().saturating_sub(u32::next_power_of_two(count));
        let is_small = || part.len() <= *one_each;
        match (left >= RESERVE || is_small()).then(|| slots.give(count)).flatten() {
            Some(base) => return Some((base, part)),
            None if is_small() => return None,
            None => part = thin(ids, part.len() / 2),
        }
    }
}

#[cfg(test)]
mod tests {
    use swarmnet_ebpf::memory::MemoryMaps;

    use super::*;
    use crate::dataplane::balancer::thin;

    fn entry(vip_slots: Vec<u32>) -> ServiceEntry {
        ServiceEntry { vip_slots, ..ServiceEntry::default() }
    }

    #[test]
    fn a_change_never_writes_into_the_range_in_use() {
        let maps = MemoryMaps::new().maps();
        let mut writer = ServiceWriter::new(None);
        writer.set(&maps, 1, &entry(vec![1, 2, 3])).unwrap();
        let before = SlotRange::unpack(maps.get::<Svc>(&1).unwrap().unwrap().vip_slots);
        writer.set(&maps, 1, &entry(vec![1, 3])).unwrap();
        let after = SlotRange::unpack(maps.get::<Svc>(&1).unwrap().unwrap().vip_slots);
        assert_ne!(before.base, after.base);
        assert_eq!(maps.slots(before.base, 3).unwrap(), [1, 2, 3], "the old range rests");
        assert_eq!(observe::services(&maps, 1).unwrap()[&1], entry(vec![1, 3]));
    }

    #[test]
    fn writing_the_same_service_again_writes_nothing() {
        let memory = MemoryMaps::new();
        let maps = memory.maps();
        let mut writer = ServiceWriter::new(None);
        writer.set(&maps, 1, &entry(vec![1, 2, 3])).unwrap();
        let writes = memory.writes();
        writer.set(&maps, 1, &entry(vec![1, 2, 3])).unwrap();
        assert_eq!(memory.writes(), writes);
    }

    #[test]
    fn services_of_one_round_get_ranges_of_their_own() {
        let maps = MemoryMaps::new().maps();
        let mut writer = ServiceWriter::new(None);
        for index in 1..=3 {
            writer.set(&maps, index, &entry(vec![index; 3])).unwrap();
        }
        writer.read_again();
        writer.set(&maps, 4, &entry(vec![4; 3])).unwrap();
        let found = observe::services(&maps, 4).unwrap();
        (1..=4).for_each(|index| assert_eq!(found[&index], entry(vec![index; 3])));
    }

    #[test]
    fn a_removed_service_leaves_no_trace() {
        let maps = MemoryMaps::new().maps();
        let mut writer = ServiceWriter::new(None);
        writer.set(&maps, 1, &entry(vec![1])).unwrap();
        writer.remove(&maps, 1).unwrap();
        assert!(observe::services(&maps, 1).unwrap().is_empty());
        assert!(observe::ranges(&maps).unwrap().is_empty());
    }

    /// Twenty services of 400 replicas: their tables alone would be larger than the map.
    #[test]
    fn large_services_share_the_room_and_leave_some_for_small_ones() {
        let maps = MemoryMaps::new().maps();
        let mut writer = ServiceWriter::new(None);
        let wanted = |index: u32| ServiceEntry {
            mesh_slots: (0..65_521).map(|slot| index * 1_000 + slot % 400).collect(),
            ..ServiceEntry::default()
        };
        for index in 1..=20 {
            writer.set(&maps, index, &wanted(index)).unwrap();
        }
        for index in 21..=1_020 {
            writer.set(&maps, index, &entry(vec![index])).unwrap();
        }
        let found = observe::services(&maps, 1_020).unwrap();
        assert_eq!(found.len(), 1_020);
        assert_eq!(found[&1], wanted(1));
        for index in 1..=20 {
            let table = &found[&index].mesh_slots;
            assert!(thin::is_served(&wanted(index), &found[&index]));
            assert!(table.len() >= 400 && table.len().is_multiple_of(400) || table.len() == 65_521);
        }
    }
}
