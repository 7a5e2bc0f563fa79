//! Loop of the daemon that carries out the steps of a migration. Without a command it only watches the state directory.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use serde_json::json;
use swarmnet_docker_client::objects::Network;
use swarmnet_docker_client::{Api, ApiFailure};
use swarmnet_engine_api::LocalState;
use swarmnet_model::{NodeId, SecretText};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::command_watch::CommandWatch;
use super::docker_node::{DockerNode, unlock_key};
use super::folder_copy::OpenFolder;
use super::inspector::Inspector;
use super::plan::{self, MigrationCommand, Stage, Step};
use super::record::{MigrationFolder, Progress};
use super::{
    anonymous_volumes, containers, earlier_ports, liveness, membership, pause, replicas,
    standalone_containers, survey, waiting,
};
use crate::host::{RunningNode, Settings};

const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// Period in which a waiting node reads Docker's managers again, and renews its sign.
const WAIT_ROUND: Duration = Duration::from_secs(30);
/// Period in which a waiting node looks for rotated keys.
const KEY_CHECK: Duration = Duration::from_secs(1);
/// Time limit for calls that ask Docker's managers, which may have lost their majority by the migration.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(2);

/// Carries out the orders of `swarmnet migrate`.
pub struct Migrator {
    pub(super) folder: MigrationFolder,
    pub(super) engine: Api,
    pub(super) swarmnet: Api,
    pub(super) config: Settings,
    pub(super) node: Box<dyn RunningNode>,
    /// Key of the staged files of a manager with autolock. After a restart, the user gives the key.
    unlock_key: Option<SecretText>,
    pub(super) inspector: Inspector,
    /// Docker's key files at the last staging.
    staged_from: Option<SecretText>,
    /// Last answers of the engine, for calls that hang once Docker's managers have lost their majority.
    known_node: Option<DockerNode>,
    known_networks: Option<Vec<Network>>,
}

impl Migrator {
    pub fn new(config: Settings, node: impl RunningNode + 'static) -> Self {
        Self {
            folder: MigrationFolder::new(&config),
            engine: Api::new(&config.engine),
            swarmnet: Api::new(&config.socket),
            node: Box::new(node),
            unlock_key: None,
            inspector: Inspector::new(config.clone()),
            config,
            staged_from: None,
            known_node: None,
            known_networks: None,
        }
    }

    /// Runs until `stop`, which may interrupt any step, as a crash may.
    pub async fn run(mut self, stop: CancellationToken) {
        while let Some(result) = stop.run_until_cancelled(self.turn()).await {
            if let Err(error) = result {
                self.report(&error);
                stop.run_until_cancelled(sleep(RETRY_PAUSE)).await;
            }
        }
    }

    /// Carries out the next step, or waits for a command.
    async fn turn(&mut self) -> anyhow::Result<()> {
        // Begins before the command is read, so that no command is missed.
        let mut commands = CommandWatch::of(&self.folder);
        let command = self.folder.command()?;
        let progress = self.folder.progress()?;
        let step = command.as_ref().and_then(|command| plan::next(command, progress.stage));
        let (Some(command), Some(step)) = (command, step) else {
            commands.changed().await;
            return Ok(());
        };
        let stage = match self.step(step, &command, &progress, &mut commands).await {
            Ok(Some(stage)) => stage,
            Ok(None) => return self.folder.remove(),
            Err(error) if matches!(step, Step::Pause | Step::Stop) && !error.is::<ApiFailure>() => {
                return self.give_up(&error);
            }
            Err(error) => {
                let is_overtaken = progress.stage == Stage::Pausing && self.is_overtaken().await;
                if !is_overtaken || self.folder.command()? == Some(MigrationCommand::Back) {
                    return Err(error);
                }
                self.folder.give(&MigrationCommand::Follow)?;
                Stage::Unprepared
            }
        };
        self.folder.note(|progress| {
            progress.stage = stage;
            progress.error = None;
        })?;
        if stage != progress.stage {
            tracing::info!(?stage, "migration from Docker Swarm");
        }
        Ok(())
    }

