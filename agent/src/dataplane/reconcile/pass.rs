//! The reconciler: one pass over all subsystems, and the removal of the data plane at the end of a
//! swarm.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use ipnetwork::Ipv4Network;
use swarmnet_ebpf::map::{MapError, Maps, Netns};
use swarmnet_ebpf::program::Dataplane;
use swarmnet_model::network::encryption::NodeEncryption;
use swarmnet_model::view::assigned;
use tokio::sync::{Notify, watch};

use crate::dataplane::balancer::apply::ServiceWriter;
use crate::dataplane::config::KernelConfig;
use crate::dataplane::encryption::observe::own_key;
use crate::dataplane::error::DataPlaneError;
use crate::dataplane::gateway_pool;
use crate::dataplane::ingress;
use crate::dataplane::ingress::host_routes6::HostRoutes6;
use crate::dataplane::ingress::placeholder::Placeholders;
use crate::dataplane::inputs::Inputs;
use crate::dataplane::kernel::{ApplyError, Kernel};
use crate::dataplane::loader::Loader;
use crate::dataplane::node_rules::NodeRules;
use crate::dataplane::numbers_file::NumbersFile;
use crate::dataplane::reconcile::memory::{
    HOST_READ_INTERVAL, QUIET_HOST_READ_INTERVAL, RoundMemory,
};
use crate::dataplane::reconcile::result::RoundResult;
use crate::dataplane::reconcile::teardown;
use crate::dataplane::resets::causes::Causes;
use crate::dataplane::resolver_namespace::Namespace;
use crate::dataplane::sandbox;
use crate::dataplane::underlay::Underlay;
use crate::dns::Table;
use crate::endpoint_journal::{Endpoint, EndpointJournal, JournalFile, device_names};
use crate::error::chain;
use crate::floating::FloatingAddresses;
use crate::host_ports::owners_file;
use crate::host_ports::port_owners::{Owner, PortOwners};
use crate::managers::received_view::ReceivedView;
use crate::netlink::nft_rules::TableSpec;
use crate::netlink::nft_table::Family;
use crate::netlink::snapshot::Snapshot;
use crate::netlink::{Netlink, netns, nft};

/// Highest number of rounds per pass. A pass needs three: for devices, for the map entries with
/// their indexes, and to see that no change is left.
pub(crate) const ROUNDS_MAX: u32 = 5;

/// Number of different failures that are remembered as logged. Some texts contain a time or number
/// and never come again.
const REPORTED_MAX: usize = 256;

/// Result of a pass: the result of its last round, and whether a sandbox is still to be made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PassResult {
    pub last: RoundResult,
    pub waits_for_sandbox: bool,
}

/// Receives the newest view, and sends the generation that the kernel holds.
pub(crate) struct ViewChannels {
    pub(crate) views: watch::Receiver<Option<ReceivedView>>,
    /// Generation of the view that the kernel holds; never goes back.
    pub(crate) wired: watch::Sender<u64>,
}

/// Channels and tables that the reconciler shares with other parts of the agent.
pub(crate) struct ReconcilerParts {
    pub(crate) channels: ViewChannels,
    pub(crate) journal: Arc<JournalFile>,
    pub(crate) names: Arc<Table>,
    /// Network namespace of the resolver's sockets.
    pub(crate) resolver: Arc<Namespace>,
    /// IP versions for which the host has firewall rules of the operator.
    pub(crate) foreign_rules: watch::Receiver<Vec<Family>>,
    pub(crate) floating: FloatingAddresses,
    pub(crate) mtu: watch::Sender<u32>,
    pub(crate) routes: watch::Sender<Vec<Ipv4Network>>,
    pub(crate) owners: watch::Sender<Vec<Owner>>,
    pub(crate) encryption: watch::Sender<Option<NodeEncryption>>,
}

