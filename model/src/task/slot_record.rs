//! Pure: the restarts of a slot, and the nodes on which the slot has failed. The newest task of the
//! slot carries this record, so that ended tasks can be forgotten.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::clock::Timestamp;
use crate::id::{NodeId, TaskId};
use crate::task::image_content::ImageContent;
use crate::task::slot_history::SlotHistory;

/// Time without a failure on a node after which earlier failures no longer count.
pub const FAILURE_MEMORY: Duration = Duration::from_secs(300);
/// Largest number of tallies of each kind. The record stays below a kilobyte, because every new
/// task carries the record.
const TALLIES_MAX: usize = 10;

/// Facts about a slot that a task gets from its predecessors.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct SlotFacts {
    /// `None` unless the task replaces an ended task.
    pub record: Option<SlotRecord>,
    /// `None` for the first task of a slot.
    pub history: Option<SlotHistory>,
    /// Node on which the slot has run last, for a task with named volumes or from Docker Swarm.
    pub last_node: Option<NodeId>,
    /// Task that this task replaces on an emptier node.
    pub replaces: Option<TaskId>,
    /// Set if the leader's clock was behind an earlier task; see [`crate::Task::logical_time`].
    pub logical_time: Option<Timestamp>,
    /// Content that the task must run.
    pub images: ImageContent,
}

/// Events that are counted together, with the time of the last event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tally {
    pub(crate) count: u64,
    pub(crate) last: Timestamp,
}

/// Restarts since the slot got the present spec, and failures by node; both oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SlotRecord {
    pub(crate) restarts: Vec<Tally>,
    pub(crate) failures: Vec<(NodeId, Tally)>,
}

impl SlotRecord {
    /// Counts a restart. If more than nine restarts are allowed, several restarts share a tally.
    pub fn add_restart(&mut self, at: Timestamp, max_attempts: u64) {
        let shared = max_attempts.div_ceil(u64::try_from(TALLIES_MAX - 1).unwrap_or(u64::MAX));
        match self.restarts.last_mut() {
            Some(tally) if tally.count < shared => {
                *tally = Tally { count: tally.count + 1, last: at };
            }
            Some(_) | None => self.restarts.push(Tally { count: 1, last: at }),
        }
        // The remaining tallies still cover the allowed number of restarts.
        trim(&mut self.restarts);
    }

    /// Counts a failure on a node.
    pub fn add_failure(&mut self, node: &NodeId, at: Timestamp) {
        self.failures.retain(|(_, tally)| at.distance(tally.last) < FAILURE_MEMORY);
        let known = self.failures.iter().position(|(other, _)| other == node);
        let before = known.map_or(0, |index| self.failures.remove(index).1.count);
        self.failures.push((node.clone(), Tally { count: before.saturating_add(1), last: at }));
        trim(&mut self.failures);
    }

    /// Returns the restarts in the window before `end`; a window of zero is the whole life of the spec.
    pub fn restarts(&self, window: Duration, end: Timestamp) -> u64 {
        let inside = |tally: &&Tally| window.is_zero() || end.distance(tally.last) <= window;
        self.restarts.iter().filter(inside).fold(0, |sum, tally| sum.saturating_add(tally.count))
    }

    /// Returns the number of recent failures of the slot, by node.
    pub fn failures(&self, now: Timestamp) -> impl Iterator<Item = (&NodeId, u64)> {
        let recent = move |(_, tally): &&(NodeId, Tally)| now.distance(tally.last) < FAILURE_MEMORY;
        self.failures.iter().filter(recent).map(|(node, tally)| (node, tally.count))
    }
}

/// Removes the oldest tally if the list is too long.
fn trim<T>(tallies: &mut Vec<T>) {
    if tallies.len() > TALLIES_MAX {
        tallies.remove(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Timestamp {
        Timestamp(0).plus(Duration::from_secs(seconds))
    }

    #[test]
    fn restarts_are_counted_up_to_any_number_in_a_few_tallies() {
        for max_attempts in [1, 9, 10, 1_440, 1_000_000] {
            let mut record = SlotRecord::default();
            let mut restarts = 0;
            while record.restarts(Duration::ZERO, at(0)) < max_attempts {
                record.add_restart(at(restarts), max_attempts);
                restarts += 1;
            }
            assert_eq!(restarts, max_attempts);
            assert!(record.restarts.len() <= TALLIES_MAX);
        }
    }

    #[test]
    fn few_restarts_are_counted_exactly_inside_a_window() {
        let mut record = SlotRecord::default();
        (0..100).for_each(|second| record.add_restart(at(second), 5));
        assert_eq!(record.restarts(Duration::from_secs(3), at(99)), 4);
        assert_eq!(record.restarts(Duration::from_secs(3), at(200)), 0);
    }

    #[test]
    fn failures_are_forgotten_after_a_quiet_time() {
        let (one, two) = (NodeId::from_text("n1"), NodeId::from_text("n2"));
        let mut record = SlotRecord::default();
        (0..6).for_each(|second| record.add_failure(&one, at(second)));
        record.add_failure(&two, at(100));
        let counts = |now| record.failures(at(now)).map(|(_, count)| count).collect::<Vec<_>>();
        assert_eq!(counts(101), [6, 1]);
        assert_eq!(counts(310), [1]);
        assert!(counts(400).is_empty());
    }
}
