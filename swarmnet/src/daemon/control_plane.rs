//! Connects the API with this node: forwards calls to the manager or agent, or returns the reason
//! why there is none.

use std::path::PathBuf;
use std::sync::Arc;

use async_trait::async_trait;
use serde::Serialize;
use serde_json::Value;
use swarmnet_agent::debug::answer::answer;
use swarmnet_agent::debug::load::load;
use swarmnet_agent::error::chain;
use swarmnet_agent::health::full_disk;
use swarmnet_agent::task::preflight;
use swarmnet_docker_client::Api;
use swarmnet_engine_api::{
    ByteStream, ControlPlane, InitRequest, JoinRequest, LocalNode, LocalState, LogStream, RaftView,
    RestoreRequest, SwarmEvents,
};
use swarmnet_manager::Manager;
use swarmnet_manager::task_history::history;
use swarmnet_model::FindingCode;
use swarmnet_model::Service;
use swarmnet_model::diagnostics::health::Finding;
use swarmnet_model::diagnostics::health::OWN_HOST;
use swarmnet_model::diagnostics::query::Question;
use swarmnet_model::diagnostics::task_stream::StreamCommand;
use swarmnet_model::network::bans::{Ban, BanRequest};
use swarmnet_model::node::host_network::StoppingPart;
use swarmnet_model::service::image_push::PushedImage;
use swarmnet_model::service::short_name;
use swarmnet_model::volume_move::{TaskCheck, VolumeCommand, VolumePass};
use swarmnet_model::{
    AttachRequest, AttachedNetworks, Call, CallError, Clock, Code, Health, LocalNetworks,
    LogOptions, LogSelector, NetworkId, NodeId, NodePort, RelayShare, Reply, Role, SecretText,
    Tables, TaskId, Timestamp,
};
use swarmnet_volumes::node::{Preflight, Volumes};
use tokio::net::UnixStream;
use tokio::sync::{Mutex, mpsc, oneshot, watch};
use tokio::task::spawn_blocking;

use super::{bandwidth_usage, usage};
use crate::clock::SystemClock;
use crate::config::Config;
use crate::daemon::scraped_health::{CheckedHealth, ScrapedHealth};
use crate::daemon::{events, metrics};
use crate::migrate::inspector::Inspector;
use crate::migrate::replicas;
use crate::node::{LocalAgent, Request, Status, raft_view, texts};

/// Directories of the data plane's maps and of the node's state.
#[derive(Clone)]
pub(crate) struct NodeDirectories {
    pub(crate) bpffs: PathBuf,
    pub(crate) state_dir: PathBuf,
}

/// Control plane of this node for the API.
pub(crate) struct NodeControl {
    directories: NodeDirectories,
    inspector: Inspector,
    volumes: Volumes,
    engine: Api,
    scraped_health: Mutex<ScrapedHealth>,
    requests: mpsc::Sender<Request>,
    status: watch::Receiver<Status>,
}

impl NodeControl {
    pub(crate) fn new(
        directories: NodeDirectories,
        config: &Config,
        requests: mpsc::Sender<Request>,
        status: watch::Receiver<Status>,
    ) -> Self {
        let inspector = Inspector::new(config);
        let volumes = Volumes::new(Arc::new(Api::new(&config.engine)), Arc::new(SystemClock));
        Self {
            directories,
            inspector,
            volumes,
            engine: Api::new(&config.engine),
            scraped_health: Mutex::default(),
            requests,
            status,
        }
    }

    /// Returns the findings for the metrics; only the leader exports them.
    async fn checked_health(&self) -> Option<CheckedHealth> {
        let mut scraped = self.scraped_health.lock().await;
        if !self.manager().is_ok_and(|manager| manager.leads()) {
            *scraped = ScrapedHealth::default();
            return None;
        }
        let local = self.agent().ok()?;
        scraped.scrape(async move { local.agent.health().await })
    }

