//! Shares of the tables of established connections (`shares.h`): corrects and reads their counts.

use std::collections::BTreeMap;

use crate::abi::{SHARE_OTHER_HALVES, SHARE_OWNERS, SHARE_TCP_HALVES};
use crate::map::{Ct, CtShares, MapError, MapId, Maps, PolicyOpen, PolicyShares, TypedMap};

pub(crate) const TCP: u8 = 6;
/// Part (1/n) of a table that stays free for the agent's entries.
const SPARE: u32 = 16;
/// Part (1/n) of a table below whose fill no share is full.
const CROWDED: u32 = 4;

/// Table whose entries belong to shares.
pub trait SharedTable: TypedMap {
    /// Map with the counts.
    type Shares: TypedMap<Key = u32, Value = u64>;
    /// Maps that keep the connections beyond a share.
    const OVERFLOW: &[MapId];
    /// Returns the index of an entry's share.
    fn share(key: &Self::Key, value: &Self::Value) -> u32;
}

impl SharedTable for Ct {
    type Shares = CtShares;
    const OVERFLOW: &[MapId] = &[MapId::CtNew, MapId::Ipv6ClientsNew];

    fn share(key: &Self::Key, flow: &Self::Value) -> u32 {
        2 * (flow.service_index % SHARE_OWNERS) + if key.proto == TCP { 1 } else { 2 }
    }
}

impl SharedTable for PolicyOpen {
    type Shares = PolicyShares;
    const OVERFLOW: &[MapId] = &[MapId::PolicyCt];

    fn share(_: &Self::Key, connection: &Self::Value) -> u32 {
        connection.share
    }
}

/// Counts the entries of each share. The programs' counts miss what the agent adds or removes.
/// Before a share is full, this makes room for its further connections.
///
/// # Errors
/// A map could not be read or written.
pub fn recount<T: SharedTable>(maps: &Maps) -> Result<(), MapError> {
    let (before, mut found) = (counts::<T>(maps)?, BTreeMap::<u32, i64>::new());
    maps.scan::<T>(|key, value| *found.entry(T::share(&key, &value)).or_default() += 1)?;
    let mut total = 0;
    for (share, (before, after)) in (0..).zip(before.iter().zip(counts::<T>(maps)?)).skip(1) {
        // The scan may have missed the entries that came meanwhile.
        let used = found.get(&share).unwrap_or(&0) + (after - before).max(0);
        if used != after {
            maps.store_count::<T::Shares>(share, used)?;
        }
        total += used;
    }
    let capacity = maps.capacity::<T>();
    if total >= i64::from(capacity / CROWDED) {
        T::OVERFLOW.iter().for_each(|map| maps.reserve(*map));
    }
    maps.store_count::<T::Shares>(0, i64::from(capacity - capacity / SPARE) - total)
}

/// Fills a new map of shares, which admits nothing until then.
pub(crate) fn initialize<T: SharedTable>(maps: &Maps) -> Result<(), MapError> {
    if maps.get::<T::Shares>(&0)? == Some(0) {
        recount::<T>(maps)?;
    }
    Ok(())
}

/// Returns the used part of the fullest share, from 0 to 1: for TCP, and for other protocols. The limit of a
/// share is the size that it could reach beside the others as they are.
///
/// # Errors
/// A map could not be read.
#[expect(clippy::cast_precision_loss, reason = "a ratio")]
pub fn fill<T: SharedTable>(maps: &Maps) -> Result<[f64; 2], MapError> {
    let counts = counts::<T>(maps)?;
    let free = counts.first().map_or(0, |free| *free.max(&0)) as f64;
    Ok([(1, SHARE_TCP_HALVES), (2, SHARE_OTHER_HALVES)].map(|(first, halves)| {
        let used =
            counts.iter().skip(first).step_by(2).fold(0, |most, used| *used.max(&most)) as f64;
        let limit = (used + free) * f64::from(halves) / f64::from(halves + 2);
        (used / limit).min(1.0)
    }))
}

fn counts<T: SharedTable>(maps: &Maps) -> Result<Vec<i64>, MapError> {
    let mut counts = Vec::new();
    maps.scan::<T::Shares>(|_, count| counts.push(count.cast_signed()))?;
    Ok(counts)
}
