//! Handle to the cluster state, and the interface through which it proposes changes.

use std::sync::Arc;

use async_trait::async_trait;
use swarmnet_model::{Clock, Tables, Timestamp, Version};
use tokio::sync::{Mutex, MutexGuard, watch};

use super::change::{CarriedOut, Change, Transaction};
use super::error::{self, ProposeError};

/// Proposes transactions, through Raft or in memory.
#[async_trait]
pub trait Proposer: Send + Sync {
    /// Returns the entry's version when this manager has applied the entry. `bytes` is the transaction's encoded size.
    async fn propose(
        &self,
        transaction: Transaction,
        bytes: usize,
    ) -> Result<Version, ProposeError>;
}

/// Handle to the cluster state; cheap to clone.
#[derive(Clone)]
pub struct Store {
    tables: watch::Receiver<Arc<Tables>>,
    proposer: Arc<dyn Proposer>,
    clock: Arc<dyn Clock>,
    cluster_turn: Arc<Mutex<()>>,
}

impl Store {
    /// Creates a store from the receiver of the tables that `proposer` writes.
    pub fn new(
        tables: watch::Receiver<Arc<Tables>>,
        proposer: Arc<dyn Proposer>,
        clock: Arc<dyn Clock>,
    ) -> Self {
        Self { tables, proposer, clock, cluster_turn: Arc::default() }
    }

    /// Returns a store with `wrap` around this store's proposer.
    pub fn through(&self, wrap: impl FnOnce(Arc<dyn Proposer>) -> Arc<dyn Proposer>) -> Self {
        Self { proposer: wrap(Arc::clone(&self.proposer)), ..self.clone() }
    }

    /// Returns the newest tables that this manager has applied.
    pub fn snapshot(&self) -> Arc<Tables> {
        self.tables.borrow().clone()
    }

    /// Returns a receiver whose value is always the newest snapshot.
    ///
    /// `changed()` fires for every snapshot newer than the last one read through this receiver. So no change is missed
    /// between `borrow_and_update` and waiting.
    pub fn watch(&self) -> watch::Receiver<Arc<Tables>> {
        self.tables.clone()
    }

    /// Waits until no other call is about to write the cluster object. That object has a single version, so calls that
    /// change unrelated records in it would refuse each other.
    pub(crate) async fn await_cluster_turn(&self) -> MutexGuard<'_, ()> {
        self.cluster_turn.lock().await
    }

    /// Returns the present time, as the next proposal would carry it.
    pub fn now(&self) -> Timestamp {
        self.clock.now()
    }

    /// Proposes `changes` as one transaction with the present time, and waits until this manager has applied the entry.
    ///
    /// Returns the version of the entry. Without changes, no entry is written, and the present version is returned.
    ///
    /// # Errors
    /// `TooLarge` and `OverShare` before sending. `Refused` if a check failed; the tables are unchanged. After
    /// `NotLeader`, `Unavailable` and `TimedOut`, the transaction may still be applied later.
    pub async fn propose(
        &self,
        changes: impl Into<Arc<[Change]>> + Send,
    ) -> Result<Version, ProposeError> {
        self.write(changes.into(), None).await
    }

    /// Proposes the changes of a user's call, which may have been sent before.
    ///
    /// # Errors
    /// As [`Self::propose`]; also `Refused::Repeated` with the reply to the first call.
    pub async fn propose_call(
        &self,
        changes: Vec<Change>,
        call: CarriedOut,
    ) -> Result<Version, ProposeError> {
        self.write(changes.into(), Some(call)).await
    }

    async fn write(
        &self,
        changes: Arc<[Change]>,
        call: Option<CarriedOut>,
    ) -> Result<Version, ProposeError> {
        if changes.is_empty() {
            return Ok(self.snapshot().version);
        }
        let transaction =
            Transaction { call, ..Transaction::after(&self.snapshot(), self.clock.now(), changes) };
        let bytes = error::check_size(&transaction)?;
        self.proposer.propose(transaction, bytes).await
    }
}
