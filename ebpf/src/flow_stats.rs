//! Flow counters: makes room in map `flow_stats`, which evicts nothing by itself, and counts what is lost.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::abi::{
    FLOW_CALLER, FLOW_CLIENT, FLOW_CLIENT_SHARE, FLOW_CLIENTS_MAX, FLOW_SHARE, FlowKey, FlowStat,
    TOTAL_EVICTED,
};
use crate::conntrack::now_s;
use crate::map::{FlowShares, FlowStats, FlowTotals, MapError, Maps};

/// Entries to remove, and the number of remaining ones for each key of map `flow_shares`.
#[derive(Default)]
struct Eviction {
    keys: Vec<FlowKey>,
    shares: BTreeMap<u64, u32>,
}

/// Returns the shares that an entry uses: their keys in map `flow_shares`, and their sizes.
fn shares_of(key: &FlowKey) -> Vec<(u64, u32)> {
    let owner = key.caller.wrapping_add(key.side.into());
    if key.side == FLOW_CLIENT {
        vec![(owner, FLOW_CLIENT_SHARE), (FLOW_CLIENT.into(), FLOW_CLIENTS_MAX)]
    } else {
        vec![(owner, FLOW_SHARE)]
    }
}

/// Keeps the newest entries, up to three quarters of the table and of each share.
fn plan(stats: &BTreeMap<FlowKey, FlowStat>, capacity: u32) -> Eviction {
    let mut entries: Vec<_> = stats.iter().collect();
    entries.sort_by_key(|(_, stat)| Reverse(stat.of.iter().map(|count| count.seen).max()));
    let (mut eviction, mut room) = (Eviction::default(), capacity / 4 * 3);
    for (key, _) in entries {
        let shares = shares_of(key);
        let has_room = |(owner, size): &(u64, u32)| {
            eviction.shares.get(owner).is_none_or(|used| *used < size / 4 * 3)
        };
        if room > 0 && shares.iter().all(has_room) {
            room -= 1;
            for (owner, _) in shares {
                *eviction.shares.entry(owner).or_default() += 1;
            }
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
    // The connections of a client stay in the sum of all clients.
    let shown = keys.iter().filter(|key| ![FLOW_CALLER, FLOW_CLIENT].contains(&key.side));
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
            None => maps.delete::<FlowShares>(&owner).map(drop)?,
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
