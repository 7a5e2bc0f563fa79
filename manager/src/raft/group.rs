//! This manager's part in the Raft group: start, leader, linearizable reads, snapshots, stop.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::errors::{InitializeError, RaftError};
use openraft::{LinearizerOption, ReadPolicy, ServerState};
use swarmnet_model::diagnostics::query::RaftFacts;
use swarmnet_model::{ClusterId, Tables};
use swarmnet_proto::transport::TlsContext;
use tokio::sync::{oneshot, watch};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::commit_announcer::CommitAnnouncer;
use super::compaction::UncoveredLog;
use super::config::{HEARTBEAT_INTERVAL, QUORUM_SILENCE_MAX};
use super::facts::{RaftView, Reachability, facts};
use super::log::LogEnd;
use super::metrics::{RoleWatch, await_metrics, quorum_silence, votes_alone};
use super::network::PeerNetwork;
use super::opening;
use super::peer_contact::PeerContact;
use super::service::RaftService;
use super::snapshot::SnapshotFile;
use super::start_error::StartError;
use super::types::{LeaderId, LogId, Member, Metrics, Raft, is_running, leads_alone};
use super::{RaftProposer, config, election, membership};
use crate::encryption::autolock::Autolock;
use crate::store::Store;

/// Longest wait for a majority to confirm this manager's leadership when the other managers answer slowly.
const PROOF_TIMEOUT: Duration = Duration::from_secs(2);
/// Time without a leader after which a manager believes the message that it was removed from the group. Elections take
/// less.
const LEADERLESS_MAX: Duration = Duration::from_secs(4);
/// Time without an answer after which the leader shows a manager as unreachable.
const UNHEARD_MAX: Duration = Duration::from_secs(2);
/// Interval between checks of metrics that change often.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// Longest wait until a new leader has applied its own log.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);
/// Longest wait for the log's file to be closed at the stop.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Identity and files with which a manager takes part in the Raft group.
pub struct RaftConfig {
    /// Directory whose subfolder `raft/` holds the manager's files.
    pub state_dir: PathBuf,
    pub cluster_id: ClusterId,
    pub raft_id: u64,
    pub member: Member,
    pub tls: TlsContext,
    pub lock: Autolock,
}

/// Reason why a linearizable read is impossible.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    #[error("this manager is not the leader, or cannot confirm it with a majority")]
    NotLeading,
    #[error("this manager did not apply the index in time")]
    Behind,
}

/// Leader of the group, as far as this manager knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Leader {
    Own,
    Other(Member),
    Unknown,
}

/// Running Raft instance of this manager.
pub struct RaftGroup {
    raft: Raft,
    own: Member,
    raft_id: u64,
    log_end: LogEnd,
    snapshot: SnapshotFile,
    announcer: CommitAnnouncer,
    tables: watch::Receiver<Arc<Tables>>,
    contact: PeerContact,
    tls: TlsContext,
    closed: Mutex<Option<oneshot::Receiver<()>>>,
    /// Last leadership of this manager in which its tables held all entries of earlier leaders.
    caught_up: Mutex<Option<LeaderId>>,
}

impl RaftGroup {
    /// Opens the files, checking every record, and starts Raft.
    ///
    /// # Errors
    /// `StartError` names the file or record that cannot be used.
    pub async fn start(config: RaftConfig) -> Result<Self, StartError> {
        let RaftConfig { state_dir, cluster_id, raft_id, member, tls, lock } = config;
        let node_id = member.node_id.clone();
        let opened = match opening::open(&state_dir, cluster_id, node_id, lock).await {
            Err(error @ StartError::Incomplete { .. }) => {
                opening::set_aside(&state_dir)?;
                return Err(error);
            }
            opened => opened?,
        };
        let contact = PeerContact::default();
        let mut log = opened.log;
        let prepared = log.catch_up_with(opened.machine.applied()).await;
        prepared.map_err(|error| StartError::Raft(Box::new(error)))?;
        let log_end = log.end();
        let announcer = CommitAnnouncer::default();
        let network =
            PeerNetwork::new(tls.clone(), contact.clone(), log_end.clone(), announcer.clone());
        let start = Raft::new(raft_id, config::of_openraft(), network, log, opened.machine);
        let raft = start.await.map_err(|error| StartError::Raft(Box::new(error)))?;
        Ok(Self {
            raft,
            own: member,
            raft_id,
            log_end,
            snapshot: opened.snapshot,
            announcer,
            tables: opened.tables,
            contact,
            tls,
            closed: Mutex::new(Some(opened.closed)),
            caught_up: Mutex::default(),
        })
    }

