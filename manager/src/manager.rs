//! Manager of a swarm: starts and stops Raft and the leader's tasks, and answers calls and reads.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::BoxFuture;
use swarmnet_model::diagnostics::event::Event;
use swarmnet_model::diagnostics::query::RaftFacts;
use swarmnet_model::id::base36;
use swarmnet_model::limits::{CALL_TIMEOUT, LOG_READERS_MAX, RPC_MESSAGE_BYTES_MAX};
use swarmnet_model::{
    Call, CallError, Clock, ClusterId, Code, Connectivity, IdSource, LogCommand, LogOptions,
    LogSelector, Node, NodeId, RelayShare, Reply, Role, SentCall, Tables, Timestamp,
};
use swarmnet_proto::transport::TlsContext;
use swarmnet_proto::v1::ca_server::CaServer;
use swarmnet_proto::v1::control_server::ControlServer;
use swarmnet_proto::v1::dispatcher_server::DispatcherServer;
use swarmnet_proto::v1::logs_server::LogsServer;
use swarmnet_proto::v1::raft_server::RaftServer;
use swarmnet_proto::v1::relay_server::RelayServer;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic::service::interceptor::InterceptedService;

use crate::activity::Recorder;
use crate::ca::{self, CaService, CertificateRequest, IssueError, LeaderCheck, NodeKey};
use crate::control;
use crate::dispatcher::absences::NodeProbe;
use crate::dispatcher::connectivity;
use crate::dispatcher::health_checker::HealthChecker;
use crate::dispatcher::inbox::Inbox;
use crate::dispatcher::service::DispatcherService;
use crate::encryption::autolock::Autolock;
use crate::events::Feed;
use crate::events::feed::{self, EventStream};
use crate::forward;
use crate::forward::commands::NodeCommands;
use crate::forward::relay::{RelayService, Relays};
use crate::forward::relay_pipe::RelayPipe;
use crate::ids::OsIds;
use crate::judge::Judge;
use crate::leader;
use crate::leader::loops::leader_tasks;
use crate::leader::manager_address;
use crate::logs::subscription::{LogStream, Subscription};
use crate::logs::{Broker, commands, service::LogsService};
use crate::metrics::ManagerMetrics;
use crate::metrics::counters::{self, Counters};
use crate::raft::{ActivityFile, Leader, Member, RaftConfig, RaftGroup, RaftView, StartError};
use crate::role_checks::{certified_managers, only};
use crate::store::{Change, ProposeError, Store};

/// Longest wait for a leader. A lost leader is replaced within this time; without a quorum, calls are refused after it.
const LEADER_TIMEOUT: Duration = Duration::from_secs(3);
/// Pause between attempts while the leadership changes.
const READ_PAUSE: Duration = Duration::from_millis(50);

/// Settings for starting a manager.
pub struct ManagerConfig {
    /// Directory whose subfolder `raft/` holds the manager's files.
    pub state_dir: PathBuf,
    pub node_id: NodeId,
    /// Raft id from `forward::join_raft`; 1 for the first manager.
    pub raft_id: u64,
    pub cluster_id: ClusterId,
    /// `host:port` at which other managers reach this manager.
    pub advertise_addr: String,
    pub tls: TlsContext,
    /// Decrypts this manager's data key.
    pub lock: Autolock,
    pub clock: Arc<dyn Clock>,
    pub probe: NodeProbe,
    pub judge: Judge,
    /// Changes for the first entry of a new cluster, `None` for an existing cluster. If the start is cut off before the
    /// entry is written, it can be repeated with the same changes.
    pub bootstrap: Option<Vec<Change>>,
}

