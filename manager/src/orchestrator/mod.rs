//! Orchestrator: creates, replaces and ends tasks so that each service has the tasks of its spec.
//!
//! Owns: the number of tasks of a service, replacement of tasks (restart, update, drain of a node,
//! move to an emptier node), the times of scheduled jobs, and the desired state of every task. Does not
//! own: the choice of a node (`scheduler`), removal of ended tasks (`reaper`).
//!
//! ```text
//!   service ──replicated | global──► slots ──slot──► evacuate, restart, start
//!      │                               └───update──► replace outdated tasks
//!      └──job──► slots of the present execution ──slot──► as above, until each has completed
//! ```
//!
//! Stays true: every decision is read from the snapshot, so that a new leader continues the work of
//! the old one; a slot has one live task, and two only during a replacement; no decision reads the
//! tasks that the reaper may delete (`model/src/rules/task_history.rs`).

mod attempt;
mod drain;
pub mod enforcer;
mod global;
mod held_version;
mod job;
mod last_node;
pub(crate) mod migration;
mod pass;
pub mod reaper;
mod rebalance;
mod replicated;
mod restart;
mod scheduled;
mod slot;
mod slot_history;
mod surplus;
mod tend;
mod update;
mod update_progress;
mod update_settings;

use swarmnet_model::{IdSource, Tables, Timestamp};

use crate::plan::Plan;
use crate::plan::follow::Follower;
use pass::ServicePass;
pub(crate) use pass::{goal, new_task};
pub use rebalance::{Rebalancer, rebalance};
use update_settings::UpdatePolicy;

/// Brings every service closer to its spec by one step; the next step follows from new tables.
pub fn plan(tables: &Tables, now: Timestamp, ids: &mut dyn IdSource) -> Plan {
    let leads_since = Some(Timestamp::UNSET);
    Orchestrator { leads_since, ..Orchestrator::default() }.plan(tables, now, ids)
}

/// Orchestrator of a leader: plans only for services that have changed.
pub struct Orchestrator {
    follower: Follower,
    /// Time of this leader's first pass.
    leads_since: Option<Timestamp>,
}

impl Default for Orchestrator {
    fn default() -> Self {
        // States and times of tasks decide restarts and updates: every change may matter.
        Self { follower: Follower::new(|_, _| true), leads_since: None }
    }
}

impl Orchestrator {
    /// Plans as [`plan`] does, but only for services with changes.
    pub fn plan(&mut self, tables: &Tables, now: Timestamp, ids: &mut dyn IdSource) -> Plan {
        let leads_since = *self.leads_since.get_or_insert(now);
        self.follower.pass(tables, now, |id, tasks, plan| {
            let Some(service) = tables.services.get(id) else { return };

            let update_policy = UpdatePolicy::of(service, tables);
            let (ids, placeable) = (&mut *ids, None);
            let so_far = std::mem::take(plan);
            let mut pass = ServicePass {
                tables,
                now,
                leads_since,
                update_policy,
                placeable,
                ids,
                plan: so_far,
            };
            if !scheduled::has_never_run(service, tasks) {
                pass.service(service, tasks);
            }
            pass.execute_on_schedule(service, tasks);
            last_node::pass_on(tables, service, tasks, &mut pass.plan.changes);
            slot_history::pass_on(tables, service, now, &mut pass.plan.changes);
            *plan = pass.plan;
        })
    }
}

#[cfg(test)]
pub(crate) mod tests;
