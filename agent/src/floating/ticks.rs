//! Pure: the clock of the elections, and all their times, in ticks.
//!
//! Time is counted in a node's own ticks, so a node that gets no CPU suspects nobody.

use std::time::Duration;

pub(super) const TICK: Duration = Duration::from_millis(50);
/// Ticks in a second.
pub(super) const SECOND: u64 = 20;
/// Tick of a start: so late that tick 0 stands for "never".
pub(super) const START: u64 = 1 << 20;

// Failure detection

/// Time without a message after which a node's programs are asked.
pub(super) const QUERY_AFTER: u64 = 2;
/// Silence of a failed node or path. With a claim, it ends before TCP's second retransmission at 600 ms.
pub(super) const FAILED_AFTER: u64 = 6;
/// Missed ticks in which another node can have taken the address, and given it up again.
pub(super) const STALL: u64 = SECOND;
/// Silence after which a majority takes a member for switched off, and counts without it.
pub(super) const OFF_AFTER: u64 = SECOND;
/// Time for which a beacon counts.
pub(super) const BEACON_LIFE: u64 = SECOND / 2;
/// Silence after which a node that is no member is forgotten.
pub(super) const FORGET_AFTER: u64 = 120 * SECOND;
/// Time for which an answer to ARP or neighbour discovery counts, and an answer to ping.
pub(super) const NEIGHBOR_ANSWER_LIFE: u64 = 5 * SECOND / 2;
pub(super) const PING_ANSWER_LIFE: u64 = 14;

// Changes of the role; `election/transitions.rs` has the table

/// Time for which a node claims the address before it takes it.
pub(super) const CLAIM: u64 = 2;
/// Claim of a node that knows of no holder: a foreign host gets time to answer its probes.
pub(super) const FIRST_CLAIM: u64 = SECOND;
/// Time in which a node sees the answers of another one that has taken the address.
pub(super) const TURN: u64 = 3;
/// Time for which a holder keeps the address without its daemon, whose backends become outdated.
pub(super) const DAEMON_LOST_AFTER: u64 = 60 * SECOND;
/// Time before a handover, in which the tasks of a drained node are withdrawn on all nodes.
pub(super) const LEAVE_AFTER: u64 = 4;
/// Time for which a holder must be less fit. Members notice a failure that concerns all at different ticks.
pub(super) const UNFIT_AFTER: u64 = 8;
/// Time for which a node repeats that it has yielded.
pub(super) const YIELD: u64 = 5;
/// Time without a sign of a second holder after which it has gone; longer than two probes are apart.
pub(super) const RIVAL_GONE_AFTER: u64 = 12;
/// Silence after which no holder is shown; nodes that are no members get few heartbeats.
pub(super) const UNKNOWN_AFTER: u64 = 5 * SECOND;

// Messages

pub(super) const ANNOUNCE_EVERY: u64 = 10 * SECOND;
/// Time between two pings, and between two probes of a neighbour that does not answer.
pub(super) const PROBE_EVERY: u64 = SECOND / 4;
pub(super) const BEACON_EVERY: u64 = 2;

/// Time after a takeover in which announcements are repeated, with doubling pauses.
pub(super) const ANNOUNCE_BURST: u64 = 2 * SECOND;
/// Time between two probes by which a holder looks for a second one.
pub(super) const RIVAL_PROBE_EVERY: u64 = SECOND / 2;
/// Time between two queries of a silent node whose state is not urgent.
pub(super) const SLOW_QUERY_EVERY: u64 = SECOND / 2;
/// Time for which a node that is no member trusts a status; it hears of the others once a second.
pub(super) const OUTSIDER_STATUS_LIFE: u64 = 3 * SECOND;

// The hook

/// Time from a start, or from a change of the silent standbys, to the repetition.
pub(super) const HOOK_REPEAT_AFTER: u64 = 2 * SECOND;
/// Longest pause after failures, which grows from a second: clouds limit the rate of calls.
pub(super) const HOOK_RETRY_MAX: u64 = 30 * SECOND;
/// Shortest and longest pause while the address does not answer. A cloud needs a moment to move its route.
pub(super) const HOOK_DOUBT_MIN: u64 = 3 * SECOND;
pub(super) const HOOK_DOUBT_MAX: u64 = 60 * SECOND;
/// Time for which a failure makes other candidates fitter.
pub(super) const HOOK_FAILURE_LIFE: u64 = 60 * SECOND;