/// State of the data plane's reconcile loop, which is its only owner.
pub struct Reconciler {
    pub(crate) channels: ViewChannels,
    pub(crate) netlink: Arc<Netlink>,
    pub(crate) loader: Loader,
    /// Loaded programs and maps; `None` outside a swarm.
    pub(crate) plane: Option<Arc<Dataplane>>,
    /// True once the devices with programs of another version run the programs of `plane`.
    pub(crate) taken_over: bool,
    pub(crate) journal: Arc<JournalFile>,
    pub(crate) numbers: NumbersFile,
    pub(crate) names: Arc<Table>,
    pub(crate) resolver: Arc<Namespace>,
    pub(crate) writer: ServiceWriter,
    pub(crate) memory: RoundMemory,
    pub(crate) placeholders: Placeholders,
    /// Programs of the host that listen on published ports, and the same list as last written to
    /// disk.
    pub(crate) port_owners: PortOwners,
    pub(crate) owners_written: Option<Vec<Owner>>,
    /// Inodes of the sockets with which programs took ports of the mesh between two daemons; `None`
    /// before the first pass.
    pub(crate) latecomers: Option<BTreeSet<u32>>,
    pub(crate) directory: PathBuf,
    pub(crate) pool: Ipv4Network,
    pub(crate) node_rules: Arc<NodeRules>,
    pub(crate) cgroup: Option<PathBuf>,
    pub(crate) host_cookie: u64,
    /// Cookies of the sandboxes' network namespaces, by sandbox path.
    pub(crate) cookies: Arc<BTreeMap<PathBuf, u64>>,
    /// Network namespaces of running tasks; `tracking` removes Docker's DNS rules there.
    pub(crate) sandboxes: watch::Sender<BTreeSet<PathBuf>>,
    pub(crate) firewall: watch::Sender<Option<TableSpec>>,
    /// IP versions for which the host has firewall rules of the operator.
    pub(crate) foreign_rules: watch::Receiver<Vec<Family>>,
    pub(crate) underlay: Underlay,
    pub(crate) routes6: HostRoutes6,
    pub(crate) floating: FloatingAddresses,
    pub(crate) mtu: watch::Sender<u32>,
    pub(crate) routes: watch::Sender<Vec<Ipv4Network>>,
    pub(crate) owners: watch::Sender<Vec<Owner>>,
    pub(crate) encryption: watch::Sender<Option<NodeEncryption>>,
    /// Maps in use, for the sweep of the flow table.
    pub(crate) maps: watch::Sender<Option<Maps>>,
    /// Notified when backends or services have left the maps; sockets that lead to them are then
    /// ended.
    pub(crate) backends_left: Arc<Notify>,
    /// Applied changes that wait for the loop of `resets`.
    pub(crate) resets: watch::Sender<Causes>,
    /// Failures that were logged: the same text is not logged again every few seconds.
    pub(crate) reported: BTreeSet<String>,
    /// Blockers since the last reading of the whole maps, such as a port that another program
    /// holds; the log has them.
    pub(crate) blockers: BTreeSet<String>,
    /// Blockers between the two last readings of the whole maps.
    pub(crate) earlier_blockers: BTreeSet<String>,
}

