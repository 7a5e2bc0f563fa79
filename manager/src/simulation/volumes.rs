//! Simulated volumes, and their law: the sole writer of a volume goes only to a node on which it has written.

use std::collections::{BTreeMap, BTreeSet};

use swarmnet_model::rules::{local_volumes, unnamed_data};
use swarmnet_model::{Availability, NodeId, Tables, Task, TaskId, Timestamp};

use crate::store::Change;
use crate::world::status::service_lines;

/// Record of the volumes that is independent of the managers' own.
#[derive(Default)]
pub(super) struct VolumeLaw {
    /// Nodes with a reported writer. There are several if a node was cut off at the volume's first use.
    written: BTreeMap<String, BTreeSet<NodeId>>,
    /// Tasks whose volume had data when they were created.
    bound: BTreeSet<TaskId>,
}

/// Returns the name or the key of a database's only mount.
pub(super) fn volume_of(task: &Task) -> Option<String> {
    task.spec.container.mounts.first()?;
    let named = local_volumes::of_task(task).next().map(|(name, _)| name);
    named.or_else(|| unnamed_data::keys(task).next())
}

impl VolumeLaw {
    pub(super) fn written(&self) -> impl Iterator<Item = &String> {
        self.written.keys()
    }

    /// Checks a change that has led to `tables`.
    pub(super) fn check(&mut self, change: &Change, tables: &Tables) -> Result<(), String> {
        if let Change::CreateTask(task) = change
            && volume_of(task).is_some_and(|name| self.written.contains_key(&name))
        {
            self.bound.insert(task.id.clone());
        }
        let (Change::AssignTask { id, .. } | Change::ReportTask { id, .. }) = change else {
            return Ok(());
        };
        let Some(task) = tables.tasks.get(id) else {
            return Ok(());
        };
        let (Some(name), Some(node)) = (volume_of(task), &task.node_id) else { return Ok(()) };
        if self.bound.contains(id) && !self.written[&name].contains(node) {
            return Err(format!("{} gets an empty or outdated volume on {node}", task.name()));
        }
        if task.has_run() {
            self.written.entry(name).or_default().insert(node.clone());
        }
        Ok(())
    }

    /// Checks that tasks wait only for nodes that cannot take them, and that the status names each wait and each split volume.
    pub(super) fn at_rest(&self, tables: &Tables, now: Timestamp) -> Result<(), String> {
        let status = service_lines(tables, now);
        for task in tables.tasks.values().filter(|task| task.is_live()) {
            let Some(nodes) = volume_of(task).and_then(|name| self.written.get(&name)) else {
                continue;
            };
            let refuses = |id| {
                tables.nodes.get(id).is_none_or(|node| {
                    node.spec.availability == Availability::Drain
                        || !task.spec.placement.selector().may_match(node)
                })
            };
            if task.waits_for_volume() && !nodes.iter().any(refuses) {
                return Err(format!("{} waits without need: {status}", task.name()));
            }
            let is_named = local_volumes::of_task(task).next().is_some();
            let copies = nodes.iter().filter(|id| tables.nodes.contains_key(*id)).count();
            if (task.waits_for_volume() || is_named && copies > 1)
                && !status.contains(&format!("task {} ", task.name()))
            {
                return Err(format!("the status does not name {}", task.name()));
            }
        }
        Ok(())
    }
}
