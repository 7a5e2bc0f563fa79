//! Start of the data plane: its loops, and the channels between them.

use std::sync::{Arc, OnceLock};

use futures::future::BoxFuture;
use swarmnet_model::Timestamp;
use tokio::net::UnixListener;
use tokio::sync::{Notify, Semaphore, mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::{
    DataPlane, DataPlaneConfig, DataPlaneError, Inner, PluginServer, bans, ejection, open_journal,
    reconcile, resets,
};
use crate::dataplane::balancer::conntrack;
use crate::dataplane::bans::BanFile;
use crate::dataplane::diagnostics::counter_cleanup;
use crate::dataplane::ingress::{firewall, tc_watch};
use crate::dataplane::inputs::node_rules::FilteredUplinks;
use crate::dataplane::kernel::resolver_namespace::Namespace;
use crate::dataplane::overlay::{broadcasts, direct};
use crate::dataplane::policy::lookups::Lookups;
use crate::dataplane::reconcile::published::Published;
use crate::dataplane::reconcile::reconciler::{Reconciler, ReconcilerParts};
use crate::dataplane::sandbox::{gateway_pool, kill_switch, tracking};
use crate::dns::feed::{self, NameChannels};
use crate::dns::{self, Table};
use crate::etc_files::TaskFiles;
use crate::firewall::read::foreign::{FirewallMode, ForeignRules};
use crate::floating::{self};
use crate::managers::received_view::ReceivedView;
use crate::plugin::wire_up::Plugin;
use crate::probe::{self, ProbeInputs, TestRequest};
use crate::wiring::commands::ReconcileChannels;

/// Size of the queue of commands. Few of them wait, because the engine connects the networks of a
/// container one after the other.
const COMMANDS_MAX: usize = 64;
/// Most tasks that are prepared for IPv6 clients at a time; each takes three threads.
const ADMISSIONS_MAX: usize = 4;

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
        let journal = open_journal(&config.state_dir).map_err(DataPlaneError::State)?;
        let (pool, led) = gateway_pool::open(&journal.read(), config.gateway_pool).await?;
        let kernel_config = config.kernel_config(pool);
        let ban_file = kernel_config.loader.bans.clone();
        let (views_tx, views_rx) = watch::channel(None);
        let (commands_tx, commands) = mpsc::channel(COMMANDS_MAX);
        let (probes_tx, probes_rx) = mpsc::channel(1);

        let (applied_tx, applied_rx) = watch::channel(0);
        let names = Arc::new(Table::default());
        let resolver = Arc::new(Namespace::of(&config.resolver).map_err(DataPlaneError::Resolver)?);
        let published = Published::new(led);
        let mtu_rx = published.mtu.subscribe();
        let wired_rx = published.wired.subscribe();
        let inner = Arc::new(Inner {
            views: views_tx,
            commands: commands_tx,
            probe_requests: probes_tx,
            applied: applied_rx,
            routes: published.routes.subscribe(),
            egress_sources: published.egress_sources.subscribe(),
            closed_ranges: watch::Sender::default(),
            encryption: published.encryption.clone(),
            encrypted_peers: published.encrypted_peers.clone(),
            owners: watch::Sender::default(),
            journal: Arc::clone(&journal),
            pool,
            files: TaskFiles::of(&config.state_dir).map_err(DataPlaneError::State)?,
            floating: published.floating.clone(),
            answered: Arc::default(),
            admissions: Semaphore::new(ADMISSIONS_MAX),
            maps: OnceLock::new(),
            bans: OnceLock::new(),
            stop: CancellationToken::new(),
            tasks: TaskTracker::new(),
            plugin: PluginServer::default(),
        });
        let plane = Self { inner };
        plane.serve_plugin(config.plugin_listener, &published, config.node_rules.ipv6_egress);
        plane.relay_broadcasts(Arc::clone(&resolver), views_rx.clone());
        let host_changed = Arc::new(Notify::new());
        let parts = ReconcilerParts {
            views: views_rx.clone(),
            journal: Arc::clone(&journal),
            names: Arc::clone(&names),
            resolver,
            foreign_rules: plane.watch_host(&host_changed, config.node_rules.firewall).await,
            tc_filters: plane.watch_tc_filters(&host_changed).await,
            published,
            owners: plane.inner.owners.clone(),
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
        plane.age_flows(&reconciler, ban_file);
        plane.eject_failing_tasks(&reconciler);
        plane.maintain_direct_paths(&reconciler);
        plane.elect_holders(&reconciler, config.clock);
        plane.serve_probes(&reconciler, probes_rx, mtu_rx);
        let fed = NameChannels { views: views_rx.clone(), wired: wired_rx, applied: applied_tx };
        plane.serve_names(&reconciler, config.resolver, names, fed);
        let channels = ReconcileChannels { received: views_rx, commands, host_changed };
        plane.reconcile(reconciler, channels);
        Ok(plane)
    }

    /// Starts the server for the engine's plugin calls.
    fn serve_plugin(&self, listener: UnixListener, published: &Published, ipv6_egress: bool) {
        let Inner { journal, views, commands, plugin, .. } = &*self.inner;
        let journal = Arc::clone(journal);
        let views = views.subscribe();
        let commands = commands.clone();
        let mtu = published.mtu.subscribe();
        let outside_mtu = published.outside_mtu.subscribe();
        plugin.start(listener, Plugin { journal, views, commands, mtu, outside_mtu, ipv6_egress });
    }

    fn relay_broadcasts(
        &self,
        resolver: Arc<Namespace>,
        views: watch::Receiver<Option<ReceivedView>>,
    ) {
        let Inner { stop, tasks, .. } = &*self.inner;
        tasks.spawn(broadcasts::run(resolver, views, stop.child_token()));
    }

    fn eject_failing_tasks(&self, reconciler: &Reconciler) {
        let Inner { stop, tasks, journal, views, .. } = &*self.inner;
        let sources = ejection::Sources {
            views: views.subscribe(),
            wired: reconciler.published.wired.subscribe(),
            directory: journal.directory().to_owned(),
        };
        let ejections = ejection::run(reconciler.loaded_maps(), sources);
        tasks.spawn(stop.child_token().run_until_cancelled_owned(ejections));
    }

    /// Starts the agent's loops for direct routing.
    fn maintain_direct_paths(&self, reconciler: &Reconciler) {
        let Inner { stop, tasks, .. } = &*self.inner;
        let sweeps = direct::expiry::run(reconciler.loaded_maps());
        tasks.spawn(stop.child_token().run_until_cancelled_owned(sweeps));
        let announcements = direct::new_mac::run(reconciler.loaded_maps());
        tasks.spawn(stop.child_token().run_until_cancelled_owned(announcements));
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
        probe_requests: mpsc::Receiver<TestRequest>,
        mtu: watch::Receiver<u32>,
    ) {
        let Inner { stop, tasks, maps, views, .. } = &*self.inner;
        let maps = maps.get_or_init(|| reconciler.loaded_maps()).clone();
        let inputs = ProbeInputs { maps, views: views.subscribe(), mtu };
        tasks.spawn(probe::run(probe_requests, inputs, stop.child_token()));
    }

    /// Starts the DNS server of tasks, and the loop that updates its names from the view.
    fn serve_names(
        &self,
        reconciler: &Reconciler,
        sockets: dns::Sockets,
        names: Arc<Table>,
        fed: NameChannels,
    ) {
        let Inner { stop, tasks, answered, journal, .. } = &*self.inner;
        let table = Arc::clone(&names);
        let counters = Arc::clone(answered);
        let policy = Lookups::new(fed.views.clone(), reconciler.loaded_maps(), Arc::clone(journal));
        tasks.spawn(stop.child_token().run_until_cancelled_owned(Arc::clone(&policy).sweep()));
        tasks.spawn(dns::serve(sockets, table, counters, policy, stop.child_token()));
        tasks.spawn(feed::run(names, Arc::clone(journal), fed, stop.child_token()));
    }

    /// Starts the monitors that wake the reconcile loop; returns the IP versions with foreign rules.
    async fn watch_host(
        &self,
        changed: &Arc<Notify>,
        mode: FirewallMode,
    ) -> watch::Receiver<ForeignRules> {
        let Inner { stop, tasks, closed_ranges, .. } = &*self.inner;
        tasks.spawn(reconcile::host_changes::run(Arc::clone(changed), stop.child_token()));
        let kill_switches = kill_switch::run(Arc::clone(&self.inner.journal), Arc::clone(changed));
        tasks.spawn(stop.child_token().run_until_cancelled_owned(kill_switches));
        let (foreign_rules, follow) =
            firewall::watch_foreign(Arc::clone(changed), mode, closed_ranges.clone()).await;
        tasks.spawn(stop.child_token().run_until_cancelled_owned(follow));
        foreign_rules
    }

    /// Starts the monitor of other tools' filters on the uplinks.
    async fn watch_tc_filters(&self, changed: &Arc<Notify>) -> watch::Receiver<FilteredUplinks> {
        let Inner { stop, tasks, .. } = &*self.inner;
        let (uplinks, follow) = tc_watch::watch_filters(Arc::clone(changed)).await;
        tasks.spawn(stop.child_token().run_until_cancelled_owned(follow));
        uplinks
    }

    /// Starts the reconcile loop, and the loops that write its rules on the host and in sandboxes.
    fn reconcile(&self, reconciler: Reconciler, channels: ReconcileChannels) {
        let Inner { stop, tasks, .. } = &*self.inner;
        tasks.spawn(tracking::run(reconciler.published.sandboxes.subscribe(), stop.child_token()));
        let rules = firewall::keep_own(
            reconciler.published.firewall.subscribe(),
            reconciler.published.written_sources.clone(),
            reconciler.loaded_maps(),
        );
        tasks.spawn(stop.child_token().run_until_cancelled_owned(rules));
        tasks.spawn(reconcile::run(reconciler, channels, stop.child_token()));
    }

    /// Starts the sweeps for expired flows and counters, the resets of connections, and the bans.
    fn age_flows(&self, reconciler: &Reconciler, file: BanFile) {
        let Inner { stop, tasks, journal, .. } = &*self.inner;
        let maps = || reconciler.loaded_maps();
        tasks.spawn(conntrack::run(maps(), stop.child_token()));
        let counters = counter_cleanup::run(maps(), reconciler.published.wired.subscribe());
        tasks.spawn(stop.child_token().run_until_cancelled_owned(counters));
        let resets = resets::run(reconciler.published.resets.clone(), maps(), Arc::clone(journal));
        tasks.spawn(stop.child_token().run_until_cancelled_owned(resets));
        let views = self.inner.views.subscribe();
        let new = || bans::Bans::new(file, maps(), views, reconciler.published.resets.clone());
        let storing = Arc::clone(self.inner.bans.get_or_init(new)).keep_stored();
        tasks.spawn(stop.child_token().run_until_cancelled_owned(storing));
    }
}
