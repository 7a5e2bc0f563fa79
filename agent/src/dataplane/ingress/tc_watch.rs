//! Watches the uplinks for the ingress filters of other tools.
//!
//! The kernel reports changes of tc filters, but not of tcx programs, so these are polled. This loop is separate from
//! the one in `firewall`, which starts several processes for each check: with clsact, every container changes filters.

use std::sync::Arc;
use std::time::{Duration, Instant};

use swarmnet_ebpf::foreign::tcx_program_ids;
use tokio::sync::{Notify, watch};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::firewall::{PAUSE_MIN, POLL_PERIOD, REST_FACTOR};
use super::uplinks::{concerns, uplinks};
use crate::dataplane::inputs::node_rules::FilteredUplinks;
use crate::error::chain;
use crate::firewall::read::tc::{self, TcFilter};
use crate::netlink::link::Link;
use crate::netlink::monitor::{ChangeSignal, Monitor, Subject};
use crate::netlink::snapshot::Snapshot;
use crate::netlink::{Netlink, NetlinkError};

/// Most filters that the log names.
const LOGGED_MAX: usize = 8;

/// Ids of the tcx programs of each uplink; `None` if the query has failed.
type ProgramIds = Vec<Option<Vec<u32>>>;

/// The last reading of the uplinks, and the kernel's reports about later changes.
struct Watcher {
    /// `None` if the kernel has refused a socket.
    reports: Option<(Monitor, ChangeSignal)>,
    links: Arc<[Link]>,
    are_links_current: bool,
    program_ids: ProgramIds,
    filters: Vec<TcFilter>,
}

/// Reads the uplinks with foreign filters. Returns them, and the loop that keeps them up to date and
/// notifies `changed`.
pub async fn watch_filters(
    changed: Arc<Notify>,
) -> (watch::Receiver<FilteredUplinks>, impl Future<Output = ()>) {
    let mut watcher = Watcher::open();
    let (uplinks_tx, uplinks_rx) = watch::channel(FilteredUplinks::new());
    watcher.read().await;
    watcher.publish(&uplinks_tx);
    let follow = async move {
        loop {
            watcher.next_change().await;
            let began = Instant::now();
            watcher.read().await;
            if watcher.publish(&uplinks_tx) {
                changed.notify_one();
            }
            sleep(watcher.rest(began.elapsed())).await;
        }
    };
    (uplinks_rx, follow)
}

impl Watcher {
    fn open() -> Self {
        Self {
            reports: Monitor::open().ok().zip(ChangeSignal::open(Subject::TcFilters).ok()),
            links: Arc::default(),
            are_links_current: false,
            program_ids: Vec::new(),
            filters: Vec::new(),
        }
    }

    async fn read(&mut self) {
        if !self.are_links_current {
            match list_uplinks().await {
                Ok(links) => {
                    self.links = links;
                    self.are_links_current = true;
                }
                Err(error) => tracing::warn!(
                    error = chain(&error),
                    "cannot list the uplinks; tc filters on new ones do not apply to published \
                     ports until a retry succeeds"
                ),
            }
        }
        let links = Arc::clone(&self.links);
        // The ids come first, so that the next poll notices a program that is attached in between.
        let reading = spawn_blocking(move || (program_ids(&links), tc::filters(&links)));
        if let Ok((ids, filters)) = reading.await {
            self.program_ids = ids;
            self.filters = filters;
        }
    }

    /// Returns true if the filtered uplinks have changed.
    fn publish(&self, sender: &watch::Sender<FilteredUplinks>) -> bool {
        let mut filtered = FilteredUplinks::new();
        for filter in &self.filters {
            filtered.extend(filter.families.iter().map(|family| (filter.ifindex, *family)));
        }
        let has_changed = *sender.borrow() != filtered;
        if has_changed {
            let names = self.filters.iter().take(LOGGED_MAX).map(|filter| &filter.name);
            tracing::info!(filters = ?Vec::from_iter(names), "foreign tc filters");
            sender.send_replace(filtered);
        }
        has_changed
    }

    /// Returns the pause after a reading. A first filter must not wait, but a list of bans may be long.
    fn rest(&self, reading: Duration) -> Duration {
        if self.filters.is_empty() { PAUSE_MIN } else { PAUSE_MIN.max(reading * REST_FACTOR) }
    }

    /// Waits until the uplinks or their filters may have changed.
    async fn next_change(&mut self) {
        let is_complete =
            self.are_links_current && !self.filters.iter().any(|filter| filter.is_unread);
        let Some((links, filters)) = self.reports.as_ref().filter(|_| is_complete) else {
            self.are_links_current = false;
            return sleep(POLL_PERIOD).await;
        };
        let (is_about_links, report) = tokio::select! {
            report = uplink_change(links) => (true, report),
            report = filters.next() => (false, report),
            () = self.program_change() => (false, Ok(())),
        };
        self.are_links_current = !is_about_links;
        if report.is_err() {
            self.reports = None;
        }
    }

    /// Waits until the tcx programs differ from those of the last reading.
    async fn program_change(&self) {
        loop {
            sleep(POLL_PERIOD).await;
            let links = Arc::clone(&self.links);
            // The query waits for the kernel's lock on all network devices.
            match spawn_blocking(move || program_ids(&links)).await {
                Ok(ids) if ids == self.program_ids => {}
                Ok(_) | Err(_) => return,
            }
        }
    }
}

async fn uplink_change(monitor: &Monitor) -> Result<(), NetlinkError> {
    while !concerns(&monitor.next().await?) {}
    Ok(())
}

async fn list_uplinks() -> Result<Arc<[Link]>, NetlinkError> {
    let netlink = Netlink::open()?;
    let snapshot = Snapshot { links: netlink.links().await?, ..Snapshot::default() };
    Ok(uplinks(&snapshot).map(|(link, _)| link.clone()).collect())
}

fn program_ids(links: &[Link]) -> ProgramIds {
    links.iter().map(|link| tcx_program_ids(link.index).ok()).collect()
}
