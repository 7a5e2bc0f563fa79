//! Pure: plans which nodes to ask for lines, which nodes count as away, and when all lines are
//! complete.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use swarmnet_model::{LogSelector, NodeId, NodeState, Tables, TaskId, TaskState};
use tokio::time::Instant;

/// Time in which an asked node must begin to send; after that the node counts as away.
const BEGIN_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause between requests to a node that does not begin: the node may just be opening its session.
const ASK_PAUSE: Duration = Duration::from_secs(1);
/// Pause between requests to an absent node while the reader follows.
const AWAY_PAUSE: Duration = Duration::from_secs(5);

/// Progress of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum NodeLog {
    /// The node must begin to send, or begin again.
    Awaited {
        since: Instant,
        ask_at: Instant,
    },
    Sending,
    /// The node has sent all lines.
    Complete,
    Away {
        ask_at: Instant,
    },
}

/// Event of a node that sends lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NodeEvent {
    Began,
    Completed,
    BrokeOff,
}

/// Next steps for a reader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct LogPlan {
    pub(super) ask: BTreeSet<NodeId>,
    /// Nodes with missing lines, each with a task of that node.
    pub(super) missing: Vec<(NodeId, TaskId)>,
    pub(super) finished: bool,
    /// Nodes that may still send lines.
    pub(super) open: BTreeSet<NodeId>,
    /// Latest time of the next plan.
    pub(super) wake_at: Option<Instant>,
}

/// Progress of each node for a reader.
#[derive(Debug, Default)]
pub(super) struct NodeProgress {
    nodes: BTreeMap<NodeId, NodeLog>,
    /// Absent nodes that the reader was told of.
    reported: BTreeSet<NodeId>,
}

impl NodeProgress {
    /// Notes an event of a node.
    pub(super) fn note(&mut self, node: &NodeId, event: NodeEvent, follow: bool, now: Instant) {
        let state = match event {
            NodeEvent::Began => {
                self.reported.remove(node);
                NodeLog::Sending
            }
            NodeEvent::Completed if !follow => NodeLog::Complete,
            NodeEvent::Completed | NodeEvent::BrokeOff => {
                NodeLog::Awaited { since: now, ask_at: now + ASK_PAUSE }
            }
        };
        self.nodes.insert(node.clone(), state);
    }

    /// Returns the next steps for a snapshot. Nodes in `ask` count as asked.
    pub(super) fn plan(
        &mut self,
        tables: &Tables,
        selector: &LogSelector,
        follow: bool,
        now: Instant,
    ) -> LogPlan {
        let mut plan = LogPlan::default();
        let concerned = nodes_of(tables, selector);
        for (node, task) in &concerned {
            let next = next(self.nodes.get(node).copied(), is_up(tables, node), now);
            let state = match next {
                Some(NodeLog::Awaited { since, ask_at }) if ask_at <= now => {
                    plan.ask.insert(node.clone());
                    NodeLog::Awaited { since, ask_at: now + ASK_PAUSE }
                }
                Some(state) => state,
                None => continue,
            };
            if matches!(state, NodeLog::Away { .. }) && self.reported.insert(node.clone()) {
                plan.missing.push((node.clone(), task.clone()));
            }
            self.nodes.insert(node.clone(), state);
        }
        let may_send = |node: &&NodeId| match self.nodes.get(*node) {
            Some(NodeLog::Complete | NodeLog::Away { .. }) => false,
            Some(NodeLog::Awaited { .. } | NodeLog::Sending) | None => true,
        };
        plan.open = concerned.keys().filter(may_send).cloned().collect();
        plan.finished = if follow { selector.is_gone(tables) } else { plan.open.is_empty() };
        // A node without any of these tasks gets no further plan, so its timer must not wake the
        // loop.
        let states = concerned.keys().filter_map(|node| self.nodes.get(node));
        plan.wake_at = states.filter_map(|state| state.wake_at(follow)).min();
        plan
    }

    /// Returns the nodes that count as away.
    pub(super) fn away(&self) -> impl Iterator<Item = &NodeId> {
        let away = self.nodes.iter().filter(|(_, log)| matches!(log, NodeLog::Away { .. }));
        away.map(|(node, _)| node)
    }

    /// Restarts every node, and returns the nodes that had not sent all lines. The list of reported
    /// nodes stays.
    pub(super) fn begin_again(&mut self) -> BTreeSet<NodeId> {
        let nodes = std::mem::take(&mut self.nodes).into_iter();
        nodes.filter(|(_, log)| *log != NodeLog::Complete).map(|(node, _)| node).collect()
    }
}

impl NodeLog {
    fn wake_at(self, follow: bool) -> Option<Instant> {
        match self {
            Self::Awaited { since, ask_at } => Some(ask_at.min(since + BEGIN_TIMEOUT)),
            Self::Away { ask_at } if follow => Some(ask_at),
            Self::Away { .. } | Self::Sending | Self::Complete => None,
        }
    }
}

/// Returns a node's next state when time has passed; `None`: no change.
fn next(state: Option<NodeLog>, up: bool, now: Instant) -> Option<NodeLog> {
    let away = Some(NodeLog::Away { ask_at: now + AWAY_PAUSE });
    match state {
        None if up => Some(NodeLog::Awaited { since: now, ask_at: now }),
        None => away,
        Some(NodeLog::Awaited { since, .. }) if since + BEGIN_TIMEOUT <= now => away,
        Some(awaited @ NodeLog::Awaited { .. }) if up => Some(awaited),
        Some(NodeLog::Awaited { .. }) => away,
        Some(NodeLog::Away { ask_at }) if ask_at <= now && up => {
            Some(NodeLog::Awaited { since: now, ask_at: now })
        }
        Some(NodeLog::Away { ask_at }) if ask_at <= now => away,
        Some(NodeLog::Away { .. } | NodeLog::Sending | NodeLog::Complete) => None,
    }
}

fn is_up(tables: &Tables, node: &NodeId) -> bool {
    tables.nodes.get(node).is_some_and(|node| node.status.state != NodeState::Down)
}

/// Returns the nodes that have or had a container of the selected tasks, each with the newest task
/// there.
fn nodes_of(tables: &Tables, selector: &LogSelector) -> BTreeMap<NodeId, TaskId> {
    let mut nodes: BTreeMap<NodeId, (_, TaskId)> = BTreeMap::new();
    for task in selector.tasks(tables) {
        if task.status.state < TaskState::Assigned {
            continue;
        }
        let Some(node) = &task.node_id else { continue };
        let newest = nodes.get(node).is_none_or(|(at, _)| *at <= task.logical_time());
        if newest {
            nodes.insert(node.clone(), (task.logical_time(), task.id.clone()));
        }
    }
    nodes.into_iter().map(|(node, (_, task))| (node, task)).collect()
}

#[cfg(test)]
#[path = "plan_tests.rs"]
mod tests;
