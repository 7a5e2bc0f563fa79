//! Keeps the firewall rules in place that tasks need for their way out.
//!
//! Published ports and overlay packets need no rule of ours, except for clients that come out of
//! IPsec. After `nft flush ruleset`, tasks lack their way to the outside and their isolation from
//! containers behind local bridges, until the next check. The rules are checked when the wanted
//! rules change, and when the kernel reports a change of any rule.

use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::netlink::forwarding::NoRoutingTables;
use crate::netlink::masquerade::MasqueradedNetworks;
use crate::netlink::monitor::{ChangeSignal, Subject};
use crate::netlink::nft_rules::TableSpec;
use crate::netlink::{iptables, nft};

/// Shortest pause between two checks of unchanged wishes; a check costs a few short-lived processes.
const PAUSE_MIN: Duration = Duration::from_secs(5);
/// Longest pause between two checks while the kernel reports no change.
const PAUSE_MAX: Duration = Duration::from_secs(300);
/// Shortest pause between two readings of other programs' rules; a reading costs two more processes.
const READ_OTHERS_EVERY: Duration = Duration::from_secs(60);

/// Keeps the wanted rules in place until `stop`; `None` leaves the firewall alone.
pub async fn run(mut wanted: watch::Receiver<Option<TableSpec>>, stop: CancellationToken) {
    let monitor = open_monitor().await;
    let mut no_routing = NoRoutingTables::default();
    let (mut failing, mut may_differ) = (false, true);
    let (mut last, mut masqueraded, mut read_at) =
        (None, MasqueradedNetworks::default(), Instant::now());
    loop {
        let spec = wanted.borrow_and_update().clone();
        if last != spec || may_differ && read_at.elapsed() >= READ_OTHERS_EVERY {
            masqueraded = read_others(spec.as_ref()).await;
            (read_at, may_differ) = (Instant::now(), false);
            last.clone_from(&spec);
        }
        if let Some(spec) = spec {
            let spec = TableSpec { masqueraded: masqueraded.clone(), ..spec };
            failing = assert_rules(&spec, &mut no_routing, failing).await;
        }
        let until_reading = READ_OTHERS_EVERY.saturating_sub(read_at.elapsed());
        let longest = if may_differ { until_reading } else { PAUSE_MAX };
        let rules = rules_may_differ(monitor.as_ref().filter(|_| !failing), longest);
        let changed = async {
            tokio::select! {
                changed = wanted.changed() => changed.map(|()| false),
                changed = rules => Ok(changed),
            }
        };
        match stop.run_until_cancelled(changed).await {
            None | Some(Err(_)) => return,
            Some(Ok(changed)) => may_differ |= changed,
        }
    }
}

/// Opens a monitor of the rules. Returns `None` if rules can change without a report: the older
/// variant of iptables (legacy) does not use nftables.
async fn open_monitor() -> Option<ChangeSignal> {
    if iptables::is_legacy().await {
        return None;
    }
    let opened = ChangeSignal::open(Subject::Firewall);
    opened.inspect_err(|error| tracing::debug!(%error, "looking at the firewall by the clock")).ok()
}

/// Waits for the next check; returns false if the kernel has reported no change until then.
async fn rules_may_differ(monitor: Option<&ChangeSignal>, longest: Duration) -> bool {
    sleep(PAUSE_MIN).await;
    let Some(monitor) = monitor else { return true };
    timeout(longest.saturating_sub(PAUSE_MIN), monitor.next()).await.is_ok()
}

/// Returns the networks that other programs masquerade. They matter only for published ports.
async fn read_others(spec: Option<&TableSpec>) -> MasqueradedNetworks {
    if spec.is_none_or(|spec| spec.published.is_empty()) {
        return MasqueradedNetworks::default();
    }
    nft::masqueraded().await.unwrap_or_else(|error| {
        tracing::debug!(%error, "reading the firewall rules of other programs");
        MasqueradedNetworks::default()
    })
}

/// Writes the rules and returns true on failure; only the first of several failures in a row is
/// logged as a warning.
async fn assert_rules(spec: &TableSpec, no_routing: &mut NoRoutingTables, failing: bool) -> bool {
    let table = nft::ensure_table(spec).await;
    let accepts = iptables::ensure_accepts(spec).await;
    if matches!(table, Ok(true)) {
        tracing::info!(action = "table swarmnet written", "firewall");
    }
    if let Ok(added @ 1..) = accepts {
        tracing::info!(added, action = "accepts added to DOCKER-USER", "firewall");
    }
    let error = table.err().or(accepts.err()).or(no_routing.keep(&spec.outer_bridges).await.err());
    if let Some(error) = error.as_ref().filter(|_| !failing) {
        tracing::warn!(%error, "tasks may not reach the outside: firewall rules not written");
    }
    error.is_some()
}

/// Removes our firewall rules.
///
/// # Errors
/// Error of the first program (`iptables`, `nft`) that refused.
pub async fn remove() -> Result<(), nft::FirewallError> {
    iptables::remove_accepts().await?;
    nft::remove_table().await
}
