//! Pure: finds the services that differ between two snapshots, for planners that plan service by service.
//!
//! A service is planned again when the service or one of its tasks has changed, when its wake-up time has come, and as
//! long as its last pass planned changes, which may not have been written. Any other change (nodes, networks, the
//! cluster) concerns all services. So a planner that reads, besides these, only the service and its own tasks gives the
//! same plan as a planner that always reads everything.
//!
//! A property test compares the two plans.

use std::collections::{BTreeMap, BTreeSet};

use swarmnet_model::difference::{MapDifference, differences};
use swarmnet_model::{ServiceId, Tables, Task, Timestamp};

use crate::plan::Plan;

/// Number of changes after which a pass ends and leaves the rest to the next pass: planned changes are held in memory
/// until they are written.
pub(crate) const CHANGES_PER_PASS: usize = 20_000;

/// Progress of a planner: the last snapshot, and the services to plan next.
pub(crate) struct Follower {
    /// Returns false if the planner does not depend on a task's change from the first value to the second.
    matters: fn(&Task, &Task) -> bool,
    tables: Tables,

    /// Services to plan, including removed services that tasks still name.
    dirty: BTreeSet<ServiceId>,
    wakes: BTreeMap<ServiceId, Timestamp>,
}

impl Follower {
    /// Creates a follower for a planner that depends only on task changes for which `matters` is true.
    pub(crate) fn new(matters: fn(&Task, &Task) -> bool) -> Self {
        Self { matters, tables: Tables::default(), dirty: BTreeSet::new(), wakes: BTreeMap::new() }
    }

    /// Calls `examine`, with the service's tasks sorted by id, for every service that may need changes.
    pub(crate) fn pass(
        &mut self,
        tables: &Tables,
        now: Timestamp,
        mut examine: impl FnMut(&ServiceId, &[&Task], &mut Plan),
    ) -> Plan {
        self.follow(tables);
        let due = self.wakes.iter().filter(|(_, at)| **at <= now).map(|(id, _)| id.clone());
        self.dirty.extend(due);
        let mut plan = Plan::default();
        for id in std::mem::take(&mut self.dirty) {
            if plan.changes.len() >= CHANGES_PER_PASS {
                self.dirty.insert(id);
                continue;
            }
            let tasks = Vec::from_iter(tables.tasks.of(&id));
            let mut service_plan = Plan::default();
            examine(&id, &tasks, &mut service_plan);
            match service_plan.wake_at {
                Some(at) => self.wakes.insert(id.clone(), at),
                None => self.wakes.remove(&id),
            };
            if !service_plan.changes.is_empty() {
                self.dirty.insert(id);
            }
            plan.changes.append(&mut service_plan.changes);
        }
        plan.wake_at = self.wakes.values().min().copied();
        plan
    }

    fn follow(&mut self, tables: &Tables) {
        let old = std::mem::replace(&mut self.tables, tables.clone());
        for MapDifference { key, .. } in differences(&old.services, &tables.services) {
            self.dirty.insert(key.clone());
        }
        for MapDifference { old, new, .. } in differences(&old.tasks, &tables.tasks) {
            if old.zip(new).is_none_or(|(old, new)| (self.matters)(old, new)) {
                self.dirty.extend(old.or(new).map(|task| task.service_id.clone()));
            }
        }
        let same = old.nodes.ptr_eq(&tables.nodes)
            && old.networks.ptr_eq(&tables.networks)
            && old.cluster == tables.cluster;
        if !same {
            self.dirty.extend(tables.services.keys().cloned());
        }
    }
}
