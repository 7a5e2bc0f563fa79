//! Keeps the copies of other holders' connections until a takeover.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use super::connection::{Ends, RECORD_BYTES, Route, decode};
use super::copier::REFRESH;
use super::desired::{NodeKey, address_key};

/// Most copies, of about 100 bytes each. Each holder has an equal share.
pub(super) const COPIES_MAX: usize = 65_536;
/// Life of a copy that is not sent again; longer than a holder stays without its daemon.
const LIFE: Duration = REFRESH.saturating_mul(9);

/// Copies by the node that has sent them.
#[derive(Default)]
pub(super) struct Copies(BTreeMap<NodeKey, BTreeMap<Ends, (Route, Instant)>>);

impl Copies {
    /// Stores the connections in a message.
    pub(super) fn receive(&mut self, from: NodeKey, body: &[u8]) {
        let share = COPIES_MAX / (self.0.len() + usize::from(!self.0.contains_key(&from)));
        let copies = self.0.entry(from).or_default();
        let now = Instant::now();
        for (ends, route) in body.chunks(RECORD_BYTES).filter_map(decode) {
            copies.remove(&ends);
            if route != Route::default() && copies.len() < share {
                copies.insert(ends, (route, now));
            }
        }
    }

    pub(super) fn expire(&mut self) {
        let now = Instant::now();
        self.0.retain(|_, copies| {
            copies.retain(|_, (_, received)| now - *received < LIFE);
            !copies.is_empty()
        });
    }

    /// Removes the copies for an address, and returns those of `holder`, or without one, of all nodes.
    pub(super) fn take(&mut self, address: IpAddr, holder: Option<NodeKey>) -> Vec<(Ends, Route)> {
        let first = Ends { floating: address_key(address), ..Ends::default() };
        let mut taken = Vec::new();
        for (from, copies) in &mut self.0 {
            while let Some((&ends, &(route, _))) =
                copies.range(first..).next().filter(|(ends, _)| ends.floating == first.floating)
            {
                copies.remove(&ends);
                taken.extend(holder.is_none_or(|holder| holder == *from).then_some((ends, route)));
            }
        }
        taken
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;
    use crate::floating::connection::encode;

    #[test]
    fn a_holder_with_too_many_connections_leaves_room_for_another() {
        let key = |number| NodeKey::new(Ipv4Addr::from_bits(number));
        let record = |floating, client, node| {
            encode(
                &Ends { floating: key(floating), client: key(client), ..Ends::default() },
                &Route { node: key(node), ..Route::default() },
            )
        };
        let mut copies = Copies::default();
        (0..70_000).for_each(|client| copies.receive(key(1), &record(1, client, 1)));
        copies.receive(key(2), &[record(2, 1, 1), record(2, 2, 1), record(2, 1, 0)].concat());
        let counts = [2, 1, 1].map(|address| copies.take(key(address).addr().into(), None).len());
        assert_eq!(counts, [1, COPIES_MAX, 0]);
    }
}
