//! Control loops of the leader: started when this manager starts to lead, stopped when its leadership ends.
//!
//! A loop consists of a planner and the code here, which waits for new tables or for the planner's wake-up time, plans
//! on a snapshot, and proposes the changes. After a refusal, the planner plans again from the new tables.

mod clock_jumps;
pub mod loops;
pub(crate) mod manager_address;
#[cfg(test)]
mod tests;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use swarmnet_model::limits::CHANGES_PER_TRANSACTION;
use swarmnet_model::{Backoff, IdSource, Tables, Timestamp};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::ids::OsIds;
use crate::plan::Plan;
use crate::raft::RaftGroup;
use crate::store::{Change, ProposeError, Store};

/// Pause in which a burst of changes is collected for a single pass.
const COALESCE: Duration = Duration::from_millis(3);
/// Longest pause after a pass that took long.
const EFFORT_PAUSE_MAX: Duration = Duration::from_millis(500);
/// Pause after the first failed pass; doubled after each further failure.
const PAUSE_MIN: Duration = Duration::from_millis(10);
const BACKOFF: Backoff = Backoff::new(PAUSE_MIN, Duration::from_secs(2));
/// Refused passes in a row after which changes are proposed one by one, so that a change that can never be applied does
/// not block the rest.
const REFUSALS_BEFORE_SINGLES: u32 = 3;
/// Passes with writes in a row after which a loop is suspected to undo its own changes.
const WRITING_PASSES_MAX: u32 = 100;
/// Pause between passes of such a loop.
const CIRCLE_PAUSE: Duration = Duration::from_millis(250);
/// Pause before the leader's tasks are started again after a failure.
const LEAD_PAUSE: Duration = Duration::from_millis(200);

type Running = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Task that runs while this manager leads.
#[derive(Clone)]
pub struct LeaderTask {
    name: &'static str,
    start: Arc<dyn Fn(Store, CancellationToken) -> Running + Send + Sync>,
}

