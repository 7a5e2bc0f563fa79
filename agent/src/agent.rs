//! Running agent of a node: starts and stops all parts in order.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use swarmnet_model::backoff::seed;
use swarmnet_model::diagnostics::health::Difference;
use swarmnet_model::diagnostics::task_evidence::{Listener, Observations};
use swarmnet_model::diagnostics::usage::NodeUsage;
use swarmnet_model::view::{Item, ItemKey};
use swarmnet_model::{
    AttachRequest, AttachedNetworks, CallError, CertificateCommand, Clock, Health, LocalNetworks,
    LogCommand, NetworkId, NodeCertificate, NodeId, NodeView, RelayCommand, TaskId, TaskStatus,
};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::warn;

use crate::attach::attacher::NetworkAttacher;
use crate::attach::follow::AttachmentFollower;
use crate::dataplane::bandwidth;
use crate::devices::{self, Devices};
use crate::engine::facts::DaemonFacts;
use crate::engine::watch::{EVENT_QUEUE, follow};
use crate::engine::{Engine, EngineFacts, EngineNetwork};
use crate::files::{ApiSockets, FileStore, ListenerStore, ManagerFileSource};
use crate::floating::FloatingAddresses;
use crate::health::facts::Judge;
use crate::health::{Checkup, swarm};
use crate::health::{DaemonChecks, MIGRATION_FOLDER};
use crate::local_networks::local_networks;
use crate::logs::publish::LogParts;
use crate::logs::run as logs;
use crate::managers::received_view::{ReceivedView, ViewSource};
use crate::managers::task_reports::Reporter;
use crate::managers::{Connect, KnownManagers};
use crate::metrics::{AgentMetrics, QueueMetrics};
use crate::relay::{self, RelayParts};
use crate::session::leave;
use crate::session::stored::{LocalError, LocalState, keep_written};
use crate::session::{SessionParts, Sessions};
use crate::slot_data::{RECORDS_FILE, SlotData};
use crate::task::engine_networks::EngineNetworks;
use crate::task::held_images::HeldImages;
use crate::task::image_cleanup::{ImageCleanup, ImageCleanupConfig};
use crate::task::image_fetch::ImageFetcher;
use crate::task::inherited_volumes::INHERITED_VOLUMES;
use crate::task::leases::Leases;
use crate::task::preflight::Preflight;
use crate::task::runner::{self, Runner, RunnerParts};
use crate::task_streams::TaskStreams;
use crate::wiring::Wiring;
use crate::withdrawal::Withdrawal;

/// Problem reported until the first session.
const NO_SESSION: &str = "no session with a manager yet";

/// Settings for starting an agent; tests replace engine, data plane and managers.
pub struct AgentConfig {
    pub daemon_checks: DaemonChecks,
    pub judge: Judge,
    pub connect: Connect,
    /// Certificate of this node.
    pub certificate: watch::Receiver<NodeCertificate>,
    pub node_id: NodeId,
    pub daemon: DaemonFacts,
    /// `host:port` of managers to try; managers named by the cluster are tried first.
    pub managers: watch::Receiver<Vec<String>>,
    /// Address of this node for its peers; `None` for the address that the managers see.
    pub advertise_addr: Option<IpAddr>,
    pub state_dir: PathBuf,
    /// Directory for the secrets and configs of tasks; a tmpfs is mounted there.
    pub files_dir: PathBuf,
    /// Keeps the API sockets of tasks.
    pub listeners: Arc<dyn ListenerStore>,
    /// Socket at which this node serves the Docker API.
    pub api_socket: PathBuf,
    pub engine: Arc<dyn Engine>,
    /// `None` if pulled images stay.
    pub image_cleanup: Option<ImageCleanupConfig>,
    /// Running data plane.
    pub wiring: Arc<dyn Wiring>,
    pub clock: Arc<dyn Clock>,
}

