//! Slots for connections whose peer has not presented a certificate. When all slots are taken, a
//! new connection still gets a slot: the source with the most connections loses its oldest
//! connection. So a single source cannot keep out the rest, and many nodes may come from the same
//! address.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio_util::sync::CancellationToken;

/// Limited number of slots, by source, the oldest first.
#[derive(Debug)]
pub struct UnauthenticatedConnections {
    slots_max: usize,
    slots: Mutex<Slots>,
}

#[derive(Debug, Default)]
struct Slots {
    next: u64,
    taken: usize,
    by_source: BTreeMap<IpAddr, BTreeMap<u64, CancellationToken>>,
}

/// Slot of a connection, returned when dropped.
#[derive(Debug)]
pub struct ConnectionSlot {
    connections: Arc<UnauthenticatedConnections>,
    source: IpAddr,
    number: u64,
    /// Cancelled when another connection has got the slot.
    pub lost: CancellationToken,
}

impl UnauthenticatedConnections {
    pub fn new(slots_max: usize) -> Arc<Self> {
        Arc::new(Self { slots_max, slots: Mutex::default() })
    }

    /// Gives a slot to a connection from `addr`.
    pub fn enter(self: &Arc<Self>, addr: IpAddr) -> ConnectionSlot {
        let (source, mut slots) = (source(addr), self.lock());
        if slots.taken >= self.slots_max {
            slots.free_one();
        }
        let (number, lost) = (slots.next, CancellationToken::new());
        slots.next += 1;
        slots.taken += 1;
        slots.by_source.entry(source).or_default().insert(number, lost.clone());
        ConnectionSlot { connections: Arc::clone(self), source, number, lost }
    }

    fn lock(&self) -> MutexGuard<'_, Slots> {
        // No operation on the slots can panic half way.
        self.slots.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Slots {
    fn free_one(&mut self) {
        let greediest = self.by_source.iter().max_by_key(|(_, slots)| slots.len());
        let oldest = greediest.and_then(|(source, slots)| Some((*source, *slots.keys().next()?)));
        if let Some((source, number)) = oldest
            && let Some(lost) = self.remove(source, number)
        {
            tracing::debug!(%source, "too many connections without a certificate: closing the oldest");
            lost.cancel();
        }
    }

    fn remove(&mut self, source: IpAddr, number: u64) -> Option<CancellationToken> {
        let slots = self.by_source.get_mut(&source)?;
        let removed = slots.remove(&number)?;
        if slots.is_empty() {
            self.by_source.remove(&source);
        }
        self.taken -= 1;
        Some(removed)
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        self.connections.lock().remove(self.source, self.number);
    }
}

/// Returns the address by which connections are counted: IPv6 addresses count per /64, because a
/// host can use all 2⁶⁴ addresses of its link.
pub(super) fn source(addr: IpAddr) -> IpAddr {
    match addr.to_canonical() {
        IpAddr::V6(addr) => IpAddr::V6((u128::from(addr) >> 64 << 64).into()),
        v4 => v4,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SLOTS: usize = 64;

    #[test]
    fn the_newest_gets_a_slot_and_the_greediest_source_loses_its_oldest() {
        let connections = UnauthenticatedConnections::new(SLOTS);
        let source = |n: u8| IpAddr::from([10, 0, 0, n]);
        let polite = connections.enter(source(9));
        let mut greedy: Vec<_> =
            (1..SLOTS).map(|n| connections.enter(source(if n % 3 == 0 { 1 } else { 2 }))).collect();
        let node = connections.enter(source(7));
        let lost: Vec<_> =
            greedy.iter().filter(|slot| slot.lost.is_cancelled()).map(|slot| slot.source).collect();
        assert_eq!(lost, [source(2)], "it has most");
        assert!(greedy[0].lost.is_cancelled(), "its oldest");
        assert!(!polite.lost.is_cancelled() && !node.lost.is_cancelled());
        assert_eq!(connections.lock().taken, SLOTS);
        greedy.clear();
        drop((polite, node));
        let slots = connections.lock();
        assert_eq!((slots.taken, slots.by_source.len()), (0, 0));
    }
}
