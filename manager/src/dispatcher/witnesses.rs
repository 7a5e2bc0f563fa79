//! Asks the nodes whether they still reach a lost node that has a single writer on shared storage.
//!
//! Such a node counts as reached from the write that makes it overdue or down, until several questions in a row have
//! stayed without a report. A new leader starts from the stored result. Without such a node, nothing is sent.
//! `model/src/rules/shared_writers.rs` has the rule for the tasks.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use swarmnet_model::diagnostics::connectivity::ProbeCommand;
use swarmnet_model::rules::shared_writers::may_write;
use swarmnet_model::{Feature, NodeId, NodeReason, NodeState, NodeStatus, Tables, Task};
use tokio::time::Instant;

use crate::store::Change;

const QUESTION_PAUSE: Duration = Duration::from_secs(1);
/// Questions after which no node reaches a node. The last one has had no time for an answer.
const QUESTIONS: u32 = 4;
/// The same while a node is about to open a session, because it may be the only one with a path.
const QUESTIONS_WHILE_CONNECTING: u32 = 15;
/// Most nodes in one question.
const WATCHED_MAX: usize = 256;

#[derive(Default)]
pub(super) struct Witnesses {
    /// Watched nodes, each with the number of questions since a node has last reached it.
    unanswered: BTreeMap<NodeId, u32>,
    asked_at: Option<Instant>,
}

impl Witnesses {
    /// Returns the question for all nodes, if one is due.
    pub(super) fn question(&mut self, tables: &Tables, now: Instant) -> Option<ProbeCommand> {
        if self.asked_at.is_some_and(|asked_at| now < asked_at + QUESTION_PAUSE) {
            return None;
        }
        self.asked_at = Some(now);
        let mut unanswered = BTreeMap::new();
        for id in watched_nodes(tables).into_iter().take(WATCHED_MAX) {
            let earlier = self.unanswered.get(&id).copied().unwrap_or_default();
            unanswered.insert(id, earlier.saturating_add(1));
        }
        self.unanswered = unanswered;
        let lost_nodes: Vec<_> = self.unanswered.keys().cloned().collect();
        (!lost_nodes.is_empty()).then(|| ProbeCommand { lost_nodes, ..ProbeCommand::default() })
    }

    /// Returns the time of the next question.
    pub(super) fn due(&self) -> Option<Instant> {
        let asked_at = self.asked_at.filter(|_| !self.unanswered.is_empty())?;
        Some(asked_at + QUESTION_PAUSE)
    }

    pub(super) fn note_reached(&mut self, nodes: &[NodeId]) {
        for id in nodes {
            if let Some(questions) = self.unanswered.get_mut(id) {
                *questions = 0;
            }
        }
    }

    /// Returns the planned changes of statuses, with [`NodeStatus::is_reached`] set in them and in the watched nodes.
    pub(super) fn amend(&self, tables: &Tables, planned: Vec<Change>) -> Vec<Change> {
        let watched = self.unanswered.keys().filter_map(|id| tables.nodes.get(id));
        let mut statuses: BTreeMap<_, _> =
            watched.map(|node| (node.id.clone(), node.status.clone())).collect();
        let mut changes = Vec::new();
        for change in planned {
            if let Change::SetNodeStatus { id, status } = change {
                statuses.insert(id, status);
            } else {
                changes.push(change);
            }
        }
        let with_writers = LazyCell::new(|| nodes_with_writers(tables, |_| true));
        for (id, mut status) in statuses {
            let Some(node) = tables.nodes.get(&id) else { continue };
            status.is_reached = if !is_missing(&status) {
                false
            } else if is_missing(&node.status) {
                self.result(tables, &id).unwrap_or(node.status.is_reached)
            } else {
                with_writers.contains(&id)
            };
            if status != node.status {
                changes.push(Change::SetNodeStatus { id, status });
            }
        }
        changes
    }

    /// Returns whether any node reaches this one; `None` while that is open.
    fn result(&self, tables: &Tables, id: &NodeId) -> Option<bool> {
        let is_any_connecting = || tables.nodes.values().any(|node| is_connecting(&node.status));
        match *self.unanswered.get(id)? {
            0 => Some(true),
            1..QUESTIONS => None,
            QUESTIONS..QUESTIONS_WHILE_CONNECTING if is_any_connecting() => None,
            _ => Some(false),
        }
    }
}

/// True for a node that has lost the managers without leaving the swarm.
fn is_missing(status: &NodeStatus) -> bool {
    status.is_overdue() || status.state == NodeState::Down && status.reason.is_none()
}

fn is_connecting(status: &NodeStatus) -> bool {
    status.state == NodeState::Unknown
        && !status.is_overdue()
        && status.reason != Some(NodeReason::Moving)
}

