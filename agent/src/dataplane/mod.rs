//! The node's data plane, as the rest of the agent uses it: a handle, its configuration, its
//! errors.
//!
//! Owns: start and end of all parts that forward packets. Does not own: the services and addresses
//! (the view names them), containers (the engine), the order of a pass (`reconcile`).

pub mod balancer;
pub mod brief;
pub mod config;
pub mod edit;
pub mod encryption;
pub mod error;
mod flood;
pub mod gateway_pool;
pub mod identity;
pub mod ingress;
pub mod inputs;
pub mod kernel;
pub mod loader;
mod look;
pub mod lookup;
pub mod mtu;
pub mod node_rules;
pub mod numbers;
pub mod numbers_file;
pub mod overlay;
pub mod policy;
pub mod read_extent;
pub mod reconcile;
pub mod resets;
pub mod resolver_namespace;
pub mod sandbox;
pub mod standby;
pub mod trial;
pub mod underlay;

pub use config::DataPlaneConfig;
pub use error::DataPlaneError;
pub use loader::Attach;

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddrV4};
use std::path::Path;
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use futures::future::BoxFuture;
use ipnetwork::Ipv4Network;
use swarmnet_ebpf::abi::Be32;
use swarmnet_ebpf::map::{Listeners6, Maps};
use swarmnet_model::network::encryption::NodeEncryption;
use swarmnet_model::{Attachment, Findings, NodePort, NodeView, Task, TaskId, Timestamp};
use tokio::net::UnixListener;
use tokio::sync::{Notify, Semaphore, mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::dataplane::balancer::conntrack;
use crate::dataplane::balancer::sockets::{self, SocketSweep};
use crate::dataplane::ingress::firewall;
use crate::dataplane::mtu::MTU_AT_FIRST;
use crate::dataplane::reconcile::pass::{Reconciler, ReconcilerParts, ViewChannels};
use crate::dataplane::resolver_namespace::Namespace;
use crate::dataplane::sandbox::{listener, tracking};
use crate::dns::counters::Counters;
use crate::dns::feed::{self, NameChannels};
use crate::dns::{self, Table};
use crate::endpoint_journal::{EndpointJournal, JOURNAL, JournalFile};
use crate::error::chain;
use crate::etc_files::TaskFiles;
use crate::etc_files::resolv::resolv_conf_here;
use crate::floating::{self, FloatingAddresses};
use crate::host_ports::port_owners::Owner;
use crate::managers::received_view::ReceivedView;
use crate::metrics::AgentMetrics;
use crate::netlink::nft_table::Family;
use crate::plugin::server;
use crate::plugin::wire_up::Plugin;
use crate::probe::{self, ProbeInputs, TestRequest, call};
use crate::wiring::commands::{Command, PendingChange, ReconcileChannels};
use crate::wiring::plane_state::PlaneState;
use crate::wiring::task_networks as networks;
use crate::wiring::{PrepareError, TaskNetworks, Wiring};

/// Size of the queue of commands. Few of them wait, because the engine connects the networks of a
/// container one after the other.
const COMMANDS_MAX: usize = 64;
/// Most tasks that are prepared for IPv6 clients at a time; each takes three threads.
const ADMISSIONS_MAX: usize = 4;

/// Handle to the running data plane; cheap to clone.
#[derive(Clone, Debug)]
pub struct DataPlane {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    views: watch::Sender<Option<ReceivedView>>,
    commands: mpsc::Sender<Command>,
    orders: mpsc::Sender<TestRequest>,
    applied: watch::Receiver<u64>,
    journal: Arc<JournalFile>,
    pool: Ipv4Network,
    routes: watch::Receiver<Vec<Ipv4Network>>,
    encryption: watch::Sender<Option<NodeEncryption>>,
    owners: watch::Sender<Vec<Owner>>,
    floating: FloatingAddresses,
    files: TaskFiles,
    answered: Arc<Counters>,
    admissions: Semaphore,
    /// Maps in use; set as soon as the programs are loaded.
    maps: OnceLock<watch::Receiver<Option<Maps>>>,
    stop: CancellationToken,
    tasks: TaskTracker,
    plugin: PluginServer,
}

/// Plugin server. It ends before the reconcile loop, because its calls in progress need that loop.
#[derive(Debug, Default)]
struct PluginServer {
    stop: CancellationToken,
    tasks: TaskTracker,
}

impl PluginServer {
    fn start(&self, listener: UnixListener, plugin: Plugin) {
        self.tasks.spawn(server::run(listener, Arc::new(plugin), self.stop.clone()));
    }

    async fn end(&self) {
        self.stop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }
}

pub(crate) fn open_journal(directory: &Path) -> std::io::Result<Arc<JournalFile>> {
    // Devices and pins do not survive a reboot.
    let boot_id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id")?;
    JournalFile::open(directory.join(JOURNAL), boot_id.trim()).map(Arc::new)
}

#[async_trait]
impl Wiring for DataPlane {
    fn set_view(&self, received: ReceivedView) {
        self.inner.views.send_replace(Some(received));
    }

    fn routes(&self) -> watch::Receiver<Vec<Ipv4Network>> {
        self.inner.routes.clone()
    }

    fn encryption(&self) -> watch::Receiver<Option<NodeEncryption>> {
        self.inner.encryption.subscribe()
    }

    fn floating(&self) -> &FloatingAddresses {
        &self.inner.floating
    }

    fn applied(&self) -> watch::Receiver<u64> {
        self.inner.applied.clone()
    }

    fn take_call(&self) -> Option<SocketAddrV4> {
        call::take_call(&self.maps()?)
    }

    async fn prepare(&self, task: &Task, view: &NodeView) -> Result<TaskNetworks, PrepareError> {
        let gateway = networks::needs_gateway(task, view);
        let wired = self.wire(&task.id, &task.attachments, view, gateway)?;
        if wired.networks.is_empty() {
            return Ok(wired);
        }
        let (id, text) = (task.id.as_str(), || resolv_conf_here(&task.spec.container.dns));
        let resolv_conf =
            self.inner.files.resolv.write_once(id, text).map_err(PrepareError::EtcFile)?;
        let hosts = Some(self.inner.files.hosts.path(id));
        Ok(TaskNetworks { resolv_conf: Some(resolv_conf), hosts, ..wired })
    }

    async fn attach(
        &self,
        id: &TaskId,
        attachments: &[Attachment],
        view: &NodeView,
        gateway: bool,
    ) -> Result<TaskNetworks, PrepareError> {
        let gateway = gateway && !networks::all_internal(attachments, view);
        self.wire(id, attachments, view, gateway)
    }

    async fn admit_clients6(&self, task: &Task) {
        let journal = self.inner.journal.read();
        let gateway = journal.gateway_of(&task.id).filter(|_| !task.endpoint_spec.ports.is_empty());
        let Some((maps, (id, gateway))) = self.maps().zip(gateway) else { return };
        let _turn = self.inner.admissions.acquire().await;
        if let Err(error) = listener::admit(&maps, task, (id, gateway)).await {
            let error = chain(&error);
            tracing::warn!(error, task.id = %task.id, "the task sees IPv6 clients by their aliases");
        }
    }

    async fn release(&self, task: &TaskId) {
        let gateway = self.inner.journal.read().gateways.get(task).copied();
        if let Some((maps, address)) = self.maps().zip(gateway)
            && let Err(error) = maps.delete::<Listeners6>(&Be32::new(address))
        {
            tracing::warn!(%error, task.id = %task, "removing the task from the IPv6 listeners");
        }
        if let Err(error) = self.inner.journal.update(|journal| journal.release(task)) {
            tracing::warn!(%error, task.id = %task, "writing the plugin journal");
        }
    }

    async fn forget(&self, task: &TaskId) {
        note(self.inner.files.remove(task.as_str()));
    }

    fn forget_others(&self, tasks: &BTreeSet<TaskId>) {
        let ids = tasks.iter().map(ToString::to_string).collect();
        note(self.inner.files.keep(&ids));
    }

    async fn probe(&self, test: u64) -> Findings {
        let stopped = || Findings {
            test,
            problem: Some("the data plane has stopped".to_owned()),
            ..Findings::default()
        };
        let (reply_tx, reply_rx) = oneshot::channel();
        if self.inner.orders.send(TestRequest { test, reply: reply_tx }).await.is_err() {
            return stopped();
        }
        reply_rx.await.unwrap_or_else(|_| stopped())
    }

    fn metrics(&self) -> AgentMetrics {
        AgentMetrics {
            drops: self.maps().map(|maps| look::drops(&maps)).unwrap_or_default(),
            names: self.inner.answered.outcomes(),
            applied: *self.inner.applied.borrow(),
            floating: self.inner.floating.list(),
            ..AgentMetrics::default()
        }
    }

    async fn look(&self) -> PlaneState {
        look::look(self.would_do().await, self.maps().as_ref(), self.inner.journal.directory())
    }
}

impl DataPlane {
    /// Starts the plugin server and the reconcile loop; both run outside a swarm, too.
    ///
    /// The plugin answers before the programs are loaded, because a booting engine waits for it.
    ///
    /// # Errors
    /// `DataPlaneError` names the feature or file that is missing on this machine.
    ///
    /// The future is boxed, so that the data plane is compiled once, here.
    pub fn start(config: DataPlaneConfig) -> BoxFuture<'static, Result<Self, DataPlaneError>> {
        Box::pin(Self::start_parts(config))
    }

    async fn start_parts(config: DataPlaneConfig) -> Result<Self, DataPlaneError> {
        let journal =
            open_journal(&config.state_dir.join("agent")).map_err(DataPlaneError::State)?;
        let (pool, led) = gateway_pool::open(&journal.read(), config.gateway_pool).await?;
        let kernel_config = config.kernel_config(pool);
        let (views_tx, views_rx) = watch::channel(None);
        let (commands_tx, commands) = mpsc::channel(COMMANDS_MAX);
        let (orders_tx, orders_rx) = mpsc::channel(1);
        let (wired_tx, wired_rx) = watch::channel(0);
        let (applied_tx, applied_rx) = watch::channel(0);
        let names = Arc::new(Table::default());
        let resolver = Arc::new(Namespace::of(&config.resolver).map_err(DataPlaneError::Resolver)?);
        let (mtu_tx, mtu_rx) = watch::channel(MTU_AT_FIRST);
        // The routes must be known before the first session, because managers choose subnets by
        // them.
        let (routes_tx, routes_rx) = watch::channel(led);
        let inner = Arc::new(Inner {
            views: views_tx,
            commands: commands_tx,
            orders: orders_tx,
            applied: applied_rx,
            routes: routes_rx,
            encryption: watch::Sender::default(),
            owners: watch::Sender::default(),
            journal: Arc::clone(&journal),
            pool,
            files: TaskFiles::of(&config.state_dir).map_err(DataPlaneError::State)?,
            floating: FloatingAddresses::default(),
            answered: Arc::default(),
            admissions: Semaphore::new(ADMISSIONS_MAX),
            maps: OnceLock::new(),
            stop: CancellationToken::new(),
            tasks: TaskTracker::new(),
            plugin: PluginServer::default(),
        });
        let plane = Self { inner };
        plane.serve_plugin(config.plugin_listener, mtu_rx.clone(), config.node_rules.ipv6_egress);
        let Inner { stop, tasks, .. } = &*plane.inner;
        tasks.spawn(flood::run(Arc::clone(&resolver), views_rx.clone(), stop.child_token()));
        let host_changed = Arc::new(Notify::new());
        let parts = ReconcilerParts {
            channels: ViewChannels { views: views_rx.clone(), wired: wired_tx },
            journal: Arc::clone(&journal),
            names: Arc::clone(&names),
            resolver,
            foreign_rules: plane.watch_host(&host_changed).await,
            floating: plane.inner.floating.clone(),
            mtu: mtu_tx,
            routes: routes_tx,
            owners: plane.inner.owners.clone(),
            encryption: plane.inner.encryption.clone(),
        };
        let reconciler = match Reconciler::start(journal.directory(), kernel_config, parts).await {
            Ok(reconciler) => reconciler,
            Err(error) => {
                // Dropping the receiver ends the plugin calls that wait for the loop.
                drop(commands);
                plane.shutdown().await;
                return Err(error);
            }
        };
        plane.age_flows(&reconciler);
        plane.elect_holders(&reconciler, config.clock);
        plane.serve_probes(&reconciler, orders_rx, mtu_rx);
        let fed = NameChannels { views: views_rx.clone(), wired: wired_rx, applied: applied_tx };
        plane.serve_names(config.resolver, names, fed);
        let channels = ReconcileChannels { received: views_rx, commands, host_changed };
        plane.reconcile(reconciler, channels);
        Ok(plane)
    }

    /// Starts the server for the engine's plugin calls.
    fn serve_plugin(&self, listener: UnixListener, mtu: watch::Receiver<u32>, ipv6_egress: bool) {
        let Inner { journal, views, commands, plugin, .. } = &*self.inner;
        let (journal, views, commands) = (Arc::clone(journal), views.subscribe(), commands.clone());
        plugin.start(listener, Plugin { journal, views, commands, mtu, ipv6_egress });
    }

    /// Starts the loop of the floating addresses.
    fn elect_holders(&self, reconciler: &Reconciler, clock: fn() -> Timestamp) {
        let Inner { stop, tasks, floating, .. } = &*self.inner;
        let elections = floating::run::run(floating.clone(), reconciler.loaded_maps(), clock);
        tasks.spawn(stop.child_token().run_until_cancelled_owned(elections));
    }

    /// Starts the loop for connectivity tests.
    fn serve_probes(
        &self,
        reconciler: &Reconciler,
        orders: mpsc::Receiver<TestRequest>,
        mtu: watch::Receiver<u32>,
    ) {
        let Inner { stop, tasks, maps, views, .. } = &*self.inner;
        let maps = maps.get_or_init(|| reconciler.loaded_maps()).clone();
        let inputs = ProbeInputs { maps, views: views.subscribe(), mtu };
        tasks.spawn(probe::run(orders, inputs, stop.child_token()));
    }

    /// Returns a function that probes a node, and says whether it is silent.
    pub fn node_probe(&self) -> impl Fn(IpAddr) -> bool + use<> {
        probe::of_silence(self.inner.maps.get().cloned())
    }

    /// Returns the programs of the host that have published ports.
    pub fn port_owners(&self) -> watch::Receiver<Vec<Owner>> {
        self.inner.owners.subscribe()
    }

    /// Starts the DNS server of tasks, and the loop that updates its names from the view.
    fn serve_names(&self, sockets: dns::Sockets, names: Arc<Table>, fed: NameChannels) {
        let Inner { stop, tasks, answered, journal, .. } = &*self.inner;
        let (table, counters) = (Arc::clone(&names), Arc::clone(answered));
        tasks.spawn(dns::serve(sockets, table, counters, stop.child_token()));
        tasks.spawn(feed::run(names, Arc::clone(journal), fed, stop.child_token()));
    }

    /// Starts the monitors that wake the reconcile loop; returns the IP versions with foreign rules.
    async fn watch_host(&self, changed: &Arc<Notify>) -> watch::Receiver<Vec<Family>> {
        let Inner { stop, tasks, .. } = &*self.inner;
        tasks.spawn(reconcile::host_changes::run(Arc::clone(changed), stop.child_token()));
        let (families, follow) = firewall::watch_foreign(Arc::clone(changed)).await;
        tasks.spawn(stop.child_token().run_until_cancelled_owned(follow));
        families
    }

    /// Starts the reconcile loop, and the loops that write its rules on the host and in sandboxes.
    fn reconcile(&self, reconciler: Reconciler, channels: ReconcileChannels) {
        let Inner { stop, tasks, .. } = &*self.inner;
        tasks.spawn(tracking::run(reconciler.sandboxes.subscribe(), stop.child_token()));
        let rules = firewall::keep_own(reconciler.firewall.subscribe(), reconciler.loaded_maps());
        tasks.spawn(stop.child_token().run_until_cancelled_owned(rules));
        tasks.spawn(reconcile::run(reconciler, channels, stop.child_token()));
    }

    /// Starts the sweeps for expired flows and for sockets whose backend is gone.
    fn age_flows(&self, reconciler: &Reconciler) {
        let Inner { stop, tasks, journal, .. } = &*self.inner;
        let maps = || reconciler.loaded_maps();
        tasks.spawn(conntrack::run(maps(), stop.child_token()));
        let resets = resets::run(reconciler.resets.clone(), maps(), Arc::clone(journal));
        tasks.spawn(stop.child_token().run_until_cancelled_owned(resets));
        let (journal, left) = (Arc::clone(journal), reconciler.backends_left());
        tasks.spawn(sockets::run(SocketSweep { maps: maps(), journal, left }, stop.child_token()));
    }

    /// Returns the maps in use; `None` outside a swarm.
    fn maps(&self) -> Option<Maps> {
        self.inner.maps.get()?.borrow().clone()
    }

    fn wire(
        &self,
        id: &TaskId,
        attachments: &[Attachment],
        view: &NodeView,
        gateway: bool,
    ) -> Result<TaskNetworks, PrepareError> {
        let mut networks = networks::overlays(id, attachments, view)?;
        let pool = self.inner.pool;
        let gateway = if gateway {
            let reserve = |journal: &mut EndpointJournal| journal.reserve_gateway(id, pool);
            let address = self.inner.journal.update(reserve).map_err(PrepareError::Journal)?;
            Some(address.ok_or(PrepareError::NoGatewayAddress)?)
        } else {
            None
        };
        networks.extend(gateway.map(|address| networks::gateway(id, address, pool)));
        Ok(TaskNetworks { networks, gateway, ..TaskNetworks::default() })
    }

    /// Returns the changes of the next pass, as text; the list is empty if the kernel is as
    /// desired.
    ///
    /// # Errors
    /// `Unreadable` if the kernel could not be read, `Stopped` after [`Self::shutdown`].
    pub async fn pending(&self) -> Result<Vec<String>, DataPlaneError> {
        Ok(self.would_do().await?.into_iter().map(|pending| pending.what).collect())
    }

    async fn would_do(&self) -> Result<Vec<PendingChange>, DataPlaneError> {
        let (reply_tx, reply_rx) = oneshot::channel();
        let command = Command::Pending { reply: reply_tx };
        self.inner.commands.send(command).await.map_err(|_| DataPlaneError::Stopped)?;
        let pending = reply_rx.await.map_err(|_| DataPlaneError::Stopped)?;
        pending.map_err(|reason| DataPlaneError::Unreadable { reason })
    }

    /// Gives a port to the mesh that is kept for a program of the host.
    ///
    /// # Errors
    /// `InUse` if the program still listens, `Stopped` after [`Self::shutdown`].
    pub async fn take_port(&self, port: NodePort) -> Result<(), DataPlaneError> {
        let (reply_tx, reply_rx) = oneshot::channel();
        let id = (port.protocol.number(), port.port);
        let command = Command::TakePort { port: id, reply: reply_tx };
        self.inner.commands.send(command).await.map_err(|_| DataPlaneError::Stopped)?;
        let taken = reply_rx.await.map_err(|_| DataPlaneError::Stopped)?;
        taken.map_err(|owner| DataPlaneError::InUse { port, program: owner.program.name })
    }

    /// Stops the loops and the plugin server. The kernel's state stays, so packets keep flowing.
    pub async fn shutdown(&self) {
        self.inner.plugin.end().await;
        self.inner.stop.cancel();
        self.inner.tasks.close();
        self.inner.tasks.wait().await;
    }

    /// Removes the whole data plane from the kernel, after the node has left the swarm.
    ///
    /// # Errors
    /// `DataPlaneError` names the first part that could not be removed.
    pub async fn remove_all(&self) -> Result<(), DataPlaneError> {
        self.inner.views.send_replace(None);
        let (reply_tx, reply_rx) = oneshot::channel();
        let command = Command::RemoveAll { reply: reply_tx };
        self.inner.commands.send(command).await.map_err(|_| DataPlaneError::Stopped)?;
        let removed = reply_rx.await.map_err(|_| DataPlaneError::Stopped)?;
        removed.map_err(|reason| DataPlaneError::Teardown { reason })
    }
}

/// Logs a failed removal of files; a left-over file does no harm.
fn note(removed: std::io::Result<()>) {
    if let Err(error) = removed {
        tracing::warn!(%error, "removing a file of a container that is gone");
    }
}