impl Reconciler {
    /// Reads the stored numbers and port owners, and loads the programs.
    ///
    /// # Errors
    /// `DataPlaneError` names the feature or file that is missing on this machine.
    pub(crate) async fn start(
        directory: &Path,
        kernel_config: KernelConfig,
        parts: ReconcilerParts,
    ) -> Result<Self, DataPlaneError> {
        let ReconcilerParts {
            channels,
            journal,
            names,
            resolver,
            foreign_rules,
            floating,
            mtu,
            routes,
            owners,
            encryption,
        } = parts;
        let netlink = Arc::new(Netlink::open()?);
        let host_cookie = netns::own_cookie().map_err(DataPlaneError::Cookie)?;
        let numbers = NumbersFile::open(directory, &journal.read().boot_id);
        let numbers = numbers.map_err(DataPlaneError::State)?;
        let host = Snapshot::read(&netlink).await?;
        // The first session must name the key of the last daemon, else all peers would drop it.
        encryption.send_replace(own_key(&host).map(NodeEncryption::Ready));
        // The same holds for the subnets, without which a holder would hand its addresses over.
        floating.set_host(
            ingress::floating::host_addresses(&host),
            kernel_config.node_rules.floating_hook.is_some(),
        );
        forget_lost_endpoints(&journal, &host).map_err(DataPlaneError::State)?;
        let plane = kernel_config.loader.load().await?;
        let cgroup = find_cgroup2(kernel_config.cgroup2.as_deref());
        if cgroup.is_none() {
            tracing::warn!("no cgroup2 found: services are balanced per packet only");
        }
        Ok(Self {
            channels,
            netlink,
            maps: watch::Sender::new(Some(plane.maps())),
            loader: kernel_config.loader,
            plane: Some(plane),
            taken_over: false,
            journal,
            numbers,
            writer: ServiceWriter::new(cgroup.clone()),
            names,
            resolver,
            memory: RoundMemory::default(),
            placeholders: Placeholders::default(),
            port_owners: PortOwners::remember(owners_file::read(directory), Instant::now()),
            owners_written: None,
            latecomers: None,
            directory: directory.to_path_buf(),
            pool: kernel_config.pool,
            node_rules: kernel_config.node_rules,
            cgroup,
            host_cookie,
            cookies: Arc::default(),
            sandboxes: watch::Sender::default(),
            firewall: watch::Sender::default(),
            foreign_rules,
            floating,
            underlay: Underlay::default(),
            routes6: HostRoutes6::default(),
            mtu,
            routes,
            owners,
            encryption,
            backends_left: Arc::default(),
            resets: watch::Sender::default(),
            reported: BTreeSet::new(),
            blockers: BTreeSet::new(),
            earlier_blockers: BTreeSet::new(),
        })
    }

    /// Returns a receiver for the maps in use.
    pub fn loaded_maps(&self) -> watch::Receiver<Option<Maps>> {
        self.maps.subscribe()
    }

    /// Returns the notification for backends that have left the maps.
    pub fn backends_left(&self) -> Arc<Notify> {
        Arc::clone(&self.backends_left)
    }

    /// Reads the host and brings the kernel to the state that the view asks for. A newer view that
    /// comes meanwhile replaces `received`.
    pub async fn pass(&mut self, received: &mut ReceivedView) -> PassResult {
        self.memory.begin();
        self.run(received, true).await
    }

    /// Brings the kernel to a newer view. For a change of services alone, the host is not read.
    pub async fn follow(&mut self, received: &mut ReceivedView) -> PassResult {
        if self.memory.has_read_host(self.host_read_interval()) {
            self.run(received, false).await
        } else {
            self.pass(received).await
        }
    }

    /// Returns the longest time between two readings of the host.
    pub(crate) fn host_read_interval(&self) -> Duration {
        // The host's monitors do not see the namespace of the encrypted tunnel.
        let is_quiet = self.taken_over
            && self.port_owners.is_empty()
            && self.blockers.is_empty()
            && self.encryption.borrow().is_none();
        if is_quiet { QUIET_HOST_READ_INTERVAL } else { HOST_READ_INTERVAL }
    }

    async fn run(&mut self, received: &mut ReceivedView, reads_host: bool) -> PassResult {
        let reads_host = self.read_cookies().await || reads_host;
        let mut last = RoundResult::Settled;
        for _ in 0..ROUNDS_MAX {
            last = self.round(received, reads_host).await;
            if !matches!(last, RoundResult::Unfinished { .. }) {
                break;
            }
        }
        // Also after a failure: with every change of the maps, the old programs have older data.
        self.take_over().await;
        if last == RoundResult::Settled {
            self.tell_wired(received);
            if reads_host {
                self.tell_sandboxes(received);
            }
        }
        self.report(&last);
        PassResult { last, waits_for_sandbox: self.awaits_sandboxes() }
    }

    pub(crate) fn tell_wired(&self, received: &ReceivedView) {
        self.channels.wired.send_if_modified(|wired| {
            let newer = *wired < received.generation();
            *wired = (*wired).max(received.generation());
            newer
        });
    }

