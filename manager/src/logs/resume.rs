//! Pure: where a task's log continues when its node is asked again.
//!
//! The engine can start a log only at a time, and a time does not identify a line: all pieces of a
//! long line share one, and the two outputs of a container are not strictly ordered. So the node
//! starts again at the first line with the newest time, and the bytes received since are skipped.

use std::collections::BTreeMap;

use swarmnet_model::{LogLine, NodeId, Tables, TaskId, Timestamp};

/// Position of a reader in the log of each task.
#[derive(Debug, Default)]
pub(super) struct LogPositions(BTreeMap<TaskId, Position>);

#[derive(Debug)]
struct Position {
    node: NodeId,
    /// Newest time of a received line.
    newest: Timestamp,
    /// Bytes received from the first line with that time on.
    received: usize,
    /// Bytes that the node's current transfer will still repeat.
    repeated: usize,
}

impl LogPositions {
    /// Returns the time after which each task of a node continues.
    pub(super) fn resume_times(&self, node: &NodeId) -> BTreeMap<TaskId, Timestamp> {
        let time = |position: &Position| Timestamp(position.newest.0.saturating_sub(1));
        self.on(node).map(|(task, position)| (task.clone(), time(position))).collect()
    }

    /// Notes that a node has begun a new transfer, from its [`Self::resume_times`].
    pub(super) fn rewind(&mut self, node: &NodeId) {
        for position in self.0.values_mut().filter(|position| position.node == *node) {
            position.repeated = position.received;
        }
    }

    /// Returns the part of a line that the reader does not have yet.
    pub(super) fn advance(&mut self, mut line: LogLine) -> Option<LogLine> {
        if line.time == Timestamp::UNSET {
            return Some(line);
        }
        let position = self.0.entry(line.task_id.clone()).or_insert_with(|| Position {
            node: line.node_id.clone(),
            newest: Timestamp::UNSET,
            received: 0,
            repeated: 0,
        });
        if line.time > position.newest {
            position.newest = line.time;
            position.received = 0;
            position.repeated = 0;
        }
        let skipped = position.repeated.min(line.text.len());
        line.text.drain(..skipped);
        position.repeated -= skipped;
        position.received += line.text.len();
        (skipped == 0 || !line.text.is_empty()).then_some(line)
    }

    /// Forgets the tasks that no longer exist.
    pub(super) fn retain(&mut self, tables: &Tables) {
        self.0.retain(|task, _| tables.tasks.contains_key(task));
    }

    fn on(&self, node: &NodeId) -> impl Iterator<Item = (&TaskId, &Position)> {
        self.0.iter().filter(move |(_, position)| position.node == *node)
    }
}

#[cfg(test)]
mod tests {
    use swarmnet_model::{LogSource, ServiceId};

    use super::*;

    fn line(time: i64, text: &str) -> LogLine {
        LogLine {
            node_id: NodeId::from_text("n1"),
            service_id: ServiceId::from_text("web"),
            task_id: TaskId::from_text("t1"),
            source: LogSource::Stdout,
            time: Timestamp(time),
            attributes: String::new(),
            text: text.into(),
        }
    }

    #[test]
    fn a_log_is_complete_wherever_its_transfers_break_off() {
        // A line in three pieces, and a line of the other output that is out of order.
        let log = [(2, "a\n"), (5, "b"), (5, "c"), (5, "d\n"), (4, "e\n"), (6, "f\n")];
        let node = NodeId::from_text("n1");
        for first in 0..=log.len() {
            for second in 0..=log.len() {
                let mut positions = LogPositions::default();
                let mut output = Vec::new();
                for count in [first, second, log.len()] {
                    let after = positions.resume_times(&node).into_values().next();
                    let is_old = |time| after.is_some_and(|after| Timestamp(time) <= after);
                    positions.rewind(&node);
                    for (time, text) in log.iter().skip_while(|(time, _)| is_old(*time)).take(count)
                    {
                        let new = positions.advance(line(*time, text));
                        output.extend(new.into_iter().flat_map(|line| line.text));
                    }
                }
                assert_eq!(
                    String::from_utf8(output).unwrap(),
                    "a\nbcd\ne\nf\n",
                    "{first} {second}"
                );
            }
        }
    }

    #[test]
    fn a_line_without_a_time_sets_no_position() {
        let mut positions = LogPositions::default();
        assert_eq!(positions.advance(line(0, "one\n")), Some(line(0, "one\n")));
        assert_eq!(positions.resume_times(&NodeId::from_text("n1")), BTreeMap::new());
    }
}
