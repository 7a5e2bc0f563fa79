//! Typed access to every map of the data plane, behind a trait.
//!
//! [`Maps`] is a cheap handle; a type parameter names the map: `maps.set::<Eps>(&key, &value)`.
//! Behind it is a [`MapBackend`]: the kernel's maps ([`crate::program::Dataplane::maps`]), or
//! [`crate::memory::MemoryMaps`] for unit tests, which can fail on demand.
//!
//! Write order of a service (adding): `eps`, `backends` → [`Maps::write_slots`] into a free range →
//! [`Maps::store_vip_slots`] / [`Maps::store_mesh_slots`] → `ports`; removal in the reverse order.

mod outcome_ring;
mod specs;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use thiserror::Error;

pub use self::outcome_ring::OutcomeRing;
pub use self::specs::*;
use crate::abi::{IntoBytes as _, Plain, Service, SlotRange, SvcStat};

/// Failed access to a map.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum MapError {
    /// The map has no room for another element.
    #[error("map {map} is full")]
    Full {
        /// Name of the map.
        map: &'static str,
    },
    /// The key lies outside the array.
    #[error("map {map} has no element {index}")]
    OutOfRange {
        /// Name of the map.
        map: &'static str,
        /// Index of the element.
        index: u32,
    },
    /// The kernel refused.
    #[error("{call} on map {map}")]
    Kernel {
        /// Name of the map.
        map: &'static str,
        /// Name of the failed call.
        call: &'static str,
        /// Error of the kernel.
        source: io::Error,
    },
    /// The bytes do not have the expected length; another program has made the map.
    #[error("map {map} holds elements of another layout")]
    Layout {
        /// Name of the map.
        map: &'static str,
    },
    /// Failure that a test has asked for.
    #[error("injected failure on map {map}")]
    Injected {
        /// Name of the map.
        map: &'static str,
    },
}

/// Elements of a map as bytes: all keys one after the other, and all values in the same order.
#[derive(Debug, Default)]
pub struct Elements {
    /// Keys, each with the map's key size.
    pub keys: Vec<u8>,
    /// Values, each with the map's value size.
    pub values: Vec<u8>,
}

/// Byte-level access to all maps; object safe, with one implementation for the kernel and one in
/// memory.
///
/// Array elements always exist: within the map's size, `lookup` never returns `None`, and `delete`
/// is an error. Per-CPU maps return the values of all CPUs one after the other.
pub trait MapBackend: Send + Sync {
    /// Returns the value of `key`.
    fn lookup(&self, map: MapId, key: &[u8]) -> Result<Option<Vec<u8>>, MapError>;
    /// Creates or replaces elements, in order; after an error, the elements before it are written.
    fn update(&self, map: MapId, keys: &[u8], values: &[u8]) -> Result<(), MapError>;
    /// Removes `key`; returns false if the map had no such element.
    fn delete(&self, map: MapId, key: &[u8]) -> Result<bool, MapError>;
    /// Passes all elements to `take`, up to about `chunk` at a time, and yields the CPU in between.
    fn dump(&self, map: MapId, chunk: u32, take: &mut dyn FnMut(Elements)) -> Result<(), MapError>;
    /// Stores one aligned word of an array element; BPF programs see all earlier writes before it.
    fn store_word(&self, map: MapId, index: u32, offset: u32, word: u64) -> Result<(), MapError>;
    /// Writes consecutive elements of an array.
    fn write_range(&self, map: MapId, first: u32, bytes: &[u8]) -> Result<(), MapError>;
    /// Returns `count` consecutive elements of an array.
    fn read_range(&self, map: MapId, first: u32, count: u32) -> Result<Vec<u8>, MapError>;
    /// Gives a map that starts small its full size.
    fn reserve(&self, _map: MapId) {}
    /// Returns the highest number of elements in the map.
    fn capacity(&self, map: MapId) -> u32;
    /// Returns the programs' reports about connections, if this process has loaded the programs.
    fn outcomes(&self) -> Option<&OutcomeRing> {
        None
    }
}

/// Highest number of elements that [`Maps::entries`] reads at a time.
const DUMP_CHUNK: u32 = 4096;

/// Handle to all maps of one data plane.
#[derive(Clone)]
pub struct Maps(Arc<dyn MapBackend>);

impl std::fmt::Debug for Maps {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Maps")
    }
}

impl Maps {
    /// Returns a handle to `backing`.
    #[must_use]
    pub fn new(backing: Arc<dyn MapBackend>) -> Self {
        Self(backing)
    }