/// Reason why leaving the swarm was incomplete.
#[derive(Debug, thiserror::Error)]
pub enum LeaveError {
    #[error("tasks of this node could not be removed within {} s", .within.as_secs())]
    TasksRemain { within: Duration },
    #[error(transparent)]
    Local(#[from] LocalError),
}

/// Handle of the running agent. Call `stop` before dropping the value, else the agent's tasks keep
/// running.
pub struct Agent {
    sessions: CancellationToken,
    rest: CancellationToken,
    children: TaskTracker,
    local: LocalState,
    attacher: NetworkAttacher,
    views: watch::Sender<ReceivedView>,
    managers: watch::Receiver<Vec<(NodeId, String)>>,
    certificate_command: watch::Receiver<Option<CertificateCommand>>,
    problem: watch::Receiver<Option<String>>,
    networks: watch::Receiver<Vec<EngineNetwork>>,
    idle: watch::Receiver<bool>,
    checkup: Checkup,
    withdrawal: Withdrawal,
    streams: TaskStreams,
    cleanup: Option<Arc<ImageCleanup>>,
    held_images: Option<HeldImages>,
}

impl Agent {
    /// Starts all parts: engine watcher, task runner, sessions, writer of the local state. The
    /// stored view is used at once.
    #[expect(
        clippy::too_many_lines,
        reason = "connects the channels of all parts, without a branch"
    )]
    pub fn start(config: AgentConfig) -> Self {
        let local = LocalState::new(&config.state_dir);
        let seed = seed(config.node_id.as_str());
        let view = Arc::new(stored(local.view(&config.node_id)));
        let reporter = Arc::new(Reporter::new(known_statuses(&local, &view)));
        let views = begin_with(&config, view.clone());
        let kept = watch::Sender::new(view.clone());
        let learned = watch::Sender::default();
        let certificate_command = watch::Sender::default();
        let facts = watch::Sender::default();
        let networks = watch::Sender::default();
        let idle = watch::Sender::default();
        let problem = watch::Sender::new(Some(NO_SESSION.to_owned()));
        let (wake_tx, wakes) = mpsc::channel(EVENT_QUEUE);
        let standalone = watch::Sender::new(0);
        let attacher = attacher(&config, views.subscribe(), learned.subscribe(), networks.clone());
        let checkup = checkup(&config, &attacher, &reporter, &views, &problem, &facts);
        let agent = Self {
            sessions: CancellationToken::new(),
            rest: CancellationToken::new(),
            children: TaskTracker::new(),
            local: local.clone(),
            attacher: attacher.clone(),
            views: views.clone(),
            managers: learned.subscribe(),
            certificate_command: certificate_command.subscribe(),
            problem: problem.subscribe(),
            networks: networks.subscribe(),
            idle: idle.subscribe(),
            withdrawal: Withdrawal::open(checkup.clone(), Arc::clone(&attacher.managers)),
            checkup,
            streams: streams(&config, &reporter, &views),
            cleanup: cleanup(&config),
            held_images: config.image_cleanup.as_ref().map(HeldImages::new),
        };
        let rest = || agent.rest.clone();
        let spawn = &agent.children;
        spawn.spawn(follower(&config, attacher.clone(), standalone.subscribe()).run(rest()));
        let (log_commands, relay_commands) = agent.serve_managers(config.api_socket);
        let slot_data = agent.keep_slot_data(&config.engine, &config.state_dir);
        let runner = Runner::new(RunnerParts {
            engine: Arc::clone(&config.engine),
            wiring: Arc::clone(&config.wiring),
            reporter: Arc::clone(&reporter),
            clock: config.clock,
            node_id: config.node_id.clone(),
            hostname: config.daemon.hostname.clone(),
            facts: facts.clone(),
            lives: Arc::new(runner::lives),
            views: views.subscribe(),
            wakes,
            networks: Arc::clone(&attacher.engine_networks),
            files: Arc::clone(&agent.checkup.files),
            cleanup: agent.start_cleanup(),
            fetcher: Some(ImageFetcher::new(&attacher.managers)),
            inherited_volumes: Some(
                config.state_dir.join(MIGRATION_FOLDER).join(INHERITED_VOLUMES),
            ),
            slot_data: Arc::clone(&slot_data),
            idle,
        });
        let sessions = SessionParts {
            connect: config.connect,
            node_id: config.node_id.clone(),
            daemon: config.daemon,
            advertise_addr: config.advertise_addr,
            managers: config.managers,
            facts: facts.subscribe(),
            devices: agent.watch_devices(),
            mount_records: slot_data.records(),
            reporter: Arc::clone(&reporter),
            wiring: config.wiring,
            views,
            stored: kept.clone(),
            learned,
            certificate: config.certificate,
            certificate_command,
            problem,
            log_commands,
            relay_commands,
            checkup: agent.checkup.clone(),
        };
        spawn.spawn(keep_written(local, config.node_id, kept.subscribe(), reporter, rest()));
        spawn.spawn(follow(config.engine, facts, wake_tx, standalone, rest(), seed));
        spawn.spawn(rest().run_until_cancelled_owned(agent.withdrawal.clone().run()));
        spawn.spawn(runner.run(rest()));
        spawn.spawn(Sessions::new(sessions, (*view).clone()).run(agent.sessions.clone(), seed));
        spawn.close();
        agent
    }

    fn keep_slot_data(
        &self,
        engine: &Arc<dyn Engine>,
        state_dir: &std::path::Path,
    ) -> Arc<SlotData> {
        let slot_data = Arc::new(SlotData::open(Arc::clone(engine), state_dir.join(RECORDS_FILE)));
        let keeping = Arc::clone(&slot_data).run(self.views.subscribe());
        self.children.spawn(self.rest.clone().run_until_cancelled_owned(keeping));
        slot_data
    }

    /// Serves the managers' requests for log lines and for connections to the API socket.
    fn serve_managers(
        &self,
        api_socket: PathBuf,
    ) -> (mpsc::Sender<LogCommand>, mpsc::Sender<RelayCommand>) {
        let Checkup { engine, files, clock, reporter, views, .. } = self.checkup.clone();
        let managers = Arc::clone(&self.attacher.managers);
        let log_parts =
            LogParts { managers: Arc::clone(&managers), engine, files, clock, views, reporter };
        let relay_parts = RelayParts { managers, api_socket };
        (
            logs::start(log_parts, &self.children, self.rest.clone()),
            relay::start(relay_parts, &self.children, self.rest.clone()),
        )
    }

    fn start_cleanup(&self) -> Option<Arc<ImageCleanup>> {
        let managers = Arc::clone(&self.attacher.managers);
        if let Some(held_images) = self.held_images.clone() {
            let views = self.views.subscribe();
            self.children.spawn(held_images.run(views, Arc::clone(&managers), self.rest.clone()));
        }
        let cleanup = self.cleanup.clone()?;
        self.children.spawn(Arc::clone(&cleanup).run(
            self.views.subscribe(),
            managers,
            self.rest.clone(),
        ));
        Some(cleanup)
    }

    fn watch_devices(&self) -> watch::Receiver<Devices> {
        let (found, receiver) = watch::channel(Devices::new());
        self.children.spawn(devices::follow(self.views.subscribe(), found, self.rest.clone()));
        receiver
    }

    /// Stops the agent. Containers, networks and the data plane stay as they are.
    pub async fn stop(&self) {
        self.sessions.cancel();
        self.rest.cancel();
        self.children.wait().await;
    }

    /// Leaves the swarm: tells the managers, stops and removes all tasks of this node, removes the
    /// stored state.
    ///
    /// The agent has stopped on return, with or without an error. Take the data plane down
    /// afterwards: disconnecting containers needs it.
    ///
    /// # Errors
    /// `TasksRemain` if the engine did not finish in time: the remaining containers carry the
    /// node's label. `Local` if the stored state could not be removed.
    pub async fn leave(&self, within: Duration) -> Result<(), LeaveError> {
        self.floating().report_stopping(true);
        self.floating().hand_over().await;
        self.sessions.cancel();
        // Before the first container stops, so that other nodes send no more clients here.
        leave::notify(&self.attacher.managers).await;
        self.views.send_modify(|received| {
            received.source = ViewSource::Leave;
            received.view = Arc::default();
        });
        let mut idle = self.idle.clone();
        let removed = timeout(within, idle.wait_for(|idle| *idle)).await.map(drop);
        self.stop().await;
        if let Some(cleanup) = &self.cleanup {
            cleanup.forget_all().await;
        }
        // After a timeout, the engine may not answer.
        if let Some(held_images) = self.held_images.as_ref().filter(|_| removed.is_ok()) {
            held_images.release_all().await;
        }
        self.local.remove()?;
        removed.map_err(|_| LeaveError::TasksRemain { within })
    }

    /// Returns when the node has its full view from the managers, or the agent has stopped.
    pub async fn ready(&self) {
        let mut views = self.views.subscribe();
        // The sender lives as long as `self`.
        let _ = views.wait_for(|received| received.is_complete()).await;
    }

    /// Returns the managers' node ids and addresses (`host:port`); empty until the first session.
    pub fn managers(&self) -> watch::Receiver<Vec<(NodeId, String)>> {
        self.managers.clone()
    }

    /// Returns the certificate that the cluster wants this node to have; `None` until the first
    /// session.
    pub fn certificate_command(&self) -> watch::Receiver<Option<CertificateCommand>> {
        self.certificate_command.clone()
    }

    /// Returns the reason why no session with a manager is open; `None` during a session.
    pub fn problem(&self) -> watch::Receiver<Option<String>> {
        self.problem.clone()
    }

    pub fn withdrawal(&self) -> &Withdrawal {
        &self.withdrawal
    }

    pub fn image_cleanup(&self) -> Option<&ImageCleanup> {
        self.cleanup.as_deref()
    }

    pub fn preflight(&self) -> Preflight {
        Preflight {
            engine: Arc::clone(&self.checkup.engine),
            facts: self.checkup.facts.borrow().clone(),
            cleanup: self.cleanup.clone(),
            node_id: self.views.borrow().node_id.clone(),
            hostname: self.checkup.hostname.clone(),
        }
    }

    /// Returns facts about the engine; `None` while the engine does not answer.
    pub fn engine(&self) -> watch::Receiver<Option<EngineFacts>> {
        self.checkup.facts.clone()
    }

    /// Requests addresses on swarm networks for a standalone container of this node.
    ///
    /// # Errors
    /// Error with a text for the user; the addresses are then released.
    pub async fn attach(&self, request: &AttachRequest) -> Result<AttachedNetworks, CallError> {
        self.attacher.attach(request).await
    }

    /// Detaches a standalone container from all swarm networks, or from one.
    ///
    /// # Errors
    /// No manager could be reached; the agent repeats the request when the engine shows the change.
    pub async fn detach(&self, id: &TaskId, network: Option<&NetworkId>) -> Result<(), CallError> {
        let Some(network) = network else { return self.attacher.detach(id, None).await };
        let view = self.view();
        let Some(Item::Backend(known)) = view.get(&ItemKey::Backend(id.clone())) else {
            return Ok(());
        };
        let held: Vec<_> =
            known.attachments.iter().filter(|a| a.network_id == *network).cloned().collect();
        self.attacher.detach(id, Some(&held)).await
    }

    /// Returns the health of the swarm from the leader, or this node's own findings if no leader
    /// answers.
    pub async fn health(&self) -> Health {
        let problem = self.problem.borrow().clone();
        let health = swarm::health(&self.attacher.managers, &self.checkup, problem).await;
        Health { floating: self.floating().list(), ..health }
    }

    /// Measures the CPU, memory and disk of the host.
    ///
    /// # Errors
    /// A file in `/proc` cannot be read.
    pub async fn usage(&self) -> std::io::Result<NodeUsage> {
        self.checkup.usage().await
    }

    /// Returns the logs, sockets and failed requests of tasks of this node.
    pub async fn observations(&self, tasks: &[TaskId]) -> BTreeMap<TaskId, Observations> {
        self.checkup.observations(tasks).await
    }

    /// Returns the sockets of running tasks of this node.
    pub async fn listeners(&self, tasks: &[TaskId]) -> BTreeMap<TaskId, Vec<Listener>> {
        self.checkup.listeners(tasks).await
    }

    /// Returns the floating addresses of this node.
    pub fn floating(&self) -> &FloatingAddresses {
        self.checkup.wiring.floating()
    }

    /// Returns the handle for port forwarding and captures.
    pub fn task_streams(&self) -> &TaskStreams {
        &self.streams
    }

    /// Returns the counters of this node.
    pub async fn metrics(&self) -> AgentMetrics {
        // Series that cannot be read are left out, so that the others are still reported.
        let queues = self.queues().await.unwrap_or_default();
        AgentMetrics {
            queues,
            received: self.views.borrow().generation(),
            engine_answers: self.checkup.facts.borrow().is_some(),
            has_session: self.problem.borrow().is_none(),
            ..self.checkup.wiring.metrics()
        }
    }

    /// Returns the counters of the tasks' bandwidth limits.
    ///
    /// # Errors
    /// The qdiscs cannot be read.
    pub async fn queues(&self) -> std::io::Result<Vec<QueueMetrics>> {
        let view = self.view();
        let read = tokio::task::spawn_blocking(move || bandwidth::measure::queues(&view));
        read.await?.map_err(std::io::Error::other)
    }

    /// Returns the differences between the node's view and its kernel and containers.
    pub async fn verify(&self) -> Vec<Difference> {
        self.checkup.differences().await
    }

    /// Returns the current view of this node; `swarmnet debug` reads names from the view.
    pub fn view(&self) -> Arc<NodeView> {
        Arc::clone(&self.views.borrow().view)
    }

    /// Returns the swarm networks that exist on this node's engine.
    pub fn local_networks(&self) -> LocalNetworks {
        local_networks(&self.networks.borrow(), &self.view())
    }
}

