//! A pinned map, and its replacement by a larger one while packets flow; `bpf/lib/table.h` has the other half.
//!
//! The large map is pinned before the programs see it, and takes the small one's pin last. So the next
//! daemon completes an interrupted growth.

use std::io::{self, ErrorKind};
use std::os::fd::{AsFd as _, AsRawFd as _, OwnedFd};
use std::path::Path;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard};

use super::demand::{Demand, is_filled};
use super::open_map::{OpenMap, failure};
use crate::abi::{IntoBytes as _, OUTER_MAIN, OUTER_SMALL};
use crate::conntrack::now_s;
use crate::map::{MapError, MapId, MapSpec, MapType, Trigger};
use crate::pin::Pins;
use crate::sizes::TableSize;
use crate::sys;

/// Seconds between two tries to let a table grow, while the kernel has no memory for it.
const RETRY_S: u32 = 10;

pub(super) struct Table {
    pub(super) id: MapId,
    /// Size to which this handle lets the table grow; 0 if it does not.
    pub(super) limit: u32,
    pins: Pins,
    map: RwLock<Arc<OpenMap>>,
    demand: Mutex<Demand>,
    /// Second of the next try.
    retry_at: AtomicU32,
}

impl Table {
    pub(super) fn open(pins: &Pins, id: MapId) -> Result<Self, MapError> {
        let map = sys::obj_get(&pins.map(id)).and_then(|fd| OpenMap::new(id, fd));
        let map = RwLock::new(Arc::new(map.map_err(|error| failure(id, "open", error))?));
        Ok(Self {
            id,
            limit: 0,
            pins: pins.clone(),
            map,
            demand: Mutex::default(),
            retry_at: AtomicU32::new(0),
        })
    }

    /// Opens a table as its owner; creates a growing table if it is missing.
    pub(super) fn own(pins: &Pins, id: MapId, size: TableSize) -> Result<Self, MapError> {
        if id.spec().growth.is_none() {
            return Self::open(pins, id);
        }
        open_or_create(&pins.map(id), id, size.initial)
            .map_err(|error| failure(id, "create", error))?;
        Ok(Self { limit: size.limit, ..Self::open(pins, id)? })
    }

    /// Returns the present map, which is not replaced while the guard lives.
    pub(super) fn map(&self) -> RwLockReadGuard<'_, Arc<OpenMap>> {
        self.map.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn may_grow(&self) -> bool {
        self.is_small() && now_s() >= self.retry_at.load(Relaxed)
    }

    fn is_small(&self) -> bool {
        self.map().size < self.limit
    }

    fn trigger(&self) -> Option<Trigger> {
        self.id.spec().growth.map(|growth| growth.trigger)
    }

    /// Notes inserts; returns true if the table must grow.
    pub(super) fn needs_room_for(&self, inserts: usize) -> bool {
        let Some(trigger) = self.trigger().filter(|_| self.may_grow()) else { return false };
        let size = self.map().size as usize;
        let mut demand = self.demand.lock().unwrap_or_else(PoisonError::into_inner);
        demand.add(inserts, trigger, size, now_s(), || self.entries())
    }

    /// True if the table must grow for the entries that it had before this daemon started.
    pub(super) fn is_overdue(&self) -> bool {
        let is_counted =
            self.trigger() != Some(Trigger::WhenBusy) && self.id.spec().kind != MapType::Array;
        is_counted && self.is_small() && is_filled(self.entries(), self.map().size as usize)
    }

    /// True if a growth has begun and not ended.
    pub(super) fn was_growing(&self) -> bool {
        self.pins.next_map(self.id).exists()
    }

    /// Counts the entries; a table that cannot be read counts as full.
    fn entries(&self) -> usize {
        let map = self.map();
        map.all().map_or(map.size as usize, |all| all.keys.len() / self.id.spec().key_size as usize)
    }

    /// Shows a growing table to the programs.
    pub(super) fn install(&self) -> Result<(), MapError> {
        let reports = self.is_small() && self.trigger() != Some(Trigger::BeforeWrite);
        let [used, unused] =
            if reports { [OUTER_SMALL, OUTER_MAIN] } else { [OUTER_MAIN, OUTER_SMALL] };
        let install =
            |outer: OuterMap| outer.ensure(used, &self.map()).and_then(|()| outer.clear(unused));
        OuterMap::open(&self.pins, self.id)
            .and_then(install)
            .map_err(|error| failure(self.id, "install", error))
    }