    /// True while the engine has yet to make the sandboxes of joined endpoints.
    pub fn awaits_sandboxes(&self) -> bool {
        let journal = self.journal.read();
        let mut unseen = journal
            .joined()
            .filter_map(|(_, endpoint)| endpoint.sandbox.as_ref())
            .filter(|path| !self.cookies.contains_key(*path))
            .peekable();
        unseen.peek().is_some() && unseen.all(|path| !path.exists())
    }

    /// Logs a blocker that may stay for good. `swarmnet status` names it as long as it lasts.
    pub(crate) fn warn_once(&mut self, action: &impl Display, error: &ApplyError, effect: &str) {
        let text = chain(error);
        let is_known = self.earlier_blockers.contains(&text);
        if self.blockers.len() < REPORTED_MAX && self.blockers.insert(text.clone()) && !is_known {
            tracing::warn!(%action, error = %text, "{effect}");
        }
    }

    fn report(&mut self, last: &RoundResult) {
        if self.reported.len() >= REPORTED_MAX {
            self.reported.clear();
        }
        if let Some(failure) = last.reason()
            && self.reported.insert(failure.to_owned())
        {
            tracing::warn!(error = %failure, "the data plane is not as desired, trying again");
        }
        if *last == RoundResult::Settled {
            self.reported.clear();
        }
    }

    /// Reports the networks to the managers that the host's routes lead to.
    pub(crate) fn tell_routes(&self, kernel: &Kernel) {
        let networks = &kernel.snapshot.routes.networks;
        let led = gateway_pool::reported_networks(self.pool, networks);
        let changed = |known: &mut Vec<_>| std::mem::replace(known, led.clone()) != led;
        if self.routes.send_if_modified(changed) {
            gateway_pool::warn_of_collision(self.pool, networks);
        }
    }

    /// Passes the floating addresses to their elections, once the maps have their ports.
    pub(crate) fn tell_floating(&self, inputs: &Inputs, is_complete: bool) {
        self.floating.set_host(
            ingress::floating::host_addresses(&inputs.snapshot),
            inputs.node_rules.floating_hook.is_some(),
        );
        if let Some(desired) = ingress::floating::desired(inputs, is_complete) {
            self.floating.set_desired(desired);
        }
    }

    /// Writes the table for IPv6 before the programs leave its first clients to the host's stack, which
    /// would refuse them. The firewall loop repeats and reports a failure.
    pub(crate) async fn prepare_firewall(&self, inputs: &Inputs) {
        let told = self.firewall.borrow().clone().filter(|it| !it.forwards_ipv6);
        let spec = told.map(|it| ingress::desired::table(inputs, it.published));
        if let Some(spec) = spec.filter(|it| it.forwards_ipv6) {
            _ = nft::ensure_table(&spec).await;
        }
    }

    /// Sends the ports that the maps have now to the firewall loop.
    pub(crate) fn tell_firewall(&self, inputs: &Inputs, maps: &Maps) -> Result<(), MapError> {
        let spec =
            ingress::desired::table(inputs, ingress::served_ports::read(maps, &inputs.view)?);
        self.firewall.send_if_modified(|current| {
            let changed = current.as_ref() != Some(&spec);
            *current = Some(spec);
            changed
        });
        Ok(())
    }

    pub(crate) async fn loaded(&mut self) -> Result<Arc<Dataplane>, String> {
        if let Some(plane) = &self.plane {
            return Ok(Arc::clone(plane));
        }
        let plane = self.loader.load().await.map_err(|error| chain(&error))?;
        self.taken_over = false;
        self.maps.send_replace(Some(plane.maps()));
        self.plane = Some(Arc::clone(&plane));
        Ok(plane)
    }

