//! Prepares a task: networks, image, container. Every part is idempotent.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;

use futures::TryFutureExt;
use swarmnet_model::template::{TemplateContext, has_secret_variables};
use swarmnet_model::{NodeId, NodeView, Task};
use tokio::sync::watch;

use super::blocker::Blocker;
use super::creation::ContainerCreator;
use super::engine_networks::EngineNetworks;
use super::images::Logins;
use super::inherited_volumes::Inheritance;
use super::predefined::predefined;
use super::task_images::TaskImages;
use crate::engine::container::{ContainerRequest, container_request};
use crate::engine::facts::EngineFacts;
use crate::engine::{ContainerFacts, ContainerState, Engine, EngineError, volumes};
use crate::etc_files::{self, engine_dns::EngineDns, hosts::hosts};
use crate::files::FileStore;
use crate::slot_data::SlotData;
use crate::task::step_input::PreparedTask;
use crate::wiring::{PrepareError, TaskNetworks, Wiring};

/// Length of a default host name: first characters of the container's id, as in Docker.
const HOSTNAME_LENGTH: usize = 12;

/// Facts about the node that go into its containers.
#[derive(Clone)]
pub(super) struct NodeFacts {
    pub(super) node_id: NodeId,
    pub(super) hostname: String,
    pub(super) inherited_volumes: Option<PathBuf>,
    pub(super) slot_data: Arc<SlotData>,
}

/// Creates networks, image and container of a task.
pub(super) struct Preparer {
    engine: Arc<dyn Engine>,
    wiring: Arc<dyn Wiring>,
    pub(super) node: NodeFacts,
    facts: watch::Receiver<Option<EngineFacts>>,
    images: TaskImages,
    creator: ContainerCreator,
    pub(super) networks: Arc<EngineNetworks>,
    pub(super) files: Arc<FileStore>,
}

impl Preparer {
    pub(super) fn new(
        (engine, images): (Arc<dyn Engine>, TaskImages),
        wiring: Arc<dyn Wiring>,
        node: NodeFacts,
        facts: watch::Receiver<Option<EngineFacts>>,
        networks: Arc<EngineNetworks>,
        files: Arc<FileStore>,
    ) -> Self {
        let creator = ContainerCreator::new(Arc::clone(&engine));
        Self { engine, wiring, node, facts, images, creator, networks, files }
    }

    /// Creates the missing networks and the container, and pulls the image.
    ///
    /// Also returns warnings for the user about a container that can run all the same.
    ///
    /// # Errors
    /// `Blocker`; completed parts stay, and the next attempt continues from there.
    pub(super) async fn prepare(
        &self,
        task: &Task,
        logins: &Logins,
        view: &NodeView,
        container: Option<&ContainerFacts>,
    ) -> Result<(PreparedTask, Vec<String>), Blocker> {
        let facts = self.engine_facts()?;
        let node_networks = task.spec.node_networks.clone();
        let networks = match predefined(task, &facts) {
            _ if !node_networks.is_empty() && task.attachments.is_empty() => {
                TaskNetworks { node_networks, ..TaskNetworks::default() }
            }
            None => TaskNetworks { node_networks, ..self.wiring.prepare(task, view).await? },
            predefined => TaskNetworks { predefined, ..TaskNetworks::default() },
        };
        let mut warnings = Vec::new();
        let mut prepared = PreparedTask { gateway: networks.gateway, image_digest: None };
        let inheritance =
            self.node.inherited_volumes.as_ref().and_then(|folder| Inheritance::find(folder, task));
        let context = self.context(inheritance.as_ref().map_or(task, |it| &it.task), &facts);
        let mut request = container_request(&context, &networks, &self.files.of(&task.id))?;
        match container {
            Some(known) if known.state != ContainerState::Created => {}
            Some(known) => {
                self.networks.ensure(&networks).await?;
                self.files.deliver(&context, facts.root).await?;
                write_hosts(task, &networks, &request, &known.id)?;
                self.connect(&known.id, &known.networks, &request).await?;
                if task.slot_facts.images.is_empty() {
                    prepared.image_digest =
                        self.images.hold_tag(&task.spec.container.image).await?;
                }
            }
            None => {
                // Runs in parallel, so that an error is reported before the end of a long pull.
                let ((), images, ()) = tokio::try_join!(
                    self.networks.ensure(&networks),
                    self.images.resolve(&context, logins).err_into(),
                    self.files.deliver(&context, facts.root).err_into()
                )?;
                images.rename(&mut request);
                if facts.has_default_logging {
                    request.rotate_log();
                }
                if has_secret_variables(&task.spec.container) {
                    request.fill_secrets(&self.files.read(task)?, &context)?;
                }
                self.node.slot_data.name_volumes(task, &mut request, view).await?;
                // The file must exist first: the engine refuses to mount a missing file.
                write_hosts(task, &networks, &request, "")?;
                let id = self.creator.create(&task.id, &request).await?;
                self.images.confirm(&images).await?;
                prepared.image_digest = images.digest;
                warnings.extend(images.warnings);
                inheritance.iter().for_each(Inheritance::accept);
                write_hosts(task, &networks, &request, &id)?;
                self.connect(&id, &[], &request).await?;
                warnings.extend(self.volume_warnings(&request).await);
            }
        }
        Ok((prepared, warnings))
    }