    /// Returns a copy, because a borrow is a lock and must not be held while reading further
    /// values.
    fn status(&self) -> Status {
        self.status.borrow().clone()
    }

    /// Returns the manager on this node.
    ///
    /// # Errors
    /// Docker's text with the reason why no manager runs here.
    fn manager(&self) -> Result<Arc<Manager>, CallError> {
        let status = self.status();
        if let Some(manager) = status.manager {
            return Ok(manager);
        }
        Err(match (status.local.state, status.role) {
            (LocalState::Active, Some(Role::Manager)) => texts::manager_not_ready(),
            (LocalState::Active | LocalState::Pending, _) => texts::worker(),
            (LocalState::Locked, _) => texts::locked(),
            (LocalState::Inactive | LocalState::Error, _) => texts::no_swarm(),
        })
    }

    /// Returns the agent on this node.
    ///
    /// # Errors
    /// Docker's text outside a swarm.
    fn agent(&self) -> Result<Arc<LocalAgent>, CallError> {
        self.status().agent.ok_or_else(texts::no_swarm)
    }

    /// Adds this node's full disk to an error that it can cause.
    fn with_cause(&self, mut error: CallError) -> CallError {
        let may_be_the_disk = matches!(
            error.code,
            Code::NoLeader | Code::DeadlineExceeded | Code::Unavailable | Code::Internal
        );
        if let Some(full) =
            may_be_the_disk.then(|| full_disk(&self.directories.state_dir)).flatten()
        {
            error.message = format!(
                "{} On this manager, {full}: free up space with `docker system prune`.",
                error.message
            );
        }
        error
    }

    async fn ask<T>(
        &self,
        request: impl FnOnce(oneshot::Sender<Result<T, CallError>>) -> Request,
    ) -> Result<T, CallError> {
        let stopping = || CallError::api(Code::Unavailable, "the swarmnet daemon is stopping");
        let (reply_tx, reply_rx) = oneshot::channel();
        self.requests.send(request(reply_tx)).await.map_err(|_| stopping())?;
        reply_rx.await.map_err(|_| stopping())?
    }
}

/// Returns an answer as JSON.
fn json(answer: &impl Serialize) -> Result<Value, CallError> {
    serde_json::to_value(answer).map_err(|error| unanswered(&error))
}

/// Returns an error with all its causes.
fn unanswered(error: &dyn std::error::Error) -> CallError {
    CallError::api(Code::Unavailable, chain(error))
}

struct AgentPreflight(preflight::Preflight);

#[async_trait]
impl Preflight for AgentPreflight {
    fn root(&self) -> anyhow::Result<(u32, u32)> {
        Ok(self.0.root()?)
    }

    async fn check(self, check: TaskCheck) -> anyhow::Result<()> {
        Ok(self.0.check(check).await?)
    }
}

/// Returns the finding for a manager that should run on this node and does not: no other node knows
/// the reason.
fn manager_trouble(local: &LocalNode) -> Option<Finding> {
    let host = OWN_HOST;
    let effect = "its manager is not participating in the swarm";
    if local.state == LocalState::Locked {
        return Some(Finding::fault(
            FindingCode::ManagerNotStarted,
            host,
            "its manager is locked",
            effect,
            "docker swarm unlock",
        ));
    }
    let what = format!("its manager cannot start: {}", local.error);
    (!local.error.is_empty()).then(|| {
        Finding::fault(FindingCode::ManagerNotStarted, host, what, effect, "journalctl -u swarmnet")
    })
}

#[async_trait]
impl ControlPlane for NodeControl {
    fn local_node(&self) -> LocalNode {
        let Status { mut local, managers, .. } = self.status();
        let heard = managers.map(|heard| heard.borrow().clone()).unwrap_or_default();
        if !heard.is_empty() {
            local.managers = heard;
        }
        local
    }

    fn now(&self) -> Timestamp {
        SystemClock.now()
    }

    async fn read(&self) -> Result<Arc<Tables>, CallError> {
        self.manager()?.read().await.map_err(|error| self.with_cause(error))
    }