/// Error that keeps a manager from starting.
#[derive(Debug, thiserror::Error)]
pub enum ManagerError {
    #[error("Raft could not start")]
    Raft(#[from] StartError),
    #[error("the new cluster's first entry could not be written")]
    Bootstrap(#[source] ProposeError),
    #[error("the new cluster has no leader")]
    NoLeader,
}

/// Running manager. Must be ended by [`Manager::stop`], because Raft continues after a drop.
pub struct Manager {
    group: Arc<RaftGroup>,
    store: Store,
    inbox: Inbox,
    logs: Broker,
    relays: Relays,
    events: Feed,
    recorder: Recorder,
    counters: tokio::sync::watch::Receiver<Counters>,
    judge: Judge,
    tls: TlsContext,
    cancel: CancellationToken,
    running: Mutex<JoinSet<()>>,
}

impl Manager {
    /// Starts Raft from the manager's files; with `bootstrap`, creates the cluster.
    ///
    /// Returns when Raft runs, possibly before there is a leader. With `bootstrap`, returns when this manager leads and
    /// the first entry is written.
    ///
    /// # Errors
    /// `ManagerError`; no task is left running.
    ///
    /// Boxed, so that the manager is compiled only in this crate, and not again in every program that starts a manager.
    pub fn start(config: ManagerConfig) -> BoxFuture<'static, Result<Self, ManagerError>> {
        Box::pin(Self::start_parts(config))
    }

    async fn start_parts(config: ManagerConfig) -> Result<Self, ManagerError> {
        let ManagerConfig { bootstrap, clock, tls, .. } = &config;
        let group = RaftGroup::start(RaftConfig {
            state_dir: config.state_dir.clone(),
            cluster_id: config.cluster_id.clone(),
            raft_id: config.raft_id,
            member: Member { node_id: config.node_id.clone(), addr: config.advertise_addr.clone() },
            tls: tls.clone(),
            lock: config.lock.clone(),
        })
        .await?;
        let group = Arc::new(group);
        let store = Store::new(group.tables(), Arc::new(group.proposer()), Arc::clone(clock));
        let prepared = async {
            if let Some(changes) = bootstrap {
                found(&group, &store, changes.clone()).await?;
            }
            Ok(Recorder::open(ActivityFile::open(&config.state_dir, &config.lock)?))
        };
        let recorder = match prepared.await {
            Ok(recorder) => recorder,
            Err(error) => {
                group.stop().await;
                return Err(error);
            }
        };
        let (cancel, inbox) = (CancellationToken::new(), Inbox::default());
        let own = (config.node_id.clone(), config.advertise_addr.clone());
        let tasks = leader_tasks(&group, &inbox, own, Arc::clone(&config.probe));
        let mut running = JoinSet::new();
        running.spawn(leader::run(Arc::clone(&group), store.clone(), tasks, cancel.clone()));
        running.spawn(recorder.clone().run(Arc::clone(&group), store.clone(), cancel.clone()));
        tls.set_members(ca::members(store.watch()));
        let (events, tls) = (Feed::default(), tls.clone());
        running.spawn(feed::run(events.clone(), Arc::clone(&group), store.clone(), cancel.clone()));
        let (raft, stop) = (Arc::clone(&group), cancel.clone());
        running.spawn(async move { raft.run(stop).await });
        let (id, addr) = (config.node_id.clone(), config.advertise_addr.clone());
        let (announcing, stop) =
            (manager_address::announce(Arc::clone(&group), tls.clone(), id, addr), cancel.clone());
        running
            .spawn(async move { stop.run_until_cancelled(announcing).await.unwrap_or_default() });
        let (counted, counters) = tokio::sync::watch::channel(Counters::default());
        let (counting, stop) = (counters::run(counted, store.clone()), cancel.clone());
        running.spawn(async move { stop.run_until_cancelled(counting).await.unwrap_or_default() });
        let running = Mutex::new(running);
        Ok(Self {
            group,
            store,
            inbox,
            logs: Broker::default(),
            relays: Relays::default(),
            events,
            recorder,
            counters,
            judge: config.judge,
            tls,
            cancel,
            running,
        })
    }

    /// Returns the manager's gRPC services for `swarmnet_proto::transport::serve`, which limits the size of messages.
    pub fn routes(&self) -> Routes {
        let (store, tls) = (&self.store, &self.tls);
        let raft = RaftServer::new(self.group.service(self.cancel.clone()))
            .max_decoding_message_size(RPC_MESSAGE_BYTES_MAX)
            .max_encoding_message_size(RPC_MESSAGE_BYTES_MAX);
        let control = forward::ControlService::new(
            Arc::clone(&self.group),
            store.clone(),
            self.inbox.clone(),
            tls.clone(),
            self.judge,
        );
        let control = ControlServer::new(control)
            .max_decoding_message_size(RPC_MESSAGE_BYTES_MAX)
            .max_encoding_message_size(RPC_MESSAGE_BYTES_MAX);
        let health_checker = HealthChecker {
            group: Arc::clone(&self.group),
            store: store.clone(),
            inbox: self.inbox.clone(),
            counters: self.counters.clone(),
            own: tls.node_id(),
            judge: self.judge,
            last: tokio::sync::Mutex::default(),
        };
        let dispatcher = DispatcherService::new(health_checker, tls.clone());
        let dispatcher = DispatcherServer::new(dispatcher)
            .max_decoding_message_size(RPC_MESSAGE_BYTES_MAX)
            .max_encoding_message_size(RPC_MESSAGE_BYTES_MAX);
        let logs = LogsService::new(self.logs.clone(), store.clone(), tls.clone());
        let logs = LogsServer::new(logs);
        let relay = RelayService { relays: self.relays.clone(), tls: tls.clone() };
        let relay = RelayServer::new(relay);
        let group = Arc::clone(&self.group);
        let leader_check: LeaderCheck = Box::new(move || {
            let group = Arc::clone(&group);
            Box::pin(async move {
                group.catch_up().await.map_err(|_| match group.leader() {
                    Leader::Other(other) => ProposeError::NotLeader { leader: Some(other.into()) },
                    Leader::Own | Leader::Unknown => ProposeError::NotLeader { leader: None },
                })
            })
        });
        let ca = CaServer::new(CaService::new(store.clone(), tls.clone(), leader_check));
        Routes::new(InterceptedService::new(raft, certified_managers(tls)))
            .add_service(InterceptedService::new(control, only(tls, &[Role::Manager])))
            .add_service(InterceptedService::new(
                dispatcher,
                only(tls, &[Role::Worker, Role::Manager]),
            ))
            .add_service(InterceptedService::new(logs, only(tls, &[Role::Worker, Role::Manager])))
            .add_service(InterceptedService::new(relay, only(tls, &[Role::Worker, Role::Manager])))
            .add_service(ca)
    }

    /// Returns the handle to the cluster state, as this manager has applied it.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// Returns tables that hold every write acknowledged before this call, on any manager.
    ///
    /// # Errors
    /// `no_leader` without a quorum, `deadline` if this manager lags too far behind.
    pub async fn read(&self) -> Result<Arc<Tables>, CallError> {
        let index = match tokio::time::timeout(LEADER_TIMEOUT, self.read_index()).await {
            Ok(index) => index,
            Err(_) => return Err(CallError::no_leader()),
        };
        let applied = self.group.wait_applied(index, CALL_TIMEOUT).await;
        applied.map(|()| self.store.snapshot()).map_err(|_| CallError::deadline())
    }

    /// Asks the present leader for its read index, and repeats that until a leader answers. A read can be repeated
    /// safely.
    async fn read_index(&self) -> u64 {
        loop {
            let leader = self.group.await_leader(LEADER_TIMEOUT).await;
            let index = match &leader {
                Leader::Own => self.group.read_index().await.ok(),
                Leader::Other(other) => tokio::select! {
                    index = forward::read_index(&self.tls, &other.addr) => index.ok(),
                    () = self.await_successor(&leader) => None,
                },
                Leader::Unknown => None,
            };
            match index {
                Some(index) => return index,
                None => tokio::time::sleep(READ_PAUSE).await,
            }
        }
    }

    /// Returns when there is a leader other than `asked`, which may never answer.
    async fn await_successor(&self, asked: &Leader) {
        while self.group.await_leader_but(asked, CALL_TIMEOUT).await == Leader::Unknown {
            tokio::time::sleep(READ_PAUSE).await;
        }
    }

    /// Carries out an API call, on the leader.
    ///
    /// # Errors
    /// The refusal with Docker's message. After `no_leader` and `deadline`, the call may have been carried out: for
    /// seconds, there was no leader or no answer.
    pub fn call(&self, call: Call) -> BoxFuture<'_, Result<Reply, CallError>> {
        Box::pin(self.carry_out(call))
    }

