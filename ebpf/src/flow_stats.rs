//! Flow counters: makes room in map `flow_stats`, which evicts nothing by itself, and counts what is lost.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::abi::{FLOW_CALLER, FLOW_SHARE, FlowKey, FlowStat, TOTAL_EVICTED};
use crate::conntrack::now_s;
use crate::map::{FlowShares, FlowStats, FlowTotals, MapError, Maps};

/// Entries to remove, and the number of remaining ones for each key of map `flow_shares`.
#[derive(Default)]
struct Eviction {
    keys: Vec<FlowKey>,
    shares: BTreeMap<u64, u32>,
}

/// Keeps the newest entries, up to three quarters of the table and of each caller's share.
fn plan(stats: &BTreeMap<FlowKey, FlowStat>, capacity: u32) -> Eviction {
    let mut entries: Vec<_> = stats.iter().collect();
    entries.sort_by_key(|(_, stat)| Reverse(stat.of.iter().map(|count| count.seen).max()));
    let (mut eviction, mut room) = (Eviction::default(), capacity / 4 * 3);
    for (key, _) in entries {
        let used = eviction.shares.entry(key.caller.wrapping_add(key.side.into())).or_default();
        if room > 0 && *used < FLOW_SHARE / 4 * 3 {
            (*used, room) = (*used + 1, room - 1);
        } else {
            eviction.keys.push(*key);
        }
    }
    eviction
}

/// Removes the entries that were not seen for longest, if the table or a caller's share is nearly full.
///
/// # Errors
/// A map could not be read or written.
pub fn make_room(maps: &Maps) -> Result<(), MapError> {
    let stats = maps.entries::<FlowStats>()?;
    let Eviction { keys, shares } = plan(&stats, maps.capacity::<FlowStats>());
    let shown = keys.iter().filter(|key| key.side != FLOW_CALLER);
    let lost: u64 = shown.flat_map(|key| stats[key].of).map(|count| count.connections).sum();
    if lost > 0 {
        let before = maps.get::<FlowTotals>(&TOTAL_EVICTED)?.unwrap_or_default();
        maps.set::<FlowTotals>(&TOTAL_EVICTED, &(before + lost))?;
    }
    for key in &keys {
        maps.delete::<FlowStats>(key)?;
    }
    for (owner, counted) in maps.entries::<FlowShares>()? {
        match shares.get(&owner) {
            None | Some(0) => maps.delete::<FlowShares>(&owner).map(drop)?,
            Some(used) if *used != counted => maps.set::<FlowShares>(&owner, used)?,
            Some(_) => {}
        }
    }
    Ok(())
}

/// Counts a call that the agent has judged, within the caller's share, as `count_sample` of the programs does.
///
/// # Errors
/// A map is full, or could not be read.
pub fn count(maps: &Maps, key: &FlowKey, verdict: u32) -> Result<(), MapError> {
    let stat = maps.get::<FlowStats>(key)?;
    if stat.is_none() {
        let owner = key.caller.wrapping_add(key.side.into());
        let used = maps.get::<FlowShares>(&owner)?.unwrap_or_default();
        if used >= FLOW_SHARE {
            return Ok(());
        }
        maps.set::<FlowShares>(&owner, &(used + 1))?;
    }
    let mut stat = stat.unwrap_or_default();
    let count = &mut stat.of[verdict as usize];
    (count.connections, count.seen) = (count.connections + 1, now_s());
    maps.set::<FlowStats>(key, &stat)
}
