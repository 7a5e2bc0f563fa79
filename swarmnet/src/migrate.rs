//! Connects `swarmnet-migrate` with this program's configuration, node, files and terminal.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context as _;
use async_trait::async_trait;
use futures::stream::{self, BoxStream};
use swarmnet_agent::dataplane::inputs::node_rules::NodeRules;
use swarmnet_agent::firewall::read::foreign::FirewallMode;
use swarmnet_diagnostics::text::untrusted;
use swarmnet_docker_client::{Api, ApiFailure};
use swarmnet_engine_api::LocalNode;
use swarmnet_migrate::{Addresses, Host, RunningNode, Settings, StateFiles};
pub(crate) use swarmnet_migrate::{inspector, replicas};
use swarmnet_model::diagnostics::health::Finding;
use swarmnet_model::migrate::Blocker;
use swarmnet_model::{Cluster, NodeId, SecretText, Tables, Timestamp};
use swarmnet_proto::transport::NodeIdentity;
use tokio::sync::{mpsc, oneshot, watch};

use crate::check_config::{self, CheckMark};
use crate::cli::confirm;
use crate::clock::SystemClock;
use crate::config::{Config, firewall_mode};
use crate::docker_socket::{DirectoryWatch, DockerSocket, SocketHolder};
use crate::engine::{self, setup::EngineSetup};
use crate::files::{self, PRIVATE};
use crate::node::{self, Answer, Request, Status, UserAddresses};
use crate::version::VERSION;

impl From<&Config> for Settings {
    fn from(config: &Config) -> Self {
        Self {
            state_dir: config.state_dir.clone(),
            engine: config.engine.clone(),
            socket: config.socket.clone(),
            docker_socket: config.docker_socket.clone(),
            gateway_pool: config.gateway_pool,
            version: VERSION,
            clock: &SystemClock,
            files: &Disk,
            host: Arc::new(ThisHost {
                config: config.clone(),
                docker_socket: DockerSocket::new(config),
            }),
        }
    }
}

struct ThisHost {
    config: Config,
    docker_socket: DockerSocket,
}

#[async_trait]
impl Host for ThisHost {
    async fn unmet_requirements(&self) -> Vec<Blocker> {
        let in_swarm = engine::in_swarm(&self.config.engine);
        let mut results = check_config::run(&self.config, false).await;
        results
            .retain(|result| result.mark == CheckMark::Bad && !in_swarm.starts_with(&result.what));
        results.into_iter().map(|result| Blocker::new(result.what, result.remedy)).collect()
    }

    async fn engine_findings(&self) -> Result<Vec<Finding>, ApiFailure> {
        let engine = Api::new(&self.config.engine);
        Ok(EngineSetup::observe(&engine, &self.config.socket).await?.findings(""))
    }

    fn is_live_restore_configured(&self) -> bool {
        engine::settings().live_restore == Some(true)
    }

    fn firewall_mode(&self) -> FirewallMode {
        firewall_mode::of(&self.config)
    }

    fn node_rules(&self) -> NodeRules {
        NodeRules { firewall: self.firewall_mode(), ..self.config.node_rules.clone() }
    }

    fn engine_keeps_docker_socket(&self) -> anyhow::Result<bool> {
        Ok(self.docker_socket.has_choice() && self.docker_socket.chosen()? == SocketHolder::Engine)
    }

    fn take_docker_socket(&self) -> anyhow::Result<()> {
        if !self.docker_socket.has_choice() {
            self.docker_socket.choose(SocketHolder::Swarmnet)?;
        }
        self.docker_socket.start();
        Ok(())
    }

    fn return_docker_socket(&self) -> anyhow::Result<()> {
        self.docker_socket.undo_take()
    }

    fn manager_identity(
        &self,
        cluster: &Cluster,
        id: &NodeId,
        now: Timestamp,
    ) -> anyhow::Result<NodeIdentity> {
        node::manager_identity(cluster, id, now)
    }

