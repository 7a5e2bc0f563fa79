//! Pure: recent outcomes and present ejections → the ejections that are to hold.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use swarmnet_ebpf::abi::{Be16, Ejection, EjectionKey};

use super::Entries;
use super::history::{Call, History};
use super::replicas::Replicas;

/// Failures in a row that eject a backend.
const FAILURES_MIN: usize = 3;
/// Shortest time from the first to the last of them, in which the siblings can show that they fail, too.
const FAILING_MIN_MS: u64 = 300;
/// The same if only one of several callers has failed.
const FAILING_ONE_MIN_MS: u64 = 1_000;
/// Time for which a failure keeps a sibling from counting as a serving one.
const SIBLING_FAILURE_MS: u64 = 5_000;
/// Shortest and longest time between two trials. In between, it is half the age of the ejection.
const PAUSE_MIN_S: u16 = 2;
const PAUSE_MAX_S: u16 = 5;

pub(super) fn desired(
    history: &History,
    replicas: &Replicas,
    observed: &Entries,
    now_s: u32,
) -> Entries {
    let mut desired = Entries::new();
    for (key, ejection) in observed {
        let ejection = match history.last_call(*key, replicas) {
            Some(call) if call.has_failed() => extended(*ejection, call),
            Some(_) => continue,
            None => *ejection,
        };
        if now_s < ejection.until && has_room(&desired, *key, replicas) {
            desired.insert(*key, ejection);
        }
    }
    for (port, calls) in history.ports() {
        for (backend, failures) in failures_in_row(calls) {
            let key = key_of(backend, port);
            let Some(last) = failures.last() else { continue };
            let is_ejected = |sibling| desired.contains_key(&key_of(sibling, port));
            if !is_ejected(backend)
                && is_lasting(&failures)
                && has_room(&desired, key, replicas)
                && is_lasting(&own_failures(&failures, calls, is_ejected))
            {
                let next_trial = now_s + u32::from(PAUSE_MIN_S);
                let begun = Ejection { since: now_s, next_trial, ..Ejection::default() };
                desired.insert(key, extended(begun, last));
            }
        }
    }
    desired
}

fn key_of(backend_id: u32, port: Be16) -> EjectionKey {
    EjectionKey { backend_id, port, pad: 0 }
}

/// Returns an ejection as it is after a failure.
fn extended(ejection: Ejection, failure: &Call) -> Ejection {
    let age_s = (failure.time_ms / 1_000).saturating_sub(ejection.since.into());
    let pause = u16::try_from(age_s / 2).unwrap_or(u16::MAX).clamp(PAUSE_MIN_S, PAUSE_MAX_S);
    Ejection { until: failure.expiry_s(), pause, reason: failure.kind, ..ejection }
}

/// True if a backend may be ejected beside the others: a third of its group may, or one of two.
fn has_room(ejected: &Entries, key: EjectionKey, replicas: &Replicas) -> bool {
    let group_of = |key: &EjectionKey| replicas.get(key.backend_id).map(|replica| replica.group);
    let Some(group) = group_of(&key) else { return false };
    let is_sibling =
        |other: &&EjectionKey| other.port == key.port && group_of(other) == Some(group);
    ejected.keys().filter(is_sibling).count() < (group.size / 3).max(1)
}

/// Returns the failures of each backend since it last served any caller.
fn failures_in_row(calls: &VecDeque<Call>) -> BTreeMap<u32, Vec<Call>> {
    let mut failures: BTreeMap<u32, Vec<Call>> = BTreeMap::new();
    for call in calls {
        if call.has_failed() {
            failures.entry(call.backend).or_default().push(*call);
        } else {
            failures.remove(&call.backend);
        }
    }
    failures
}

fn is_lasting(failures: &[Call]) -> bool {
    let [first, .., last] = failures else { return false };
    failures.len() >= FAILURES_MIN && last.time_ms >= first.time_ms + FAILING_MIN_MS
}

/// Returns the failures of one backend for which neither the caller nor an overload is to blame: since they began,
/// most siblings that the same caller has called have served it without a failure.
fn own_failures(
    failures: &[Call],
    calls: &VecDeque<Call>,
    is_ejected: impl Fn(u32) -> bool,
) -> Vec<Call> {
    let [first, .., last] = failures else { return Vec::new() };
    let mut serving = BTreeSet::new();
    let mut failing = BTreeSet::new();
    for call in calls.iter().filter(|call| call.backend != first.backend) {
        let pair = (call.caller, call.backend);
        if call.has_failed() {
            serving.remove(&pair);
            failing.insert(pair);
        } else if call.time_ms >= first.time_ms {
            serving.insert(pair);
        }
    }
    // A failure is forgiven if the sibling has served the caller since then, and it is not recent.
    let is_recent = |call: &&Call| call.time_ms + SIBLING_FAILURE_MS > last.time_ms;
    for call in calls.iter().filter(is_recent).filter(|call| call.has_failed()) {
        serving.remove(&(call.caller, call.backend));
    }
    // A replica may reject one caller, as a ban does. Other callers get time to show that it serves them. They need
    // not fail, because some never reach it.
    let is_one_caller = failures.iter().all(|call| call.caller == first.caller);
    let has_other_callers = serving.iter().any(|(caller, _)| *caller != first.caller);
    if is_one_caller && has_other_callers && last.time_ms < first.time_ms + FAILING_ONE_MIN_MS {
        return Vec::new();
    }
    let mut majorities: BTreeMap<u32, i32> = BTreeMap::new();
    for pair @ (caller, sibling) in serving.union(&failing) {
        if !is_ejected(*sibling) {
            *majorities.entry(*caller).or_default() += if serving.contains(pair) { 1 } else { -1 };
        }
    }
    let is_own = |call: &Call| majorities.get(&call.caller).is_some_and(|majority| *majority > 0);
    failures.iter().copied().filter(is_own).collect()
}