    /// Returns facts about the engine. Files cannot be prepared without the user id of root in the
    /// engine's containers.
    pub(super) fn engine_facts(&self) -> Result<EngineFacts, EngineError> {
        let away =
            || EngineError::Away { reason: "it has not reported its details yet".to_owned() };
        self.facts.borrow().clone().ok_or_else(away)
    }

    fn context<'a>(&'a self, task: &'a Task, facts: &'a EngineFacts) -> TemplateContext<'a> {
        TemplateContext {
            task,
            node_id: &self.node.node_id,
            node_hostname: &self.node.hostname,
            node_os: &facts.os,
            node_architecture: &facts.architecture,
        }
    }

    /// Returns a warning for each volume whose driver options differ from the spec.
    async fn volume_warnings(&self, request: &ContainerRequest) -> Vec<String> {
        let mut warnings = Vec::new();
        for (name, asked) in volumes::options(request) {
            // An error here is ignored: the container exists all the same.
            let volume = self.engine.volume(name).await.ok().flatten();
            warnings.extend(volume.and_then(|volume| volumes::warning(name, &asked, &volume)));
        }
        warnings
    }

    async fn connect(
        &self,
        id: &str,
        connected: &[String],
        request: &ContainerRequest,
    ) -> Result<(), Blocker> {
        let missing =
            request.further.iter().filter(|endpoint| !connected.contains(&endpoint.network));
        for endpoint in missing {
            self.engine.connect(id, endpoint).await?;
        }
        Ok(())
    }
}

/// Writes a container's `/etc/hosts` before the start. The default host name is the beginning of
/// the container's id, as in Docker.
fn write_hosts(
    task: &Task,
    networks: &TaskNetworks,
    request: &ContainerRequest,
    id: &str,
) -> Result<(), Blocker> {
    let Some(path) = &networks.hosts else { return Ok(()) };
    let short = id.get(..HOSTNAME_LENGTH).unwrap_or(id);
    let hostname = request.body.hostname.as_deref().unwrap_or(short);
    let overlays = networks.networks.iter().filter(|network| network.network_id.is_some());
    // The engine orders devices by network name, so the address of eth0 comes first.
    let overlays: BTreeMap<_, _> = overlays.map(|it| (&it.engine_name, it)).collect();
    let twins = overlays.values().filter_map(|network| network.address6().map(IpAddr::V6));
    let gateway = networks.gateway.filter(|_| overlays.is_empty());
    let own = overlays.values().map(|it| it.address).chain(gateway);
    let addresses: Vec<_> = own.map(IpAddr::V4).chain(twins).collect();
    let has_ipv6 = Path::new("/proc/sys/net/ipv6").exists();
    let text = hosts(hostname, &addresses, &task.spec.container, has_ipv6, || {
        EngineDns::default().host_gateway()
    });
    Ok(etc_files::write(path, &text).map_err(PrepareError::EtcFile)?)
}

#[cfg(test)]
#[path = "prepare_tests.rs"]
mod tests;