    /// Returns the next stage; `None` when the node is in Docker Swarm as before.
    async fn step(
        &mut self,
        step: Step,
        command: &MigrationCommand,
        progress: &Progress,
        commands: &mut CommandWatch,
    ) -> anyhow::Result<Option<Stage>> {
        let node = self.observe(step).await?;
        let id = progress.node_id.as_ref().unwrap_or(&node.id);
        let absent =
            if let MigrationCommand::Lead { absent } = command { absent.as_slice() } else { &[] };
        Ok(Some(match step {
            Step::Prepare | Step::AwaitManager if !node.is_in_swarm() => {
                return self.forget().await;
            }
            Step::Forget => return self.forget().await,
            Step::Pause | Step::Stop if node.is_in_swarm() && node.state != "active" => {
                return Err(ApiFailure::not_active(&node.state).into());
            }
            Step::Prepare => self.prepare(&node).await?,
            Step::AwaitManager => self.await_manager(&node, commands).await?,
            Step::BeginPause => {
                self.folder.note(|progress| {
                    progress.has_paused = true;
                    progress.refusal = None;
                    progress.warnings.clear();
                })?;
                Stage::Pausing
            }
            Step::Pause => self.pause(&node, id, absent).await?,
            Step::Stop => self.stop(&node, id, absent).await?,
            Step::Leave => self.leave(&node, id, progress.ingress.as_deref()).await?,
            Step::Enter => self.enter(id, progress).await?,
            Step::PutBack => self.put_back(&node, id).await?,
            Step::Resume => self.resume(&node, id, progress).await?,
        }))
    }

    async fn observe(&mut self, step: Step) -> Result<DockerNode, ApiFailure> {
        let observed = DockerNode::observe(&self.engine);
        let node =
            match self.known_node.take().filter(|node| node.is_manager && step == Step::Leave) {
                Some(known) => timeout(QUORUM_TIMEOUT, observed).await.unwrap_or(Ok(known))?,
                None => observed.await?,
            };
        self.known_node = (step == Step::AwaitManager).then(|| node.clone());
        Ok(node)
    }

    async fn networks(&mut self) -> Result<Vec<Network>, ApiFailure> {
        let listed = self.engine.networks();
        let networks = match self.known_networks.clone() {
            Some(known) => timeout(QUORUM_TIMEOUT, listed).await.unwrap_or(Ok(known))?,
            None => listed.await?,
        };
        Ok(self.known_networks.insert(networks).clone())
    }

    /// True if another manager has migrated first. Docker Swarm may then never answer this one again.
    async fn is_overtaken(&self) -> bool {
        let Ok(node) = DockerNode::observe(&self.engine).await else { return false };
        waiting::has_manager_migrated(&node, RETRY_PAUSE).await.unwrap_or(false)
    }

    fn report(&self, error: &anyhow::Error) {
        let text = format!("{error:#}");
        let noted = self.folder.note(|progress| {
            if progress.error.replace(text.clone()).as_ref() != Some(&text) {
                tracing::warn!(
                    error = text,
                    "the migration from Docker Swarm is waiting after an error; trying again"
                );
            }
        });
        if let Err(error) = noted {
            tracing::debug!(%error, "failed to store the error of the migration");
        }
    }

    /// Undoes a migration that cannot go on; the node stays ready.
    fn give_up(&self, error: &anyhow::Error) -> anyhow::Result<()> {
        tracing::error!(
            error = format!("{error:#}"),
            "the migration from Docker Swarm cannot continue; it is undone on this node"
        );
        // The draft may have filled the disk.
        self.config.files.empty_draft(&self.folder.staged())?;
        self.config.files.empty_draft(&self.folder.copy())?;
        self.folder.note(|progress| progress.refusal = Some(format!("{error:#}")))?;
        if self.folder.command()? != Some(MigrationCommand::Back) {
            self.folder.give(&MigrationCommand::Follow)?;
        }
        Ok(())
    }

    async fn prepare(&mut self, node: &DockerNode) -> anyhow::Result<Stage> {
        self.folder.save_inventory_of_way_back(None)?;
        self.restage(node).await?;
        let id = node.certified()?.node_id;
        self.folder.note(|progress| progress.node_id = Some(id))?;
        waiting::show_sign(&self.engine).await?;
        Ok(Stage::Waiting)
    }

