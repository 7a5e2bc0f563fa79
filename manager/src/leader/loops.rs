//! Creates the leader's tasks: planners, dispatcher and Raft membership.

use std::sync::Arc;

use swarmnet_model::{NodeId, Tables};

use crate::allocator::Allocator;
use crate::dispatcher::absences::NodeProbe;
use crate::dispatcher::inbox::Inbox;
use crate::ids::OsIds;
use crate::leader::LeaderTask;
use crate::leader::manager_address;
use crate::nodes::{encryption_switch, rejoin};
use crate::orchestrator::enforcer::Enforcer;
use crate::orchestrator::migration::Migration;
use crate::orchestrator::reaper::Reaper;
use crate::orchestrator::{Orchestrator, Rebalancer};
use crate::raft::RaftGroup;
use crate::scheduler::Scheduler;
use crate::{ca, dispatcher};

/// Returns the tasks that run while this manager leads. `own` is its node, `addr` the manager's `host:port`.
pub(crate) fn leader_tasks(
    group: &Arc<RaftGroup>,
    inbox: &Inbox,
    (own, addr): (NodeId, String),
    probe: NodeProbe,
) -> Vec<LeaderTask> {
    let (members, inbox) = (Arc::clone(group), inbox.clone());
    let moved = (own.clone(), addr);
    let mut tasks = task_planners();
    tasks.extend([
        LeaderTask::planner("rejoin", || rejoin::plan),
        LeaderTask::planner("encryption", || encryption_switch::plan),
        LeaderTask::planner("certificate authority", || ca::rotation::plan),
        LeaderTask::planner("own address", move || {
            let (id, addr) = moved.clone();
            move |tables: &Tables, _, _| manager_address::plan(tables, &id, &addr)
        }),
        LeaderTask::new("dispatcher", move |store, cancel| {
            let (open, requests) = inbox.open();
            let known = (own.clone(), Arc::clone(&probe));
            async move {
                dispatcher::run::run(known, store, requests, Box::new(OsIds), cancel).await;
                drop(open);
            }
        }),
        LeaderTask::new("membership", move |store, cancel| {
            let group = Arc::clone(&members);
            async move { group.run_membership(store, cancel).await }
        }),
    ]);
    tasks
}

/// Returns the planners that turn services into tasks on nodes.
pub fn task_planners() -> Vec<LeaderTask> {
    vec![
        LeaderTask::planner("allocator", || {
            let mut allocator = Allocator::default();
            move |tables, now, ids| allocator.plan(tables, now, ids)
        }),
        LeaderTask::planner("orchestrator", || {
            let mut orchestrator = Orchestrator::default();
            let mut migration = Migration::default();
            move |tables, now, ids| {
                migration.plan(tables, now).unwrap_or_else(|| orchestrator.plan(tables, now, ids))
            }
        }),
        LeaderTask::planner("rebalancer", || {
            let mut rebalancer = Rebalancer::default();
            move |tables, now, ids| rebalancer.plan(tables, now, ids)
        }),
        LeaderTask::planner("scheduler", || {
            let mut scheduler = Scheduler::default();
            move |tables, now, ids| scheduler.plan(tables, now, ids)
        }),
        LeaderTask::planner("enforcer", || {
            let mut enforcer = Enforcer::default();
            move |tables, now, ids| enforcer.plan(tables, now, ids)
        }),
        LeaderTask::planner("reaper", || {
            let mut reaper = Reaper::default();
            move |tables, now, ids| reaper.plan(tables, now, ids)
        }),
    ]
}
