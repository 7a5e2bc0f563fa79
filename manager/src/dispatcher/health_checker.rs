//! Health check of the swarm: the leader asks all nodes, and passes the answers and the tables to its judge.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use swarmnet_model::{CallError, Code, Health, Node, NodeId, NodeState, Role};
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep, timeout};

use super::connectivity::{NodeAnswers, NodeQuestion, ask_nodes};
use super::inbox::Inbox;
use super::run::LoopRequest;
use crate::ids::OsIds;
use crate::judge::{HealthInputs, Judge, TestScope, is_path_tested};
use crate::metrics::counters::Counters;
use crate::raft::{RaftGroup, Reachability};
use crate::store::Store;

/// Longest wait for answers; a node without an answer by then is reported.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(8);
/// Longest wait for the end of another connectivity test.
const BUSY_TIMEOUT: Duration = Duration::from_secs(9);
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// Time in which all nodes open new sessions after a change of leader.
const SESSION_TIMEOUT: Duration = Duration::from_secs(2);

type HealthByRole = BTreeMap<Role, Health>;

/// Runs health checks of the swarm on the leader.
pub struct HealthChecker {
    pub(crate) group: Arc<RaftGroup>,
    pub(crate) store: Store,
    pub(crate) inbox: Inbox,
    pub(crate) own: NodeId,
    pub(crate) judge: Judge,
    pub(crate) counters: watch::Receiver<Counters>,
    /// Last result and the start of that check: callers that asked before this start share the
    /// result.
    pub(crate) last: Mutex<Option<(Instant, HealthByRole)>>,
}

impl HealthChecker {
    /// Judges the health of the swarm. Callers that wait for a running check share the next one.
    ///
    /// # Errors
    /// `NoLeader`: this manager does not lead. `FailedPrecondition`: a connectivity test takes too
    /// long.
    pub(super) async fn health(&self, reader: Role) -> Result<Health, CallError> {
        let asked_at = Instant::now();
        let mut last = self.last.lock().await;
        if let Some((_, health)) = last.as_ref().filter(|(began_at, _)| *began_at >= asked_at) {
            return Ok(health[&reader].clone());
        }
        let began_at = Instant::now();
        let health = tokio::select! {
            health = self.check() => health?,
            // The nodes answer another leader by now, or none.
            () = self.leadership_ended() => return Err(CallError::no_leader()),
        };
        // A leader that has stalled may not know yet that the nodes report to its successor.
        if !matches!(timeout(SESSION_TIMEOUT, self.group.read_index()).await, Ok(Ok(_))) {
            return Err(CallError::no_leader());
        }
        let (_, health) = last.insert((began_at, health));
        Ok(health[&reader].clone())
    }

    /// Returns when this manager has led and leads no more.
    async fn leadership_ended(&self) {
        if let Some(term) = self.group.await_leadership().await {
            self.group.await_end_of_leadership(term).await;
        }
    }

    async fn check(&self) -> Result<HealthByRole, CallError> {
        let (answers, late_nodes) = self.ask_connected_nodes().await?;
        let clones = self.inbox.query(|reply| LoopRequest::RefusedClones { reply }).await;
        let clones = clones.map_err(|_| CallError::no_leader())?;
        let tables = self.store.snapshot();
        let view = self.group.view();
        let lost = view.managers.into_iter().filter(|(_, is)| *is == Reachability::Unreachable);
        let scope = TestScope { tables: &tables, asked: &answers.asked };
        let connectivity = (self.judge.connectivity)(&scope, &answers.found);
        let lost_sessions = self.counters.borrow().lost_sessions.recent.clone();
        let inputs = HealthInputs {
            lost_sessions: &lost_sessions,
            late_nodes: &late_nodes,
            clones: &clones,
            tables: &tables,
            now: self.store.now(),
            leader: &self.own,
            lost_managers: &lost.map(|(id, _)| id).collect(),
            connectivity: &connectivity,
            found: &answers.found,
        };
        Ok([Role::Manager, Role::Worker]
            .map(|role| (role, (self.judge.health)(&inputs, role)))
            .into())
    }

    /// Asks a second time if a node has connected since the first question.
    /// Also returns the nodes that have connected too late for that.
    async fn ask_connected_nodes(&self) -> Result<(NodeAnswers, BTreeSet<NodeId>), CallError> {
        // After the timeout, the result reports the nodes that are still missing.
        let sessions = timeout(SESSION_TIMEOUT, self.await_sessions());
        let (answers, _late) = tokio::join!(self.ask_all(), sessions);
        let answers = answers?;
        if self.connected_nodes().await?.is_subset(&answers.asked) {
            return Ok((answers, BTreeSet::new()));
        }
        let answers = self.ask_all().await?;
        let late_nodes = &self.connected_nodes().await? - &answers.asked;
        Ok((answers, late_nodes))
    }

    async fn ask_all(&self) -> Result<NodeAnswers, CallError> {
        let end = Instant::now() + BUSY_TIMEOUT;
        loop {
            let tables = self.store.snapshot();
            let question = NodeQuestion {
                now: Some(self.store.now()),
                test_paths: is_path_tested(&tables),
                nodes: tables.nodes.len(),
                time_limit: ANSWER_TIMEOUT,
            };
            match ask_nodes(&self.inbox, question, &mut OsIds).await {
                Err(busy) if busy.code == Code::FailedPrecondition && Instant::now() < end => {
                    sleep(RETRY_PAUSE).await;
                }
                answered => return answered,
            }
        }
    }

    /// Waits for all nodes that are not down. After an election, they count as ready before they have a session.
    async fn await_sessions(&self) {
        while let Ok(connected) = self.connected_nodes().await {
            let is_awaited = |node: &Arc<Node>| match node.status.state {
                NodeState::Unknown => true,
                NodeState::Ready => !connected.contains(&node.id),
                NodeState::Down | NodeState::Disconnected => false,
            };
            if !self.store.snapshot().nodes.values().any(is_awaited) {
                return;
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn connected_nodes(&self) -> Result<BTreeSet<NodeId>, CallError> {
        let request = |reply| LoopRequest::ConnectedNodes { reply };
        self.inbox.query(request).await.map_err(|_| CallError::no_leader())
    }
}