    fn known_tables(&self) -> Option<Arc<Tables>> {
        self.manager().ok().map(|manager| manager.store().snapshot())
    }

    async fn raft_view(&self) -> RaftView {
        let Ok(manager) = self.manager() else { return RaftView::default() };
        raft_view(&manager).await
    }

    async fn call(&self, call: Call) -> Result<Reply, CallError> {
        self.manager()?.call(call).await.map_err(|error| self.with_cause(error))
    }

    fn preview(&self, tables: &Tables, call: &Call) -> Result<Tables, CallError> {
        swarmnet_manager::control::preview(
            tables,
            call,
            self.now(),
            &mut swarmnet_manager::ids::OsIds,
        )
    }

    async fn health(&self) -> Result<Health, CallError> {
        let mut health = self.agent()?.agent.health().await;
        health.findings.splice(..0, manager_trouble(&self.status().local));
        Ok(health)
    }

    async fn connect_to(
        &self,
        node: &NodeId,
        share: RelayShare,
    ) -> Result<Box<dyn ByteStream>, CallError> {
        Ok(Box::new(self.manager()?.connect_to(node, share).await?))
    }

    async fn task_stream(&self, command: StreamCommand) -> Result<Box<dyn ByteStream>, CallError> {
        Ok(Box::new(self.agent()?.agent.task_streams().open(command).await?))
    }

    async fn volume_command(&self, command: VolumeCommand) -> Result<Value, CallError> {
        let preflight = AgentPreflight(self.agent()?.agent.preflight());
        self.volumes.carry_out(command, preflight).await.map_err(|error| unanswered(&*error))
    }

    async fn volume_pass(&self, pass: VolumePass) -> Result<UnixStream, CallError> {
        let preflight = AgentPreflight(self.agent()?.agent.preflight());
        self.volumes.begin(pass, preflight).await.map_err(|error| unanswered(&*error))
    }

    async fn metrics(&self) -> String {
        let Status { agent, manager, .. } = self.status();
        let node = match agent {
            Some(local) => Some(local.agent.metrics().await),
            None => None,
        };
        let manager = manager.map(|manager| manager.metrics());
        let NodeDirectories { bpffs, state_dir } = self.directories.clone();
        // Outside a swarm, no maps exist.
        let load = spawn_blocking(move || load(&bpffs, &state_dir).unwrap_or_default()).await;
        let health = self.checked_health().await;
        metrics::render(node.as_ref(), &load.unwrap_or_default(), manager.as_ref(), health.as_ref())
            .unwrap_or_else(|error| {
                tracing::error!(%error, "cannot render the metrics; the response is empty");
                String::new()
            })
    }

    async fn bans(&self, command: BanRequest) -> Result<Vec<Ban>, CallError> {
        let bans = self.agent()?.data_plane.bans();
        spawn_blocking(move || bans.carry_out(&command))
            .await
            .map_err(|error| unanswered(&error))?
    }

    fn registry_logins(&self, tables: &Tables, service: &Service) -> [Option<SecretText>; 2] {
        swarmnet_manager::discovery::logins_of(tables, service)
    }

    async fn adopt_image(&self, pushed: PushedImage) {
        if let Ok(local) = self.agent()
            && let Some(cleanup) = local.agent.image_cleanup()
        {
            cleanup.note(&pushed.image, pushed.was_absent).await;
        }
    }

    async fn hand_over(&self, part: StoppingPart) {
        if let Ok(local) = self.agent() {
            local.agent.withdrawal().before_stop(part).await;
        }
    }

