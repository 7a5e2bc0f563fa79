//! The node's data plane, as the rest of the agent uses it: a handle, its configuration, its
//! errors.
//!
//! Owns: start and end of all parts that forward packets. Does not own: the services and addresses
//! (the view names them), containers (the engine), the order of a pass (`reconcile`).
//!
//! Eight subsystems configure the kernel: `policy`, `sandbox`, `bandwidth`, `encryption`, `overlay`, `balancer`,
//! `ingress` and `egress`. The other directories serve them, or run beside them:
//!
//! - `reconcile` is the loop that observes, plans and applies for all of them.
//! - `inputs` has the data from which they plan, and `map_entries` the types in which they compare maps.
//! - `kernel` loads the programs, and gives the subsystems access to maps and netlink.
//! - `bans` blocks clients, and `resets` ends the connections that can no longer work.
//! - `ejection` keeps new connections from replicas that fail them.
//! - `diagnostics` reads the state and the counters for reports.

pub mod balancer;
pub mod bandwidth;
pub mod bans;
pub mod config;
pub(crate) mod diagnostics;
pub mod egress;
pub(crate) mod ejection;
pub mod encryption;
pub mod error;
pub mod ingress;
pub mod inputs;
pub mod kernel;
pub mod map_entries;
pub mod overlay;
pub mod policy;
pub mod reconcile;
pub mod resets;
pub mod sandbox;
mod start;

pub use config::DataPlaneConfig;
pub use error::DataPlaneError;
pub use kernel::loader::Attach;

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddrV4};
use std::path::Path;
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use ipnetwork::Ipv4Network;
use swarmnet_ebpf::abi::Be32;
use swarmnet_ebpf::map::{Listeners6, Maps};
use swarmnet_model::diagnostics::applications::ApplicationFacts;
use swarmnet_model::diagnostics::routing::RoutingFound;
use swarmnet_model::labels::egress_source::SourceAddresses;
use swarmnet_model::network::encryption::NodeEncryption;
use swarmnet_model::node::firewall::ClosedRange;
use swarmnet_model::view::{Peer, assigned};
use swarmnet_model::{Attachment, NodeId, NodePort, NodeView, ProbeReport, Task, TaskId};
use tokio::net::UnixListener;
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::dataplane::diagnostics::{flows, refusals, state, task_ports};
use crate::dataplane::reconcile::numbers_file;
use crate::dataplane::sandbox::{gateway_mtu, listener};
use crate::dns::counters::Counters;
use crate::endpoint_journal::{EndpointJournal, JOURNAL, JournalFile};
use crate::error::chain;
use crate::etc_files::TaskFiles;
use crate::etc_files::resolv::resolv_conf_here;
use crate::floating::FloatingAddresses;
use crate::host_ports::port_owners::Owner;
use crate::managers::received_view::ReceivedView;
use crate::metrics::AgentMetrics;
use crate::plugin::server;
use crate::plugin::wire_up::Plugin;
use crate::probe::{self, TestRequest, call};
use crate::wiring::commands::{Command, PendingChange};
use crate::wiring::plane_state::PlaneState;
use crate::wiring::task_networks as networks;
use crate::wiring::{PrepareError, TaskNetworks, Wiring};

/// Handle to the running data plane; cheap to clone.
#[derive(Clone, Debug)]
pub struct DataPlane {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    views: watch::Sender<Option<ReceivedView>>,
    commands: mpsc::Sender<Command>,
    probe_requests: mpsc::Sender<TestRequest>,
    applied: watch::Receiver<u64>,
    journal: Arc<JournalFile>,
    pool: Ipv4Network,
    routes: watch::Receiver<Vec<Ipv4Network>>,
    egress_sources: watch::Receiver<SourceAddresses>,
    closed_ranges: watch::Sender<Vec<ClosedRange>>,
    encryption: watch::Sender<Option<NodeEncryption>>,
    encrypted_peers: watch::Sender<BTreeSet<NodeId>>,
    owners: watch::Sender<Vec<Owner>>,
    floating: FloatingAddresses,
    files: TaskFiles,
    answered: Arc<Counters>,
    admissions: Semaphore,
    bans: OnceLock<Arc<bans::Bans>>,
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

pub(crate) fn open_journal(state_dir: &Path) -> std::io::Result<Arc<JournalFile>> {
    // Devices and pins do not survive a reboot.
    let boot_id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id")?;
    JournalFile::open(state_dir.join("agent").join(JOURNAL), boot_id.trim()).map(Arc::new)
}

#[async_trait]
impl Wiring for DataPlane {
    fn set_view(&self, received: ReceivedView) {
        self.inner.views.send_replace(Some(received));
    }

    fn routes(&self) -> watch::Receiver<Vec<Ipv4Network>> {
        self.inner.routes.clone()
    }

    fn egress_sources(&self) -> watch::Receiver<SourceAddresses> {
        self.inner.egress_sources.clone()
    }

    fn closed_ranges(&self) -> watch::Receiver<Vec<ClosedRange>> {
        self.inner.closed_ranges.subscribe()
    }