    /// Creates a Raft group with this manager as the only member. If the group exists and has no other voter, this
    /// manager becomes its leader again.
    ///
    /// # Errors
    /// `Raft` if Raft has stopped.
    pub async fn found(&self) -> Result<(), StartError> {
        let members = BTreeMap::from([(self.raft_id, self.own.clone())]);
        match self.raft.initialize(members).await {
            Ok(()) => Ok(()),
            Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {
                let elect = votes_alone(&self.raft.metrics().borrow_watched());
                let elected = if elect { self.raft.trigger().elect(false).await } else { Ok(()) };
                elected.map_err(|error| StartError::Raft(Box::new(error)))
            }
            Err(error) => Err(StartError::Raft(Box::new(error))),
        }
    }

    /// Returns a receiver of the tables that this manager has applied.
    pub fn tables(&self) -> watch::Receiver<Arc<Tables>> {
        self.tables.clone()
    }

    /// Returns a proposer that writes through this manager.
    pub fn proposer(&self) -> RaftProposer {
        RaftProposer::new(self.raft.clone())
    }

    /// Returns the gRPC service for the other managers; streams end at `stop`.
    pub fn service(&self, stop: CancellationToken) -> RaftService {
        let log = (self.raft.clone(), self.log_end.clone(), self.snapshot.clone());
        RaftService::new(log, self.tables(), self.tls.clone(), self.contact.clone(), stop)
    }

    /// Returns true if Raft has ended by itself because of a disk error, or if another manager says that this manager
    /// is out of the group and no leader appears. A group with a leader has a majority and continues, even if a manager
    /// that was cut off has formed a swarm of its own.
    pub fn has_failed(&self) -> bool {
        let metrics = self.raft.metrics().borrow_watched().clone();
        if self.leader_in(&metrics) == Leader::Own {
            self.contact.note_leader();
        }
        metrics.running_state.is_err() || self.contact.is_removed_for(LEADERLESS_MAX)
    }

    /// Returns the error that ended Raft; `None` while Raft runs.
    pub fn failure(&self) -> Option<Box<dyn std::error::Error + Send + Sync>> {
        let state = self.raft.metrics().borrow_watched().running_state.clone();
        state.err().map(Into::into)
    }

    /// Returns term, log position and members, as this manager knows them.
    pub fn facts(&self) -> RaftFacts {
        facts(&self.raft.metrics().borrow_watched(), &self.tables.borrow())
    }

    /// Returns the present leader.
    pub fn leader(&self) -> Leader {
        self.leader_in(&self.raft.metrics().borrow_watched())
    }

    fn leader_in(&self, metrics: &Metrics) -> Leader {
        let membership = metrics.membership_config.membership();
        let leader = match metrics.current_leader {
            // A stopped Raft instance has no current information.
            _ if metrics.running_state.is_err() => None,
            Some(id) if id == self.raft_id => return Self::own_leadership(metrics),
            Some(id) => membership.get_node(&id),
            None => None,
        };
        leader.map_or(Leader::Unknown, |member| Leader::Other(member.clone()))
    }

    fn own_leadership(metrics: &Metrics) -> Leader {
        let has_quorum = quorum_silence(metrics).is_none_or(|silence| silence < QUORUM_SILENCE_MAX);
        // openraft still names a leader that has removed itself from the group.
        let leads = has_quorum && metrics.state == ServerState::Leader;
        if leads { Leader::Own } else { Leader::Unknown }
    }

    /// Waits for a leader; returns `Unknown` after `time_limit`.
    pub async fn await_leader(&self, time_limit: Duration) -> Leader {
        self.await_leader_but(&Leader::Unknown, time_limit).await
    }

    /// Waits for a leader other than `lost`, which did not answer.
    pub async fn await_leader_but(&self, lost: &Leader, time_limit: Duration) -> Leader {
        let known = await_metrics(&self.raft, |metrics| {
            let leader = self.leader_in(metrics);
            (leader != Leader::Unknown && leader != *lost).then_some(leader)
        });
        timeout(time_limit, known).await.ok().flatten().unwrap_or(Leader::Unknown)
    }

    /// Waits until this manager leads a majority, and returns the term; `None` when Raft has stopped.
    pub async fn await_leadership(&self) -> Option<u64> {
        await_metrics(&self.raft, Self::led_term).await
    }

    /// Returns when this manager no longer leads in `term`, or no majority answers: the group may have another leader
    /// by then.
    pub async fn await_end_of_leadership(&self, term: u64) {
        // A stop of Raft also ends the leadership.
        self.until(|metrics| Self::led_term(metrics) != Some(term)).await;
    }

