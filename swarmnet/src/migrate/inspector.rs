//! Reads the inventory of this node from its engine, and tries its published ports.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use serde_json::Value;
use swarmnet_agent::wiring::{NETWORK_LABEL, PLACEHOLDER_LABEL_VALUE};
use swarmnet_model::diagnostics::query::Question;
use swarmnet_model::migrate::AnonymousVolumes;
use swarmnet_model::rules::local_volumes::is_anonymous;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::advice::{is_job, task_counts};
use super::inventory::{Container, Inventory, Mount, Verdict};
use super::plan::Stage;
use super::record::{MoveFolder, Progress};
use super::replicas::{Replicas, is_data_path, is_on_node};
use crate::config::Config;
use crate::engine::api::{Api, ApiFailure, elements, text};

const SERVICE_LABEL: &str = "com.docker.swarm.service.name";
const TASK_LABEL: &str = "com.docker.swarm.task.name";
const CONNECT_TIME: Duration = Duration::from_secs(1);
const PORTS_AT_ONCE: usize = 256;
/// Time limit for answers that may need a manager or a volume plugin.
const SHORT_TIMEOUT: Duration = Duration::from_secs(5);

type Ports = BTreeMap<SocketAddr, String>;

#[derive(Clone)]
pub(crate) struct Inspector {
    folder: MoveFolder,
    engine: Api,
    /// Daemon's socket, which shows the networks of containers by their names in the swarm.
    swarmnet: Api,
    docker_socket: PathBuf,
    state_dir: PathBuf,
}