    async fn stage_member(&mut self, node: &DockerNode) -> anyhow::Result<()> {
        let files = node.key_files()?;
        let mut key = self.unlock_key.clone();
        if node.has_autolock()? && self.staged_from.as_ref() != Some(&files) {
            key = unlock_key(&self.engine.within(QUORUM_TIMEOUT)).await.unwrap_or(key);
        }
        membership::stage(&self.config, &self.folder, node, key.as_ref()).await?;
        self.unlock_key = key;
        self.staged_from = Some(files);
        Ok(())
    }

    /// Stages the membership anew. An earlier one will do, unless Docker has another certificate authority.
    async fn restage(&mut self, node: &DockerNode) -> anyhow::Result<()> {
        let Err(error) = self.stage_member(node).await else { return Ok(()) };
        if membership::is_current(&self.config, &self.folder, node) {
            tracing::debug!(
                error = format!("{error:#}"),
                "the migration keeps its earlier certificate"
            );
            return Ok(());
        }
        Err(error.context(
            "this node has no certificate for the migration; with autolock, run swarmnet migrate here",
        ))
    }

    async fn await_manager(
        &mut self,
        node: &DockerNode,
        commands: &mut CommandWatch,
    ) -> anyhow::Result<Stage> {
        let has_migrated = tokio::select! {
            has_migrated = waiting::has_manager_migrated(node, WAIT_ROUND) => has_migrated?,
            shown = self.show_readiness(node) => shown.map(|()| false)?,
            () = commands.changed() => false,
        };
        if has_migrated || self.staged_from != Some(node.key_files()?) {
            // Docker may have renewed the certificate, or changed role and managers.
            self.restage(node).await?;
        }
        if !has_migrated {
            return Ok(Stage::Waiting);
        }
        let id = node.certified()?.node_id;
        self.folder.note(|progress| progress.node_id = Some(id))?;
        let stage = self.keep_for_way_back(node).await?;
        self.take_inventory(node).await?;
        Ok(stage)
    }

    /// Shows Docker's managers that this node is ready, until its keys differ from the staged ones.
    async fn show_readiness(&mut self, node: &DockerNode) -> anyhow::Result<()> {
        let _alive = membership::is_current(&self.config, &self.folder, node)
            .then(|| liveness::show(node))
            .transpose()?;
        waiting::show_sign(&self.engine).await?;
        self.networks().await?;
        let managers = node.managers()?;
        loop {
            sleep(KEY_CHECK).await;
            if self.staged_from != Some(node.key_files()?) || node.managers()? != managers {
                return Ok(());
            }
        }
    }

    async fn take_inventory(&self, node: &DockerNode) -> anyhow::Result<()> {
        let ingress = self.folder.progress()?.ingress;
        let inventory = self.inspector.before_migration(node.addr(), ingress.as_deref()).await?;
        self.folder.save_inventory(&inventory)
    }

    async fn keep_for_way_back(&mut self, node: &DockerNode) -> anyhow::Result<Stage> {
        let networks = self.networks().await?;
        let endpoints = standalone_containers::endpoints(&self.engine, &networks).await?;
        let ingress = networks.iter().find(|network| network.ingress);
        let ingress = ingress.map(|network| network.id.clone());
        self.folder.note(|progress| {
            progress.standalone_endpoints = endpoints;
            progress.ingress = ingress;
        })?;
        OpenFolder::open(&node.folder)?.save_as(self.config.files, &self.folder.copy())?;
        Ok(Stage::Leaving)
    }

    /// Pauses the nodes, and tries all that can fail while the containers still run.
    async fn pause(
        &mut self,
        node: &DockerNode,
        id: &NodeId,
        absent: &[NodeId],
    ) -> anyhow::Result<Stage> {
        pause::pause(&self.engine, id).await?;
        let tasks = survey::tasks(&self.engine).await?;
        self.folder.note(|progress| progress.tasks = tasks)?;
        self.keep_for_way_back(node).await?;
        self.take_inventory(node).await?;
        self.stage_first_manager(node, id, absent).await?;
        Ok(Stage::Stopping)
    }

    /// Stops the containers, then reads the swarm again: users may have changed it meanwhile.
    async fn stop(
        &mut self,
        node: &DockerNode,
        id: &NodeId,
        absent: &[NodeId],
    ) -> anyhow::Result<Stage> {
        pause::pause(&self.engine, id).await?;
        containers::stop_tasks(&self.engine, id, &node.grace_periods()?).await?;
        self.stage_first_manager(node, id, absent).await?;
        self.keep_for_way_back(node).await
    }

