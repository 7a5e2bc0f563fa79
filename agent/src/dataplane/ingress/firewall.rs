//! Keeps swarmnet's firewall rules in place, and watches for rules of the operator.
//!
//! ```text
//!   change of a rule ─► watch_foreign ─► reconcile loop ─► maps ─► TableSpec ─► keep_own ─► nft, iptables, conntrack
//! ```
//!
//! Only the kernel evaluates the operator's rules for real traffic. If the rules cannot be read, the node assumes that
//! there are some.
//!
//! Overlays, VIPs and published ports on the fast path survive `nft flush ruleset` and `iptables -F`. Within seconds,
//! the agent restores its rules for clients that pass through netfilter, for masquerading and source addresses, and for
//! isolating tasks from local bridges.

use std::future::pending;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use swarmnet_ebpf::map::Maps;
use swarmnet_model::Backoff;
use swarmnet_model::node::firewall::ClosedRange;
use tokio::sync::{Notify, watch};
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use super::connections::{self, ConnectionError};
use super::source_connections;
use super::uplinks::outer_addresses;
use crate::error::chain;
use crate::firewall::program::FirewallError;
use crate::firewall::read::foreign::{FirewallMode, ForeignRules};
use crate::firewall::read::ruleset::Ruleset;
use crate::firewall::read::{listings, read};
use crate::firewall::write::forwarding::NoRoutingTables;
use crate::firewall::write::iptables;
use crate::firewall::write::nft;
use crate::firewall::write::nft_rules::TableSpec;
use crate::firewall::write::nft_sources::Translations;
use crate::netlink::family::Family;
use crate::netlink::monitor::{ChangeSignal, Subject};
use crate::netlink::snapshot::Snapshot;
use crate::netlink::{Netlink, sysctl};

/// Shortest pause between two checks; a check costs a few short-lived processes.
pub(super) const PAUSE_MIN: Duration = Duration::from_millis(200);
/// Pause between two checks after a failure, and where rules can change without a report.
pub(super) const POLL_PERIOD: Duration = Duration::from_secs(3);
/// Longest pause between two checks while the kernel reports no change.
const PAUSE_MAX: Duration = Duration::from_secs(300);
/// Pause after a check, as a multiple of its duration: a ban list may be long, and change all the time.
pub(super) const REST_FACTOR: u32 = 4;
/// Used part of conntrack from which it counts as busy, until half of that is left.
const CONNTRACK_BUSY: f64 = 0.25;

/// Reports of the kernel about rules and blackhole routes; `None` if it has refused a socket.
struct RuleChanges(Option<[ChangeSignal; 2]>);

impl RuleChanges {
    fn open() -> Self {
        let [rules, routes] = [Subject::Firewall, Subject::Blackholes].map(ChangeSignal::open);
        Self(rules.ok().zip(routes.ok()).map(Into::into))
    }

    /// Waits until the rules may have changed.
    async fn next(&self) {
        let Some([rules, routes]) = &self.0 else { return sleep(POLL_PERIOD).await };
        let legacy = async {
            sleep(POLL_PERIOD).await;
            while !Family::BOTH.into_iter().any(listings::has_legacy_tables) {
                sleep(POLL_PERIOD).await;
            }
        };
        tokio::select! {
            _ = rules.next() => {}
            _ = routes.next() => {}
            _ = timeout(PAUSE_MAX, legacy) => {}
        }
    }
}

