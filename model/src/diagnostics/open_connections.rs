//! Pure: round-trip time and retransmissions of the open TCP connections between two services.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::limits::FLOWS_MAX;

/// Longest name; only a broken node sends longer ones.
const NAME_BYTES_MAX: usize = 300;

/// Open connections from a caller to a port of a callee, with the names of flows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenConnections {
    pub caller: String,
    pub callee: String,
    pub port: u16,
    /// Sockets of the caller.
    pub connections: u32,
    /// Mean of their smoothed round-trip times, in microseconds.
    pub rtt_us: u32,
    /// Segments with data that both ends have sent.
    pub segments: u64,
    /// Segments that both ends have sent again.
    pub retransmissions: u64,
}

/// Sums of sockets or of nodes, by caller, callee and port.
#[derive(Debug, Default)]
pub struct OpenSum(BTreeMap<(String, String, u16), (OpenConnections, u128)>);

impl OpenSum {
    pub fn add(&mut self, part: OpenConnections) {
        let key = (part.caller, part.callee, part.port);
        let has_room = self.0.len() < FLOWS_MAX && key.0.len().max(key.1.len()) <= NAME_BYTES_MAX;
        if has_room || self.0.contains_key(&key) {
            let (sum, rtt_sum) = self.0.entry(key).or_default();
            *rtt_sum += u128::from(part.rtt_us) * u128::from(part.connections);
            sum.connections = sum.connections.saturating_add(part.connections);
            sum.segments = sum.segments.saturating_add(part.segments);
            sum.retransmissions = sum.retransmissions.saturating_add(part.retransmissions);
        }
    }

    pub fn finish(self) -> Vec<OpenConnections> {
        let row = |((caller, callee, port), (sum, rtt_sum)): (_, (OpenConnections, u128))| {
            let rtt_us =
                u32::try_from(rtt_sum / u128::from(sum.connections.max(1))).unwrap_or(u32::MAX);
            OpenConnections { caller, callee, port, rtt_us, ..sum }
        };
        self.0.into_iter().map(row).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_callers_give_the_time_and_both_ends_the_retransmissions() {
        let part = |connections, rtt_us, retransmissions| OpenConnections {
            connections,
            rtt_us,
            retransmissions,
            ..OpenConnections::default()
        };
        let mut sum = OpenSum::default();
        [part(3, 100, 1), part(1, 500, 0), part(0, 40_000, 6)]
            .into_iter()
            .for_each(|it| sum.add(it));
        assert_eq!(sum.finish(), [part(4, 200, 7)]);
    }
}