    /// Waits as long as this manager is the only member and leads: until then, [`Self::view`] stays the same.
    pub async fn await_other_members(&self) {
        self.until(|metrics| !leads_alone(metrics)).await;
    }

    /// Waits until `holds` is true for the metrics; returns false when Raft stops. openraft changes its metrics with
    /// every entry, and checking each time would slow all writes down. So the check runs when roles change, and after
    /// other changes at most every `CHECK_INTERVAL`.
    async fn until(&self, holds: impl Fn(&Metrics) -> bool) -> bool {
        let mut roles = RoleWatch::new(&self.raft);
        let mut metrics = self.raft.metrics();
        while !holds(&metrics.borrow_and_update()) {
            tokio::select! {
                changed = roles.changed() => {
                    if !changed {
                        return false;
                    }
                    // openraft updates the full metrics just after the server metrics.
                    sleep(Duration::from_millis(1)).await;
                }
                _ = async { sleep(CHECK_INTERVAL).await; metrics.changed().await } => {}
            }
        }
        true
    }

    fn led_term(metrics: &Metrics) -> Option<u64> {
        (Self::own_leadership(metrics) == Leader::Own).then_some(metrics.current_term)
    }

    /// Waits until a majority has confirmed this manager as a voter; returns false after `time_limit`.
    pub async fn await_vote(&self, time_limit: Duration) -> bool {
        let votes = await_metrics(&self.raft, |metrics| {
            let seen = membership::observe(metrics);
            (seen.joint.is_none() && seen.confirmed && seen.voters.contains(&self.raft_id))
                .then_some(())
        });
        matches!(timeout(time_limit, votes).await, Ok(Some(())))
    }

    /// Returns the index that a reader must have applied to see all writes acknowledged so far.
    ///
    /// # Errors
    /// `NotLeading` unless a majority confirms this leader.
    pub async fn read_index(&self) -> Result<u64, ReadError> {
        if !is_running(&self.raft) {
            return Err(ReadError::NotLeading);
        }
        let time_limit =
            if self.leader() == Leader::Own { PROOF_TIMEOUT } else { HEARTBEAT_INTERVAL };
        let proof = LinearizerOption::from(ReadPolicy::ReadIndex).with_wait_timeout(time_limit);
        let (read, _) =
            self.raft.get_read_log_id(proof).await.map_err(|_| ReadError::NotLeading)?;
        Ok(read.index())
    }

    /// Returns when this leader's tables hold all entries of earlier leaders. Before, these entries may be only on
    /// disk.
    ///
    /// # Errors
    /// As [`Self::read_index`] and [`Self::wait_applied`].
    pub async fn catch_up(&self) -> Result<(), ReadError> {
        let leadership = Some(self.raft.metrics().borrow_watched().vote.leader_id);
        if *lock(&self.caught_up) == leadership {
            return Ok(());
        }
        let index = self.read_index().await?;
        self.wait_applied(index, CATCH_UP_TIMEOUT).await?;
        *lock(&self.caught_up) = leadership;
        Ok(())
    }

    /// Waits until this manager has applied `index`.
    ///
    /// # Errors
    /// `Behind` after `time_limit`.
    pub async fn wait_applied(&self, index: u64, time_limit: Duration) -> Result<(), ReadError> {
        let wait = self.raft.wait(Some(time_limit));
        let applied = wait.applied_index_at_least(Some(index), "read").await;
        applied.map(drop).map_err(|_| ReadError::Behind)
    }

    /// Returns the leader and the reachability of all managers.
    pub fn view(&self) -> RaftView {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let leader = match self.leader_in(&metrics) {
            Leader::Own => Some(self.own.node_id.clone()),
            Leader::Other(member) => Some(member.node_id),
            Leader::Unknown => None,
        };
        let leads = leader.as_ref() == Some(&self.own.node_id);
        let membership = metrics.membership_config.membership();
        let votes = |id: u64| membership.voter_ids().any(|voter| voter == id);
        let reachability = |id: u64, member: &Member| {
            // A learner is not yet a replacement for any other manager.
            if !votes(id) {
                Reachability::Unknown
            } else if id == self.raft_id || leader.as_ref() == Some(&member.node_id) {
                Reachability::Reachable
            } else if !leads {
                Reachability::Unknown
            } else if self.contact.has_answered_within(id, UNHEARD_MAX) {
                Reachability::Reachable
            } else {
                Reachability::Unreachable
            }
        };
        let managers = membership
            .nodes()
            .map(|(id, member)| (member.node_id.clone(), reachability(*id, member)))
            .collect();
        RaftView { leader, managers }
    }