    /// Reads the cookies of new sandboxes; returns true if a sandbox came or went.
    async fn read_cookies(&mut self) -> bool {
        let journal = self.journal.read();
        let paths: Vec<_> = journal.joined().filter_map(|(_, e)| e.sandbox.clone()).collect();
        let mut changed = self.cookies.keys().any(|path| !paths.contains(path));
        if changed {
            Arc::make_mut(&mut self.cookies).retain(|path, _| paths.contains(path));
        }
        for path in paths {
            if !self.cookies.contains_key(&path)
                && path.exists()
                && let Ok(cookie) = netns::cookie_at(&path).await
            {
                self.lead_sockets(&journal, &path, cookie);
                Arc::make_mut(&mut self.cookies).insert(path, cookie);
                changed = true;
            }
        }
        changed
    }

    /// Writes the overlay addresses of a sandbox for the socket programs at once, because its
    /// container is about to start and the pass may wait for the kernel. After a failure, the pass
    /// writes them.
    fn lead_sockets(&self, journal: &EndpointJournal, path: &Path, cookie: u64) {
        let Some(plane) = &self.plane else { return };
        let own = journal.joined().map(|(_, e)| e).filter(|e| e.sandbox.as_deref() == Some(path));
        if let Err(error) = plane.maps().set::<Netns>(&cookie, &sandbox::desired::netns(own)) {
            tracing::debug!(%error, "telling the socket programs of a sandbox");
        }
    }

    /// Reports the sandboxes in which the socket programs lead to the resolver, so that the
    /// engine's DNS rules are not needed there. Sandboxes of standalone containers are left out, because
    /// these may leave their swarm networks.
    fn tell_sandboxes(&self, received: &ReceivedView) {
        let journal = self.journal.read();
        let of_tasks =
            journal.joined().filter(|(_, e)| assigned(&received.view, &e.task).is_some());
        let sandboxes = of_tasks.filter_map(|(_, e)| e.sandbox.clone());
        let is_led = |path: &PathBuf| self.cgroup.is_some() && self.cookies.contains_key(path);
        let led: BTreeSet<_> = sandboxes.filter(is_led).collect();
        self.sandboxes.send_if_modified(|known| std::mem::replace(known, led.clone()) != led);
    }

    /// Removes the data plane from the kernel, after the node has left its swarm.
    ///
    /// # Errors
    /// The first part that could not be removed. All other steps have been tried.
    pub async fn remove_all(&mut self) -> Result<(), String> {
        self.placeholders = Placeholders::default();
        self.port_owners = PortOwners::default();
        self.write_port_owners();
        self.firewall.send_replace(None);
        self.floating.reset();
        self.encryption.send_replace(None);
        self.cookies = Arc::default();
        self.sandboxes.send_replace(BTreeSet::new());
        self.writer = ServiceWriter::new(self.cgroup.clone());
        self.memory = RoundMemory::default();
        self.maps.send_replace(None);
        let plane = self.plane.take();
        let failures = teardown::remove_everything(
            &self.netlink,
            plane.as_ref(),
            &self.resolver,
            &self.journal,
        )
        .await;
        self.names.journal_changed(|| self.journal.read());
        self.numbers.clear();
        failures.into_iter().next().map_or(Ok(()), Err)
    }
}

/// Removes endpoints without a device: if the engine died with its containers, it may never call Leave.
fn forget_lost_endpoints(journal: &JournalFile, host: &Snapshot) -> std::io::Result<()> {
    let there = |id: &String, endpoint: &Endpoint| {
        endpoint.sandbox.is_none() || host.links.contains_key(&device_names(id, endpoint).0)
    };
    journal.update(|journal| journal.endpoints.retain(|id, endpoint| there(id, endpoint)))
}

/// Returns the root of cgroup2: the configured path, else the usual mount point, also that of
/// hybrid systems.
pub fn find_cgroup2(configured: Option<&Path>) -> Option<PathBuf> {
    let usual = [Path::new("/sys/fs/cgroup"), Path::new("/sys/fs/cgroup/unified")];
    let mut candidates: Vec<&Path> = configured.into_iter().collect();
    if configured.is_none() {
        candidates.extend(usual);
    }
    let is_cgroup2 = |path: &&Path| path.join("cgroup.controllers").exists();
    candidates.into_iter().find(is_cgroup2).map(Path::to_path_buf)
}
