//! Reads host sides and their map entries from the kernel.

use swarmnet_ebpf::abi::IFACE_UPLINK;
use swarmnet_ebpf::map::{DnsClients, Ifaces, MapError, Netns};
use swarmnet_ebpf::program::Hook;

use super::{GatewayRoute, HostSide, State, hook_of};
use crate::dataplane::kernel::Kernel;
use crate::netlink::link::{Link, LinkKind};

/// Returns the host sides in the kernel, with their map entries.
///
/// # Errors
/// A map could not be read.
pub fn observe(kernel: &Kernel) -> Result<State, MapError> {
    let veths = kernel.snapshot.links.values().filter(|link| link.kind == LinkKind::Veth);
    let links = veths.filter_map(|link| Some((link, hook_of(&link.name)?)));
    let mut ifaces = kernel.maps.entries::<Ifaces>()?;
    ifaces.retain(|_, iface| iface.flags & IFACE_UPLINK == 0);
    Ok(State {
        links: links
            .map(|(link, hook)| (link.name.clone(), host_side(kernel, link, hook)))
            .collect(),
        ifaces,
        dns_clients: kernel.maps.entries::<DnsClients>()?,
        netns: kernel.maps.entries::<Netns>()?,
        reservations: kernel.snapshot.routes.reservations.clone(),
    })
}

fn host_side(kernel: &Kernel, link: &Link, hook: Hook) -> HostSide {
    HostSide {
        ifindex: link.index,
        gateway: hook == Hook::Gateway,
        up: link.up,
        mac: link.mac,
        program: kernel.has_program(hook, link.index)
            && (hook != Hook::Gateway || kernel.has_program(Hook::TaskEgress, link.index)),
        reach: reach(kernel, link.index),
    }
}

/// Returns route and neighbour of a device. `None` if route or neighbour is missing, or if the
/// device has two routes: the planner then rewrites both.
fn reach(kernel: &Kernel, ifindex: u32) -> Option<GatewayRoute> {
    let mut routes = kernel.snapshot.routes_of(ifindex);
    let route = routes.next().filter(|_| routes.next().is_none())?;
    let neighbor = kernel.snapshot.neighbors_of(ifindex).find(|n| n.addr == route.addr)?;
    let has_address = kernel.snapshot.next_hops.contains(&ifindex);
    Some(GatewayRoute { addr: route.addr, source: route.source, mac: neighbor.mac, has_address })
}
