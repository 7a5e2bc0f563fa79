//! Paces the answers to reports while thousands of tasks start.
//!
//! An agent sends its next report after the answer to the last one, with all statuses that have come
//! meanwhile. A call costs the leader many times as much as a status in it. So an answer that waits, after
//! the statuses are written, turns many small reports into a few large ones.

use std::sync::Mutex;
use std::time::Duration;

use tokio::time::{Instant, sleep};

/// Time between two answers, at the highest rate.
const INTERVAL: Duration = Duration::from_millis(1);
/// Reports of a burst that are answered at once.
const BURST: u32 = 200;
/// Longest wait of an answer: the agent's next report waits with it.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// Time at which all answers so far have had their interval.
#[derive(Debug, Default)]
pub(super) struct ReportPacing(Mutex<Option<Instant>>);

impl ReportPacing {
    /// Waits for the turn of an answer.
    pub(super) async fn await_turn(&self) {
        let wait = self.take_turn(Instant::now());
        if !wait.is_zero() {
            sleep(wait).await;
        }
    }

    fn take_turn(&self, now: Instant) -> Duration {
        let mut busy_until = self.0.lock().expect("counting does not panic");
        let backlog = busy_until.map_or(Duration::ZERO, |at| at.saturating_duration_since(now));
        let backlog = backlog.min(INTERVAL * BURST + WAIT_MAX);
        *busy_until = Some(now + backlog + INTERVAL);
        backlog.saturating_sub(INTERVAL * BURST)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_wait_only_after_a_burst_and_never_long() {
        let (pacing, now) = (ReportPacing::default(), Instant::now());
        assert!((0..=BURST).all(|_| pacing.take_turn(now).is_zero()));
        assert_eq!(pacing.take_turn(now), INTERVAL);
        assert_eq!((0..100_000).map(|_| pacing.take_turn(now)).max(), Some(WAIT_MAX));
        assert!(pacing.take_turn(now + WAIT_MAX + INTERVAL).is_zero());
    }
}
