//! State of the reconcile loop, from its start to the removal of the data plane.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ipnetwork::Ipv4Network;
use swarmnet_ebpf::map::Maps;
use tokio::sync::watch;

use crate::dataplane::balancer::apply::ServiceWriter;
use crate::dataplane::config::{KernelConfig, find_cgroup2};
use crate::dataplane::egress::wanted::with_sources;
use crate::dataplane::error::DataPlaneError;
use crate::dataplane::ingress::host_routes6::HostRoutes6;
use crate::dataplane::inputs::Inputs;
use crate::dataplane::inputs::node_rules::{FilteredUplinks, NodeRules};
use crate::dataplane::kernel::Kernel;
use crate::dataplane::kernel::resolver_namespace::Namespace;
use crate::dataplane::overlay::underlay::Underlay;
use crate::dataplane::reconcile::cookies::Cookies;
use crate::dataplane::reconcile::failure_log::FailureLog;
use crate::dataplane::reconcile::memory::RoundMemory;
use crate::dataplane::reconcile::numbers_file::NumbersFile;
use crate::dataplane::reconcile::port_owners::HostPorts;
use crate::dataplane::reconcile::programs::Programs;
use crate::dataplane::reconcile::published::Published;
use crate::dataplane::reconcile::teardown::{self, TeardownError};
use crate::dns::Table;
use crate::endpoint_journal::{Endpoint, JournalFile, device_names};
use crate::firewall::read::foreign::ForeignRules;
use crate::host_ports::port_owners::Owner;
use crate::managers::received_view::ReceivedView;
use crate::netlink::Netlink;
use crate::netlink::snapshot::Snapshot;

/// Channels and tables that the reconciler shares with other parts of the agent.
pub(crate) struct ReconcilerParts {
    pub(crate) views: watch::Receiver<Option<ReceivedView>>,
    pub(crate) foreign_rules: watch::Receiver<ForeignRules>,
    pub(crate) tc_filters: watch::Receiver<FilteredUplinks>,
    pub(crate) published: Published,
    pub(crate) owners: watch::Sender<Vec<Owner>>,
    pub(crate) journal: Arc<JournalFile>,
    pub(crate) names: Arc<Table>,
    pub(crate) resolver: Arc<Namespace>,
}

/// State of the data plane's reconcile loop, which is its only owner.
pub struct Reconciler {
    // Inputs and results
    pub(super) views: watch::Receiver<Option<ReceivedView>>,
    pub(super) foreign_rules: watch::Receiver<ForeignRules>,
    pub(super) tc_filters: watch::Receiver<FilteredUplinks>,
    pub(crate) published: Published,

    // Shared with the plugin and the resolver
    pub(super) journal: Arc<JournalFile>,
    pub(super) names: Arc<Table>,
    /// Network namespace of the resolver's sockets.
    pub(super) resolver: Arc<Namespace>,

    // The host and its settings
    pub(super) netlink: Arc<Netlink>,
    pub(super) node_rules: Arc<NodeRules>,
    pub(super) cgroup: Option<PathBuf>,
    pool: Ipv4Network,

    // Parts that own their state
    pub(super) programs: Programs,
    pub(super) numbers: NumbersFile,
    pub(super) writer: ServiceWriter,
    pub(super) ports: HostPorts,
    pub(super) cookies: Cookies,
    pub(super) underlay: Underlay,
    pub(super) routes6: HostRoutes6,
    pub(super) memory: RoundMemory,
    pub(super) log: FailureLog,
}

impl Reconciler {
    /// Reads the stored numbers and port owners, and loads the programs.
    ///
    /// # Errors
    /// `DataPlaneError` names the feature or file that is missing on this machine.
    pub(crate) async fn start(
        directory: &Path,
        config: KernelConfig,
        parts: ReconcilerParts,
    ) -> Result<Self, DataPlaneError> {
        let netlink = Arc::new(Netlink::open()?);
        let cookies = Cookies::new().map_err(DataPlaneError::Cookie)?;
        let numbers = NumbersFile::open(directory, &parts.journal.read().boot_id);
        let numbers = numbers.map_err(DataPlaneError::State)?;
        let host = Snapshot::read(&netlink).await?;
        parts.published.at_start(&host, &config.node_rules);
        forget_lost_endpoints(&parts.journal, &host).map_err(DataPlaneError::State)?;
        let mut programs = Programs::new(config.loader);
        programs.load().await?;
        let cgroup = find_cgroup2(config.cgroup2.as_deref());
        if cgroup.is_none() {
            tracing::warn!("no cgroup2 found; services are balanced per packet only");
        }
        Ok(Self {
            views: parts.views,
            foreign_rules: parts.foreign_rules,
            tc_filters: parts.tc_filters,
            published: parts.published,
            journal: parts.journal,
            names: parts.names,
            resolver: parts.resolver,
            netlink,
            node_rules: config.node_rules,
            cgroup: cgroup.clone(),
            pool: config.pool,
            programs,
            numbers,
            writer: ServiceWriter::new(cgroup),
            ports: HostPorts::open(directory, parts.owners),
            cookies,
            underlay: Underlay::default(),
            routes6: HostRoutes6::default(),
            memory: RoundMemory::default(),
            log: FailureLog::default(),
        })
    }

    /// Returns a receiver for the maps in use.
    pub fn loaded_maps(&self) -> watch::Receiver<Option<Maps>> {
        self.programs.watch_maps()
    }

    pub(super) fn inputs(&self, received: &ReceivedView, kernel: &Kernel) -> Inputs {
        Inputs {
            node_id: received.node_id.clone(),
            view: Arc::clone(&received.view),
            // A new source counts as a change of the endpoints, so its round reads the host.
            journal: with_sources(self.journal.read(), &received.view),
            pool: self.pool,
            node_rules: Arc::clone(&self.node_rules),
            resolver: self.resolver.device.clone(),
            snapshot: Arc::clone(&kernel.snapshot),
            cookies: Arc::clone(&self.cookies.sandboxes),
            host_cookie: self.cookies.host,
            numbers: Arc::default(),
            has_cgroup2: self.cgroup.is_some(),
            ways: Arc::clone(self.underlay.ways()),
            without_tunnel_offload: self.underlay.without_tunnel_offload(),
            routes6: self.routes6.get(),
        }
    }

    /// Removes the data plane from the kernel, after the node has left its swarm.
    ///
    /// # Errors
    /// The first part that could not be removed. All other steps have been tried.
    pub async fn remove_all(&mut self) -> Result<(), TeardownError> {
        // The other loops stop first, or they would restore their rules.
        self.published.before_teardown();
        self.ports.clear();
        self.cookies.sandboxes = Arc::default();
        self.writer = ServiceWriter::new(self.cgroup.clone());
        self.memory = RoundMemory::default();
        let plane = self.programs.release();
        let failures = teardown::remove_everything(
            &self.netlink,
            plane.as_ref(),
            &self.resolver,
            &self.journal,
            self.pool,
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
