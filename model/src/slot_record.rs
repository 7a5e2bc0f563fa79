//! Pure: the restarts of a slot, and the nodes on which the slot has failed. The newest task of the
//! slot carries this record, so that ended tasks can be forgotten.
//!
//! The record is text in a label, beside the labels of the service: managers of the previous
//! release keep an unknown label, but refuse a log entry with an unknown field.
//!
//! ```text
//!   swarmnet.slot = "2@1700000000000000000 5@1700000000000000000@NODE"
//!                    restarts@last time    failures@last time@node
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use crate::clock::Timestamp;
use crate::id::NodeId;

/// Label of a task with the record.
pub const SLOT_RECORD_LABEL: &str = "swarmnet.slot";
/// Label of a task with local volumes: the id of the node on which the slot has run last.
pub const LAST_NODE_LABEL: &str = "swarmnet.slot.node";
/// Label of a task that moves its slot to an emptier node: the id of the task that it replaces.
pub const REPLACES_LABEL: &str = "swarmnet.slot.replaces";
/// Labels that managers add to a task. Templates that print all labels of a service leave them out.
pub const TASK_LABELS: [&str; 3] = [SLOT_RECORD_LABEL, LAST_NODE_LABEL, REPLACES_LABEL];
/// Time without a failure on a node after which earlier failures no longer count.
pub const FAILURE_MEMORY: Duration = Duration::from_secs(300);
/// Largest number of tallies of each kind. The record stays below a kilobyte, because every new
/// task carries the record.
const TALLIES_MAX: usize = 10;

/// Events that are counted together, with the time of the last event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Tally {
    count: u64,
    last: Timestamp,
}

/// Restarts since the slot got the present spec, and failures by node; both oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SlotRecord {
    restarts: Vec<Tally>,
    failures: Vec<(NodeId, Tally)>,
}

impl SlotRecord {
    /// Reads the record from the labels of a task; `None` without a record.
    pub fn read(labels: &BTreeMap<String, String>) -> Option<Self> {
        let mut record = Self::default();
        for entry in labels.get(SLOT_RECORD_LABEL)?.split_whitespace() {
            let mut parts = entry.splitn(3, '@');
            let count = parts.next()?.parse().ok()?;
            let tally = Tally { count, last: Timestamp(parts.next()?.parse().ok()?) };
            match parts.next() {
                Some(node) => record.failures.push((NodeId::from_text(node), tally)),
                None => record.restarts.push(tally),
            }
        }
        Some(record)
    }

    /// Writes the record into the labels of a new task; an empty record leaves no label.
    pub fn write(&self, labels: &mut BTreeMap<String, String>) {
        let restarts = self.restarts.iter().map(|of| format!("{}@{}", of.count, of.last.0));
        let failures = self.failures.iter();
        let failures = failures.map(|(node, of)| format!("{}@{}@{node}", of.count, of.last.0));
        let entries: Vec<_> = restarts.chain(failures).collect();
        if !entries.is_empty() {
            labels.insert(SLOT_RECORD_LABEL.to_owned(), entries.join(" "));
        }
    }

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
        self.failures.retain(|(_, tally)| at.since(tally.last) < FAILURE_MEMORY);
        let known = self.failures.iter().position(|(other, _)| other == node);
        let before = known.map_or(0, |index| self.failures.remove(index).1.count);
        self.failures.push((node.clone(), Tally { count: before.saturating_add(1), last: at }));
        trim(&mut self.failures);
    }

    /// Returns the restarts in the window before `end`; a window of zero is the whole life of the spec.
    pub fn restarts(&self, window: Duration, end: Timestamp) -> u64 {
        let inside = |tally: &&Tally| window.is_zero() || end.since(tally.last) <= window;
        self.restarts.iter().filter(inside).fold(0, |sum, tally| sum.saturating_add(tally.count))
    }

    /// Returns the number of recent failures of the slot, by node.
    pub fn failures(&self, now: Timestamp) -> impl Iterator<Item = (&NodeId, u64)> {
        let recent = move |(_, tally): &&(NodeId, Tally)| now.since(tally.last) < FAILURE_MEMORY;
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
    fn a_record_survives_its_label() {
        let mut record = SlotRecord::default();
        record.add_restart(at(1), 3);
        record.add_restart(at(2), 3);
        record.add_failure(&NodeId::from_text("n1"), at(2));
        let mut labels = BTreeMap::new();
        record.write(&mut labels);
        assert_eq!(labels[SLOT_RECORD_LABEL], "1@1000000000 1@2000000000 1@2000000000@n1");
        assert_eq!(SlotRecord::read(&labels), Some(record));
        let mut labels = BTreeMap::new();
        SlotRecord::default().write(&mut labels);
        assert_eq!((SlotRecord::read(&labels), labels.len()), (None, 0));
    }

    #[test]
    fn a_label_of_the_user_with_this_name_is_no_record() {
        let labels = [(SLOT_RECORD_LABEL.to_owned(), "first".to_owned())].into();
        assert_eq!(SlotRecord::read(&labels), None);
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
        assert_eq!(counts(400), []);
    }
}
