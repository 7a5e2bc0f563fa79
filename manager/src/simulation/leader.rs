//! Simulated loops of the leader. Each loop plans on the present tables, and writes its plan in pieces while other
//! loops write.

use std::collections::VecDeque;

use rand::RngExt;
use swarmnet_model::{IdSource, NodeReason, NodeState, Tables, Timestamp};

use super::Simulation;
use super::bugs::{self, Bug};
use crate::allocator::Allocator;
use crate::orchestrator::Orchestrator;
use crate::orchestrator::enforcer::Enforcer;
use crate::orchestrator::reaper::Reaper;
use crate::plan::Plan;
use crate::scheduler::Scheduler;
use crate::store::Change;

/// Seconds without contact after which a node is down.
const SILENCE_S: u64 = 15;
/// Seconds after which it has lost its session.
const STALL_S: u64 = 3;

type PlanFn = Box<dyn FnMut(&Tables, Timestamp, &mut dyn IdSource) -> Plan>;

/// Planner with the part of its plan that is not written yet.
struct PlannerLoop {
    name: &'static str,
    plan: PlanFn,
    planned: VecDeque<Change>,
}

/// Loops of a leader.
pub(super) struct LeaderLoops(Vec<PlannerLoop>);

impl Default for LeaderLoops {
    fn default() -> Self {
        let (mut allocator, mut orchestrator) = (Allocator::default(), Orchestrator::default());
        let (mut scheduler, mut enforcer) = (Scheduler::default(), Enforcer::default());
        let mut reaper = Reaper::default();
        let one = |name, plan: PlanFn| PlannerLoop { name, plan, planned: VecDeque::new() };
        Self(vec![
            one("allocator", Box::new(move |t, now, ids| allocator.plan(t, now, ids))),
            one("orchestrator", Box::new(move |t, now, ids| orchestrator.plan(t, now, ids))),
            one("scheduler", Box::new(move |t, now, ids| scheduler.plan(t, now, ids))),
            one("enforcer", Box::new(move |t, now, ids| enforcer.plan(t, now, ids))),
            one("reaper", Box::new(move |t, now, ids| reaper.plan(t, now, ids))),
        ])
    }
}

impl Simulation {
    /// Lets a random loop plan or write; sometimes, updates the states of the nodes instead.
    pub(super) fn lead(&mut self) -> Result<(), String> {
        let at = self.rng.random_range(0..=self.leader.0.len());
        match at < self.leader.0.len() {
            true => self.step(at).map(drop),
            false => self.watch_nodes(),
        }
    }

    /// Lets every loop plan and write its whole plan.
    pub(super) fn lead_all(&mut self) -> Result<(), String> {
        self.watch_nodes()?;
        for at in 0..self.leader.0.len() {
            self.step(at)?;
            while !self.leader.0[at].planned.is_empty() {
                self.step(at)?;
            }
        }
        Ok(())
    }

    /// Writes a part of the first pending plan; returns false if no plan is pending.
    pub(super) fn write_planned(&mut self) -> Result<bool, String> {
        match self.leader.0.iter().position(|one| !one.planned.is_empty()) {
            Some(at) => self.step(at).map(|()| true),
            None => Ok(false),
        }
    }

    fn step(&mut self, at: usize) -> Result<(), String> {
        let now = self.leader_time();
        let this = &mut self.leader.0[at];
        if this.planned.is_empty() {
            let last_id = &mut self.last_id;
            let mut ids = || {
                *last_id += 1;
                *last_id
            };
            let known = bugs::known(self.bug, this.name, &self.tables);
            let plan = (this.plan)(&known, now, &mut ids);
            this.planned = bugs::planned(self.bug, this.name, plan.changes, &mut ids).into();
            return Ok(());
        }
        let count = self.rng.random_range(1..=this.planned.len());
        let piece = this.planned.drain(..count).collect();
        if self.write(piece)?.is_err() {
            // After a refusal, the loop plans again on the present tables.
            self.leader.0[at].planned.clear();
        }
        Ok(())
    }

    /// Writes the states of the nodes that have changed.
    fn watch_nodes(&mut self) -> Result<(), String> {
        let mut changes = Vec::new();
        for (id, agent) in &self.agents {
            let Some(node) = self.tables.nodes.get(id) else { continue };
            let (state, reason) = match agent.cut_since.map(|since| self.now.since(since).as_secs())
            {
                Some(SILENCE_S..) => (NodeState::Down, None),
                Some(STALL_S..) if node.status.state != NodeState::Down => {
                    (NodeState::Unknown, Some(NodeReason::Silent))
                }
                None if self.bug != Some(Bug::ForgetsThatANodeIsBack) => (NodeState::Ready, None),
                _ => continue,
            };
            if state != node.status.state {
                let status = swarmnet_model::NodeStatus { state, reason, ..node.status.clone() };
                changes.push(Change::SetNodeStatus { id: id.clone(), status });
            }
        }
        self.write(changes).map(drop)
    }
}