/// Reads what the foreign rules concern. Returns the result, and the loop that keeps it up to date and
/// notifies `changed`. `closed` gets the ports that the input rules close in this mode.
pub async fn watch_foreign(
    changed: Arc<Notify>,
    mode: FirewallMode,
    closed: watch::Sender<Vec<ClosedRange>>,
) -> (watch::Receiver<ForeignRules>, impl Future<Output = ()>) {
    let changes = RuleChanges::open();
    let rules = read().await;
    let mut is_unread = rules.unread.is_some();
    let (foreign_tx, foreign_rx) = watch::channel(rules.foreign_rules());
    let follow = async move {
        report_closed(rules, mode, &closed).await;
        let mut backoff = Backoff::new(POLL_PERIOD, PAUSE_MAX);
        loop {
            if is_unread {
                // Unread rules count as rules, so waiting opens nothing. Too many rules may stay for good.
                sleep(backoff.next_wait()).await;
            } else {
                backoff.reset();
                changes.next().await;
            }
            let began = Instant::now();
            let rules = read().await;
            let foreign = rules.foreign_rules();
            is_unread = rules.unread.is_some();
            if foreign_tx.send_replace(foreign.clone()) != foreign {
                let [ipv4, ipv6] = Family::BOTH.map(|family| rules.foreign(family));
                let processes = foreign.concern_processes;
                tracing::info!(?ipv4, ?ipv6, processes, "foreign firewall rules");
                changed.notify_one();
            }
            report_closed(rules, mode, &closed).await;
            // A first rule must not wait.
            let has_rules = !foreign.families.is_empty();
            let rest = if has_rules { began.elapsed() * REST_FACTOR } else { PAUSE_MIN };
            sleep(rest.max(PAUSE_MIN)).await;
        }
    };
    (foreign_rx, follow)
}

/// A failure reports no port, because the report only serves warnings.
async fn report_closed(
    rules: Ruleset,
    mode: FirewallMode,
    closed: &watch::Sender<Vec<ClosedRange>>,
) {
    let ranges = closed_ranges(rules, mode).await.unwrap_or_default();
    if *closed.borrow() != ranges {
        closed.send_replace(ranges);
    }
}

async fn closed_ranges(rules: Ruleset, mode: FirewallMode) -> Option<Vec<ClosedRange>> {
    if !Family::BOTH.into_iter().any(|family| rules.checks_input(mode, family)) {
        return None;
    }
    let netlink = Netlink::open().ok()?;
    let addresses = outer_addresses(&Snapshot::read(&netlink).await.ok()?);
    spawn_blocking(move || rules.closed_ranges(mode, &addresses)).await.ok()
}

/// Source addresses in the nft table, which has one of two states while it is written.
#[derive(Clone, Debug, Default)]
pub struct WrittenSources {
    last: Translations,
    next: Translations,
}

impl WrittenSources {
    /// True if the table certainly treats a gateway address as `wanted` does.
    pub fn agree_with(&self, wanted: &Translations, gateway: IpAddr) -> bool {
        [&self.last, &self.next].iter().all(|state| state.get(&gateway) == wanted.get(&gateway))
    }

    fn begin(&mut self, spec: Option<&TableSpec>) {
        match spec {
            Some(spec) => self.next.clone_from(&spec.sources),
            None => *self = Self::default(),
        }
    }

    fn finish(&mut self) {
        self.last.clone_from(&self.next);
    }
}

/// Keeps the wanted rules in place; `None` leaves the firewall alone.
pub async fn keep_own(
    mut wanted: watch::Receiver<Option<TableSpec>>,
    written: watch::Sender<WrittenSources>,
    maps: watch::Receiver<Option<Maps>>,
) {
    let changes = RuleChanges::open();
    let mut no_routing = NoRoutingTables::default();
    let mut last_failure = None;
    let mut has_table6 = true;
    let mut is_conntrack_busy = false;
    let mut sources_in_conntrack = Translations::new();
    loop {
        let spec = {
            // The borrow holds a newer spec back, whose Join must already see this write in progress.
            let spec = wanted.borrow_and_update();
            written.send_modify(|sources| sources.begin(spec.as_ref()));
            spec.clone()
        };
        let began = Instant::now();
        is_conntrack_busy = conntrack_is_busy(is_conntrack_busy);
        let spec = spec.map(|spec| TableSpec { is_conntrack_busy, ..spec });
        let maps = maps.borrow().clone();
        let mut failure = None;
        if let Some((spec, maps)) = spec.as_ref().zip(maps) {
            let needs_table6 = spec.families().any(|family| family == Family::Ipv6);
            has_table6 = needs_table6 || has_table6 && nft::remove_table6().await.is_err();
            failure = ensure(spec, maps, &mut no_routing, &written, &mut sources_in_conntrack)
                .await
                .err();
        }
        if let Some(error) = failure.as_ref().filter(|_| failure != last_failure) {
            tracing::warn!(
                error,
                "cannot write all firewall rules; egress and published ports may fail until a \
                 retry succeeds"
            );
        }
        last_failure = failure;
        let due = async {
            sleep((began.elapsed() * REST_FACTOR).clamp(PAUSE_MIN, POLL_PERIOD)).await;
            match (&spec, &last_failure) {
                (None, _) => pending().await,
                (_, Some(_)) => sleep(POLL_PERIOD).await,
                (_, None) => changes.next().await,
            }
        };
        tokio::select! {
            changed = wanted.changed() => if changed.is_err() { return },
            () = due => {}
            () = conntrack_change(is_conntrack_busy), if spec.is_some() => {}
        }
    }
}

