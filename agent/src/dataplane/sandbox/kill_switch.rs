//! Chooses the resolver's address for containers that may have a firewall of their own.
//!
//! The socket programs send a query for 127.0.0.11 to one address. The kill switch of a VPN image allows either
//! the overlay's subnet or the resolver's link-local address, and only the kernel can tell which: sending a
//! datagram fails if a rule drops it. So this loop sends an empty datagram, which the resolver ignores. It
//! repeats that, because the kernel does not report changes by iptables-legacy.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{Ipv4Addr, UdpSocket};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use swarmnet_ebpf::abi::RESOLVER;
use tokio::sync::Notify;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::endpoint_journal::{EndpointJournal, JournalFile};
use crate::netlink::netns;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const DNS_PORT: u16 = 53;

/// Keeps [`EndpointJournal::link_local_dns`] up to date, and requests a pass after each change.
pub async fn run(journal: Arc<JournalFile>, host_changed: Arc<Notify>) {
    loop {
        sleep(CHECK_INTERVAL).await;
        let known = journal.read();
        if overlay_resolvers(&known).is_empty() && known.link_local_dns.is_empty() {
            continue;
        }
        let journal = Arc::clone(&journal);
        match spawn_blocking(move || refresh(&journal)).await {
            Ok(Ok(true)) => host_changed.notify_one(),
            Ok(Ok(false)) => {}
            Ok(Err(error)) => {
                tracing::debug!(%error, "storing the resolver's address for containers")
            }
            Err(_) => return,
        }
    }
}

/// Returns true if the choice for a sandbox has changed.
fn refresh(journal: &JournalFile) -> io::Result<bool> {
    let known = journal.read();
    let mut link_local = BTreeSet::new();
    for (sandbox, on_overlay) in overlay_resolvers(&known) {
        let addresses = if known.link_local_dns.contains(sandbox) {
            [RESOLVER, on_overlay]
        } else {
            [on_overlay, RESOLVER]
        };
        // The current address is tried first, and stays if neither works or the sandbox is not ready.
        let allowed = netns::inside(sandbox, || first_allowed(addresses)).ok().flatten();
        if allowed.unwrap_or(addresses[0]) == RESOLVER {
            link_local.insert(sandbox.clone());
        }
    }
    let has_changed = link_local != known.link_local_dns;
    if has_changed {
        journal.update(|journal| journal.link_local_dns = link_local)?;
    }
    Ok(has_changed)
}

/// Returns the resolver's address on the first overlay of each sandbox with NET_ADMIN.
fn overlay_resolvers(journal: &EndpointJournal) -> BTreeMap<&PathBuf, Ipv4Addr> {
    let mut resolvers = BTreeMap::new();
    for (_, endpoint) in journal.joined() {
        if let Some(sandbox) = &endpoint.sandbox
            && endpoint.has_net_admin
            && !endpoint.is_gateway()
        {
            resolvers.entry(sandbox).or_insert(endpoint.address.network());
        }
    }
    resolvers
}

/// Returns the first address to which the rules of this thread's network namespace allow a query.
fn first_allowed(addresses: [Ipv4Addr; 2]) -> io::Result<Option<Ipv4Addr>> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    Ok(addresses.into_iter().find(|address| socket.send_to(&[], (*address, DNS_PORT)).is_ok()))
}
