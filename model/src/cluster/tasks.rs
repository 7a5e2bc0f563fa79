//! Pure: all tasks, indexed by id, by service and by node.

use std::ops::Deref;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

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

    /// Adds a task, or replaces the task with the same id.
    pub fn insert(&mut self, task: impl Into<Arc<Task>>) {
        let task: Arc<Task> = task.into();
        let old = self.by_id.get(&task.id);
        if old.is_none_or(|it| it.node_id != task.node_id || it.service_id != task.service_id) {
            self.remove(&task.id);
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
                if service == 0 { drop(tasks.remove(&task.id)) } else { tasks.insert(task) }
            }
            let all = || tasks.values().map(AsRef::as_ref);
            for name in ["x", "x1", "x2", "x3", "y"] {
                let (service, node) = (ServiceId::from_text(name), NodeId::from_text(name));
                assert!(tasks.of(&service).eq(all().filter(|it: &&Task| it.service_id == service)));
                assert!(tasks.on(&node).eq(all().filter(|it| it.node_id.as_ref() == Some(&node))));
            }
            assert_eq!(Tasks::from(tasks.by_id.clone()), tasks, "as it is read from a snapshot");
        }
    }
}
