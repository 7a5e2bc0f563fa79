//! Removes the counters of services and addresses that are gone, so that their successors start at zero.
//!
//! The programs create counters, also for a packet that arrives during a removal. So they are compared with the
//! maps some time after each change. The counters of `swarmnet flows` stay: they are a history, by name.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ipnetwork::Ipv4Network;
use swarmnet_ebpf::abi::{Be32, EpKey, IFACE_GW, SVC_USED, VNI_HOST, VNI_MESH_FWD};
use swarmnet_ebpf::map::{Eps, Ifaces, MapError, Maps, Svc, SvcStats, TrafficMap};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use super::refusals::has_refused_client;
use super::task_ports;

/// Time from a new view to the sweep, in which removed containers usually end.
const DELAY: Duration = Duration::from_secs(5);
/// Longest time without a sweep.
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// Sweeps after each change of `generation`. `loaded` holds the maps in use.
pub(crate) async fn run(
    loaded: watch::Receiver<Option<Maps>>,
    mut generation: watch::Receiver<u64>,
) {
    loop {
        if let Ok(Err(_closed)) = timeout(PAUSE_MAX, generation.changed()).await {
            return;
        }
        sleep(DELAY).await;
        let Some(maps) = loaded.borrow().clone() else { continue };
        let sweep = move || {
            sweep_services(&maps)?;
            sweep_traffic(&maps)?;
            task_ports::sweep(&maps)
        };
        if let Ok(Err(error)) = spawn_blocking(sweep).await {
            tracing::warn!(%error, "cannot remove unused counters; trying again later");
        }
    }
}

fn sweep_services(maps: &Maps) -> Result<(), MapError> {
    for index in maps.keys::<SvcStats>()? {
        if maps.get::<Svc>(&index)?.is_none_or(|service| service.flags & SVC_USED == 0) {
            maps.delete::<SvcStats>(&index)?;
        }
    }
    Ok(())
}

fn sweep_traffic(maps: &Maps) -> Result<(), MapError> {
    // The counters are read first, so that those of a new task are not taken for leftovers.
    let traffic = maps.entries::<TrafficMap>()?;
    let mut gateways = BTreeSet::new();
    let mut subnets = BTreeMap::new();
    for iface in maps.entries::<Ifaces>()?.into_values() {
        if iface.flags & IFACE_GW != 0 {
            gateways.insert(iface.addr);
        } else if let Ok(subnet) = Ipv4Network::with_netmask(iface.addr.addr(), iface.mask.addr()) {
            subnets.insert(iface.vni, subnet);
        }
    }
    for (key, counted) in traffic {
        let is_obsolete = if key.vni == VNI_HOST {
            !gateways.contains(&key.src)
        } else if key.vni == VNI_MESH_FWD {
            !has_refused_client(&counted)
        } else if let Some(subnet) = subnets.get(&key.vni) {
            // Drops on the way to an unused address explain a fault of their sender.
            is_unused(maps, key.vni, *subnet, key.src)?
                || counted.dropped == 0 && is_unused(maps, key.vni, *subnet, key.dst)?
        } else {
            true
        };
        if is_obsolete {
            maps.delete::<TrafficMap>(&key)?;
        }
    }
    Ok(())
}

/// True for an address of an overlay that no task or service has. Other addresses are behind a router.
fn is_unused(maps: &Maps, vni: u32, subnet: Ipv4Network, addr: Be32) -> Result<bool, MapError> {
    Ok(subnet.contains(addr.addr()) && maps.get::<Eps>(&EpKey { vni, addr })?.is_none())
}

#[cfg(test)]
mod tests {
    use swarmnet_ebpf::abi::{Ep, Iface, Traffic, TrafficKey};
    use swarmnet_ebpf::memory::MemoryMaps;

    use super::*;

    #[test]
    fn traffic_is_kept_while_both_ends_exist_or_it_explains_drops() {
        let ip = |text: &str| Be32::new(text.parse().unwrap());
        let maps = MemoryMaps::new().maps();
        let overlay =
            Iface { vni: 7, addr: ip("10.0.1.3"), mask: Be32::mask(24), ..Iface::default() };
        let gateway = Iface { addr: ip("172.31.0.3"), flags: IFACE_GW, ..Iface::default() };
        maps.set_many::<Ifaces>([(1, overlay), (2, gateway)]).unwrap();
        for address in ["10.0.1.3", "10.0.1.4"] {
            maps.set::<Eps>(&EpKey { vni: 7, addr: ip(address) }, &Ep::default()).unwrap();
        }
        for (vni, source, destination, dropped, is_kept) in [
            (7, "10.0.1.3", "10.0.1.4", 0, true),
            (7, "10.0.1.3", "192.0.2.1", 0, true),
            (7, "10.0.1.3", "10.0.1.9", 0, false),
            (7, "10.0.1.3", "10.0.1.9", 1, true),
            (7, "10.0.1.9", "10.0.1.3", 1, false),
            (8, "10.0.1.3", "10.0.1.4", 0, false),
            (VNI_HOST, "172.31.0.3", "0.0.0.0", 0, true),
            (VNI_HOST, "172.31.0.9", "0.0.0.0", 0, false),
        ] {
            let key = TrafficKey { vni, src: ip(source), dst: ip(destination) };
            maps.set::<TrafficMap>(&key, &Traffic { dropped, ..Traffic::default() }).unwrap();
            sweep_traffic(&maps).unwrap();
            assert_eq!(maps.get::<TrafficMap>(&key).unwrap().is_some(), is_kept, "{key:?}");
        }
    }
}
