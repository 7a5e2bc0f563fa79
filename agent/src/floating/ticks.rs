//! Pure: the clock of the elections.
//!
//! Time is counted in a node's own ticks, so a node that gets no CPU suspects nobody.

use std::time::Duration;

pub(super) const TICK: Duration = Duration::from_millis(50);
/// Ticks in a second.
pub(super) const SECOND: u64 = 20;
/// Tick of a start: so late that tick 0 stands for "never".
pub(super) const START: u64 = 1 << 20;
/// Time without a message after which a node's programs are asked.
pub(super) const QUERY_AFTER: u64 = 2;
/// Silence of a failed node or path. With a claim, it ends before TCP's second retransmission at 600 ms.
pub(super) const FAILED_AFTER: u64 = 6;
/// Missed ticks in which another node can have taken the address, and given it up again.
pub(super) const STALL: u64 = SECOND;
