//! Full sizes of the tables that depend on the machine's memory. All other sizes are fixed: see the table in
//! `map/specs.rs`.

use std::collections::BTreeMap;

use crate::map::{MapId, MapType};

/// Share (1/n) of the memory for each of the two flow tables: established flows, and flows that
/// begin or have ended. The second table remembers for a minute which client ports a task refuses.
/// If it is too small, connections of a busy client begin with a lost packet.
const FLOWS_SHARE: u64 = 256;
/// Share (1/n) of the memory for established flows on a small machine, up to [`ESTABLISHED_WANTED`]
/// entries (36 MB). A connection has two entries, and WebSocket or MQTT clients keep their
/// connections open for days. After its flow has been evicted, a server cannot send first on a
/// connection.
const ESTABLISHED_SHARE: u64 = 64;
const ESTABLISHED_WANTED: u64 = 1 << 18;
/// Smallest flow table. Smaller tables evict flows in use when many clients connect, because the
/// kernel keeps free entries for each CPU.
const FLOWS_MIN: u64 = 1 << 16;
/// Largest flow table: the agent reads the whole table to find expired flows.
const FLOWS_MAX: u64 = 1 << 20;
/// Highest share (1/n) of the memory for each of the tables of addresses and backends; memory is
/// used only for entries that exist.
const PLACES_SHARE: u64 = 512;
/// Smallest table of addresses or backends: enough for some thousand services on a small machine.
const PLACES_MIN: u64 = 1 << 18;
/// Largest table of addresses or backends: more than managers can place.
const PLACES_MAX: u64 = 1 << 20;
/// Memory of one entry in the kernel, in bytes: key, value, hash bucket, list pointers. Measured
/// for flows on Linux 7.3, as `memlock` in the map's fdinfo: 8.9 MB for 65,536 entries, 35.7 MB for
/// 262,144, 142.6 MB for 1,048,576.
const FLOW_BYTES: u64 = 136;
const PLACE_BYTES: u64 = 112;

/// Entries of a small LRU table for each CPU, which keeps up to 128 of them free.
const LRU_PER_CPU: u32 = 512;

/// Numbers of entries with which a table starts, and to which it grows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TableSize {
    pub(crate) initial: u32,
    pub(crate) limit: u32,
}

impl TableSize {
    /// Returns the sizes of a table that starts as small as it may.
    pub(crate) fn small(map: MapId, limit: u32) -> Self {
        let spec = map.spec();
        let cpus = || aya::util::online_cpus().map_or(1, |it| u32::try_from(it.len()).unwrap_or(1));
        // `held` gets its full size before it is used.
        let least = if spec.kind == MapType::LruHash && map != MapId::Held {
            LRU_PER_CPU * cpus()
        } else {
            0
        };
        Self { initial: spec.growth.map_or(limit, |it| it.initial.max(least).min(limit)), limit }
    }
}

/// Returns the table sizes for a machine with this much memory.
#[must_use]
pub fn for_memory(bytes: u64) -> BTreeMap<MapId, u32> {
    let size = |share: u64, entry: u64, min: u64, max: u64| {
        let entries = (bytes / share / entry).clamp(min, max);
        1 << entries.ilog2()
    };
    let flows = size(FLOWS_SHARE, FLOW_BYTES, FLOWS_MIN, FLOWS_MAX);
    let wanted = size(ESTABLISHED_SHARE, FLOW_BYTES, FLOWS_MIN, ESTABLISHED_WANTED);
    let places = size(PLACES_SHARE, PLACE_BYTES, PLACES_MIN, PLACES_MAX);
    [
        (MapId::Ct, flows.max(wanted)),
        (MapId::CtNew, flows),
        (MapId::Ipv6Clients, flows.max(wanted)),
        (MapId::PolicyOpen, flows.max(wanted) / 2),
        (MapId::Eps, places),
        (MapId::Backends, places),
    ]
    .into()
}

/// Returns the sizes of the flow tables with which one service can have so many TCP connections.
#[must_use]
pub fn for_connections(connections: u32) -> [(MapId, u32); 4] {
    // A connection has two entries, and a share ends at five sixths of its table.
    let entries = connections.div_ceil(2).saturating_mul(5);
    [
        (MapId::Ct, entries),
        (MapId::CtNew, entries),
        (MapId::Ipv6Clients, entries),
        (MapId::PolicyOpen, entries / 2),
    ]
}

/// Returns the machine's memory in bytes; 0 if unknown.
#[must_use]
pub fn memory_bytes() -> u64 {
    use nix::unistd::{SysconfVar, sysconf};
    let value = |name| sysconf(name).ok().flatten().and_then(|value| u64::try_from(value).ok());
    value(SysconfVar::_PHYS_PAGES)
        .zip(value(SysconfVar::PAGE_SIZE))
        .map_or(0, |(pages, size)| pages.saturating_mul(size))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_grow_with_the_memory_between_floor_and_ceiling() {
        let sizes = |gib: u64| {
            let sizes = for_memory(gib << 30);
            (sizes[&MapId::Ct], sizes[&MapId::CtNew], sizes[&MapId::Eps])
        };
        assert_eq!(for_memory(0)[&MapId::Ct], 65_536);
        assert_eq!(sizes(1), (65_536, 65_536, 262_144));
        assert_eq!(sizes(2), (131_072, 65_536, 262_144));
        assert_eq!(sizes(4), (262_144, 65_536, 262_144));
        assert_eq!(sizes(16), (262_144, 262_144, 262_144));
        assert_eq!(sizes(32), (524_288, 524_288, 524_288));
        assert_eq!(sizes(128), (1_048_576, 1_048_576, 1_048_576));
        assert_eq!(sizes(1_024), (1_048_576, 1_048_576, 1_048_576));
        assert!(memory_bytes() > 1 << 28);
    }
}
