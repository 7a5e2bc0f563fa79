//! Teardown: removes a device, or the whole data plane when the node leaves its swarm.
//!
//! After a failure, the remaining steps are still tried. Devices and pins that are left are
//! reported and carry our name, so the next teardown finds them. Containers and the devices inside
//! them are never touched.

use std::collections::BTreeSet;
use std::error::Error;
use std::future::ready;
use std::sync::Arc;

use ipnetwork::Ipv4Network;
use swarmnet_ebpf::program::Dataplane;

use crate::dataplane::ingress::{self, HOST_DEVICE, HOST_PEER, firewall};
use crate::dataplane::kernel::resolver_namespace::Namespace;
use crate::dataplane::kernel::{ApplyError, Kernel};
use crate::dataplane::sandbox::hook_of;
use crate::dataplane::{bandwidth, egress, encryption, overlay};
use crate::endpoint_journal::JournalFile;

use crate::netlink::{Netlink, NetlinkError, sysctl};

/// Part of the data plane that could not be removed.
#[derive(Debug, thiserror::Error)]
#[error("{part}")]
pub struct TeardownError {
    part: String,
    source: Box<dyn Error + Send + Sync>,
}

impl TeardownError {
    fn new(part: &str, error: impl Error + Send + Sync + 'static) -> Self {
        Self { part: part.to_owned(), source: Box::new(error) }
    }
}

/// Removes the host side of a veth pair, with the pin of its program; an absent device is no error.
///
/// # Errors
/// The kernel refused.
pub async fn remove_link(
    netlink: &Netlink,
    plane: Option<&Arc<Dataplane>>,
    name: &str,
) -> Result<(), ApplyError> {
    let link = match netlink.link(name).await {
        Ok(link) => link,
        Err(NetlinkError::LinkMissing { .. }) => return Ok(()),
        Err(error) => return Err(error.into()),
    };
    if let (Some(plane), Some(hook)) = (plane, hook_of(name)) {
        plane.detach(hook, name, link.index)?;
    }
    Ok(netlink.delete_link(link.index).await?)
}

/// Removes devices, programs, pins, rules and reserved ports; returns an error for each part that
/// could not be removed.
pub async fn remove_everything(
    netlink: &Arc<Netlink>,
    plane: Option<&Arc<Dataplane>>,
    resolver: &Arc<Namespace>,
    journal: &JournalFile,
    pool: Ipv4Network,
) -> Vec<TeardownError> {
    let mut failures = Vec::new();
    if let Some(plane) = plane {
        // This comes first, because the host would forward direct frames that no program takes.
        let ended = overlay::direct::expiry::end_paths(&plane.maps()).await;
        failures.extend(failure("direct routing", ended));
        failures.extend(detach_uplinks(netlink, plane, resolver).await);
        failures.extend(failure("socket programs", plane.detach_cgroup()));
    }
    failures.extend(remove_devices(netlink, plane).await);
    failures.extend(failure("encrypted tunnel", encryption::apply::remove_namespace().await));
    failures.extend(plane.and_then(|plane| failure("pins", plane.remove())));
    failures.extend(failure("firewall", firewall::remove().await));
    failures.extend(failure("routing rules", remove_routing_rules(netlink, journal, pool).await));
    failures.extend(failure("gateway pool", netlink.set_reservations(&BTreeSet::new()).await));
    failures.extend(failure("reserved ports", unreserve(journal)));
    let cleared = journal.update(|journal| {
        journal.endpoints.clear();
        journal.gateways.clear();
        journal.egress_sources.clear();
    });
    failures.extend(failure("journal", cleared));
    failures
}

fn failure<E: Error + Send + Sync + 'static>(
    part: &str,
    removed: Result<(), E>,
) -> Option<TeardownError> {
    removed.err().map(|error| TeardownError::new(part, error))
}

/// Carries out every removal, also after a failure; returns an error for each part that could not be
/// removed.
async fn try_all<F>(removals: impl IntoIterator<Item = (String, F)>) -> Vec<TeardownError>
where
    F: Future<Output = Result<(), ApplyError>>,
{
    let mut failures = Vec::new();
    for (part, removal) in removals {
        failures.extend(failure(&part, removal.await));
    }
    failures
}

async fn detach_uplinks(
    netlink: &Arc<Netlink>,
    plane: &Arc<Dataplane>,
    resolver: &Arc<Namespace>,
) -> Vec<TeardownError> {
    let kernel = match Kernel::read(netlink, plane, resolver).await {
        Ok(kernel) => kernel,
        Err(error) => return vec![TeardownError::new("uplinks", error)],
    };
    let detached = ingress::observe::uplinks(&kernel).into_iter().map(|(index, uplink)| {
        let detached = uplink.hooks().try_for_each(|hook| plane.detach(hook, &uplink.name, index));
        (format!("uplink {}", uplink.name), ready(detached.map_err(ApplyError::from)))
    });
    let mut failures = try_all(detached).await;
    let loopback = ingress::LOOPBACK_HOOKS
        .into_iter()
        .try_for_each(|hook| plane.detach(hook, ingress::LOOPBACK, ingress::LOOPBACK_INDEX));
    failures.extend(failure("the loopback device", loopback.map_err(ApplyError::from)));
    failures
}

async fn remove_devices(netlink: &Netlink, plane: Option<&Arc<Dataplane>>) -> Vec<TeardownError> {
    let links = match netlink.links().await {
        Ok(links) => links,
        Err(error) => return vec![TeardownError::new("devices", error)],
    };
    let fixed = [overlay::DEVICE, encryption::DEVICE, HOST_DEVICE, HOST_PEER];
    let ours = links.into_keys().filter(|name| {
        hook_of(name).is_some()
            || bandwidth::pair_of_device(name).is_some()
            || fixed.contains(&name.as_str())
    });
    let removals = ours.map(|name| {
        let part = format!("device {name}");
        (part, async move { remove_link(netlink, plane, &name).await })
    });
    try_all(removals).await
}

async fn remove_routing_rules(
    netlink: &Netlink,
    journal: &JournalFile,
    pool: Ipv4Network,
) -> Result<(), NetlinkError> {
    let observed = egress::observe::observe(&netlink.routing_rules().await?, pool, &journal.read());
    for action in egress::plan::plan(&egress::State::default(), &observed) {
        egress::apply::apply(netlink, &action).await?;
    }
    Ok(())
}

fn unreserve(journal: &JournalFile) -> std::io::Result<()> {
    let ours = journal.read().reserved_ports.clone();
    if ours.is_empty() {
        return Ok(());
    }
    let mut list = sysctl::reserved_ports()?;
    list.retain(|port| !ours.contains(port));
    sysctl::set_reserved_ports(&list)?;
    journal.update(|journal| journal.reserved_ports.clear())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::chain;

    #[tokio::test]
    async fn a_device_that_stays_does_not_keep_the_others() {
        let removed = &std::cell::RefCell::new(Vec::new());
        let removals = ["swo1", "swo2", "swo3"].map(|name| {
            let removal = async move {
                if name == "swo1" {
                    return Err(ApplyError::NoSlots { count: 1 });
                }
                removed.borrow_mut().push(name);
                Ok(())
            };
            (format!("device {name}"), removal)
        });
        let failures = Vec::from_iter(try_all(removals).await.iter().map(|error| chain(error)));
        assert_eq!(failures, ["device swo1: no free range of 1 slots"]);
        assert_eq!(*removed.borrow(), ["swo2", "swo3"]);
    }
}
