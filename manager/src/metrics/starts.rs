//! Histogram of task start times: from creation to running, for all starts that this manager has seen.

use swarmnet_model::difference::{MapDifference, differences};
use swarmnet_model::{Tables, TaskState, Timestamp};

/// Upper bounds of the buckets, in seconds.
pub const BOUNDS: [f64; 10] = [0.25, 0.5, 1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0];

/// Cumulative histogram, as in Prometheus: its numbers never decrease.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Starts {
    /// Number of starts that took at most each of the [`BOUNDS`].
    pub buckets: [u64; BOUNDS.len()],
    pub count: u64,
    pub seconds: f64,
}

impl Starts {
    pub fn observe(&mut self, seconds: f64) {
        self.count += 1;
        self.seconds += seconds;
        for (count, bound) in self.buckets.iter_mut().zip(BOUNDS) {
            *count += u64::from(seconds <= bound);
        }
    }

    /// Counts tasks that run in `after` and did not in `before`. Both times come from the leader's clock, because
    /// nodes' clocks differ. A restarted manager applies its log again, so changes from before `since` are not counted
    /// a second time.
    pub(crate) fn follow(&mut self, before: &Tables, after: &Tables, since: Timestamp) {
        for MapDifference { old, new, .. } in differences(&before.tasks, &after.tasks) {
            let did_run = old.is_some_and(|task| task.status.state >= TaskState::Running);
            let runs = new.filter(|task| task.status.state == TaskState::Running && !did_run);
            if let Some(task) = runs.filter(|task| task.updated_at >= since) {
                self.observe(task.updated_at.since(task.created_at).as_secs_f64());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::world::{START, World};

    #[test]
    fn starts_are_counted_once_and_never_taken_back() {
        let mut world = World::given("node n1\nservice web\ntask web.1 t1 n1 starting");
        let (mut starts, mut before) = (Starts::default(), world.tables.clone());
        let mut counts = Vec::new();
        for state in ["running", "failed"] {
            world.wait(3);
            world.report("t1", state);
            starts.follow(&before, &world.tables, START);
            before = world.tables.clone();
            counts.push(starts.count);
        }
        assert_eq!(counts, [1, 1]);
        assert_eq!((starts.buckets, starts.seconds), ([0, 0, 0, 0, 1, 1, 1, 1, 1, 1], 3.0));
    }

    #[test]
    fn a_manager_that_starts_does_not_count_old_tasks() {
        let tables = World::given("node n1\nservice web\ntask web.1 t1 n1 running").tables;
        let mut starts = Starts::default();
        starts.follow(&Tables::default(), &tables, START.plus(Duration::from_secs(1)));
        assert_eq!(starts, Starts::default());
    }
}
