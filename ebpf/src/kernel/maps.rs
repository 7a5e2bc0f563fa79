//! Kernel implementation of [`MapBackend`].

use std::panic::resume_unwind;
use std::sync::Arc;

use super::table::Table;
use crate::abi::{IntoBytes as _, Plain as _, PortKey};
use crate::map::{Elements, MapBackend, MapError, MapId, Maps, OutcomeRing};
use crate::pin::Pins;
use crate::sizes::TableSize;

/// Open maps of one pin directory.
pub(crate) struct KernelMaps {
    /// In the order of [`MapId::ALL`].
    tables: Vec<Table>,
    /// Only the owner has it.
    outcomes: Option<OutcomeRing>,
}

impl Maps {
    /// Opens the pinned maps without loading a program, to inspect a node without a running daemon.
    /// The handle does not follow a table that grows later.
    ///
    /// # Errors
    /// `Kernel` if no maps are pinned, or if a program with other layouts has pinned them.
    pub fn open_pinned(pins: &Pins) -> Result<Self, MapError> {
        Ok(Self::new(Arc::new(KernelMaps::open(pins)?)))
    }
}

impl KernelMaps {
    pub(crate) fn open(pins: &Pins) -> Result<Self, MapError> {
        let tables = MapId::ALL.iter().map(|id| Table::open(pins, *id));
        Ok(Self { tables: tables.collect::<Result<_, _>>()?, outcomes: None })
    }

    /// Opens the maps of a loaded object as their owner, who creates the growing tables and lets them grow.
    pub(crate) fn own(
        pins: &Pins,
        outcomes: OutcomeRing,
        size: impl Fn(MapId) -> TableSize,
    ) -> Result<Self, MapError> {
        let tables = MapId::ALL.iter().map(|id| Table::own(pins, *id, size(*id)));
        let maps = Self { tables: tables.collect::<Result<_, _>>()?, outcomes: Some(outcomes) };
        maps.tables.iter().try_for_each(|table| maps.set_capacity(table.id, table.limit))?;
        maps.tables
            .iter()
            .filter(|table| table.was_growing())
            .for_each(|table| maps.grow(table.id));
        // Each change of an outer map waits for an RCU grace period; threads share that wait.
        std::thread::scope(|scope| {
            let growing = maps.tables.iter().filter(|table| table.id.spec().growth.is_some());
            let threads = Vec::from_iter(growing.map(|table| scope.spawn(|| table.install())));
            threads
                .into_iter()
                .try_for_each(|it| it.join().unwrap_or_else(|panic| resume_unwind(panic)))
        })?;
        maps.tables.iter().filter(|table| table.is_overdue()).for_each(|table| maps.grow(table.id));
        Ok(maps)
    }

    pub(super) fn table(&self, id: MapId) -> &Table {
        &self.tables[id as usize]
    }

    fn set_capacity(&self, id: MapId, entries: u32) -> Result<(), MapError> {
        self.table(MapId::Capacities).map().update((id as u32).as_bytes(), entries.as_bytes())
    }

    /// Lets the programs look for a key in the table behind a bitmap. A bit that outlives its key only costs a lookup.
    fn add_to_bitmap(&self, id: MapId, number: u16) -> Result<(), MapError> {
        let bitmap = self.table(id).map();
        let index = u32::from(number) / u64::BITS;
        let bit = 1_u64 << (u32::from(number) % u64::BITS);
        let word = bitmap.lookup(index.as_bytes())?.and_then(|bytes| u64::from_bytes(&bytes));
        bitmap.update(index.as_bytes(), (word.unwrap_or(0) | bit).as_bytes())
    }

    /// Gives a table its full size. After a failure, diagnosis compares its fill with the small size.
    pub(super) fn grow(&self, id: MapId) {
        let table = self.table(id);
        let (grown, entries) = (table.grow(), table.map().size);
        match grown.and(self.set_capacity(id, entries)) {
            Ok(()) => tracing::info!(table = id.name(), entries, "kernel table has grown"),
            Err(error) => {
                tracing::warn!(
                    table = id.name(),
                    entries,
                    ?error,
                    "kernel table cannot grow; it may fill up unless you free memory on this node"
                )
            }
        }
    }
}

impl MapBackend for KernelMaps {
    fn lookup(&self, map: MapId, key: &[u8]) -> Result<Option<Vec<u8>>, MapError> {
        self.table(map).map().lookup(key)
    }

    fn update(&self, map: MapId, keys: &[u8], values: &[u8]) -> Result<(), MapError> {
        if map == MapId::QueuesMap {
            for ifindex in keys.chunks(size_of::<u32>()).filter_map(u32::from_bytes) {
                // As in `is_in_queue_bitmap`: the indexes of gateways also differ in their upper half.
                let [lowest, low, high, highest] = ifindex.to_le_bytes();
                let number = u16::from_le_bytes([lowest ^ high, low ^ highest]);
                self.add_to_bitmap(MapId::QueueBitmap, number)?;
            }
        }
        if map == MapId::Ports {
            for port in keys.chunks(size_of::<PortKey>()).filter_map(PortKey::from_bytes) {
                self.add_to_bitmap(MapId::PortBitmap, port.port.port())?;
                // Only fragments of datagrams to published ports are received again.
                if i32::from(port.proto) == libc::IPPROTO_UDP {
                    self.reserve(MapId::Held);
                }
            }
        }
        if self.table(map).needs_room_for(keys.len() / map.spec().key_size as usize) {
            self.grow(map);
        }
        self.table(map).map().update(keys, values)
    }

    fn delete(&self, map: MapId, key: &[u8]) -> Result<bool, MapError> {
        self.table(map).map().delete(key)
    }

    fn dump(&self, map: MapId, chunk: u32, take: &mut dyn FnMut(Elements)) -> Result<(), MapError> {
        // `take` may write to this table, so the lock is released first.
        let map = Arc::clone(&self.table(map).map());
        map.dump(chunk, take)
    }

    fn store_word(&self, map: MapId, index: u32, offset: u32, word: u64) -> Result<(), MapError> {
        self.table(map).map().store_word(index, offset, word)
    }

    fn write_range(&self, map: MapId, first: u32, bytes: &[u8]) -> Result<(), MapError> {
        let (table, end) =
            (self.table(map), first as usize + bytes.len() / map.spec().value_size as usize);
        if end > table.map().size as usize {
            self.reserve(map);
        }
        table.map().write_range(first, bytes)
    }

    fn read_range(&self, map: MapId, first: u32, count: u32) -> Result<Vec<u8>, MapError> {
        self.table(map).map().read_range(first, count)
    }

    fn reserve(&self, map: MapId) {
        if self.table(map).may_grow() {
            self.grow(map);
        }
    }

    fn outcomes(&self) -> Option<&OutcomeRing> {
        self.outcomes.as_ref()
    }

    fn capacity(&self, map: MapId) -> u32 {
        let limit = self.lookup(MapId::Capacities, (map as u32).as_bytes()).ok().flatten();
        limit.and_then(|bytes| u32::from_bytes(&bytes)).unwrap_or(0).max(self.table(map).map().size)
    }
}
