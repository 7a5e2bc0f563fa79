//! Pure: how the TCP ports of tasks answer their callers, as the nodes see it in the packets.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::applications::RECENT;
use crate::TaskId;

/// Number of buckets in [`ResponseTimes`].
pub const BUCKETS: usize = 16;
const FIRST_BOUND: Duration = Duration::from_micros(250);

/// Way in which a task fails a new connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Failure {
    Refuses,
    /// The task accepts the connection, and resets it before it has sent any data.
    Resets,
    Ignores,
}

impl Failure {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Refuses => "refuses",
            Self::Resets => "resets",
            Self::Ignores => "ignores",
        }
    }
}

/// Port of a task to which a node sends no new connections.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct EjectedPort {
    pub task: TaskId,
    pub port: u16,
    pub reason: Failure,
}

/// Sampled times from the last byte of a request to the first byte of its answer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResponseTimes {
    pub sum_us: u64,
    /// Each has the samples up to its [`Self::bound`] that fit no earlier one. The last has all others.
    pub buckets: [u32; BUCKETS],
}

impl ResponseTimes {
    /// Returns the longest time in a bucket.
    pub fn bound(bucket: usize) -> Duration {
        FIRST_BOUND * (1_u32 << bucket)
    }

    pub fn samples(&self) -> u64 {
        self.buckets.iter().copied().map(u64::from).sum()
    }

    pub fn mean(&self) -> Option<Duration> {
        self.sum_us.checked_div(self.samples()).map(Duration::from_micros)
    }

    /// Returns the bucket with the slowest of the fastest `percent` of the samples.
    pub fn percentile(&self, percent: u64) -> Option<usize> {
        let rank = (self.samples() * percent).div_ceil(100).max(1);
        let mut counted = 0;
        self.buckets.iter().position(|samples| {
            counted += u64::from(*samples);
            counted >= rank
        })
    }
}

/// Counters of a TCP port of a task, since the task began.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PortFigures {
    pub port: u16,
    /// All connections that the task has accepted or refused.
    pub connections: u64,
    pub refused: u64,
    /// Connections that the task has reset before sending any data.
    pub reset: u64,
    /// Refusals and resets since the last served connection.
    pub failures_in_row: u32,
    pub served_seconds_ago: Option<u32>,
    pub failed_seconds_ago: Option<u32>,
    pub response_times: ResponseTimes,
    /// Samples of the last 15 to 30 seconds.
    pub recent_response_times: ResponseTimes,
}

impl PortFigures {
    pub fn has_served_recently(&self) -> bool {
        is_recent(self.served_seconds_ago)
    }

    pub fn has_failed_recently(&self) -> bool {
        is_recent(self.failed_seconds_ago)
    }

    pub fn is_in_use(&self) -> bool {
        self.has_served_recently()
            || self.has_failed_recently()
            || self.recent_response_times.samples() > 0
    }
}

fn is_recent(seconds_ago: Option<u32>) -> bool {
    seconds_ago.is_some_and(|seconds| u64::from(seconds) < RECENT.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_percentile_is_the_bucket_of_its_sample() {
        let mut times = ResponseTimes::default();
        assert_eq!((times.percentile(75), times.mean()), (None, None));
        times.buckets[2] = 3;
        times.buckets[12] = 1;
        assert_eq!([75, 76].map(|percent| times.percentile(percent)), [Some(2), Some(12)]);
        assert_eq!(ResponseTimes::bound(12), Duration::from_millis(1_024));
    }
}
