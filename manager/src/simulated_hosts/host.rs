//! Simulated host with its own clock and runtime, a manager whose files survive a crash, and users.

use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use swarmnet_model::{Clock, NodeId, Timestamp};
use swarmnet_proto::transport::{PeerAddr, PeerIdentity, Socket, TlsContext};
use tempfile::TempDir;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_stream::StreamExt;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::service::InterceptorLayer;
use tonic::transport::Server;
use tonic::transport::server::Connected;
use tonic::{Request, Status};

use super::bugs::Bug;
use super::clients::Client;
use super::cluster::{Identities, bootstrap};
use super::network::{HostId, Network, Stream};
use super::{HOSTS, TICK};
use crate::encryption::autolock::Autolock;
use crate::forward;
use crate::judge::Judge;
use crate::raft::has_log;
use crate::raft::simulated_disk::{self, SimulatedDisk};
use crate::{Manager, ManagerConfig};

/// Interval at which the daemon checks its manager, or tries to start it.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// Longest wait of a starting manager for the other managers to confirm its Raft id.
const CONFIRM_TIME: Duration = Duration::from_secs(2);

/// Wall clock of a host: time of the run plus an error.
#[derive(Default)]
pub(super) struct HostClock {
    now: Arc<AtomicU64>,
    skew: AtomicI64,
}

impl Clock for HostClock {
    fn now(&self) -> Timestamp {
        let millis = i64::try_from(self.now.load(Ordering::Relaxed)).expect("a run is short");
        let skewed = millis + self.skew.load(Ordering::Relaxed);
        Timestamp(1_800_000_000_000_000_000 + skewed * 1_000_000)
    }
}

pub(super) struct Host {
    pub(super) id: HostId,
    daemon: Daemon,
    pub(super) disk: Arc<SimulatedDisk>,
    runtime: Option<Runtime>,
    /// Ticks that a paused host has missed.
    missed: Duration,
    pub(super) paused: bool,
}

/// Daemon of a host, with all that it needs to start a manager.
#[derive(Clone)]
struct Daemon {
    id: HostId,
    network: Network,
    identities: Arc<Identities>,
    clock: Arc<HostClock>,
    files: Arc<TempDir>,
    /// Raft id of the manager; 0 before the first start.
    raft_id: Arc<AtomicU64>,
    manager: Arc<Mutex<Option<Arc<Manager>>>>,
    client: Client,
    bug: Option<Bug>,
}

impl Host {
    /// Creates a host without power.
    pub(super) fn new(
        id: HostId,
        (network, identities, now): (&Network, &Arc<Identities>, &Arc<AtomicU64>),
        client: Client,
        bug: Option<Bug>,
    ) -> Self {
        let clock = HostClock { now: Arc::clone(now), skew: AtomicI64::default() };
        let daemon = Daemon {
            id,
            network: network.clone(),
            identities: Arc::clone(identities),
            clock: Arc::new(clock),
            files: Arc::new(tempfile::tempdir_in("/dev/shm").expect("/dev/shm can be written")),
            raft_id: Arc::default(),
            manager: Arc::default(),
            client,
            bug,
        };
        let disk = Arc::new(SimulatedDisk {
            is_not_waited_for: bug == Some(Bug::AnswersBeforeItsDisk),
            ..SimulatedDisk::default()
        });
        Self { id, daemon, disk, runtime: None, missed: Duration::ZERO, paused: false }
    }

    pub(super) fn is_on(&self) -> bool {
        self.runtime.is_some()
    }

    /// Starts the daemon.
    pub(super) fn start(&mut self) {
        let runtime = Builder::new_current_thread().enable_time().start_paused(true).build();
        let runtime = runtime.expect("it needs nothing of the system");
        runtime.spawn(self.daemon.clone().run());
        self.runtime = Some(runtime);
    }

    /// Kills the daemon at once.
    pub(super) fn kill(&mut self) {
        (self.missed, self.paused) = (Duration::ZERO, false);
        self.manager().take();
        drop(self.runtime.take());
        if let Some(bug) = self.daemon.bug {
            bug.spoil(self.state_dir());
        }
    }

    /// Kills the daemon and deletes the Raft log: the manager must join again with a new Raft id.
    pub(super) fn lose_log(&mut self) {
        self.kill();
        // The log may not exist yet.
        let _ = fs::remove_dir_all(self.state_dir().join("raft"));
    }

    /// Makes the manager replace its log by a snapshot.
    pub(super) fn compact(&self) {
        if let (Some(runtime), Some(manager)) = (&self.runtime, self.manager().clone()) {
            runtime.spawn(async move { manager.compact().await });
        }
    }

    pub(super) fn skew(&self, millis: i64) {
        self.daemon.clock.skew.store(millis, Ordering::Relaxed);
    }

    /// Runs the host for one tick.
    pub(super) fn tick(&mut self) {
        let Some(runtime) = &self.runtime else { return };
        if self.paused {
            self.missed += TICK;
            return;
        }
        simulated_disk::work_with(&self.disk);
        let missed = std::mem::take(&mut self.missed);
        runtime.block_on(async {
            if !missed.is_zero() {
                tokio::time::advance(missed).await;
            }
            sleep(TICK).await;
        });
    }

    /// Says whether the manager leads, which depends on the time of this host's runtime.
    pub(super) fn leads(&self) -> bool {
        let _clock = self.runtime.as_ref().map(Runtime::enter);
        self.manager().as_ref().is_some_and(|manager| manager.leads())
    }