    fn has_expired(&self, certificate_pem: &[u8], now: Timestamp) -> bool {
        node::has_ended(certificate_pem, now)
    }

    async fn stage_member(
        &self,
        directory: &Path,
        identity: &NodeIdentity,
        unlock_key: Option<SecretText>,
        addresses: Addresses<'_>,
        managers: Vec<String>,
    ) -> anyhow::Result<()> {
        node::stage_member(directory, (identity, unlock_key), user_addresses(addresses), managers)
            .await
    }

    async fn stage_first_manager(
        &self,
        directory: &Path,
        tables: Tables,
        id: &NodeId,
        addresses: Addresses<'_>,
    ) -> anyhow::Result<()> {
        node::stage_first_manager(directory, (tables, id), user_addresses(addresses)).await
    }

    fn is_staged_member(&self, directory: &Path) -> bool {
        node::is_staged_member(directory)
    }

    fn confirm(&self, question: &str, yes: bool) -> anyhow::Result<()> {
        confirm::confirm(question, yes)
    }

    fn plain(&self, text: &str) -> String {
        untrusted::plain(text)
    }
}

fn user_addresses(Addresses { listen, advertise, data_path }: Addresses<'_>) -> UserAddresses<'_> {
    UserAddresses { listen, advertise, data_path }
}

/// Channels of the node's state machine.
pub(crate) struct NodeHandle {
    pub(crate) requests: mpsc::Sender<Request>,
    pub(crate) status: watch::Receiver<Status>,
}

impl NodeHandle {
    async fn ask(&self, request: impl FnOnce(Answer<()>) -> Request) -> anyhow::Result<()> {
        let (reply, answer) = oneshot::channel();
        self.requests.send(request(reply)).await.ok().context("the daemon is stopping")?;
        Ok(answer.await??)
    }
}

#[async_trait]
impl RunningNode for NodeHandle {
    fn status(&self) -> LocalNode {
        self.status.borrow().local.clone()
    }

    async fn enter_staged(&self, directory: PathBuf) -> anyhow::Result<()> {
        self.ask(|reply| Request::EnterStaged(directory, reply)).await
    }

    async fn unlock(&self, key: SecretText) -> anyhow::Result<()> {
        self.ask(|reply| Request::Unlock(key, reply)).await
    }

    async fn force_leave(&self) -> anyhow::Result<()> {
        self.ask(|reply| Request::Leave { force: true, reply }).await
    }
}

struct Disk;

impl StateFiles for Disk {
    fn read(&self, path: &Path) -> anyhow::Result<Option<String>> {
        Ok(files::read(path, PRIVATE)?)
    }

    fn write(&self, path: &Path, text: &str) -> anyhow::Result<()> {
        Ok(files::write(path, PRIVATE, text)?)
    }

    fn rename(&self, from: &Path, to: &Path) -> anyhow::Result<()> {
        Ok(files::rename(from, to)?)
    }

    fn remove(&self, path: &Path) -> anyhow::Result<()> {
        Ok(files::remove(path)?)
    }

    fn ensure_directory(&self, path: &Path) -> anyhow::Result<()> {
        Ok(files::ensure_directory(path)?)
    }

    fn sync_directory(&self, path: &Path) -> anyhow::Result<()> {
        Ok(files::sync_directory(path)?)
    }

    fn empty_draft(&self, directory: &Path) -> anyhow::Result<PathBuf> {
        Ok(files::empty_draft(directory)?)
    }

    fn replace_directory(&self, draft: &Path, directory: &Path) -> anyhow::Result<()> {
        Ok(files::replace_directory(draft, directory)?)
    }

    fn watch(&self, file: &Path) -> io::Result<BoxStream<'static, io::Result<()>>> {
        let changes = stream::unfold(DirectoryWatch::of([file])?, |mut watch| async move {
            Some((watch.changed().await, watch))
        });
        Ok(Box::pin(changes))
    }
}