    /// Sends the call, and repeats it until a leader answers or one has not answered for `LEADER_TIMEOUT`.
    async fn carry_out(&self, call: Call) -> Result<Reply, CallError> {
        let mut sent = SentCall::new(call, &mut OsIds);
        let before = self.store.snapshot().version;
        let (mut asked, mut unanswered_since) = (Leader::Unknown, None);
        let carried_out = async {
            loop {
                let leader = self.group.await_leader(LEADER_TIMEOUT).await;
                if leader != asked {
                    (asked, unanswered_since) = (leader.clone(), None);
                }
                let answer = tokio::select! {
                    answer = self.ask(&leader, &sent) => answer,
                    () = self.await_successor(&leader) => Err(CallError::deadline()),
                };
                let Err(error) = &answer else { return answer };
                let is_open = matches!(error.code, Code::NoLeader | Code::DeadlineExceeded);
                let since = *unanswered_since.get_or_insert_with(Instant::now);
                if !is_open || leader == Leader::Unknown || since.elapsed() > LEADER_TIMEOUT {
                    return answer;
                }
                sent.again_since = Some(before);
                tokio::time::sleep(READ_PAUSE).await;
            }
        };
        let answer = tokio::time::timeout(CALL_TIMEOUT, carried_out).await;
        answer.unwrap_or_else(|_| Err(CallError::deadline()))
    }

