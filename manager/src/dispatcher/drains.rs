//! Decides when stopping tasks may get their stop signals: after their withdrawal from all nodes, and their delay.
//!
//! A new leader begins each wait again. The task's node limits the sum of the waits.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use swarmnet_model::limits::WITHDRAW_BOUND;
use swarmnet_model::rules::stop_delay::stop_delay;
use swarmnet_model::{ServiceId, Tables, Task, TaskId};
use tokio::time::Instant;

use crate::discovery::plan::has_active_backend;

/// Wait of one task.
struct Drain {
    withdrawn_at: Option<Instant>,
    /// End of the wait for the nodes; after the withdrawal, end of the delay.
    due: Instant,
}

#[derive(Default)]
pub(super) struct Drains {
    waiting: BTreeMap<TaskId, Drain>,
    finished: BTreeSet<TaskId>,
}

impl Drains {
    /// Follows the tasks that must stop; true if further tasks may get their stop signals now.
    pub(super) fn advance(
        &mut self,
        tables: &Tables,
        stopping: &BTreeSet<TaskId>,
        is_withdrawn: impl Fn(&TaskId) -> bool,
        now: Instant,
    ) -> bool {
        self.waiting.retain(|id, _| stopping.contains(id));
        self.finished.retain(|id| stopping.contains(id));
        let known = self.finished.len();
        let mut served = BTreeMap::new();
        for id in stopping {
            let Some(task) = tables.tasks.get(id).filter(|_| !self.finished.contains(id)) else {
                continue;
            };
            let begun = Drain { withdrawn_at: None, due: now + WITHDRAW_BOUND };
            let drain = self.waiting.entry(id.clone()).or_insert(begun);
            if drain.withdrawn_at.is_none() && now < drain.due && !is_withdrawn(id) {
                continue;
            }
            let withdrawn_at = *drain.withdrawn_at.get_or_insert(now);
            drain.due = withdrawn_at + present_delay(tables, task, &mut served);
            if now >= drain.due {
                self.waiting.remove(id);
                self.finished.insert(id.clone());
            }
        }
        self.finished.len() > known
    }

    /// Returns the tasks that may get their stop signals.
    pub(super) fn finished(&self) -> &BTreeSet<TaskId> {
        &self.finished
    }

    /// True if a node may still have to confirm a withdrawal.
    pub(super) fn awaits_nodes(&self) -> bool {
        self.waiting.values().any(|drain| drain.withdrawn_at.is_none())
    }

    pub(super) fn due(&self) -> Option<Instant> {
        self.waiting.values().map(|drain| drain.due).min()
    }
}

/// Returns the delay of a task as things stand. `served` remembers which services have an active backend, so that
/// the removal of a large service takes one walk over its tasks.
fn present_delay(tables: &Tables, task: &Task, served: &mut BTreeMap<ServiceId, bool>) -> Duration {
    let delay = stop_delay(tables, task);
    let service = &task.service_id;
    let applies = !delay.needs_sibling
        || *served.entry(service.clone()).or_insert_with(|| has_active_backend(tables, service));
    if applies { delay.time } else { Duration::ZERO }
}

#[cfg(test)]
mod tests {
    use swarmnet_model::DesiredState;

    use super::*;
    use crate::store::Change;
    use crate::world::World;

    const ROUTE: (&str, &str) = ("traefik.http.services.web.loadbalancer.server.port", "80");

    fn with_stopping_task(words: &str, labels: &[(&str, &str)], sibling: &str) -> World {
        let mut world = World::given(&format!(
            "node n1
             service web replicas=2 {words}
             task web.1 t1 n1 running desired=shutdown
             task web.2 t2 n1 {sibling}"
        ));
        world.edit("web", |service| {
            for (name, value) in labels {
                service.spec.labels.insert((*name).to_owned(), (*value).to_owned());
            }
        });
        world
    }

    fn stopping() -> BTreeSet<TaskId> {
        [TaskId::from_text("t1")].into()
    }

    /// Returns the seconds from the withdrawal of `t1` to its stop signal.
    fn delay(words: &str, labels: &[(&str, &str)], sibling: &str) -> Option<u64> {
        let world = with_stopping_task(words, labels, sibling);
        let start = Instant::now();
        let mut drains = Drains::default();
        (0..60).find(|seconds| {
            let now = start + Duration::from_secs(*seconds);
            drains.advance(&world.tables, &stopping(), |_| true, now)
        })
    }

    #[test]
    fn a_task_that_traefik_calls_waits_while_another_serves() {
        assert_eq!(delay("", &[], "running"), Some(0));
        assert_eq!(delay("", &[ROUTE], "running"), Some(20));
        assert_eq!(delay("", &[ROUTE], "ready"), Some(0));
        assert_eq!(delay("", &[ROUTE], "running desired=remove"), Some(0));
        assert_eq!(delay("publish=80:80@host", &[ROUTE], "running"), Some(0));
        for (label, seconds) in [
            (("traefik.swarm.lbswarm", "true"), 0),
            (("traefik.docker.LBSwarm", "1"), 0),
            (("traefik.swarm.lbswarm", "false"), 20),
            (("traefik.enable", "false"), 0),
        ] {
            assert_eq!(delay("", &[ROUTE, label], "running"), Some(seconds), "{label:?}");
        }
    }

    #[test]
    fn the_label_replaces_the_default_and_needs_no_other_task() {
        assert_eq!(delay("swarmnet.stop.delay=0s", &[ROUTE], "running"), Some(0));
        assert_eq!(delay("swarmnet.stop.delay=45s", &[], "ready"), Some(45));
    }

    #[test]
    fn the_default_delay_ends_with_the_last_serving_task() {
        let mut world = with_stopping_task("", &[ROUTE], "running");
        let now = Instant::now();
        let mut drains = Drains::default();
        assert!(!drains.advance(&world.tables, &stopping(), |_| true, now));
        assert_eq!(drains.due(), Some(now + Duration::from_secs(20)));
        let id = TaskId::from_text("t2");
        world.write(vec![Change::SetDesiredState { id, desired: DesiredState::Remove }]);
        assert!(drains.advance(&world.tables, &stopping(), |_| true, now));
        assert_eq!(drains.due(), None);
    }
}
