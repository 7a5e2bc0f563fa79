//! Implements `agent_role` with the agent for the Docker Engine, on the running data plane.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use async_trait::async_trait;
use swarmnet_agent::dataplane::DataPlane;
use swarmnet_agent::dataplane::encryption::apply::{has_wireguard, remove_namespace};
use swarmnet_agent::engine::facts::DaemonFacts;
use swarmnet_agent::engine::image_store::ImageStore;
use swarmnet_agent::engine::{DockerEngine, Engine, EngineError, take_down};
use swarmnet_agent::files::remove_all;
use swarmnet_agent::health::DaemonChecks;
use swarmnet_agent::task::image_cleanup::ImageCleanupConfig;
use swarmnet_agent::{Agent, AgentConfig};
use swarmnet_model::defaults::TASK_FILES;
use swarmnet_model::{CertificateCommand, NodeId};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::clock::SystemClock;
use crate::config::Config;
use crate::daemon::checks;
use crate::node::{AgentParts, AgentRole, Agents, LocalAgent, ManagerAddresses};
use crate::sockets::task_listeners::TaskListeners;
use crate::version::VERSION;

/// Longest wait for tasks to be stopped and removed; longer than the usual grace period of 10 s.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(30);

/// Starts agents on this machine.
pub(crate) struct EngineAgents {
    engine_socket: PathBuf,
    api_socket: PathBuf,
    state_dir: PathBuf,
    encryption_port: u16,
    image_cleanup: ImageCleanupConfig,
    plane: DataPlane,
    listeners: Arc<TaskListeners>,
    checks: DaemonChecks,
}

impl EngineAgents {
    pub(crate) fn new(
        config: &Config,
        plane: DataPlane,
        listeners: TaskListeners,
        tcp_problem: watch::Receiver<Option<String>>,
        ui_problem: watch::Receiver<Option<String>>,
    ) -> Self {
        Self {
            checks: checks::new(config, plane.bans(), tcp_problem, ui_problem),
            engine_socket: config.engine.clone(),
            api_socket: config.socket.clone(),
            state_dir: config.state_dir.clone(),
            encryption_port: config.node_rules.encryption_port(),
            image_cleanup: ImageCleanupConfig {
                store: ImageStore::new(&config.engine),
                max_age: config.image_max_age,
                removes_pulled: config.image_cleanup,
            },
            plane,
            listeners: Arc::new(listeners),
        }
    }
}

#[async_trait]
impl Agents for EngineAgents {
    fn probe(&self) -> swarmnet_manager::NodeProbe {
        Arc::new(self.plane.node_probe())
    }

    fn encryption_port(&self) -> u16 {
        self.encryption_port
    }

    async fn prepare_encryption(&self) -> anyhow::Result<()> {
        ensure!(
            has_wireguard().await,
            "This node's kernel has no WireGuard: install the package with the kernel's modules, then run \
             `modprobe wireguard`"
        );
        remove_namespace().await.context("This node cannot remove the tunnel of its earlier swarm")
    }

    async fn start(&self, parts: AgentParts) -> anyhow::Result<Arc<dyn AgentRole>> {
        let AgentParts { tls, managers, advertise, data_path } = parts;
        let (asked, hostname) = (watch::Sender::new(managers), hostname()?);
        let agent = Agent::start(AgentConfig {
            daemon_checks: Arc::clone(&self.checks),
            judge: swarmnet_diagnostics::node::JUDGE,
            node_id: tls.node_id(),
            certificate: tls.certificate(),
            connect: Arc::new(move |addr| tls.channel(addr)),
            daemon: DaemonFacts {
                hostname: hostname.clone(),
                version: VERSION.to_owned(),
                data_path_addr: data_path,
            },
            managers: asked.subscribe(),
            advertise_addr: advertise,
            state_dir: self.state_dir.clone(),
            files_dir: PathBuf::from(TASK_FILES),
            listeners: self.listeners.clone(),
            api_socket: self.api_socket.clone(),
            engine: Arc::new(DockerEngine::new(self.engine_socket.clone())),
            image_cleanup: Some(self.image_cleanup.clone()),
            wiring: Arc::new(self.plane.clone()),
            clock: Arc::new(SystemClock),
        });
        let heard = watch::Sender::new(Vec::new());
        let mut forwarding = JoinSet::new();
        forwarding.spawn(forward(agent.managers(), heard.clone()));
        Ok(Arc::new(RunningAgent {
            local: Arc::new(LocalAgent { agent, data_plane: self.plane.clone() }),
            hostname,
            heard,
            _asked: asked,
            _forwarding: forwarding,
            engine_socket: self.engine_socket.clone(),
        }))
    }
}