    async fn ask(&self, leader: &Leader, sent: &SentCall) -> Result<Reply, CallError> {
        match leader {
            Leader::Own => control::lead(&self.group, &self.store, sent).await,
            Leader::Other(leader) => forward::call(&self.tls, &leader.addr, sent).await,
            Leader::Unknown => Err(CallError::no_leader()),
        }
    }

    /// Tests the tunnels between all nodes; the leader sends the requests.
    ///
    /// # Errors
    /// As [`Self::call`]; also if a test is running already.
    pub async fn test_connectivity(&self) -> Result<Connectivity, CallError> {
        let tested = async {
            match self.group.await_leader(LEADER_TIMEOUT).await {
                Leader::Own => {
                    connectivity::test(&self.inbox, &self.store, self.judge, &mut OsIds).await
                }
                Leader::Other(leader) => forward::test_connectivity(&self.tls, &leader.addr).await,
                Leader::Unknown => Err(CallError::no_leader()),
            }
        };
        let answer = tokio::time::timeout(CALL_TIMEOUT, tested).await;
        answer.unwrap_or_else(|_| Err(CallError::deadline()))
    }

    /// Returns term, log position and members of Raft, as this manager knows them.
    pub fn raft_facts(&self) -> RaftFacts {
        self.group.facts()
    }

    /// Returns this manager's numbers for metrics.
    pub fn metrics(&self) -> ManagerMetrics {
        let (leader, counters) = (self.group.leader(), self.counters.borrow());
        ManagerMetrics {
            leads: leader == Leader::Own,
            has_leader: leader != Leader::Unknown,
            starts: counters.starts.clone(),
            lost_sessions: counters.lost_sessions.total,
            elections: self.group.term(),
            ..self.recorder.read(|activity| ManagerMetrics::of(&self.store.snapshot(), activity))
        }
    }

    /// Returns this manager's record of what has happened.
    pub fn recorder(&self) -> &Recorder {
        &self.recorder
    }

    fn commands(&self) -> NodeCommands {
        let (group, inbox) = (Arc::clone(&self.group), self.inbox.clone());
        NodeCommands { group, inbox, tls: self.tls.clone() }
    }

    /// Opens a connection to the API socket of another node.
    ///
    /// # Errors
    /// `Unavailable` if the managers do not reach the node now.
    pub async fn connect_to(
        &self,
        node: &NodeId,
        share: RelayShare,
    ) -> Result<RelayPipe, CallError> {
        let connected = self.relays.connect(node, share, &self.commands()).await;
        connected.map_err(|status| CallError::api(Code::Unavailable, status.message()))
    }