/// Returns the missing nodes with a writer that is held, or that has not been replaced yet.
fn watched_nodes(tables: &Tables) -> BTreeSet<NodeId> {
    if !tables.nodes.values().any(|node| is_missing(&node.status)) {
        return BTreeSet::new();
    }
    nodes_with_writers(tables, |task| {
        tables.node_of(task).is_some_and(|node| {
            is_missing(&node.status) && (task.is_live() || node.status.is_reached)
        })
    })
}

fn nodes_with_writers(tables: &Tables, is_wanted: impl Fn(&Task) -> bool) -> BTreeSet<NodeId> {
    let mut nodes = BTreeSet::new();
    if tables.require(Feature::LostNodeProbes).is_err() {
        return nodes;
    }
    for task in tables.tasks.values() {
        if let Some(node) = tables.node_of(task)
            && is_wanted(task)
            && may_write(tables, node, task)
        {
            nodes.insert(node.id.clone());
        }
    }
    nodes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dispatcher::liveness::{self, SessionState};
    use crate::world::World;

    const WRITER: &str =
        "node n1 shared=data\nnode n2\nservice db volume=data\ntask db.1 t1 n1 running";

    struct Leader {
        world: World,
        witnesses: Witnesses,
        now: Instant,
    }

    impl Leader {
        fn of(given: &str) -> Self {
            Self {
                world: World::given(given),
                witnesses: Witnesses::default(),
                now: Instant::now(),
            }
        }

        /// Runs a pass, a second later, in which n1 has this session. Returns true if it asks the nodes.
        fn pass(&mut self, session: SessionState) -> bool {
            self.now += QUESTION_PAUSE;
            self.world.wait(1);
            let mut planned = liveness::plan(&self.world.tables, |_| session);
            planned.retain(
                |change| matches!(change, Change::SetNodeStatus { id, .. } if *id == lost()),
            );
            let changes = self.witnesses.amend(&self.world.tables, planned);
            self.world.write(changes);
            self.witnesses.question(&self.world.tables, self.now).is_some()
        }

        /// Returns the number of passes without a report after which n1 no longer counts as reached.
        fn passes_until_released(&mut self) -> Option<u32> {
            (1..60).find(|_| {
                self.pass(SessionState::Lost);
                !self.is_reached()
            })
        }

        fn is_reached(&self) -> bool {
            self.world.tables.nodes[&lost()].status.is_reached
        }
    }

    fn lost() -> NodeId {
        NodeId::from_text("n1")
    }

    #[test]
    fn a_node_is_reached_from_its_loss_until_the_reports_end() {
        for session in [SessionState::Overdue, SessionState::Silent, SessionState::Absent] {
            let mut leader = Leader::of(WRITER);
            assert!(leader.pass(session) && leader.is_reached());
            let written = leader.world.tables.nodes[&lost()].version;
            for _ in 0..30 {
                leader.witnesses.note_reached(&[lost()]);
                assert!(leader.pass(session));
            }
            assert_eq!(leader.world.tables.nodes[&lost()].version, written);
            assert_eq!(leader.passes_until_released(), Some(QUESTIONS));
        }
    }

    #[test]
    fn a_late_report_counts_and_restarts_no_delay() {
        let mut leader = Leader::of(WRITER);
        leader.pass(SessionState::Lost);
        let down_at = leader.world.tables.nodes[&lost()].updated_at;
        assert_eq!(leader.passes_until_released(), Some(QUESTIONS));
        leader.witnesses.note_reached(&[lost()]);
        leader.pass(SessionState::Lost);
        assert!(leader.is_reached());
        assert_eq!(leader.world.tables.nodes[&lost()].updated_at, down_at);
    }

    #[test]
    fn a_new_leader_waits_for_the_sessions_of_the_other_nodes() {
        let mut leader = Leader::of(WRITER);
        leader.pass(SessionState::Lost);
        leader.witnesses = Witnesses::default();
        leader.world.set_node("n2", NodeState::Unknown);
        assert_eq!(leader.passes_until_released(), Some(QUESTIONS_WHILE_CONNECTING + 1));
    }

    #[test]
    fn no_question_is_sent_without_a_lost_writer_or_beside_an_old_manager() {
        let alive = SessionState::Alive { addr: [10, 20, 20, 1].into() };
        let beside_old_manager = format!("{WRITER}\nnode n3 manager level=38");
        for (given, session) in [
            (WRITER, alive),
            (WRITER, SessionState::Left),
            ("node n1\nservice web\ntask web.1 t1 n1 running", SessionState::Lost),
            (beside_old_manager.as_str(), SessionState::Lost),
        ] {
            let mut leader = Leader::of(given);
            assert!(!leader.pass(session) && !leader.is_reached(), "{given}");
        }
    }
}
