//! Pure: fixed clock for tests without passing time.

use swarmnet_model::{Clock, Timestamp};

/// Time of `at=0`.
pub const START: Timestamp = Timestamp(1_000_000_000_000_000_000);

/// Clock that always shows [`START`].
pub struct StillClock;

impl Clock for StillClock {
    fn now(&self) -> Timestamp {
        START
    }
}
