//! One map of the kernel: batch calls for hash maps, shared memory for mmapable arrays.

use std::borrow::Cow;
use std::io;
use std::os::fd::{AsFd as _, OwnedFd};

use crate::map::{Elements, MMAPABLE, MapError, MapId, MapType};
use crate::shared_memory::SharedMemory;
use crate::sys;

/// Number of elements in the first read of a hash map. Most maps of a node are almost empty, and the daemon
/// overwrites each buffer that it frees, so a larger buffer would become resident memory without need.
const FIRST_BATCH: u32 = 64;
/// Factor by which each further read is larger.
const BATCH_GROWTH: u32 = 8;

pub(super) struct OpenMap {
    pub(super) id: MapId,
    pub(super) fd: OwnedFd,
    pub(super) size: u32,
    memory: Option<SharedMemory>,
    /// Number of values in an element of a per-CPU map.
    cpus: usize,
}

/// Distance in bytes between two elements, in arrays and in per-CPU values.
const fn stride(map: MapId) -> usize {
    (map.spec().value_size as usize).next_multiple_of(8)
}

impl OpenMap {
    pub(super) fn new(id: MapId, fd: OwnedFd) -> io::Result<Self> {
        let size = sys::map_info(fd.as_fd())?.max_entries;
        let memory = match id.spec().flags & MMAPABLE {
            0 => None,
            _ => Some(SharedMemory::new(fd.as_fd(), stride(id) * size as usize)?),
        };
        let cpus = aya::util::nr_cpus().map_err(|(_, error)| error)?.get() as usize;
        Ok(Self { id, fd, size, memory, cpus })
    }

    /// Returns all elements.
    pub(super) fn all(&self) -> Result<Elements, MapError> {
        const CHUNK: u32 = 1_024;
        let mut all = Elements::default();
        self.dump(CHUNK, &mut |part| {
            all.keys.extend(part.keys);
            all.values.extend(part.values);
        })?;
        Ok(all)
    }

    fn value_len(&self) -> usize {
        match self.id.spec().kind {
            MapType::PercpuHash | MapType::PercpuArray => stride(self.id) * self.cpus,
            MapType::Hash | MapType::Array | MapType::LruHash | MapType::LpmTrie => {
                self.id.spec().value_size as usize
            }
        }
    }

    /// Returns the offset of `count` elements from `first` on, if they are inside the map.
    fn offset(&self, first: u32, count: usize) -> Result<usize, MapError> {
        let end = first as usize + count;
        if end > self.size as usize {
            return Err(MapError::OutOfRange { map: self.id.name(), index: first });
        }
        Ok(first as usize * stride(self.id))
    }

    fn memory(&self) -> Result<&SharedMemory, MapError> {
        let none = || failure(self.id, "mapping", io::Error::from_raw_os_error(libc::EPERM));
        self.memory.as_ref().ok_or_else(none)
    }

    fn update_one(&self, key: &[u8], value: &[u8]) -> Result<(), MapError> {
        match (&self.memory, u32_of(key)) {
            (Some(memory), Some(index)) => {
                memory.write(self.offset(index, 1)?, value);
                Ok(())
            }
            _ => sys::map_update(self.fd.as_fd(), key, &self.for_every_cpu(value))
                .map_err(|e| failure(self.id, "update", e)),
        }
    }