    /// Returns the value of `key`; array maps always have one.
    ///
    /// # Errors
    /// The kernel refused, or a test asked for a failure; this holds for every method here.
    pub fn get<M: TypedMap>(&self, key: &M::Key) -> Result<Option<M::Value>, MapError> {
        match self.0.lookup(M::ID, key.as_bytes())? {
            Some(bytes) => Ok(Some(value::<M>(&bytes)?)),
            None => Ok(None),
        }
    }

    /// Creates or replaces one element.
    ///
    /// # Errors
    /// `Full` if there is no room.
    pub fn set<M: TypedMap>(&self, key: &M::Key, value: &M::Value) -> Result<(), MapError> {
        self.0.update(M::ID, key.as_bytes(), value.as_bytes())
    }

    /// Creates or replaces many elements, with batch calls if the kernel has them.
    ///
    /// # Errors
    /// `Full` if there is no room; the elements before the error are written.
    pub fn set_many<M: TypedMap>(
        &self,
        elements: impl IntoIterator<Item = (M::Key, M::Value)>,
    ) -> Result<(), MapError> {
        let elements = elements.into_iter();
        let (count, _) = elements.size_hint();
        let mut bytes = Elements {
            keys: Vec::with_capacity(count * size_of::<M::Key>()),
            values: Vec::with_capacity(count * size_of::<M::Value>()),
        };
        for (key, value) in elements {
            bytes.keys.extend_from_slice(key.as_bytes());
            bytes.values.extend_from_slice(value.as_bytes());
        }
        self.0.update(M::ID, &bytes.keys, &bytes.values)
    }

    /// Removes an element; returns false if the map had no such element.
    ///
    /// # Errors
    /// `Kernel` for array maps, whose elements cannot be removed.
    pub fn delete<M: TypedMap>(&self, key: &M::Key) -> Result<bool, MapError> {
        self.0.delete(M::ID, key.as_bytes())
    }

    /// Returns all elements by key. Changes that are made meanwhile may or may not be included.
    ///
    /// # Errors
    /// `Layout` if key or value sizes differ from this program's.
    pub fn entries<M: TypedMap>(&self) -> Result<BTreeMap<M::Key, M::Value>, MapError> {
        self.select::<M>(|_, _| true)
    }

    /// Returns the elements for which `wanted` is true; the others take no memory.
    ///
    /// # Errors
    /// As of [`Self::entries`].
    pub fn select<M: TypedMap>(
        &self,
        mut wanted: impl FnMut(&M::Key, &M::Value) -> bool,
    ) -> Result<BTreeMap<M::Key, M::Value>, MapError> {
        let mut found = Vec::new();
        self.scan::<M>(|key, value| found.extend(wanted(&key, &value).then_some((key, value))))?;
        Ok(found.into_iter().collect())
    }

    /// Calls `visit` for each element.
    ///
    /// # Errors
    /// As of [`Self::entries`].
    pub fn scan<M: TypedMap>(
        &self,
        mut visit: impl FnMut(M::Key, M::Value),
    ) -> Result<(), MapError> {
        let mut fits = true;
        self.0.dump(M::ID, DUMP_CHUNK, &mut |Elements { keys, values }| {
            let keys = keys.chunks(size_of::<M::Key>()).map(M::Key::from_bytes);
            let values = values.chunks(size_of::<M::Value>()).map(M::Value::from_bytes);
            fits &= keys.len() == values.len();
            for element in keys.zip(values) {
                match element {
                    (Some(key), Some(value)) if fits => visit(key, value),
                    _ => fits = false,
                }
            }
        })?;
        fits.then_some(()).ok_or(MapError::Layout { map: M::ID.name() })
    }

    /// Returns all keys, also of a per-CPU map.
    ///
    /// # Errors
    /// As of [`Self::entries`].
    pub fn keys<M: TypedMap>(&self) -> Result<Vec<M::Key>, MapError> {
        let mut keys = Vec::new();
        self.0.dump(M::ID, DUMP_CHUNK, &mut |elements| {
            keys.extend(elements.keys.chunks(size_of::<M::Key>()).filter_map(M::Key::from_bytes));
        })?;
        Ok(keys)
    }

    /// Returns the number of elements of any map.
    ///
    /// # Errors
    /// As of [`Self::entries`].
    pub fn count(&self, map: MapId) -> Result<usize, MapError> {
        let mut bytes = 0;
        self.0.dump(map, DUMP_CHUNK, &mut |elements| bytes += elements.keys.len())?;
        Ok(bytes / map.spec().key_size as usize)
    }

