//! Pure: all tasks, indexed by id, by service and by node.
//!
//! The indexes are rebuilt when a snapshot is loaded.

use std::ops::Deref;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use crate::clock::Timestamp;
use crate::id::{NodeId, ServiceId, TaskId};
use crate::task::Task;

type ById = OrdMap<TaskId, Arc<Task>>;

/// Tasks of a swarm; usable and stored as a map by id.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "ById", into = "ById")]
pub struct Tasks {
    by_id: ById,
    /// Index with the tasks themselves, because planners walk it at each change.
    by_service: OrdMap<(ServiceId, TaskId), Arc<Task>>,
    by_node: OrdSet<(NodeId, TaskId)>,
    /// Number of tasks with each logical time; the tasks of a transaction share one.
    logical_times: OrdMap<Timestamp, usize>,
}

impl Tasks {
    /// Returns the tasks of a service, by task id.
    pub fn of<'t>(&'t self, service: &ServiceId) -> impl Iterator<Item = &'t Task> + use<'t> {
        let service = service.clone();
        let from = self.by_service.range((service.clone(), TaskId::from_text(""))..);
        from.map_while(move |((it, _), task)| (*it == service).then_some(&**task))
    }

    /// Returns the tasks placed on a node, by task id.
    pub fn on<'t>(&'t self, node: &'t NodeId) -> impl Iterator<Item = &'t Task> {
        let from = self.by_node.range((node.clone(), TaskId::from_text(""))..);
        from.map_while(move |(it, id)| (it == node).then(|| &*self.by_id[id]))
    }

    pub(super) fn newest_logical_time(&self) -> Option<Timestamp> {
        self.logical_times.get_max().map(|(time, _)| *time)
    }

    /// Adds a task, or replaces the task with the same id.
    pub fn insert(&mut self, task: impl Into<Arc<Task>>) {
        let task: Arc<Task> = task.into();
        let has_same_keys = self.by_id.get(&task.id).is_some_and(|old| {
            old.node_id == task.node_id
                && old.service_id == task.service_id
                && old.logical_time() == task.logical_time()
        });
        if !has_same_keys {
            self.remove(&task.id);
            *self.logical_times.entry(task.logical_time()).or_default() += 1;
            self.by_node.extend(task.node_id.clone().map(|node| (node, task.id.clone())));
        }
        self.by_service.insert((task.service_id.clone(), task.id.clone()), Arc::clone(&task));
        self.by_id.insert(task.id.clone(), task);
    }

    pub fn remove(&mut self, id: &TaskId) -> Option<Arc<Task>> {
        let task = self.by_id.remove(id)?;
        self.by_service.remove(&(task.service_id.clone(), id.clone()));
        if let Some(node) = &task.node_id {
            self.by_node.remove(&(node.clone(), id.clone()));
        }
        if let Some(count @ 2..) = self.logical_times.remove(&task.logical_time()) {
            self.logical_times.insert(task.logical_time(), count - 1);
        }
        Some(task)
    }
}

impl Deref for Tasks {
    type Target = ById;

    fn deref(&self) -> &ById {
        &self.by_id
    }
}

impl From<ById> for Tasks {
    fn from(by_id: ById) -> Self {
        let mut all = Self::default();
        by_id.values().for_each(|task| all.insert(Arc::clone(task)));
        all
    }
}

impl From<Tasks> for ById {
    fn from(tasks: Tasks) -> Self {
        tasks.by_id
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::testing;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(71), ..ProptestConfig::with_cases(64) })]

        #[test]
        fn the_indexes_find_what_a_scan_finds(writes in prop::collection::vec((0..40, 0..4, 0..4), 0..200)) {
            let mut tasks = Tasks::default();
            for (id, service, node) in writes {
                let mut task = testing::task(&format!("t{id}"), "web");
                task.service_id = ServiceId::from_text(format!("x{service}"));
                task.node_id = (node > 0).then(|| NodeId::from_text(format!("x{node}")));
                task.created_at = Timestamp(i64::from(id % 7 + node));
                if service == 0 { drop(tasks.remove(&task.id)) } else { tasks.insert(task) }
            }
            let all = || tasks.values().map(AsRef::as_ref);
            for name in ["x", "x1", "x2", "x3", "y"] {
                let (service, node) = (ServiceId::from_text(name), NodeId::from_text(name));
                assert!(tasks.of(&service).eq(all().filter(|it: &&Task| it.service_id == service)));
                assert!(tasks.on(&node).eq(all().filter(|it| it.node_id.as_ref() == Some(&node))));
            }
            assert_eq!(tasks.newest_logical_time(), all().map(Task::logical_time).max());
            assert_eq!(Tasks::from(tasks.by_id.clone()), tasks, "as it is read from a snapshot");
        }
    }
}
