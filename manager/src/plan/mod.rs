//! Pure: result of a planner: changes to propose, and the time of the next pass.

pub(crate) mod follow;

use swarmnet_model::Timestamp;

use crate::store::Change;

/// Result of planning on a snapshot.
///
/// Rule for every planner: after `changes` have been applied, planning again gives no changes.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// Changes in the order in which they are proposed, in entries of at most `CHANGES_PER_TRANSACTION`. An object is
    /// created before objects that refer to it.
    pub changes: Vec<Change>,
    /// Time at which the plan may differ without a change of the tables, such as the end of a restart delay; `None`
    /// waits for new tables.
    pub wake_at: Option<Timestamp>,
}

impl Plan {
    /// Sets the wake-up time to `at`, unless an earlier time is set.
    pub fn wake_by(&mut self, at: Timestamp) {
        self.wake_at = Some(self.wake_at.map_or(at, |earlier| earlier.min(at)));
    }
}

/// Returns the time from which a wait counts that began at the `stored` time. A time in the future comes from
/// a clock that was ahead; the wait then counts from the planner's start, and not from when the clock catches up.
pub(crate) fn timer_start(stored: Timestamp, now: Timestamp, leads_since: Timestamp) -> Timestamp {
    if stored > now { leads_since } else { stored }
}