    /// Returns the log lines of a service or task in order of time, until the stream is dropped.
    ///
    /// # Errors
    /// `Unavailable` if this manager has too many readers of logs.
    pub fn logs(&self, selector: LogSelector, options: LogOptions) -> Result<LogStream, CallError> {
        let subscription = base36(OsIds.bits());
        let reading = self.logs.open(subscription.clone(), selector.clone());
        let reading = reading.ok_or_else(|| {
            let text = format!("this manager already serves {LOG_READERS_MAX} log readers");
            CallError::manager(Code::Unavailable, text)
        })?;
        let manager = self.tls.node_id();
        let resume = BTreeMap::new();
        let command = LogCommand { subscription, manager, selector, options, resume };
        let ask = commands::sender(self.commands());
        let (store, stop) = (self.store.clone(), self.cancel.clone());
        Ok(Subscription::new(reading, store, ask, command, stop).stream())
    }

    /// Issues a certificate for this node's key, from this manager's tables. Managers with newer tables may refuse the
    /// certificate.
    ///
    /// # Errors
    /// `NoRoot` if the tables lack the node or the cluster, `BadRequest` or `WeakKey` if the key cannot be used.
    pub fn certify_itself(&self, key: &NodeKey) -> Result<String, IssueError> {
        let tables = self.store.snapshot();
        let node = tables.nodes.get(&self.tls.node_id()).ok_or(IssueError::NoRoot)?;
        let request = CertificateRequest::read(key.csr_pem.as_bytes())?;
        // After a start, the tables may still show this node as a worker. With a worker's certificate, the node would
        // delete its Raft log.
        let node = &Node { role: self.tls.role(), ..Node::clone(node) };
        ca::certificate_of(&tables, node, request, self.store.now())
    }

    /// Returns the events since a time, as far as this manager keeps them in memory, and the stream of new events.
    pub fn events(&self, since: Option<Timestamp>) -> (Vec<Event>, EventStream) {
        self.events.listen(since)
    }

    /// Returns true if Raft has ended by itself, or has removed this manager and no leader appears; the manager must
    /// then be stopped and started again.
    pub fn has_failed(&self) -> bool {
        self.group.has_failed()
    }

    /// Returns the error that ended Raft; `None` while Raft runs.
    pub fn failure(&self) -> Option<Box<dyn std::error::Error + Send + Sync>> {
        self.group.failure()
    }

    /// Returns true while this manager leads a majority.
    pub fn leads(&self) -> bool {
        self.group.leader() == Leader::Own
    }

    /// Returns the leader and the reachability of all managers, as this manager knows them.
    pub fn raft_view(&self) -> RaftView {
        self.group.view()
    }

    /// Returns the leader, and the reachability of all managers from the leader's point of view if the leader answers.
    pub async fn managers(&self) -> RaftView {
        let mut view = self.raft_view();
        if let Leader::Other(leader) = self.group.leader()
            && let Ok(managers) = forward::managers(&self.tls, &leader.addr).await
        {
            view.managers = managers;
        }
        view
    }

    /// Waits until this manager is a voter and so can replace another manager; returns false after `time_limit`.
    pub async fn await_vote(&self, time_limit: Duration) -> bool {
        self.group.await_vote(time_limit).await
    }

    /// Returns the Raft ids of the voters; none during a membership change.
    #[cfg(test)]
    pub(crate) fn voters(&self) -> std::collections::BTreeSet<u64> {
        self.group.voters()
    }

    /// Replaces the log by a snapshot; returns false if that takes too long.
    #[cfg(test)]
    pub(crate) async fn compact(&self) -> bool {
        self.group.compact().await
    }

    /// Stops the leader's tasks, then Raft; returns when its files are closed.
    pub async fn stop(&self) {
        self.cancel.cancel();
        let mut running =
            std::mem::take(&mut *self.running.lock().expect("no holder of this lock panics"));
        while running.join_next().await.is_some() {}
        self.group.stop().await;
    }
}

/// Creates a Raft group with this manager alone, and writes the cluster's first entry.
async fn found(group: &RaftGroup, store: &Store, changes: Vec<Change>) -> Result<(), ManagerError> {
    group.found().await?;
    if group.await_leader(CALL_TIMEOUT).await != Leader::Own {
        return Err(ManagerError::NoLeader);
    }
    let index = group.read_index().await.map_err(|_| ManagerError::NoLeader)?;
    group.wait_applied(index, CALL_TIMEOUT).await.map_err(|_| ManagerError::NoLeader)?;
    if store.snapshot().cluster.is_some() {
        return Ok(());
    }
    store.propose(changes).await.map(drop).map_err(ManagerError::Bootstrap)
}
