//! Reads the inventory of this node from its engine, and tries its published ports.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use swarmnet_agent::netlink::sock_diag::SockDiag;
use swarmnet_agent::wiring::{NETWORK_LABEL, PLACEHOLDER_LABEL_VALUE};
use swarmnet_docker_client::objects::{
    ContainerDetails, ContainerSummary, MountPoint, Network, Service, Volume,
};
use swarmnet_docker_client::{Api, ApiFailure};
use swarmnet_model::diagnostics::query::Question;
use swarmnet_model::migrate::AnonymousVolumes;
use swarmnet_model::rules::local_volumes::is_anonymous;
use swarmnet_model::service::SERVICE_NAME_LABEL;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::earlier_ports;
use crate::firewall::announced_port;
use crate::query::ask;

use super::inventory::{Container, Inventory, Mount, Verdict};
use super::plan::Stage;
use super::record::{MigrationFolder, Progress};
use super::replicas::{Replicas, is_data_path, is_on_node};
use crate::host::Settings;

pub(super) const TASK_LABEL: &str = "com.docker.swarm.task.name";
const CONNECT_TIME: Duration = Duration::from_secs(1);
const PORTS_AT_ONCE: usize = 256;
/// Time limit for answers that may need a manager or a volume plugin.
const SHORT_TIMEOUT: Duration = Duration::from_secs(5);

type Ports = BTreeMap<SocketAddr, String>;

#[derive(Clone)]
pub struct Inspector {
    folder: MigrationFolder,
    engine: Api,
    /// Daemon's socket, which shows the networks of containers by their names in the swarm.
    swarmnet: Api,
    docker_socket: PathBuf,
    state_dir: PathBuf,
}

impl Inspector {
    pub fn new(config: impl Into<Settings>) -> Self {
        let config = &config.into();
        Self {
            folder: MigrationFolder::new(config),
            engine: Api::new(&config.engine),
            swarmnet: Api::new(&config.socket),
            docker_socket: config.docker_socket.clone(),
            state_dir: config.state_dir.clone(),
        }
    }

    /// Returns the running containers, without a test of their ports.
    pub async fn containers(&self) -> Result<Inventory, ApiFailure> {
        self.read(&self.engine, Ipv4Addr::LOCALHOST.into(), ContainerSummary::is_running).await
    }

    /// Returns the inventory of a node in Docker Swarm, given its address and its ingress network.
    pub(super) async fn before_migration(
        &self,
        addr: IpAddr,
        ingress: Option<&str>,
    ) -> Result<Inventory, ApiFailure> {
        let mut inventory = self.read(&self.engine, addr, ContainerSummary::is_running).await?;
        if let Some(id) = ingress {
            // After a failure, the step is repeated: the check after the migration needs these ports.
            let path = format!("/networks/{id}?verbose=true");
            let network = self.engine.within(SHORT_TIMEOUT).find(&path).await?;
            let network: Network = network.unwrap_or_default();
            inventory.ports.extend(mesh_ports(&network, addr));
            // Without the sockets, only the leading manager knows the UDP ports.
            let listeners = SockDiag::open().and_then(|sockets| sockets.listeners());
            inventory
                .published
                .extend(earlier_ports::of_mesh(&network, &listeners.unwrap_or_default()));
        }
        Ok(Inventory { ports: answering(&inventory.ports).await, ..inventory })
    }

    /// Returns the inventory of a node in swarmnet. Ports count if Docker Swarm has served them.
    pub(crate) async fn before_way_back(&self) -> anyhow::Result<Inventory> {
        let mut inventory = self
            .read(&self.swarmnet, Ipv4Addr::LOCALHOST.into(), ContainerSummary::is_running)
            .await?;
        inventory.ports = answering(&self.folder.inventory()?.unwrap_or_default().ports).await;
        if self.folder.progress()?.has_paused {
            let services = self
                .swarmnet
                .within(SHORT_TIMEOUT)
                .list::<Service>("/v1.41/services?status=true")
                .await;
            inventory.lacks_replicas = services.is_err();
            let services = services.iter().flatten().filter(|service| !service.is_job());
            inventory.replicas = services
                .map(|service| (service.spec.name.clone(), service.service_status.running_tasks))
                .collect();
        }
        for bound in self.bound_to_swarmnet().await? {
            inventory.containers.retain(|container| container.id != bound.id);
            inventory.containers.push(bound);
        }
        Ok(inventory)
    }