impl Inspector {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            folder: MoveFolder::new(&config.state_dir),
            engine: Api::new(&config.engine),
            swarmnet: Api::new(&config.socket),
            docker_socket: config.docker_socket.clone(),
            state_dir: config.state_dir.clone(),
        }
    }

    /// Returns the running containers, without a test of their ports.
    pub(crate) async fn containers(&self) -> Result<Inventory, ApiFailure> {
        self.read(&self.engine, Ipv4Addr::LOCALHOST.into(), is_running).await
    }

    /// Returns the inventory of a node in Docker Swarm, given its address and its ingress network.
    pub(super) async fn before_move(
        &self,
        addr: IpAddr,
        ingress: Option<&str>,
    ) -> Result<Inventory, ApiFailure> {
        let mut inventory = self.read(&self.engine, addr, is_running).await?;
        if let Some(id) = ingress {
            let network = self
                .engine
                .within(SHORT_TIMEOUT)
                .get(&format!("/networks/{id}?verbose=true"))
                .await;
            inventory.ports.extend(mesh_ports(&network.unwrap_or_default(), addr));
        }
        Ok(Inventory { ports: answering(&inventory.ports).await, ..inventory })
    }

    /// Returns the inventory of a node in swarmnet. Ports count if Docker Swarm has served them.
    pub(crate) async fn before_way_back(&self) -> anyhow::Result<Inventory> {
        let mut inventory =
            self.read(&self.swarmnet, Ipv4Addr::LOCALHOST.into(), is_running).await?;
        inventory.ports = answering(&self.folder.inventory()?.unwrap_or_default().ports).await;
        if self.folder.progress()?.has_paused {
            let services =
                self.swarmnet.within(SHORT_TIMEOUT).list("/v1.41/services?status=true").await;
            let services = services.iter().flatten().filter(|service| !is_job(service));
            inventory.replicas = services
                .map(|it| (text(&it["Spec"]["Name"]).to_owned(), task_counts(it)[0]))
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
        let mut networks = self.engine.list("/networks").await?;
        networks.retain(|it| {
            it["Labels"].get(NETWORK_LABEL).is_some_and(|it| it != PLACEHOLDER_LABEL_VALUE)
        });
        let mut bound = Vec::new();
        for listed in self.engine.list("/containers/json?all=1").await? {
            let mode = &listed["HostConfig"]["NetworkMode"];
            if listed["Labels"][SERVICE_LABEL].is_null()
                && networks.iter().any(|it| it["Name"] == *mode || it["Id"] == *mode)
                && let Some(found) =
                    self.swarmnet.find(&format!("/containers/{}/json", text(&listed["Id"]))).await?
            {
                bound.push(Container { needs_swarmnet: true, ..self.container(&found).await });
            }
        }
        Ok(bound)
    }

    /// Compares the node with its inventory from before the move, until both have been equal once.
    pub(crate) async fn after_move(&self) -> anyhow::Result<Verdict> {
        anyhow::ensure!(self.folder.progress()?.stage == Stage::Moved, "its move has not ended");
        let before = self
            .folder
            .inventory()?
            .context("an earlier swarmnet has moved it, without a record")?;
        let verdict = match self.folder.is_verified() {
            true => Verdict::default(),
            false => {
                self.compare(&self.swarmnet, &before, |it| is_running(it) || has_completed(it))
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
        let counts = |it: &Value| {
            is_running(it) || has_completed(it) && it["Labels"][SERVICE_LABEL].is_string()
        };
        self.compare(&self.engine, before, counts).await
    }

    /// Returns the replicas for the manager that has led the move. A service that has been removed since
    /// has its nodes from the day of the move. On a node that no longer manages, all nodes are unknown.
    pub(crate) async fn replicas_for_way_back(&self, progress: &Progress) -> Vec<Replicas> {
        let mut earlier = progress.replicas.clone();
        if !progress.has_paused || progress.stage != Stage::Moved {
            return earlier;
        }
        let Ok(present) = self.replicas().await else {
            earlier.iter_mut().for_each(|service| service.slots.clear());
            return earlier;
        };
        earlier.retain(|old| present.iter().all(|it| it.service != old.service));
        [present, earlier].concat()
    }

    /// Returns the present nodes of all replicas, with the anonymous volumes of the nodes that answer.
    async fn replicas(&self) -> anyhow::Result<Vec<Replicas>> {
        let mut services: Vec<Replicas> = self.swarmnet.ask(None, &Question::Replicas).await?;
        let nodes: BTreeSet<_> =
            services.iter().flat_map(|it| &it.slots).map(|it| it.node.clone()).collect();
        let swarmnet = self.swarmnet.within(SHORT_TIMEOUT);
        for node in nodes {
            let found: BTreeMap<String, AnonymousVolumes> =
                swarmnet.ask(Some(&node), &Question::AnonymousVolumes).await.unwrap_or_default();
            services.iter_mut().for_each(|service| service.add_anonymous(&node, &found));
        }
        Ok(services)
    }

    async fn compare(
        &self,
        api: &Api,
        before: &Inventory,
        counts: fn(&Value) -> bool,
    ) -> Result<Verdict, ApiFailure> {
        let now = self.read(api, Ipv4Addr::LOCALHOST.into(), counts).await?;
        Ok(before.compare(&Inventory { ports: answering(&before.ports).await, ..now }))
    }

    async fn read(
        &self,
        api: &Api,
        addr: IpAddr,
        counts: fn(&Value) -> bool,
    ) -> Result<Inventory, ApiFailure> {
        let mut inventory = Inventory::default();
        for listed in
            self.engine.list("/containers/json?all=1").await?.iter().filter(|it| counts(it))
        {
            let Some(found) =
                api.find(&format!("/containers/{}/json", text(&listed["Id"]))).await?
            else {
                continue;
            };
            let container = self.container(&found).await;
            inventory
                .ports
                .extend(fixed_ports(&found, addr).map(|port| (port, container.name.clone())));
            inventory.containers.push(container);
        }
        Ok(inventory)
    }

    async fn container(&self, found: &Value) -> Container {
        let (labels, settings) = (&found["Config"]["Labels"], &found["NetworkSettings"]);
        let task = text(&labels[TASK_LABEL])
            .rsplit_once('.')
            .map(|(name, _)| name)
            .filter(|it| !it.contains('/'));
        let published =
            members(&settings["Ports"]).filter(|(_, bindings)| elements(bindings).next().is_some());
        let mut container = Container {
            id: text(&found["Id"]).to_owned(),
            name: task.unwrap_or(text(&found["Name"]).trim_start_matches('/')).to_owned(),
            service: task.and(labels[SERVICE_LABEL].as_str()).map(str::to_owned),
            ports: published.map(|(port, _)| port.clone()).collect(),
            networks: members(&settings["Networks"]).map(|(name, _)| name.clone()).collect(),
            ..Container::default()
        };
        for mount in elements(&found["Mounts"]) {
            let path = Path::new(text(&mount["Source"]));
            container.mounts_docker_socket |= path.file_name() == self.docker_socket.file_name();
            let source = mount["Name"].as_str().unwrap_or(text(&mount["Source"])).to_owned();
            // A volume with the id of its task in its name is meant for this task alone.
            let is_transient = task.is_some()
                && text(&labels[TASK_LABEL])
                    .rsplit('.')
                    .next()
                    .is_some_and(|id| source.contains(id));
            let has_data = mount["RW"] == true && !is_transient && self.is_data(mount, path).await;
            container
                .mounts
                .insert(text(&mount["Destination"]).to_owned(), Mount { source, has_data });
        }
        container
    }

    async fn is_data(&self, mount: &Value, path: &Path) -> bool {
        match (text(&mount["Type"]), text(&mount["Name"])) {
            ("bind", _) => is_data_path(path) && !path.starts_with(&self.state_dir),
            ("volume", name) if is_anonymous(name) => {
                !path.read_dir().is_ok_and(|mut files| files.next().is_none())
            }
            ("volume", name) if mount["Driver"] == "local" => {
                let volume =
                    self.engine.within(SHORT_TIMEOUT).get(&format!("/volumes/{name}")).await;
                is_on_node("local", text(&volume.unwrap_or_default()["Options"]["device"]))
            }
            _ => false,
        }
    }
}

fn is_running(listed: &Value) -> bool {
    listed["State"] == "running"
}

fn has_completed(listed: &Value) -> bool {
    text(&listed["Status"]).starts_with("Exited (0)")
}

fn members(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

/// Returns the TCP ports of a container whose number on the host was chosen by the user.
fn fixed_ports(container: &Value, addr: IpAddr) -> impl Iterator<Item = SocketAddr> {
    let tcp = members(&container["HostConfig"]["PortBindings"])
        .filter(|(port, _)| port.ends_with("/tcp"));
    tcp.flat_map(|(_, bindings)| elements(bindings)).filter_map(move |binding| {
        let own = text(&binding["HostIp"]).parse().ok().filter(|ip: &IpAddr| !ip.is_unspecified());
        let port = text(&binding["HostPort"]).parse().ok().filter(|port| *port != 0)?;
        Some(SocketAddr::new(own.unwrap_or(addr), port))
    })
}

/// Returns the ports of the routing mesh, which the ingress network lists as `Target: 80, Publish: 8080`.
fn mesh_ports(ingress: &Value, addr: IpAddr) -> impl Iterator<Item = (SocketAddr, String)> {
    members(&ingress["Services"]).flat_map(move |(name, service)| {
        let numbers = elements(&service["Ports"])
            .filter_map(|port| text(port).rsplit(' ').next()?.parse().ok());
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
