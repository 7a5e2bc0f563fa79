//! Limits of concurrent work, in total and per peer.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;

/// Limits concurrent work in total and per peer.
#[derive(Debug)]
pub(super) struct PeerLimit<K> {
    counts: Mutex<PeerCounts<K>>,
    total_max: usize,
    /// Limit per peer, so that a single peer cannot take the whole total.
    each_max: usize,
    released: Notify,
}

#[derive(Debug)]
struct PeerCounts<K> {
    total: usize,
    by_peer: BTreeMap<K, usize>,
}

/// Permission to work, returned when dropped.
#[derive(Debug)]
pub(super) struct PeerPermit<K: Copy + Ord> {
    limit: Arc<PeerLimit<K>>,
    peer: K,
}

impl<K: Copy + Ord> PeerLimit<K> {
    pub(super) fn new(total_max: usize, each_max: usize) -> Arc<Self> {
        let counts = Mutex::new(PeerCounts { total: 0, by_peer: BTreeMap::new() });
        Arc::new(Self { counts, total_max, each_max, released: Notify::new() })
    }

    /// Grants a permit; `None` at a limit. A peer may hold no more permits than are left over, so
    /// that the last permits stay free for new peers.
    pub(super) fn acquire(self: &Arc<Self>, peer: K) -> Option<PeerPermit<K>> {
        let mut counts = self.lock();
        let own = counts.by_peer.get(&peer).copied().unwrap_or_default();
        let left = self.total_max - counts.total;
        if left == 0 || own >= self.each_max.min(left) {
            return None;
        }
        counts.total += 1;
        counts.by_peer.insert(peer, own + 1);
        Some(PeerPermit { limit: Arc::clone(self), peer })
    }

    /// Waits until the limits allow a permit.
    pub(super) async fn wait_for_permit(self: &Arc<Self>, peer: K) -> PeerPermit<K> {
        loop {
            // Created before the attempt, so that no release in between is missed.
            let released = self.released.notified();
            if let Some(permit) = self.acquire(peer) {
                return permit;
            }
            released.await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, PeerCounts<K>> {
        // A poisoned lock is usable: no operation on the counts can panic half way.
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<K: Copy + Ord> Drop for PeerPermit<K> {
    fn drop(&mut self) {
        let mut counts = self.limit.lock();
        counts.total -= 1;
        let own = counts.by_peer.get(&self.peer).copied().unwrap_or_default();
        if own > 1 {
            counts.by_peer.insert(self.peer, own - 1);
        } else {
            counts.by_peer.remove(&self.peer);
        }
        drop(counts);
        // All are woken, because the first in line may still be at its own limit.
        self.limit.released.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_peer_cannot_take_the_places_of_the_others() {
        let limit = PeerLimit::new(3, 2);
        let first = limit.acquire(1).unwrap();
        let _second = limit.acquire(1).unwrap();
        assert!(limit.acquire(1).is_none());
        let _third = limit.acquire(2).unwrap();
        assert!(limit.acquire(3).is_none(), "all places are taken");
        drop(first);
        assert!(limit.acquire(3).is_some());
        assert!(limit.acquire(1).is_none(), "the last place is for a new peer");
    }

    #[test]
    fn many_greedy_peers_leave_a_place_for_one_more() {
        let limit = PeerLimit::new(256, 16);
        let mut permits = Vec::new();
        for peer in (0..40).cycle().take(40 * 16) {
            permits.extend(limit.acquire(peer));
        }
        assert!(permits.len() > 200 && limit.acquire(99).is_some());
    }
}
