//! Pure: the recent outcomes of connections to each port of a group of replicas.

use std::collections::{BTreeMap, VecDeque};

use swarmnet_ebpf::abi::{Be16, EjectionKey, OUTCOME_SERVED, Outcome, WATCH_SECONDS};

use super::replicas::Replicas;

/// Most ports with a history.
const PORTS_MAX: usize = 128;
/// Calls that a port keeps for each replica: two seconds at the highest rate of the programs' reports.
const CALLS_PER_REPLICA: usize = 128;
const CALLS_MAX: usize = 2_048;

/// Outcome of a connection to a backend.
#[derive(Clone, Copy, Debug)]
pub(super) struct Call {
    pub(super) time_ms: u64,
    pub(super) backend: u32,
    pub(super) caller: u32,
    /// `OUTCOME_*`.
    pub(super) kind: u16,
}

impl Call {
    pub(super) fn has_failed(&self) -> bool {
        self.kind != OUTCOME_SERVED
    }

    /// Returns the second from which the call no longer counts.
    pub(super) fn expiry_s(&self) -> u32 {
        u32::try_from(self.time_ms / 1_000).unwrap_or(u32::MAX).saturating_add(WATCH_SECONDS)
    }
}

#[derive(Default)]
struct PortHistory {
    /// The oldest first.
    calls: VecDeque<Call>,
    has_served: bool,
    failed_at_ms: u64,
}

/// Calls by the first backend of their group, and their port.
#[derive(Default)]
pub(super) struct History(BTreeMap<(u32, Be16), PortHistory>);

impl History {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the calls of each port of a group.
    pub(super) fn ports(&self) -> impl Iterator<Item = (Be16, &VecDeque<Call>)> {
        self.0.iter().map(|((_, port), history)| (*port, &history.calls))
    }

    /// Returns the newest call to a backend at a port.
    pub(super) fn last_call(&self, key: EjectionKey, replicas: &Replicas) -> Option<&Call> {
        let history = self.0.get(&(replicas.get(key.backend_id)?.group.first, key.port))?;
        history.calls.iter().rfind(|call| call.backend == key.backend_id)
    }

    pub(super) fn add(&mut self, outcome: &Outcome, replicas: &Replicas) {
        let Some(backend) = replicas.id_of(outcome) else { return };
        let Some(replica) = replicas.get(backend) else { return };
        let key = (replica.group.first, outcome.port);
        if self.0.len() >= PORTS_MAX && !self.0.contains_key(&key) {
            self.evict();
        }
        let time_ms = outcome.time_ns / 1_000_000;
        let call = Call { time_ms, backend, caller: outcome.caller, kind: outcome.kind };
        let history = self.0.entry(key).or_default();
        if call.has_failed() {
            history.failed_at_ms = time_ms;
        } else {
            history.has_served = true;
        }
        if history.calls.len() >= CALLS_MAX.min(CALLS_PER_REPLICA * replica.group.size) {
            history.calls.pop_front();
        }
        history.calls.push_back(call);
    }

    /// Removes a port. One with both successes and failures goes last, so a scan of closed ports displaces none.
    fn evict(&mut self) {
        let worth = |history: &PortHistory| {
            (history.has_served && history.failed_at_ms > 0, history.failed_at_ms)
        };
        let least = self.0.iter().min_by_key(|(_, history)| worth(history));
        if let Some(key) = least.map(|(key, _)| *key) {
            self.0.remove(&key);
        }
    }

    pub(super) fn expire(&mut self, now_s: u32) {
        self.0.retain(|_, history| {
            while history.calls.pop_front_if(|call| call.expiry_s() <= now_s).is_some() {}
            !history.calls.is_empty()
        });
    }

    /// Removes the failures of a backend that has returned, so that it counts as a serving sibling at once.
    pub(super) fn forget(&mut self, key: EjectionKey, replicas: &Replicas) {
        let Some(replica) = replicas.get(key.backend_id) else { return };
        if let Some(history) = self.0.get_mut(&(replica.group.first, key.port)) {
            history.calls.retain(|call| call.backend != key.backend_id || !call.has_failed());
        }
    }
}