    /// Returns the manager's view of the cluster: leader and reachable managers.
    pub(super) fn describe(&self) -> String {
        let (id, raft_id) = (self.id, self.daemon.raft_id.load(Ordering::Relaxed));
        let _clock = self.runtime.as_ref().map(Runtime::enter);
        let sees = self.manager().as_ref().map(|manager| manager.raft_view());
        format!("host {id}, Raft id {raft_id}: {sees:?}")
    }

    pub(super) fn state_dir(&self) -> &Path {
        self.daemon.files.path()
    }

    /// Copies the present files, which a planted bug may restore later.
    pub(super) fn note_files(&self) {
        if let Some(bug) = self.daemon.bug {
            bug.note(self.state_dir());
        }
    }

    pub(super) fn manager(&self) -> MutexGuard<'_, Option<Arc<Manager>>> {
        self.daemon.manager()
    }
}

impl Daemon {
    /// Keeps a manager running, like the daemon.
    async fn run(self) {
        let tls = self.identities.context(self.id);
        let (network, id) = (self.network.clone(), self.id);
        tls.simulate_network(Box::new(move |addr| {
            let connecting = network.clone().connect(id, host_at(&addr));
            Box::pin(async move { connecting.await.map(|s| Box::new(s) as Box<dyn Socket>) })
        }));
        loop {
            if let Some(manager) = self.start_manager(&tls).await {
                let manager = Arc::new(manager);
                *self.manager() = Some(Arc::clone(&manager));
                let mut running = JoinSet::new();
                running.spawn(self.clone().serve(Arc::clone(&manager)));
                running.spawn(self.client.clone().run(Arc::clone(&manager)));
                while !manager.has_failed() {
                    sleep(RETRY_PAUSE).await;
                }
                running.shutdown().await;
                self.network.hang_up(self.id);
                self.manager().take();
                manager.stop().await;
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    fn manager(&self) -> MutexGuard<'_, Option<Arc<Manager>>> {
        self.manager.lock().expect("no holder of this lock panics")
    }

    async fn start_manager(&self, tls: &TlsContext) -> Option<Manager> {
        let (raft_id, bootstrap) = match self.raft_id.load(Ordering::Relaxed) {
            0 if self.id == 1 => (1, Some(bootstrap(&self.identities.cluster))),
            0 => (forward::join_raft(tls, &[addr(1)], &addr(self.id), None).await.ok()?, None),
            lost if self.has_lost_its_log() => {
                let (others, own) = (self.others(), addr(self.id));
                let joining = forward::join_raft(tls, &others, &own, Some(lost));
                (joining.await.ok()?, None)
            }
            known => (self.ask_others(tls, known).await, None),
        };
        self.raft_id.store(raft_id, Ordering::Relaxed);
        let config = ManagerConfig {
            probe: Arc::new(|_| true),
            judge: Judge::SILENT,
            state_dir: self.files.path().to_owned(),
            node_id: node_id(self.id),
            raft_id,
            cluster_id: self.identities.cluster.id.clone(),
            advertise_addr: addr(self.id),
            tls: tls.clone(),
            lock: Autolock::default(),
            clock: Arc::<HostClock>::clone(&self.clock),
            bootstrap,
        };
        match Manager::start(config).await {
            Ok(manager) => Some(manager),
            Err(error) => panic!("host {}: {error:?}", self.id),
        }
    }

    fn has_lost_its_log(&self) -> bool {
        !has_log(self.files.path()) && self.bug != Some(Bug::VotesWithoutItsLog)
    }

    fn others(&self) -> Vec<String> {
        (1..=HOSTS).filter(|host| *host != self.id).map(addr).collect()
    }

    /// Asks the other managers for this manager's Raft id, like the daemon, and returns the known id. A smaller id
    /// comes from a manager that lags behind.
    async fn ask_others(&self, tls: &TlsContext, known: u64) -> u64 {
        let (others, own) = (self.others(), addr(self.id));
        let asked = timeout(CONFIRM_TIME, forward::join_raft(tls, &others, &own, None));
        let given = asked.await.ok().and_then(Result::ok).unwrap_or(known);
        assert!(given <= known, "host {} has got another Raft id", self.id);
        known
    }

    async fn serve(self, manager: Arc<Manager>) {
        let accepted = UnboundedReceiverStream::new(self.network.listen(self.id));
        let identities = Arc::clone(&self.identities);
        let name_the_peer = move |mut request: Request<()>| -> Result<Request<()>, Status> {
            if let Some(Peer(id)) = request.extensions_mut().remove::<Peer>() {
                request.extensions_mut().insert::<PeerIdentity>(identities.peer(id));
                let addr = addr(id).parse().expect("it is an address");
                request.extensions_mut().insert(PeerAddr(addr));
            }
            Ok(request)
        };
        let served = Server::builder()
            .layer(InterceptorLayer::new(name_the_peer))
            .add_routes(manager.routes())
            .serve_with_incoming(accepted.map(Ok::<_, std::io::Error>));
        served.await.expect("a simulated listener never fails");
    }
}

/// Host at the other end of a connection.
#[derive(Clone)]
pub(super) struct Peer(HostId);

impl Connected for Stream {
    type ConnectInfo = Peer;

    fn connect_info(&self) -> Peer {
        Peer(self.peer())
    }
}

pub(super) fn node_id(host: HostId) -> NodeId {
    NodeId::from_text(format!("m{host}"))
}

pub(super) fn addr(host: HostId) -> String {
    format!("10.0.0.{host}:2377")
}

fn host_at(addr: &str) -> HostId {
    let host = addr.rsplit_once('.').and_then(|(_, rest)| rest.split(':').next()?.parse().ok());
    host.expect("it is the address of a host")
}