    async fn stage_first_manager(
        &mut self,
        node: &DockerNode,
        id: &NodeId,
        absent: &[NodeId],
    ) -> anyhow::Result<()> {
        let survey = survey::survey(
            &self.config,
            &self.engine,
            node,
            &self.folder.progress()?.tasks,
            absent,
        )
        .await?;
        if let Some(blocker) = survey.blockers.first() {
            bail!("{}", blocker.problem);
        }
        let mut services = replicas::of(&survey.tables);
        let anonymous = self.folder.inventory()?.unwrap_or_default().anonymous_volumes();
        services.iter_mut().for_each(|service| service.add_anonymous(id, &anonymous));
        self.folder.note(|progress| {
            progress.replicas = services;
            progress.ports = earlier_ports::of_swarm(&survey.tables);
        })?;
        let key = survey.tables.cluster.as_ref().and_then(|cluster| cluster.unlock_key.clone());
        let addresses = node.addresses()?;
        self.config
            .host
            .stage_first_manager(
                &self.folder.staged(),
                survey.tables,
                id,
                addresses.of_first_manager(),
            )
            .await?;
        self.unlock_key = key;
        self.staged_from = None;
        Ok(())
    }

    async fn leave(
        &self,
        node: &DockerNode,
        id: &NodeId,
        ingress: Option<&str>,
    ) -> anyhow::Result<Stage> {
        if node.is_in_swarm() {
            // After a crash while leaving, the engine has a part of its folder, or has made a new swarm.
            let is_whole = node.certified().is_ok_and(|own| own.node_id == *id);
            let grace_periods = if is_whole { node.grace_periods()? } else { Default::default() };
            // Also before the stop, so that the usual wait is no outage.
            containers::await_ingress(&self.engine, ingress).await;
            containers::stop_tasks(&self.engine, id, &grace_periods).await?;
            containers::await_ingress(&self.engine, ingress).await;
            let open = OpenFolder::open(&node.folder).ok().filter(|_| is_whole);
            self.engine.post("/swarm/leave?force=1", &json!({})).await?;
            // Docker's other managers count on every entry that this one has confirmed.
            if let Some(Err(error)) =
                open.map(|open| open.save_as(self.config.files, &self.folder.copy()))
            {
                tracing::warn!(
                    error = format!("{error:#}"),
                    "cannot update the copy of Docker's log; the migration continues, and the copy \
                     lacks the last entries"
                );
            }
        }
        // Else the deleted files could be there again after a power cut.
        self.config.files.sync_directory(&node.folder)?;
        containers::remove_remains(&self.engine, id).await?;
        anonymous_volumes::release(&self.engine).await?;
        waiting::remove_sign(&self.engine).await?;
        Ok(Stage::Entering)
    }

    async fn enter(&mut self, id: &NodeId, progress: &Progress) -> anyhow::Result<Stage> {
        // Before the first task starts, which may mount the socket.
        self.config.host.take_docker_socket()?;
        self.folder.pass_on_volumes()?;
        self.node.enter_staged(self.folder.staged()).await?;
        let local = self.node.status();
        ensure!(
            local.node_id.as_ref() == Some(id),
            "swarmnet has not joined the swarm: {}",
            local.error
        );
        if local.state == LocalState::Locked {
            let key = self
                .unlock_key
                .take()
                .context("this manager is locked: run docker swarm unlock")?;
            self.node.unlock(key).await?;
        }
        // The list of networks before the migration may have lacked a new local one.
        let mut endpoints = progress.standalone_endpoints.clone();
        let local = standalone_containers::local_networks(&self.engine).await?;
        endpoints.retain(|endpoint| local.iter().all(|network| network.name != *endpoint.network));
        let endpoints = &endpoints;
        let mut warnings = standalone_containers::release(&self.engine, endpoints).await?;
        warnings.extend(standalone_containers::connect(&self.swarmnet, endpoints).await?);
        self.folder.note(|progress| progress.warnings = warnings)?;
        self.unlock_key = None;
        self.staged_from = None;
        Ok(Stage::Migrated)
    }

    async fn forget(&mut self) -> anyhow::Result<Option<Stage>> {
        self.unlock_key = None;
        self.staged_from = None;
        waiting::remove_sign(&self.engine).await?;
        Ok(None)
    }
}