    /// Returns the bytes to write: a per-CPU element has one value for each CPU.
    fn for_every_cpu<'a>(&self, value: &'a [u8]) -> Cow<'a, [u8]> {
        if !matches!(self.id.spec().kind, MapType::PercpuArray | MapType::PercpuHash) {
            return Cow::Borrowed(value);
        }
        let mut one = value.to_vec();
        one.resize(stride(self.id), 0);
        Cow::Owned(one.repeat(self.cpus))
    }

    /// Writes many elements. If the kernel's batch call fails, the remaining elements are written
    /// one by one.
    fn update_hash(&self, keys: &[u8], values: &[u8]) -> Result<(), MapError> {
        let count = u32::try_from(keys.len() / self.id.spec().key_size as usize)
            .map_err(|e| failure(self.id, "update", io::Error::other(e)))?;
        let (done, result) = sys::map_update_batch(self.fd.as_fd(), keys, values, count);
        if result.is_ok() {
            return Ok(());
        }
        // Unlike a batch, a single update waits until a transient ENOMEM has passed. After a refusal
        // for lack of room, elements that the map has already can still change.
        let mut refused = Ok(());
        for (key, value) in elements(self.id, keys, values).skip(done as usize) {
            match self.update_one(key, value) {
                Err(full @ MapError::Full { .. }) => refused = refused.and(Err(full)),
                other => other?,
            }
        }
        refused
    }

    /// Reads the map in batches that grow to `chunk` elements.
    fn dump_hash(&self, chunk: u32, take: &mut dyn FnMut(Elements)) -> io::Result<()> {
        let key_size = self.id.spec().key_size as usize;
        let value_size = self.id.spec().value_size as usize;
        let mut batch = FIRST_BATCH.min(chunk);
        let mut cursor = Vec::new();
        let mut keys = Vec::new();
        let mut values = Vec::new();
        loop {
            keys.resize(key_size * batch as usize, 0);
            values.resize(value_size * batch as usize, 0);
            let read =
                sys::map_lookup_batch(self.fd.as_fd(), &mut cursor, &mut keys, &mut values, batch);
            let (count, end) = match read {
                // The buffers are too small for one bucket of the hash map.
                Err(error) if error.raw_os_error() == Some(libc::ENOSPC) => {
                    batch = batch.saturating_mul(2);
                    continue;
                }
                other => other?,
            };
            let filled = |bytes: &[u8], size| {
                bytes.get(..size * count as usize).unwrap_or_default().to_vec()
            };
            take(Elements { keys: filled(&keys, key_size), values: filled(&values, value_size) });
            if end {
                return Ok(());
            }
            batch = batch.saturating_mul(BATCH_GROWTH).min(chunk);
            std::thread::yield_now();
        }
    }

    fn dump_by_key(&self) -> io::Result<Elements> {
        let mut out = Elements::default();
        let mut next = vec![0; self.id.spec().key_size as usize];
        loop {
            let last = out.keys.chunks(next.len()).next_back();
            match sys::map_next_key(self.fd.as_fd(), last, &mut next) {
                Err(error) if error.raw_os_error() == Some(libc::ENOENT) => return Ok(out),
                other => other?,
            }
            let mut value = vec![0; self.value_len()];
            match sys::map_lookup(self.fd.as_fd(), &next, &mut value) {
                Err(error) if error.raw_os_error() == Some(libc::ENOENT) => return Ok(out),
                other => other?,
            }
            out.keys.extend_from_slice(&next);
            out.values.extend(value);
        }
    }

    fn dump_array(&self) -> Result<Elements, MapError> {
        let size = self.size;
        let keys = (0..size).flat_map(u32::to_ne_bytes).collect();
        Ok(Elements { keys, values: self.read_range(0, size)? })
    }

    pub(super) fn lookup(&self, key: &[u8]) -> Result<Option<Vec<u8>>, MapError> {
        let mut value = vec![0; self.value_len()];
        if let (Some(memory), Some(index)) = (&self.memory, u32_of(key)) {
            memory.read(self.offset(index, 1)?, &mut value);
            return Ok(Some(value));
        }
        match sys::map_lookup(self.fd.as_fd(), key, &mut value) {
            Ok(()) => Ok(Some(value)),
            Err(error) if error.raw_os_error() != Some(libc::ENOENT) => {
                Err(failure(self.id, "lookup", error))
            }
            Err(_) => match (self.id.spec().kind, u32_of(key)) {
                (MapType::Array | MapType::PercpuArray, Some(index)) => {
                    Err(MapError::OutOfRange { map: self.id.name(), index })
                }
                _ => Ok(None),
            },
        }
    }

    pub(super) fn update(&self, keys: &[u8], values: &[u8]) -> Result<(), MapError> {
        let many = keys.len() > self.id.spec().key_size as usize;
        if many && matches!(self.id.spec().kind, MapType::Hash | MapType::LruHash) {
            return self.update_hash(keys, values);
        }
        elements(self.id, keys, values).try_for_each(|(key, value)| self.update_one(key, value))
    }

    pub(super) fn delete(&self, key: &[u8]) -> Result<bool, MapError> {
        match sys::map_delete(self.fd.as_fd(), key) {
            Ok(()) => Ok(true),
            Err(error) if error.raw_os_error() == Some(libc::ENOENT) => Ok(false),
            Err(error) => Err(failure(self.id, "delete", error)),
        }
    }

    pub(super) fn dump(&self, chunk: u32, take: &mut dyn FnMut(Elements)) -> Result<(), MapError> {
        let listed = match self.id.spec().kind {
            MapType::Hash | MapType::LruHash => self.dump_hash(chunk, take),
            MapType::Array if self.memory.is_some() => {
                return self.dump_array().map(take);
            }
            MapType::Array | MapType::PercpuHash | MapType::PercpuArray | MapType::LpmTrie => {
                self.dump_by_key().map(take)
            }
        };
        listed.map_err(|error| failure(self.id, "listing", error))
    }

    pub(super) fn store_word(&self, index: u32, offset: u32, word: u64) -> Result<(), MapError> {
        let start = self.offset(index, 1)?;
        self.memory()?.store(start + offset as usize, word);
        Ok(())
    }

    pub(super) fn write_range(&self, first: u32, bytes: &[u8]) -> Result<(), MapError> {
        let size = self.id.spec().value_size as usize;
        let start = self.offset(first, bytes.len() / size)?;
        let memory = self.memory()?;
        for (i, value) in bytes.chunks_exact(size).enumerate() {
            memory.write(start + i * stride(self.id), value);
        }
        Ok(())
    }

    pub(super) fn read_range(&self, first: u32, count: u32) -> Result<Vec<u8>, MapError> {
        let size = self.id.spec().value_size as usize;
        let start = self.offset(first, count as usize)?;
        let memory = self.memory()?;
        let mut out = vec![0; size * count as usize];
        for (i, value) in out.chunks_exact_mut(size).enumerate() {
            memory.read(start + i * stride(self.id), value);
        }
        Ok(out)
    }
}

/// Splits the bytes into elements.
fn elements<'a>(
    map: MapId,
    keys: &'a [u8],
    values: &'a [u8],
) -> impl Iterator<Item = (&'a [u8], &'a [u8])> {
    let spec = map.spec();
    keys.chunks(spec.key_size as usize).zip(values.chunks(spec.value_size as usize))
}

fn u32_of(key: &[u8]) -> Option<u32> {
    Some(u32::from_ne_bytes(key.try_into().ok()?))
}

pub(super) fn failure(map: MapId, call: &'static str, source: io::Error) -> MapError {
    match source.raw_os_error() {
        Some(libc::E2BIG | libc::ENOSPC) => MapError::Full { map: map.name() },
        _ => MapError::Kernel { map: map.name(), call, source },
    }
}