    /// Returns the standalone containers, also stopped ones, that were created on a network of swarmnet.
    async fn bound_to_swarmnet(&self) -> Result<Vec<Container>, ApiFailure> {
        let mut networks = self.engine.networks().await?;
        networks.retain(|network| {
            network.labels.get(NETWORK_LABEL).is_some_and(|label| label != PLACEHOLDER_LABEL_VALUE)
        });
        let mut bound = Vec::new();
        for listed in self.engine.all_containers().await? {
            let mode = &listed.host_config.network_mode;
            if !listed.labels.contains_key(SERVICE_NAME_LABEL)
                && networks.iter().any(|network| network.has_name_or_id(mode))
                && let Some(found) = self.swarmnet.container(&listed.id).await?
            {
                bound.push(Container { needs_swarmnet: true, ..self.container(&found).await });
            }
        }
        Ok(bound)
    }

    /// Compares the node with its inventory from before the migration, until both have been equal once.
    pub async fn after_migration(&self) -> anyhow::Result<Verdict> {
        anyhow::ensure!(
            self.folder.progress()?.stage == Stage::Migrated,
            "its migration has not finished"
        );
        let before = self
            .folder
            .inventory()?
            .context("an earlier swarmnet has migrated it, without a record")?;
        let verdict = match self.folder.is_verified() {
            true => Verdict::default(),
            false => {
                self.compare(&self.swarmnet, &before, |listed| {
                    listed.is_running() || has_completed(listed)
                })
                .await?
            }
        };
        if verdict.holds() {
            self.folder.set_verified()?;
        }
        Ok(Verdict { notes: before.socket_notes(), ..verdict })
    }

    /// Compares the node with its inventory from before the way back. The engine's restart has stopped
    /// standalone containers, so only a task may have completed.
    pub(crate) async fn after_way_back(&self, before: &Inventory) -> Result<Verdict, ApiFailure> {
        let counts = |listed: &ContainerSummary| {
            listed.is_running()
                || has_completed(listed) && listed.labels.contains_key(SERVICE_NAME_LABEL)
        };
        self.compare(&self.engine, before, counts).await
    }

    /// Returns the replicas for the manager that has led the migration. A service that has been removed since
    /// has its nodes from the day of the migration. On a node that no longer manages, all nodes are unknown.
    pub(crate) async fn replicas_for_way_back(&self, progress: &Progress) -> Vec<Replicas> {
        let mut earlier = progress.replicas.clone();
        if !progress.has_paused || progress.stage != Stage::Migrated {
            return earlier;
        }
        let Ok(present) = self.replicas().await else {
            earlier.iter_mut().for_each(|service| service.slots.clear());
            return earlier;
        };
        earlier.retain(|old| present.iter().all(|current| current.service != old.service));
        [present, earlier].concat()
    }

    /// Returns the present nodes of all replicas, with their anonymous volumes.
    async fn replicas(&self) -> anyhow::Result<Vec<Replicas>> {
        let mut services: Vec<Replicas> = ask(&self.swarmnet, None, &Question::Replicas).await?;
        let nodes: BTreeSet<_> = services
            .iter()
            .flat_map(|service| &service.slots)
            .map(|slot| slot.node.clone())
            .collect();
        let swarmnet = self.swarmnet.within(SHORT_TIMEOUT);
        for node in nodes {
            let answer: anyhow::Result<BTreeMap<String, AnonymousVolumes>> =
                ask(&swarmnet, Some(&node), &Question::AnonymousVolumes).await;
            for service in &mut services {
                match &answer {
                    Ok(found) => service.add_anonymous(&node, found),
                    Err(_) => service.note_silent_node(&node),
                }
            }
        }
        Ok(services)
    }

    async fn compare(
        &self,
        api: &Api,
        before: &Inventory,
        counts: fn(&ContainerSummary) -> bool,
    ) -> Result<Verdict, ApiFailure> {
        let now = self.read(api, Ipv4Addr::LOCALHOST.into(), counts).await?;
        Ok(before.compare(&Inventory { ports: answering(&before.ports).await, ..now }))
    }

