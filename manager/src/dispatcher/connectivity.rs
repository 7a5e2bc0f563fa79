//! Connectivity test on the leader: asks every node with a session, waits, and returns the result.
//!
//! Agents connect to managers, and managers never connect to agents. So the question travels in the
//! session's stream, and the report comes back as a call. Only one test runs at a time, and the
//! store keeps no result.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use swarmnet_model::diagnostics::connectivity::ProbeCommand;
use swarmnet_model::limits::{CONNECTIVITY_BOUND, CONNECTIVITY_NODES_MAX};
use swarmnet_model::{CallError, Code, Connectivity, IdSource, NodeId, ProbeReport, Timestamp};
use swarmnet_proto::document;
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::inbox::Inbox;
use super::run::LoopRequest;
use crate::judge::{Judge, TestScope, is_path_tested};
use crate::store::Store;

/// Has all nodes test the tunnel to each other; only the leader can.
///
/// # Errors
/// Another test is running; the cluster is too large; this manager does not lead.
pub async fn test(
    inbox: &Inbox,
    store: &Store,
    judge: Judge,
    ids: &mut (dyn IdSource + Send),
) -> Result<Connectivity, CallError> {
    let tables = store.snapshot();
    if !is_path_tested(&tables) {
        let text = format!("the connectivity test is for up to {CONNECTIVITY_NODES_MAX} nodes");
        return Err(CallError::manager(Code::FailedPrecondition, text));
    }
    let nodes = tables.nodes.len();
    let question =
        NodeQuestion { now: None, test_paths: true, nodes, time_limit: CONNECTIVITY_BOUND };
    let NodeAnswers { asked, found } = ask_nodes(inbox, question, ids).await?;
    Ok((judge.connectivity)(&TestScope { tables: &tables, asked: &asked }, &found))
}

/// Question to all nodes with a session.
pub(super) struct NodeQuestion {
    /// The leader's clock. If set, nodes also report findings.
    pub(super) now: Option<Timestamp>,
    /// Whether nodes test the paths to each other.
    pub(super) test_paths: bool,
    pub(super) nodes: usize,
    pub(super) time_limit: Duration,
}

/// Nodes that were asked, and the reports that arrived in time.
pub(super) struct NodeAnswers {
    pub(super) asked: BTreeSet<NodeId>,
    pub(super) found: BTreeMap<NodeId, ProbeReport>,
}

/// Asks every node with a session, and waits for the answers.
///
/// # Errors
/// Another test is running; this manager does not lead.
pub(super) async fn ask_nodes(
    inbox: &Inbox,
    NodeQuestion { now, test_paths, nodes, time_limit }: NodeQuestion,
    ids: &mut (dyn IdSource + Send),
) -> Result<NodeAnswers, CallError> {
    // The lower half of the random number: no two tests have the same number.
    let test = (ids.bits() & u128::from(u64::MAX)).try_into().unwrap_or(u64::MAX);
    let busy =
        || CallError::manager(Code::FailedPrecondition, "a connectivity test is in progress");
    let (_guard, mut reports) = inbox.test.begin(test, nodes).ok_or_else(busy)?;
    let command = ProbeCommand { test, now, without_ways: !test_paths, lost_nodes: Vec::new() };
    let command = document::encode(&command);
    let probe = |reply| LoopRequest::Probe { command, reply };
    let asked = inbox.query(probe).await.map_err(|_| CallError::no_leader())?;
    let mut found = BTreeMap::new();
    // After a timeout, the reports received so far are the result.
    let _ = timeout(time_limit, collect(&mut reports, &asked, &mut found)).await;
    Ok(NodeAnswers { asked, found })
}

async fn collect(
    reports: &mut mpsc::Receiver<(NodeId, ProbeReport)>,
    asked: &BTreeSet<NodeId>,
    found: &mut BTreeMap<NodeId, ProbeReport>,
) {
    while !asked.iter().all(|node| found.contains_key(node)) {
        let Some((node, report)) = reports.recv().await else { return };
        found.insert(node, report);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dispatcher::probe_reports::CurrentTest;

    #[tokio::test]
    async fn the_wait_ends_when_every_node_that_was_asked_has_answered() {
        let current = CurrentTest::default();
        let (_guard, mut received) = current.begin(1, 3).unwrap();
        let asked: BTreeSet<_> = ["n1", "n2"].map(NodeId::from_text).into();
        for node in ["n2", "n3", "n1"] {
            current
                .take(NodeId::from_text(node), ProbeReport { test: 1, ..ProbeReport::default() });
        }
        let mut found = BTreeMap::new();
        collect(&mut received, &asked, &mut found).await;
        assert_eq!(found.len(), 3);
    }
}