    async fn take_port(&self, port: NodePort) -> Result<(), CallError> {
        let taken = self.agent()?.data_plane.take_port(port).await;
        taken.map_err(|error| CallError::api(Code::FailedPrecondition, error.to_string()))
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the data plane answers all other questions; its match names every one"
    )]
    async fn query(&self, question: Question) -> Result<Value, CallError> {
        match question {
            Question::TaskHistory { task } => {
                let tables = self.manager()?.read().await?;
                let history = history(&tables, &short_name::expand(tables.kept_services(), &task))
                    .ok_or_else(|| {
                        let mut error = CallError::not_found("task", &task);
                        error.message += &short_name::suggestion(tables.kept_services(), &task);
                        error
                    });
                json(&history?)
            }
            Question::Floating => json(&self.agent()?.agent.floating().list()),
            Question::Activity => self.manager()?.recorder().read(json),
            Question::Usage { service } => {
                let agent = &self.agent()?.agent;
                let (usage, bandwidth) = tokio::join!(
                    usage::measure(&self.engine, service.as_deref()),
                    bandwidth_usage::measure(agent)
                );
                let mut usage = usage.map_err(|error| unanswered(&error))?;
                let mut bandwidth = bandwidth.map_err(|error| unanswered(&error))?;
                for row in &mut usage {
                    row.bandwidth = bandwidth.remove(&row.service).unwrap_or_default();
                }
                json(&usage)
            }
            Question::NodeUsage => {
                json(&self.agent()?.agent.usage().await.map_err(|error| unanswered(&error))?)
            }
            Question::Observations(tasks) => json(&self.agent()?.agent.observations(&tasks).await),
            Question::Listeners(tasks) => json(&self.agent()?.agent.listeners(&tasks).await),
            Question::Raft => json(&self.manager()?.raft_facts()),
            Question::Connectivity => json(&self.manager()?.test_connectivity().await?),
            Question::Differences => json(&self.agent()?.agent.verify().await),
            Question::MigrationVerdict => {
                json(&self.inspector.after_migration().await.map_err(|it| unanswered(&*it))?)
            }
            Question::Replicas => json(&replicas::of(&self.manager()?.store().snapshot())),
            Question::AnonymousVolumes => json(
                &self
                    .inspector
                    .containers()
                    .await
                    .map_err(|it| unanswered(&it))?
                    .anonymous_volumes(),
            ),
            question => {
                self.agent()?;
                let NodeDirectories { bpffs, state_dir } = self.directories.clone();
                let answering = spawn_blocking(move || answer(&bpffs, &state_dir, &question));
                let answered = answering.await.map_err(|error| unanswered(&error))?;
                answered.map_err(|error| unanswered(&error))
            }
        }
    }

    async fn logs(
        &self,
        selector: LogSelector,
        options: LogOptions,
    ) -> Result<LogStream, CallError> {
        self.manager()?.logs(selector, options)
    }

    fn events(&self, since: Option<Timestamp>) -> SwarmEvents {
        events::follow(self.status.clone(), since)
    }

    async fn init(&self, request: InitRequest) -> Result<NodeId, CallError> {
        self.ask(|reply| Request::Init(Box::new(request), reply)).await
    }

    async fn restore(&self, request: RestoreRequest) -> Result<NodeId, CallError> {
        self.ask(|reply| Request::Restore(Box::new(request), reply)).await
    }

    async fn join(&self, request: JoinRequest) -> Result<(), CallError> {
        self.ask(|reply| Request::Join(Box::new(request), reply)).await
    }

    async fn unlock(&self, key: SecretText) -> Result<(), CallError> {
        self.ask(|reply| Request::Unlock(key, reply)).await
    }

    async fn leave(&self, force: bool) -> Result<(), CallError> {
        self.ask(|reply| Request::Leave { force, reply }).await
    }

    async fn attach(&self, request: AttachRequest) -> Result<AttachedNetworks, CallError> {
        self.agent()?.agent.attach(&request).await
    }

    async fn detach(&self, id: &TaskId, network: Option<&NetworkId>) -> Result<(), CallError> {
        self.agent()?.agent.detach(id, network).await
    }

    fn local_networks(&self) -> LocalNetworks {
        self.agent().map(|local| local.agent.local_networks()).unwrap_or_default()
    }
}