    async fn read(
        &self,
        api: &Api,
        addr: IpAddr,
        counts: fn(&ContainerSummary) -> bool,
    ) -> Result<Inventory, ApiFailure> {
        let mut inventory = Inventory::default();
        for listed in self.engine.all_containers().await?.iter().filter(|listed| counts(listed)) {
            let Some(found) = api.container(&listed.id).await? else {
                continue;
            };
            let container = self.container(&found).await;
            inventory
                .ports
                .extend(fixed_ports(&found, addr).map(|port| (port, container.name.clone())));
            if let Some(service) = container.publishing_service() {
                inventory.published.extend(earlier_ports::of_task(&found, service));
            }
            inventory.containers.push(container);
        }
        Ok(inventory)
    }

    async fn container(&self, found: &ContainerDetails) -> Container {
        let labels = &found.config.labels;
        let settings = &found.network_settings;
        let task_name = labels.get(TASK_LABEL).map_or("", String::as_str);
        let task =
            task_name.rsplit_once('.').map(|(name, _)| name).filter(|name| !name.contains('/'));
        let published = settings
            .ports
            .iter()
            .filter(|(_, bindings)| bindings.iter().flatten().next().is_some());
        let mut container = Container {
            id: found.id.clone(),
            name: task.unwrap_or(found.name()).to_owned(),
            service: task.and(labels.get(SERVICE_NAME_LABEL)).cloned(),
            ports: published.map(|(port, _)| port.clone()).collect(),
            networks: settings.networks.keys().cloned().collect(),
            ..Container::default()
        };
        for mount in &found.mounts {
            let path = Path::new(&mount.source);
            container.mounts_docker_socket |= path.file_name() == self.docker_socket.file_name();
            let source = mount.name.as_deref().unwrap_or(&mount.source).to_owned();
            // A volume with the id of its task in its name is meant for this task alone.
            let is_transient = task.is_some()
                && task_name.rsplit('.').next().is_some_and(|id| source.contains(id));
            let has_data = mount.is_writable && !is_transient && self.is_data(mount, path).await;
            container.mounts.insert(mount.destination.clone(), Mount { source, has_data });
        }
        container
    }

    async fn is_data(&self, mount: &MountPoint, path: &Path) -> bool {
        match (mount.kind.as_str(), mount.name.as_deref().unwrap_or_default()) {
            ("bind", _) => is_data_path(path) && !path.starts_with(&self.state_dir),
            ("volume", name) if is_anonymous(name) => {
                !path.read_dir().is_ok_and(|mut files| files.next().is_none())
            }
            ("volume", name) if mount.driver == "local" => {
                let volume =
                    self.engine.within(SHORT_TIMEOUT).get(&format!("/volumes/{name}")).await;
                let volume: Volume = volume.unwrap_or_default();
                is_on_node("local", volume.options.get("device").map_or("", String::as_str))
            }
            _ => false,
        }
    }
}

fn has_completed(listed: &ContainerSummary) -> bool {
    listed.status.starts_with("Exited (0)")
}

/// Returns the TCP ports of a container whose number on the host was chosen by the user.
fn fixed_ports(container: &ContainerDetails, addr: IpAddr) -> impl Iterator<Item = SocketAddr> {
    let tcp = container.host_config.port_bindings.iter().filter(|(port, _)| port.ends_with("/tcp"));
    tcp.flat_map(|(_, bindings)| bindings.iter().flatten()).filter_map(move |binding| {
        let own = binding.host_ip.parse().ok().filter(|ip: &IpAddr| !ip.is_unspecified());
        let port = binding.host_port.parse().ok().filter(|port| *port != 0)?;
        Some(SocketAddr::new(own.unwrap_or(addr), port))
    })
}

/// Returns the ports of the routing mesh, each with its service.
fn mesh_ports(ingress: &Network, addr: IpAddr) -> impl Iterator<Item = (SocketAddr, String)> {
    ingress.services.iter().flat_map(move |(name, service)| {
        let numbers = service.ports.iter().filter_map(|port| announced_port(port));
        numbers.map(move |port| (SocketAddr::new(addr, port), name.clone()))
    })
}

async fn answering(ports: &Ports) -> Ports {
    let mut found = Ports::new();
    for some in Vec::from_iter(ports.clone()).chunks(PORTS_AT_ONCE) {
        let tries = some.iter().cloned().map(|(addr, owner)| async move {
            timeout(CONNECT_TIME, TcpStream::connect(addr)).await.ok()?.ok().map(|_| (addr, owner))
        });
        found.extend(tries.collect::<JoinSet<_>>().join_all().await.into_iter().flatten());
    }
    found
}
