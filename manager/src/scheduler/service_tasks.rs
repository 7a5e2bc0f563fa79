//! Pure: the tasks of each service, kept from snapshot to snapshot.

use std::collections::{BTreeMap, BTreeSet};

use swarmnet_model::{ServiceId, Tables, Task, TaskId};

/// Ids of the tasks by service. A task never changes its service.
#[derive(Debug, Default)]
pub(crate) struct ServiceTasks(BTreeMap<ServiceId, BTreeSet<TaskId>>);

impl ServiceTasks {
    /// Walks over all tasks of a snapshot.
    pub(crate) fn of(tables: &Tables) -> Self {
        let mut all = Self::default();
        tables.tasks.values().for_each(|task| all.add(task));
        all
    }

    pub(super) fn add(&mut self, task: &Task) {
        self.0.entry(task.service_id.clone()).or_default().insert(task.id.clone());
    }

    pub(super) fn remove(&mut self, task: &Task) {
        let Some(ids) = self.0.get_mut(&task.service_id) else { return };
        ids.remove(&task.id);
        if ids.is_empty() {
            self.0.remove(&task.service_id);
        }
    }

    /// Returns the tasks of a service, sorted by id.
    pub(super) fn get<'t>(&self, tables: &'t Tables, service: &ServiceId) -> Vec<&'t Task> {
        let ids = self.0.get(service).into_iter().flatten();
        ids.filter_map(|id| tables.tasks.get(id)).map(AsRef::as_ref).collect()
    }
}