    /// Returns one element of a per-CPU map: one value per CPU.
    ///
    /// # Errors
    /// `OutOfRange` beyond the map's size.
    pub fn per_cpu<M: TypedMap>(&self, key: &M::Key) -> Result<Vec<M::Value>, MapError> {
        let bytes = self.0.lookup(M::ID, key.as_bytes())?.unwrap_or_default();
        bytes.chunks(size_of::<M::Value>()).map(value::<M>).collect()
    }

    /// Gives a map that starts small its full size.
    pub fn reserve(&self, map: MapId) {
        self.0.reserve(map);
    }

    /// Returns the highest number of elements in a map.
    #[must_use]
    pub fn capacity<M: TypedMap>(&self) -> u32 {
        self.0.capacity(M::ID)
    }

    /// Returns the programs' reports about connections, if this process has loaded the programs.
    #[must_use]
    pub fn outcomes(&self) -> Option<&OutcomeRing> {
        self.0.outcomes()
    }

    /// Switches a service's VIP to a slot range: one atomic release store.
    ///
    /// # Errors
    /// `OutOfRange` beyond the map's size.
    pub fn store_vip_slots(&self, service_index: u32, range: SlotRange) -> Result<(), MapError> {
        self.0.store_word(MapId::Svc, service_index, 0, range.pack())
    }

    /// Switches a service's mesh table to a slot range: one atomic release store.
    ///
    /// # Errors
    /// `OutOfRange` beyond the map's size.
    pub fn store_mesh_slots(&self, service_index: u32, range: SlotRange) -> Result<(), MapError> {
        self.0.store_word(MapId::Svc, service_index, 8, range.pack())
    }

    /// Switches a service's table of local backends: one atomic release store.
    ///
    /// # Errors
    /// `OutOfRange` beyond the map's size.
    pub fn store_near_slots(&self, service_index: u32, range: SlotRange) -> Result<(), MapError> {
        self.0.store_word(MapId::Svc, service_index, 16, range.pack())
    }

    /// Stores a counter that the programs change at the same time: one atomic store.
    pub(crate) fn store_count<M: TypedMap>(&self, index: u32, count: i64) -> Result<(), MapError> {
        self.0.store_word(M::ID, index, 0, count.cast_unsigned())
    }

    /// Writes backend ids into a range of slots, which no service may use yet.
    ///
    /// # Errors
    /// `OutOfRange` if the range does not fit.
    pub fn write_slots(&self, base: u32, backends: &[u32]) -> Result<(), MapError> {
        let bytes: Vec<u8> = backends.iter().flat_map(|id| id.to_ne_bytes()).collect();
        self.0.write_range(MapId::Slots, base, &bytes)
    }

    /// Returns the backend ids in a range of slots.
    ///
    /// # Errors
    /// `OutOfRange` if the range does not fit.
    pub fn slots(&self, base: u32, count: u32) -> Result<Vec<u32>, MapError> {
        let bytes = self.0.read_range(MapId::Slots, base, count)?;
        let (words, _) = bytes.as_chunks();
        Ok(words.iter().copied().map(u32::from_ne_bytes).collect())
    }

    /// Returns the first `count` elements of map `svc`, used or not.
    ///
    /// # Errors
    /// `OutOfRange` beyond the map's size.
    pub fn services(&self, count: u32) -> Result<Vec<Service>, MapError> {
        let bytes = self.0.read_range(MapId::Svc, 0, count)?;
        bytes.chunks(size_of::<Service>()).map(value::<Svc>).collect()
    }

    /// Returns the counters of a service, summed over all CPUs.
    ///
    /// # Errors
    /// `Kernel` if the map cannot be read.
    pub fn svc_stat(&self, service_index: u32) -> Result<SvcStat, MapError> {
        Ok(self.per_cpu::<SvcStats>(&service_index)?.iter().fold(SvcStat::default(), |a, b| {
            SvcStat {
                packets: a.packets + b.packets,
                bytes: a.bytes + b.bytes,
                flows: a.flows + b.flows,
                refused: a.refused + b.refused,
            }
        }))
    }
}

fn value<M: TypedMap>(bytes: &[u8]) -> Result<M::Value, MapError> {
    M::Value::from_bytes(bytes).ok_or(MapError::Layout { map: M::ID.name() })
}