fn attacher(
    config: &AgentConfig,
    views: watch::Receiver<ReceivedView>,
    learned: watch::Receiver<Vec<(NodeId, String)>>,
    seen: watch::Sender<Vec<EngineNetwork>>,
) -> NetworkAttacher {
    let managers = KnownManagers {
        connect: Arc::clone(&config.connect),
        known: config.managers.clone(),
        learned,
    };
    let leases = Leases::default();
    let engine_networks = EngineNetworks::new(Arc::clone(&config.engine), leases.clone(), seen);
    NetworkAttacher {
        managers: Arc::new(managers),
        engine_networks: Arc::new(engine_networks),
        wiring: Arc::clone(&config.wiring),
        views,
        leases,
        state_dir: config.state_dir.clone(),
    }
}

fn checkup(
    config: &AgentConfig,
    attacher: &NetworkAttacher,
    reporter: &Arc<Reporter>,
    views: &watch::Sender<ReceivedView>,
    problem: &watch::Sender<Option<String>>,
    facts: &watch::Sender<Option<EngineFacts>>,
) -> Checkup {
    Checkup {
        files: files(config, attacher),
        daemon_checks: Arc::clone(&config.daemon_checks),
        judge: config.judge,
        hostname: config.daemon.hostname.clone(),
        state_dir: config.state_dir.clone(),
        engine: Arc::clone(&config.engine),
        wiring: Arc::clone(&config.wiring),
        clock: Arc::clone(&config.clock),
        reporter: Arc::clone(reporter),
        views: views.subscribe(),
        problem: problem.subscribe(),
        facts: facts.subscribe(),
    }
}