    /// Returns Raft's term, which grows with each election.
    pub fn term(&self) -> u64 {
        self.raft.metrics().borrow_watched().current_term
    }

    /// Keeps Raft's membership in line with the nodes that are managers. Runs on the leader until cancelled.
    pub async fn run_membership(&self, store: Store, cancel: CancellationToken) {
        membership::run(self.raft.clone(), store, cancel).await;
    }

    /// Returns the Raft ids of the voters; none during a membership change.
    #[cfg(test)]
    pub(crate) fn voters(&self) -> std::collections::BTreeSet<u64> {
        let observed = membership::observe(&self.raft.metrics().borrow_watched());
        if observed.joint.is_none() { observed.voters } else { Default::default() }
    }

    /// Runs the tasks of every manager, leader or not, until cancelled: starts an election when a majority hears no
    /// leader, takes snapshots, and announces commits.
    pub async fn run(&self, cancel: CancellationToken) {
        let log = (self.raft.clone(), self.log_end.clone());
        let elections = election::run(log, self.tls.clone(), self.contact.clone());
        let announcements = self.announcer.run(&self.raft, &self.log_end);
        let all = async { tokio::join!(self.keep_log_short(), elections, announcements) };
        cancel.run_until_cancelled(all).await;
    }

    /// Compacts the log: takes snapshots when due, until Raft stops.
    async fn keep_log_short(&self) {
        let mut covered_bytes = 0;
        while self
            .until(|metrics| self.uncovered(metrics, covered_bytes).is_due(self.asked()))
            .await
        {
            let last = self.raft.metrics().borrow_watched().snapshot;
            covered_bytes = self.log_end.appended_bytes();
            if self.raft.trigger().snapshot().await.is_err()
                || !self.until(|metrics| metrics.snapshot != last).await
                || !self.purge_large_entries().await
            {
                return;
            }
        }
    }

    /// Returns the number of entries after which the cluster's settings ask for a snapshot.
    fn asked(&self) -> Option<u64> {
        self.tables.borrow().cluster.as_ref().map(|cluster| cluster.spec.snapshot_interval)
    }

    fn uncovered(&self, metrics: &Metrics, covered_bytes: u64) -> UncoveredLog {
        let index = |at: Option<LogId>| at.map_or(0, |log_id| log_id.index);
        UncoveredLog {
            entries: index(metrics.last_applied).saturating_sub(index(metrics.snapshot)),
            bytes: self.log_end.appended_bytes() - covered_bytes,
        }
    }

    /// Purges entries that do not fit into memory. openraft keeps a fixed number of entries behind a snapshot, of any
    /// size. Returns false if Raft has stopped.
    async fn purge_large_entries(&self) -> bool {
        match self.log_end.evicted() {
            // openraft purges only entries that the snapshot covers.
            Some(index) => self.raft.trigger().purge_log(index).await.is_ok(),
            None => true,
        }
    }

    /// Takes a snapshot now and purges all covered entries; returns false if that takes too long.
    #[cfg(test)]
    pub(crate) async fn compact(&self) -> bool {
        let wait = self.raft.wait(Some(CLOSE_TIMEOUT));
        // A writer gets its answer before the metrics show its entry.
        let written = self.tables.borrow().version.0;
        let Ok(metrics) = wait.applied_index_at_least(Some(written), "apply").await else {
            return false;
        };
        let applied = metrics.last_applied;
        let Some(upto) = applied else { return false };
        let trigger = self.raft.trigger();
        trigger.snapshot().await.is_ok()
            && wait.metrics(|m| m.snapshot >= applied, "snapshot").await.is_ok()
            && trigger.purge_log(upto.index).await.is_ok()
            && wait.metrics(|m| m.purged >= applied, "purge").await.is_ok()
    }

    /// Stops Raft and waits until its files are closed, so that they can be opened again.
    pub async fn stop(&self) {
        if let Err(error) = self.raft.shutdown().await {
            tracing::warn!(%error, "Raft did not stop cleanly; the manager stops anyway");
        }
        let closed = lock(&self.closed).take();
        if let Some(closed) = closed
            && timeout(CLOSE_TIMEOUT, closed).await.is_err()
        {
            tracing::warn!(
                "the Raft log was not closed in time; the manager may be unable to start again \
                 until it is"
            );
        }
    }
}

fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().expect("no holder of this lock panics")
}