fn conntrack_is_busy(was_busy: bool) -> bool {
    let threshold = if was_busy { CONNTRACK_BUSY / 2.0 } else { CONNTRACK_BUSY };
    sysctl::conntrack_fill().is_some_and(|fill| fill >= threshold)
}

async fn conntrack_change(is_busy: bool) {
    sleep(POLL_PERIOD).await;
    while conntrack_is_busy(is_busy) == is_busy {
        sleep(POLL_PERIOD).await;
    }
}

async fn ensure(
    spec: &TableSpec,
    maps: Maps,
    no_routing: &mut NoRoutingTables,
    written: &watch::Sender<WrittenSources>,
    sources_in_conntrack: &mut Translations,
) -> Result<(), String> {
    let is_written = write_rules(spec, no_routing, written).await.map_err(|error| chain(&error))?;
    let old_sources = sources_in_conntrack.clone();
    let new_spec = spec.clone();
    let adjust = move || adjust_connections(&maps, &new_spec, &old_sources, is_written);
    spawn_blocking(adjust).await.map_err(|error| chain(&error))?.map_err(|error| chain(&error))?;
    sources_in_conntrack.clone_from(&spec.sources);
    Ok(())
}

/// Brings open connections in line with the rules, which must be written first.
fn adjust_connections(
    maps: &Maps,
    spec: &TableSpec,
    old_sources: &Translations,
    is_written: bool,
) -> Result<(), ConnectionError> {
    if is_written || *old_sources != spec.sources {
        source_connections::delete_outdated(maps, old_sources, &spec.sources)?;
    }
    if !spec.filtered.is_empty() {
        sysctl::accept_unknown_tcp_windows()?;
        if let connections @ 1.. = connections::move_to_netfilter(maps, spec)? {
            tracing::info!(connections, "open connections pass the firewall from now on");
        }
    }
    if is_written { connections::delete_stale(maps, spec.vxlan_port) } else { Ok(()) }
}

/// Writes the rules that differ, also after a failure of others; returns true if the nft table has differed.
async fn write_rules(
    spec: &TableSpec,
    no_routing: &mut NoRoutingTables,
    written: &watch::Sender<WrittenSources>,
) -> Result<bool, FirewallError> {
    let table = nft::ensure_table(spec).await;
    if table.is_ok() {
        written.send_modify(WrittenSources::finish);
    }
    let accepts = iptables::ensure_accepts(spec.forwards_ipv6).await;
    if matches!(table, Ok(true)) {
        tracing::info!(action = "table swarmnet written", "firewall");
    }
    if matches!(accepts, Ok(true)) {
        tracing::info!(action = "chain SWARMNET-FORWARD written", "firewall");
    }
    accepts.and(no_routing.keep(&spec.outer_bridges).await).and(table)
}

/// Removes our firewall rules.
///
/// # Errors
/// Error of the first program (`iptables`, `nft`) that refused.
pub async fn remove() -> Result<(), FirewallError> {
    iptables::remove_accepts().await?;
    nft::remove_table().await
}