impl LeaderTask {
    /// Creates a task with its own loop.
    pub fn new<F, Fut>(name: &'static str, start: F) -> Self
    where
        F: Fn(Store, CancellationToken) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = ()> + Send + 'static,
    {
        Self { name, start: Arc::new(move |store, cancel| Box::pin(start(store, cancel))) }
    }

    /// Creates a task that runs a planner in [`run_loop`]. `make` is called whenever this manager starts to lead,
    /// and whenever its clock is set.
    pub fn planner<P>(name: &'static str, make: impl Fn() -> P + Send + Sync + 'static) -> Self
    where
        P: FnMut(&Tables, Timestamp, &mut dyn IdSource) -> Plan + Send + 'static,
    {
        let make = Arc::new(make);
        Self::new(name, move |store, cancel| {
            let make = Arc::clone(&make);
            run_loop(name, store, cancel, clock_jumps::renewing(move || make()))
        })
    }
}

/// Runs `tasks` whenever this manager leads, until cancelled.
pub async fn run(
    group: Arc<RaftGroup>,
    store: Store,
    tasks: Vec<LeaderTask>,
    cancel: CancellationToken,
) {
    loop {
        let term = tokio::select! {
            () = cancel.cancelled() => return,
            term = group.await_leadership() => term,
        };
        let Some(term) = term else { return };
        let lead = CancellationToken::new();
        tokio::select! {
            () = cancel.cancelled() => return,
            current = group.catch_up() => if current.is_err() {
                tokio::time::sleep(LEAD_PAUSE).await;
                continue;
            },
        }
        tracing::info!(term, "this manager is now the leader");
        let mut running = JoinSet::new();
        for task in &tasks {
            let work = (task.start)(store.clone(), lead.clone());
            let name = task.name;
            running.spawn(async move {
                work.await;
                name
            });
        }
        tokio::select! {
            () = cancel.cancelled() => {}
            () = group.await_end_of_leadership(term) => tracing::info!(term, "no longer the leader"),
            Some(ended) = running.join_next() => match ended {
                Ok(task) => tracing::info!(task, "a leader task exited: restarting all of them"),
                Err(error) => tracing::error!(
                    %error,
                    "a leader task failed; restarting all of them"
                ),
            },
        }
        lead.cancel();
        while running.join_next().await.is_some() {}
        tokio::select! {
            () = cancel.cancelled() => return,
            () = tokio::time::sleep(LEAD_PAUSE) => {}
        }
    }
}

/// Result of a pass.
enum PassResult {
    /// The plan had no changes.
    Empty,
    /// Changes were written, and the tables differ.
    Written,
    /// All written changes were skipped, so the next plan would be the same.
    NoEffect,
    /// A change did not fit the present tables; the planner must plan again.
    Refused,
    /// Too few managers confirmed, or an entry was too large.
    Failed,
    /// This manager no longer leads.
    Ended,
}

/// Runs a planner until cancelled, or until this manager no longer leads.
pub async fn run_loop<P>(name: &'static str, store: Store, cancel: CancellationToken, mut plan: P)
where
    P: FnMut(&Tables, Timestamp, &mut dyn IdSource) -> Plan + Send,
{
    let mut watch = store.watch();
    let mut pacing = Pacing::default();
    loop {
        let tables = watch.borrow_and_update().clone();
        let began = Instant::now();
        let planned = plan(&tables, store.now(), &mut OsIds);
        let effort = began.elapsed();
        let wake_at = planned.wake_at;
        let pass = tokio::select! {
            // A pending proposal may still be applied; the next leader plans from the resulting tables.
            () = cancel.cancelled() => return,
            pass = propose(&store, &tables, planned.changes, pacing.singles()) => pass,
        };
        if matches!(pass, PassResult::Ended) {
            return;
        }
        // A loop plans for at most half of the time, however large the cluster is.
        let pause = pacing.after(name, &pass).max(effort.min(EFFORT_PAUSE_MAX));
        let wake = async {
            if matches!(pass, PassResult::Empty | PassResult::NoEffect) {
                tokio::select! {
                    changed = watch.changed() => return changed.is_ok(),
                    () = sleep_until(&store, wake_at) => {}
                }
            }
            true
        };
        tokio::select! {
            () = cancel.cancelled() => return,
            open = wake => if !open { return },
        }
        tokio::select! {
            () = cancel.cancelled() => return,
            () = tokio::time::sleep(pause) => {}
        }
    }
}

async fn sleep_until(store: &Store, wake_at: Option<Timestamp>) {
    match wake_at {
        Some(at) => tokio::time::sleep(at.since(store.now()).max(PAUSE_MIN)).await,
        None => std::future::pending().await,
    }
}

/// Pauses between passes, with the counts that determine them.
#[derive(Default)]
struct Pacing {
    failures: u32,
    refusals: u32,
    writing: u32,
    without_effect: u32,
    warned: bool,
}

impl Pacing {
    fn singles(&self) -> bool {
        self.refusals >= REFUSALS_BEFORE_SINGLES
    }

    /// Counts the pass and returns the pause before the next.
    fn after(&mut self, name: &str, pass: &PassResult) -> Duration {
        match pass {
            PassResult::Empty => {
                *self = Self { warned: self.warned, ..Self::default() };
                return COALESCE;
            }
            PassResult::Written => {
                (self.failures, self.refusals, self.without_effect) = (0, 0, 0);
                self.writing += 1;
                if self.writing < WRITING_PASSES_MAX {
                    return COALESCE;
                }
                self.warn(name, "writes in every pass");
                return CIRCLE_PAUSE;
            }
            PassResult::NoEffect => {
                self.without_effect += 1;
                if self.without_effect > 1 {
                    self.warn(name, "plans changes that have no effect");
                }
                return BACKOFF.wait_after(self.without_effect);
            }
            PassResult::Refused => self.refusals += 1,
            PassResult::Failed | PassResult::Ended => self.failures += 1,
        }
        BACKOFF.wait_after(self.failures + self.refusals)
    }

    fn warn(&mut self, name: &str, what: &str) {
        if !self.warned {
            tracing::warn!(
                task = name,
                what,
                "a control loop does not converge; it continues with longer pauses"
            );
            self.warned = true;
        }
    }
}

/// Proposes the changes in order, in entries of bounded size.
async fn propose(
    store: &Store,
    planned_on: &Tables,
    changes: Vec<Change>,
    singles: bool,
) -> PassResult {
    if changes.is_empty() {
        return PassResult::Empty;
    }
    let size = if singles { 1 } else { CHANGES_PER_TRANSACTION };
    let mut entries: Vec<Arc<[Change]>> = entries(changes, size);
    let (mut refused, mut failed) = (false, false);
    while let Some(entry) = entries.pop() {
        match store.propose(Arc::clone(&entry)).await {
            Ok(_) => {}
            Err(ProposeError::TooLarge { .. }) if entry.len() > 1 => {
                let (first, rest) = entry.split_at(entry.len() / 2);
                entries.extend([rest.into(), first.into()]);
            }
            // A later pass could not write this change either; the rest must not wait.
            Err(error @ ProposeError::TooLarge { .. }) => {
                tracing::warn!(
                    %error,
                    "a change is too large for the Raft log; writing the other changes without it"
                );
                failed = true;
            }
            Err(error @ ProposeError::Refused(_)) if singles => {
                tracing::debug!(%error, "one change refused");
                refused = true;
            }
            Err(ProposeError::Refused(_)) => return PassResult::Refused,
            Err(ProposeError::NotLeader { .. } | ProposeError::Unavailable) => {
                return PassResult::Ended;
            }
            Err(error @ (ProposeError::TimedOut | ProposeError::OverShare)) => {
                tracing::warn!(
                    %error,
                    "cannot write changes to the Raft log; the next pass plans them again"
                );
                return PassResult::Failed;
            }
        }
    }
    if failed {
        PassResult::Failed
    } else if refused {
        PassResult::Refused
    } else if same(planned_on, &store.snapshot()) {
        PassResult::NoEffect
    } else {
        PassResult::Written
    }
}

/// Splits the changes into entries of `size` changes, last entry first.
fn entries(changes: Vec<Change>, size: usize) -> Vec<Arc<[Change]>> {
    let mut changes = changes.into_iter();
    let mut entries = Vec::new();
    loop {
        let entry: Arc<[Change]> = changes.by_ref().take(size).collect();
        if entry.is_empty() {
            entries.reverse();
            return entries;
        }
        entries.push(entry);
    }
}

/// Returns true if no object was written between the two snapshots: unchanged maps share their memory.
fn same(before: &Tables, after: &Tables) -> bool {
    // All fields are listed, so that the compiler reports a new field.
    let Tables {
        version: _,
        cluster,
        nodes,
        networks,
        node_networks,
        services,
        tasks,
        attached,
        file_objects,
        // Users' calls always change another field, too.
        calls: _,
    } = before;
    cluster.as_ref().map(Arc::as_ptr) == after.cluster.as_ref().map(Arc::as_ptr)
        && nodes.ptr_eq(&after.nodes)
        && networks.ptr_eq(&after.networks)
        && node_networks.ptr_eq(&after.node_networks)
        && services.ptr_eq(&after.services)
        && tasks.ptr_eq(&after.tasks)
        && attached.ptr_eq(&after.attached)
        && file_objects.ptr_eq(&after.file_objects)
}