fn streams(
    config: &AgentConfig,
    reporter: &Arc<Reporter>,
    views: &watch::Sender<ReceivedView>,
) -> TaskStreams {
    let engine = Arc::clone(&config.engine);
    let clock = Arc::clone(&config.clock);
    TaskStreams::new(
        config.daemon.hostname.clone(),
        engine,
        clock,
        Arc::clone(reporter),
        views.subscribe(),
    )
}

fn cleanup(config: &AgentConfig) -> Option<Arc<ImageCleanup>> {
    Some(Arc::new(ImageCleanup::open(
        config.image_cleanup.clone().filter(|cleanup| cleanup.removes_pulled)?,
        Arc::clone(&config.clock),
        &config.state_dir,
    )))
}

fn follower(
    config: &AgentConfig,
    attacher: NetworkAttacher,
    standalone: watch::Receiver<u64>,
) -> AttachmentFollower {
    AttachmentFollower::new(
        config.node_id.clone(),
        Arc::clone(&config.engine),
        attacher,
        standalone,
    )
}

fn files(config: &AgentConfig, attacher: &NetworkAttacher) -> Arc<FileStore> {
    let source = ManagerFileSource(Arc::clone(&attacher.managers));
    let sockets = ApiSockets::new(Arc::clone(&config.listeners), Arc::clone(&attacher.managers));
    Arc::new(FileStore::new(config.files_dir.clone(), Arc::new(source)).with_sockets(sockets))
}

/// Returns the stored statuses of tasks that are still assigned to this node.
fn known_statuses(local: &LocalState, view: &NodeView) -> BTreeMap<TaskId, TaskStatus> {
    let mut statuses = stored(local.statuses());
    statuses.retain(|task, _| view.contains_key(&ItemKey::Task(task.clone())));
    statuses
}

/// Passes the stored view to the data plane; returns the channel for newer views.
fn begin_with(config: &AgentConfig, view: Arc<NodeView>) -> watch::Sender<ReceivedView> {
    let received = ReceivedView::new(config.node_id.clone(), ViewSource::Disk, view);
    config.wiring.set_view(received.clone());
    watch::Sender::new(received)
}

/// Returns the stored state, or an empty state if unusable: the managers soon send a new one.
fn stored<T: Default>(read: Result<T, LocalError>) -> T {
    read.unwrap_or_else(|error| {
        warn!(
            error = &error as &dyn std::error::Error,
            "cannot read the stored view or task statuses; starting without them"
        );
        T::default()
    })
}

#[cfg(test)]
#[path = "agent_tests.rs"]
mod tests;