    /// Replaces the map by one of full size, with the same entries.
    pub(super) fn grow(&self) -> Result<(), MapError> {
        let mut map = self.map.write().unwrap_or_else(PoisonError::into_inner);
        if map.size < self.limit || self.was_growing() {
            let large =
                self.replace(&map).inspect_err(|_| self.retry_at.store(now_s() + RETRY_S, Relaxed));
            *map = Arc::new(large.map_err(|error| failure(self.id, "grow", error))?);
        }
        Ok(())
    }

    fn replace(&self, small: &OpenMap) -> io::Result<OpenMap> {
        let outer = OuterMap::open(&self.pins, self.id)?;
        let next = self.pins.next_map(self.id);
        let large = OpenMap::new(self.id, open_or_create(&next, self.id, self.limit)?)?;
        if self.trigger() == Some(Trigger::BeforeWrite) {
            small
                .all()
                .and_then(|all| large.update(&all.keys, &all.values))
                // The next try must not bring back the entries that the agent deletes until then.
                .inspect_err(|_| _ = std::fs::remove_file(&next))
                .map_err(io::Error::other)?;
            outer.set(OUTER_MAIN, &large)?;
        } else {
            outer.set(OUTER_MAIN, &large)?;
            let keys = small.all().map_err(io::Error::other)?.keys;
            let keys = keys.chunks(self.id.spec().key_size as usize);
            // The programs use the large map already, so the growth goes on without an entry that finds no memory.
            if let lost @ 1.. = keys.filter(|key| copy_entry(small, &large, key).is_err()).count() {
                tracing::warn!(
                    table = self.id.name(),
                    lost,
                    "cannot copy some entries into a growing kernel table; they are lost, so free \
                     memory on this node"
                );
            }
            // This waits for the programs that have missed an entry in the large map.
            outer.set(OUTER_MAIN, &large)?;
            outer.clear(OUTER_SMALL)?;
        }
        std::fs::rename(next, self.pins.map(self.id))?;
        Ok(large)
    }
}

/// Copies an entry that programs may change or delete at the same time.
fn copy_entry(small: &OpenMap, large: &OpenMap, key: &[u8]) -> Result<(), MapError> {
    let Some(copied) = small.lookup(key)? else { return Ok(()) };
    match sys::map_insert(large.fd.as_fd(), key, &copied) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => return Ok(()),
        inserted => inserted.map_err(|error| failure(large.id, "insert", error))?,
    }
    let latest = small.lookup(key)?;
    if latest.as_ref() == Some(&copied) || large.lookup(key)? != Some(copied) {
        return Ok(());
    }
    latest.map_or_else(|| large.delete(key).map(drop), |value| large.update(key, &value))
}

fn open_or_create(pin: &Path, id: MapId, max_entries: u32) -> io::Result<OwnedFd> {
    if !pin.exists() {
        sys::obj_pin(sys::map_create(&MapSpec { max_entries, ..id.spec() })?.as_fd(), pin)?;
    }
    sys::obj_get(pin)
}

/// Array of maps in which the programs find a table. A change returns when no program sees the old state.
struct OuterMap(OwnedFd);

impl OuterMap {
    fn open(pins: &Pins, id: MapId) -> io::Result<Self> {
        sys::obj_get(&pins.outer_map(id)).map(Self)
    }

    fn id_at(&self, element: u32) -> Option<u32> {
        sys::inner_map_id(self.0.as_fd(), element).ok()
    }

    fn set(&self, element: u32, map: &OpenMap) -> io::Result<()> {
        sys::map_update(self.0.as_fd(), element.as_bytes(), map.fd.as_raw_fd().as_bytes())
    }

    fn ensure(&self, element: u32, map: &OpenMap) -> io::Result<()> {
        let is_there = self.id_at(element) == Some(sys::map_info(map.fd.as_fd())?.id);
        if is_there { Ok(()) } else { self.set(element, map) }
    }

    fn clear(&self, element: u32) -> io::Result<()> {
        self.id_at(element).map_or(Ok(()), |_| sys::map_delete(self.0.as_fd(), element.as_bytes()))
    }
}
