//! A leader and three hosts, connected to the volume commands through their two traits.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use async_trait::async_trait;
use serde_json::Value;
use swarmnet_manager::store::Change;
use swarmnet_model::limits::VOLUME_WAIT_MAX;
use swarmnet_model::reference::find_node;
use swarmnet_model::volume_move::{VolumeCommand, VolumePass};
use swarmnet_model::{
    Call, CallError, Clock as _, Node, NodeId, NodeState, Reply, SecretText, Service, Tables,
    VolumeCall, testing,
};
use swarmnet_volumes::coordinator::{ByteStream, Manager, NodeError, Nodes, Swarm};
use swarmnet_volumes::node::Volumes;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, join};
use tokio::time::{Instant, interval, sleep};

use crate::clock::{TICK, VirtualClock};
use crate::database::Clients;
use crate::faults::Faults;
use crate::host::Host;
use crate::leader::Leader;

pub(crate) const HOSTS: [&str; 3] = ["n1", "n2", "n3"];
/// Time in which a stall ends, a lease expires, and a task is replaced.
const SETTLING_TIME: Duration = Duration::from_secs(32);
/// Bytes after which the stream of a node breaks.
const BROKEN_STREAM_BYTES: u64 = 700;
/// The commands flush the whole file system, which takes long on a disk beside a compiler.
const MEMORY_FILE_SYSTEM: &str = "/dev/shm";
/// Free space below which the tests use the disk: a node keeps a reserve.
const FREE_BYTES_MIN: u64 = 256 << 20;

pub(crate) struct Cluster {
    pub(crate) hosts: BTreeMap<&'static str, Arc<Host>>,
    /// Lines that commands have printed on standard error.
    pub(crate) notes: Mutex<Vec<String>>,
    pub(crate) faults: Arc<Faults>,
    pub(crate) clock: Arc<VirtualClock>,
    volumes: BTreeMap<&'static str, Volumes>,
    leader: Mutex<Leader>,
    /// State of the command's manager, which falls behind during a stall.
    known: Mutex<Arc<Tables>>,
    clients: Mutex<Clients>,
    _directory: TempDir,
}

impl Cluster {
    pub(crate) fn new() -> Arc<Self> {
        let directory = temporary_directory();
        let clock = Arc::new(VirtualClock { started: Instant::now() });
        let faults = Arc::<Faults>::default();
        let mut hosts = BTreeMap::new();
        let mut volumes = BTreeMap::new();
        for name in HOSTS {
            let host = Arc::new(Host::new(name, directory.path().join(name), faults.clone()));
            volumes.insert(name, Volumes::new(host.clone(), clock.clone()));
            hosts.insert(name, host);
        }
        let leader = Mutex::new(Leader::new(clock.clone()));
        let cluster = Self {
            hosts,
            faults,
            clock,
            volumes,
            leader,
            known: Mutex::default(),
            notes: Mutex::default(),
            clients: Mutex::default(),
            _directory: directory,
        };
        HOSTS.into_iter().for_each(|host| cluster.join(host));
        Arc::new(cluster)
    }

    /// Adds a host to the swarm, as a new node.
    pub(crate) fn join(&self, host: &str) {
        let id = format!("{host}at{}", self.clock.started.elapsed().as_millis());
        let number = HOSTS.iter().position(|name| *name == host).unwrap().try_into().unwrap();
        let node = Node {
            created_at: self.clock.now(),
            ..testing::node(&id, NodeState::Ready, [10, 0, number, 1])
        };
        let description = self.hosts[host].describe(&node).unwrap();
        self.leader().write(vec![Change::CreateNode(Box::new(node)), description]);
    }

