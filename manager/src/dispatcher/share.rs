//! Limits each node's share of the Raft log, so that a node that writes without end cannot fill the
//! disks of all managers.
//!
//! Each written byte costs time. A node may run up a debt of one burst; further writes wait, and a
//! write that would wait too long is refused.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use swarmnet_model::limits::{CALL_TIMEOUT, LOG_BYTES_PER_NODE_BURST, LOG_BYTES_PER_NODE_SECOND};
use swarmnet_model::{NodeId, Version};
use tokio::time::{Instant, sleep};

use crate::store::{ProposeError, Proposer, Store, Transaction};

/// Nodes that have written lately, each with the time at which all writes are paid off.
#[derive(Clone, Default)]
pub(super) struct LogShares(Arc<Mutex<BTreeMap<NodeId, Instant>>>);

impl LogShares {
    /// Returns the store for writes that `node` causes.
    pub(super) fn store_of(&self, node: &NodeId, store: &Store) -> Store {
        let (shares, node) = (self.clone(), node.clone());
        store.through(|inner| Arc::new(ThrottledProposer { inner, shares, node }))
    }

    /// Waits for the turn of a node's work that costs as much as a write of `bytes`.
    ///
    /// # Errors
    /// `OverShare` if the wait would be too long.
    pub(super) async fn await_turn(&self, node: &NodeId, bytes: usize) -> Result<(), ProposeError> {
        sleep(self.take(node, bytes, Instant::now()).ok_or(ProposeError::OverShare)?).await;
        Ok(())
    }

    /// Returns the wait before this write; `None` refuses the write.
    fn take(&self, node: &NodeId, bytes: usize, now: Instant) -> Option<Duration> {
        let mut paid = self.0.lock().expect("counting does not panic");
        paid.retain(|_, at| *at > now);
        let before = paid.get(node).copied().unwrap_or(now);
        let wait = (before - now).saturating_sub(cost(LOG_BYTES_PER_NODE_BURST));
        if wait > CALL_TIMEOUT {
            return None;
        }
        paid.insert(node.clone(), before + cost(bytes));
        Some(wait)
    }
}

fn cost(bytes: usize) -> Duration {
    Duration::from_secs(1).mul_f64(bytes as f64 / LOG_BYTES_PER_NODE_SECOND as f64)
}

/// Delays and refuses writes of a node that exceeds its share.
struct ThrottledProposer {
    inner: Arc<dyn Proposer>,
    shares: LogShares,
    node: NodeId,
}

#[async_trait]
impl Proposer for ThrottledProposer {
    async fn propose(
        &self,
        transaction: Transaction,
        bytes: usize,
    ) -> Result<Version, ProposeError> {
        self.shares.await_turn(&self.node, bytes).await.inspect_err(|_| {
            tracing::warn!(
                node.id = %self.node,
                "a node exceeded its rate limit for the Raft log; its write is refused"
            );
        })?;
        self.inner.propose(transaction, bytes).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn work_beyond_the_burst_waits_and_is_then_refused() {
        let (shares, node, begin) = (LogShares::default(), NodeId::from_text("n"), Instant::now());
        shares
            .await_turn(&node, LOG_BYTES_PER_NODE_BURST + LOG_BYTES_PER_NODE_SECOND)
            .await
            .unwrap();
        shares.await_turn(&node, 2 * LOG_BYTES_PER_NODE_BURST).await.unwrap();
        assert_eq!(begin.elapsed().as_secs(), 1);
        assert!(matches!(shares.await_turn(&node, 1).await, Err(ProposeError::OverShare)));
    }

    #[test]
    fn a_node_that_writes_without_end_gets_its_share_and_takes_nothing_from_others() {
        let (shares, begin) = (LogShares::default(), Instant::now());
        let (greedy, other) = (NodeId::from_text("greedy"), NodeId::from_text("other"));
        let entry = 64 << 10;
        let at_once =
            (0..).take_while(|_| shares.take(&greedy, entry, begin) == Some(Duration::ZERO));
        assert_eq!(at_once.count(), LOG_BYTES_PER_NODE_BURST / entry + 1);

        let (mut written, day) = (0, Duration::from_secs(24 * 3_600));
        let mut now = begin;
        while now < begin + day {
            written += entry * usize::from(shares.take(&greedy, entry, now).is_some());
            now += Duration::from_millis(100);
        }
        let share = LOG_BYTES_PER_NODE_SECOND * 24 * 3_600;
        assert!(written < share + 2 * LOG_BYTES_PER_NODE_BURST, "{written}");
        assert!(written > share - entry, "{written}");
        assert_eq!(shares.take(&other, entry, now), Some(Duration::ZERO));
        shares.take(&other, entry, now + day);
        assert_eq!(shares.0.lock().unwrap().len(), 1, "who has paid is forgotten");
    }
}
