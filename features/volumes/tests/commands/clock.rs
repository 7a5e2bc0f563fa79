//! Wall clock that follows tokio's virtual time.

use std::time::Duration;

use swarmnet_model::{Clock, Timestamp};
use tokio::time::Instant;

/// Interval in which the leader plans, the agents report, and the database writes.
pub(crate) const TICK: Duration = Duration::from_millis(500);
const START: Timestamp = Timestamp(1_000_000_000_000_000_000);

pub(crate) struct VirtualClock {
    pub(crate) started: Instant,
}

impl Clock for VirtualClock {
    fn now(&self) -> Timestamp {
        START.plus(self.started.elapsed())
    }
}