/// Returns the host name of the system.
fn hostname() -> anyhow::Result<String> {
    let name = nix::unistd::gethostname()?;
    name.into_string().map_err(|_| anyhow::anyhow!("the host name is not UTF-8"))
}

async fn forward(
    mut from: watch::Receiver<Vec<(NodeId, String)>>,
    to: watch::Sender<ManagerAddresses>,
) {
    loop {
        let known: ManagerAddresses =
            from.borrow_and_update().iter().map(|(id, a)| (Some(id.clone()), a.clone())).collect();
        to.send_replace(known);
        if from.changed().await.is_err() {
            return;
        }
    }
}

struct RunningAgent {
    local: Arc<LocalAgent>,
    /// Host name as reported to the managers.
    hostname: String,
    heard: watch::Sender<ManagerAddresses>,
    /// Must live as long as the agent, which holds the receiver.
    _asked: watch::Sender<Vec<String>>,
    /// Stops when dropped.
    _forwarding: JoinSet<()>,
    engine_socket: PathBuf,
}

#[async_trait]
impl AgentRole for RunningAgent {
    fn managers(&self) -> watch::Receiver<ManagerAddresses> {
        self.heard.subscribe()
    }

    fn certificate_command(&self) -> watch::Receiver<Option<CertificateCommand>> {
        self.local.agent.certificate_command()
    }

    fn is_renamed(&self) -> bool {
        hostname().is_ok_and(|name| name != self.hostname)
    }

    fn local(&self) -> Option<Arc<LocalAgent>> {
        Some(Arc::clone(&self.local))
    }

    async fn ready(&self) {
        self.local.agent.ready().await;
    }

    async fn stop(&self) {
        self.local.agent.stop().await;
    }

    async fn leave(&self) -> anyhow::Result<()> {
        let tasks = self.local.agent.leave(LEAVE_TIMEOUT).await;
        // Networks are removed before the data plane, because the engine calls the plugin for each.
        let networks = remove_networks(&DockerEngine::new(self.engine_socket.clone())).await;
        let plane = self.local.data_plane.remove_all().await;
        let files = remove_task_files();
        tasks?;
        networks?;
        files?;
        Ok(plane?)
    }
}

/// Removes the secrets and configs of the node's tasks, even if a container is left.
///
/// # Errors
/// Error of the kernel.
pub(crate) fn remove_task_files() -> anyhow::Result<()> {
    remove_all(Path::new(TASK_FILES)).with_context(|| format!("{TASK_FILES} cannot be removed"))
}

/// Removes all containers of the node's tasks, then the agent's networks, on a node without an
/// agent.
///
/// # Errors
/// Errors of the engine; a later call finds the rest by label.
pub(crate) async fn remove_from_engine(
    socket: &Path,
    node: Option<&NodeId>,
) -> Result<(), EngineError> {
    let engine = DockerEngine::new(socket.to_owned());
    if let Some(node) = node {
        for id in engine.task_containers(node).await?.keys() {
            engine.remove_container(id).await?;
        }
    }
    remove_networks(&engine).await
}

async fn remove_networks(engine: &DockerEngine) -> Result<(), EngineError> {
    for network in engine.networks().await? {
        take_down(engine, &network).await?;
    }
    Ok(())
}