    fn encrypted_peers(&self) -> watch::Receiver<BTreeSet<NodeId>> {
        self.inner.encrypted_peers.subscribe()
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
        let labels = assigned(view, &task.id).map(|assigned| &assigned.policy);
        if labels.is_some_and(|labels| labels.options().limits_bandwidth()) {
            let support = bandwidth::support::check().await;
            support.map_err(|error| PrepareError::Impossible { reason: error.to_string() })?;
        }
        let gateway = networks::needs_gateway(task, view);
        let wired = self.wire(&task.id, &task.attachments, view, gateway)?;
        if wired.networks.is_empty() {
            return Ok(wired);
        }
        let id = task.id.as_str();
        let text =
            || resolv_conf_here(&task.spec.container.dns, &task.attachments, task.has_net_admin());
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

    async fn admit_clients(&self, task: &Task) {
        let journal = self.inner.journal.read();
        let gateway = journal.gateway_of(&task.id).filter(|_| !task.endpoint_spec.ports.is_empty());
        let Some((maps, (id, gateway))) = self.maps().zip(gateway) else { return };
        let _turn = self.inner.admissions.acquire().await;
        if let Err(error) = listener::admit(&maps, task, (id, gateway)).await {
            let error = chain(&error);
            tracing::warn!(
                error,
                task.id = %task.id,
                "cannot prepare a task for IPv6 clients; it sees them by their IPv4 aliases"
            );
        }
        // The routes for IPv6 clients must exist by now, because they get an MTU, too.
        if let Err(error) = gateway_mtu::widen(id, gateway).await {
            let error = chain(&error);
            tracing::warn!(
                error,
                task.id = %task.id,
                "cannot raise the MTU of a task's gateway; full-size packets from outside may not \
                 reach it"
            );
        }
    }

    async fn release(&self, task: &TaskId) {
        let gateway = self.inner.journal.read().gateways.get(task).copied();
        if let Some((maps, address)) = self.maps().zip(gateway)
            && let Err(error) = maps.delete::<Listeners6>(&Be32::new(address))
        {
            tracing::warn!(
                %error,
                task.id = %task,
                "cannot remove a task from the IPv6 listeners; the entry stays until another task \
                 replaces it"
            );
        }
        if let Err(error) = self.inner.journal.update(|journal| journal.release(task)) {
            tracing::warn!(
                %error,
                task.id = %task,
                "cannot release a task in the plugin journal; its gateway address stays reserved"
            );
        }
    }

    async fn forget(&self, task: &TaskId) {
        note(self.inner.files.remove(task.as_str()));
    }

    fn forget_others(&self, tasks: &BTreeSet<TaskId>) {
        let ids = tasks.iter().map(ToString::to_string).collect();
        note(self.inner.files.keep(&ids));
    }

    async fn probe(&self, test: u64) -> ProbeReport {
        let stopped = || ProbeReport {
            test,
            problem: Some("the data plane has stopped".to_owned()),
            ..ProbeReport::default()
        };
        let (reply_tx, reply_rx) = oneshot::channel();
        if self.inner.probe_requests.send(TestRequest { test, reply: reply_tx }).await.is_err() {
            return stopped();
        }
        reply_rx.await.unwrap_or_else(|_| stopped())
    }

    async fn reached(&self, peers: Vec<Peer>) -> Vec<NodeId> {
        let Some(maps) = self.maps() else { return Vec::new() };
        probe::reach::reached(&maps, peers).await
    }

    async fn test_routing(&self, peers: Vec<Peer>) -> Vec<RoutingFound> {
        let Some(maps) = self.maps() else { return Vec::new() };
        let test = move || probe::routing::test(&maps, &peers);
        tokio::task::spawn_blocking(test).await.unwrap_or_default()
    }

    fn metrics(&self) -> AgentMetrics {
        let view = self.inner.views.borrow().as_ref().map(|received| Arc::clone(&received.view));
        let peers = self.maps().zip(view).map(|(maps, view)| probe::statistics::read(&maps, &view));
        AgentMetrics {
            drops: self.maps().map(|maps| state::drops(&maps)).unwrap_or_default(),
            names: self.inner.answered.outcomes(),
            applied: *self.inner.applied.borrow(),
            floating: self.inner.floating.list(),
            peers: peers.unwrap_or_default(),
            ..AgentMetrics::default()
        }
    }

    async fn failed_requests(&self) -> ApplicationFacts {
        let view = self.inner.views.borrow().as_ref().map(|received| Arc::clone(&received.view));
        let mut facts = ApplicationFacts::default();
        if let Some((maps, view)) = self.maps().zip(view) {
            let journal = self.inner.journal.read();
            let directory = self.inner.journal.directory().to_owned();
            // Maps that cannot be read have a finding of their own.
            let read = move || {
                let ejections = ejection::in_force(&maps).unwrap_or_default();
                let numbers = (!ejections.is_empty()).then(|| numbers_file::read(&directory));
                let numbers = numbers.and_then(Result::ok).unwrap_or_default();
                ApplicationFacts {
                    failed_calls: flows::failed_calls(&maps, &view),
                    refusals: refusals::recent(&maps, &view, &journal),
                    refusing_ports: refusals::refusing_ports(&maps),
                    ports: task_ports::read(&maps, &view).unwrap_or_default(),
                    ejections: ejection::by_task(&ejections, &numbers),
                    ..ApplicationFacts::default()
                }
            };
            facts = tokio::task::spawn_blocking(read).await.unwrap_or_default();
        }
        ApplicationFacts { failed_lookups: self.inner.answered.failed_lookups.recent(), ..facts }
    }

    async fn inspect(&self) -> PlaneState {
        state::inspect(self.would_do().await, self.maps().as_ref(), self.inner.journal.directory())
    }
}

impl DataPlane {
    /// Returns a function that probes a node, and says whether it is silent.
    pub fn node_probe(&self) -> impl Fn(IpAddr) -> bool + use<> {
        probe::of_silence(self.inner.maps.get().cloned())
    }

    /// Returns the bans of this node.
    pub fn bans(&self) -> Arc<bans::Bans> {
        Arc::clone(self.inner.bans.get().expect("set by `start`"))
    }

    /// Returns the programs of the host that have published ports.
    pub fn port_owners(&self) -> watch::Receiver<Vec<Owner>> {
        self.inner.owners.subscribe()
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
        tracing::warn!(
            %error,
            "cannot remove the /etc files of a container that is gone; they stay on disk"
        );
    }
}