    pub(crate) fn leader(&self) -> MutexGuard<'_, Leader> {
        self.leader.lock().unwrap()
    }

    pub(crate) fn clients(&self) -> MutexGuard<'_, Clients> {
        self.clients.lock().unwrap()
    }

    pub(crate) fn tables(&self) -> Arc<Tables> {
        self.leader().tables()
    }

    pub(crate) fn swarm(self: &Arc<Self>) -> Swarm {
        Swarm {
            manager: self.clone(),
            nodes: self.clone(),
            cancel: self.faults.daemon_stop.lock().unwrap().clone(),
            wait_limit: VOLUME_WAIT_MAX,
        }
    }

    /// Returns the host on which the database runs.
    pub(crate) fn writer(&self) -> Option<&'static str> {
        self.hosts.values().find(|host| !host.writers().is_empty()).map(|host| host.name)
    }

    /// Runs the cluster until a command has ended or crashed.
    pub(crate) async fn run<T>(
        &self,
        command: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        let mut command = Box::pin(command);
        let mut ticks = interval(TICK);
        loop {
            tokio::select! {
                biased;
                () = self.faults.crash.notified() => anyhow::bail!("the manager has crashed"),
                _ = ticks.tick() => self.tick(),
                outcome = &mut command => return outcome,
            }
        }
    }

    pub(crate) async fn wait(&self, time: Duration) {
        let end = Instant::now() + time;
        while Instant::now() < end {
            sleep(TICK).await;
            self.tick();
        }
    }

    pub(crate) async fn settle(&self) {
        self.wait(SETTLING_TIME).await;
    }

    fn tick(&self) {
        let mut leader = self.leader();
        leader.plan();
        let tables = leader.tables();
        for node in tables.nodes.values().filter(|node| node.status.state == NodeState::Ready) {
            leader.write(self.hosts[node.hostname()].work(&tables, node, self.clock.now()));
        }
        if !self.faults.is_stalled() {
            *self.known.lock().unwrap() = leader.tables();
        }
        let writers: Vec<_> = self.hosts.values().flat_map(|host| host.writers()).collect();
        self.clients().write(&writers);
    }

    fn reach(&self, id: &NodeId) -> Result<&Host, NodeError> {
        let tables = self.tables();
        let node = find_node(&tables, id.as_str()).map_err(node_error)?;
        if node.status.state != NodeState::Ready {
            return Err(node_error("the node does not respond"));
        }
        Ok(&self.hosts[node.hostname()])
    }
}

fn temporary_directory() -> TempDir {
    let space = nix::sys::statvfs::statvfs(MEMORY_FILE_SYSTEM);
    if space.is_ok_and(|space| space.blocks_available() * space.fragment_size() > FREE_BYTES_MIN) {
        TempDir::new_in(MEMORY_FILE_SYSTEM).unwrap()
    } else {
        TempDir::new().unwrap()
    }
}

fn node_error(error: impl std::fmt::Display) -> NodeError {
    NodeError(format!("{error:#}"))
}

#[async_trait]
impl Manager for Cluster {
    async fn read(&self) -> Result<Arc<Tables>, CallError> {
        self.faults.step(async { self.tables() }).await.map_err(|_| CallError::no_leader())
    }

    fn known_tables(&self) -> Option<Arc<Tables>> {
        Some(if self.faults.is_stalled() {
            self.known.lock().unwrap().clone()
        } else {
            self.tables()
        })
    }

    async fn call(&self, call: VolumeCall) -> Result<Reply, CallError> {
        let reply = self.faults.step(async { self.leader().call(Call::Volume(call)) });
        reply.await.map_err(|_| CallError::no_leader())?
    }

    fn registry_logins(&self, _: &Tables, _: &Service) -> [Option<SecretText>; 2] {
        [None, None]
    }
}

#[async_trait]
impl Nodes for Cluster {
    async fn command(&self, node: &NodeId, command: VolumeCommand) -> Result<Value, NodeError> {
        let host = self.reach(node)?;
        let response = self.faults.step(self.volumes[host.name].carry_out(command, host));
        response.await.map_err(node_error)?.map_err(node_error)
    }

    async fn begin_pass(
        &self,
        node: &NodeId,
        pass: VolumePass,
    ) -> Result<Box<dyn ByteStream>, NodeError> {
        let host = self.reach(node)?;
        // The transfer counts as a step of its own, whose failure breaks the stream.
        let limit = self.faults.step(async { u64::MAX }).await.unwrap_or(BROKEN_STREAM_BYTES);
        let stream = self.faults.step(self.volumes[host.name].begin(pass, host));
        let (reader, writer) = stream.await.map_err(node_error)?.map_err(node_error)?.into_split();
        Ok(Box::new(join(reader.take(limit), writer)))
    }
}
