//! Reads the state of ingress from the kernel.

use std::collections::{BTreeMap, BTreeSet};

use swarmnet_ebpf::abi::{ConfValue, IFACE_UPLINK, MESH_SELF, VMAC};
use swarmnet_ebpf::alias::HOST_ALIASES;
use swarmnet_ebpf::map::{
    AllowSrc, AllowSrc6, Conf, Ifaces, LocalAddrs, LocalAddrs6, MeshLocal, Ports, Routes6,
};
use swarmnet_ebpf::program::Hook;

use super::{
    HOST_DEVICE, HOST_MAC, HOST_PEER, LOOPBACK_HOOKS, LOOPBACK_INDEX, Pair, State, Uplink,
};
use crate::dataplane::kernel::{ApplyError, Kernel};
use crate::firewall::write::nft_rules::PortAddress;
use crate::netlink::sysctl;

/// Returns the state of ingress in the kernel. `held` are our placeholders. `reserved` are the
/// ports that we reserved earlier, because the kernel's list does not name the owner of a port.
///
/// # Errors
/// A map or a kernel setting could not be read.
pub fn observe(
    kernel: &Kernel,
    held: BTreeSet<PortAddress>,
    reserved: &BTreeSet<u16>,
) -> Result<State, ApplyError> {
    let conf = kernel.maps.get::<Conf>(&0)?.filter(|conf| *conf != ConfValue::default());
    let in_kernel = sysctl::reserved_ports().map_err(ApplyError::Sysctl)?;
    let mut uplink_ifaces = kernel.maps.entries::<Ifaces>()?;
    uplink_ifaces.retain(|_, iface| iface.flags & IFACE_UPLINK != 0);
    Ok(State {
        conf,
        pair: pair(kernel),
        loopback_hooks: LOOPBACK_HOOKS
            .into_iter()
            .filter(|hook| kernel.has_program(*hook, LOOPBACK_INDEX))
            .collect(),
        uplinks: uplinks(kernel),
        uplink_ifaces,
        local_addrs: kernel.maps.entries::<LocalAddrs>()?,
        local_addrs6: kernel.maps.entries::<LocalAddrs6>()?,
        mesh_local: kernel.maps.entries::<MeshLocal>()?,
        ports: kernel.maps.entries::<Ports>()?,
        clients: kernel.maps.entries::<AllowSrc>()?,
        clients6: kernel.maps.entries::<AllowSrc6>()?,
        routes6: kernel.maps.entries::<Routes6>()?,
        held,
        reserved: reserved.intersection(&in_kernel).copied().collect(),
        forwarding: sysctl::is_forwarding().map_err(ApplyError::Sysctl)?,
    })
}

/// Returns the uplinks that carry one of our programs.
pub fn uplinks(kernel: &Kernel) -> BTreeMap<u32, Uplink> {
    let hook_on = |index| {
        let mut hooks = [Hook::Uplink, Hook::Layer3].into_iter();
        hooks.find(|hook| kernel.has_program(*hook, index))
    };
    let links = kernel.snapshot.links.values();
    links
        .filter_map(|link| {
            let has_egress = kernel.has_program(Hook::UplinkEgress, link.index);
            let uplink = Uplink { name: link.name.clone(), hook: hook_on(link.index)?, has_egress };
            Some((link.index, uplink))
        })
        .collect()
}

/// Returns the host's veth pair; `None` unless both ends exist with the right MAC, route and
/// neighbour.
fn pair(kernel: &Kernel) -> Option<Pair> {
    let snapshot = &kernel.snapshot;
    let host = snapshot.links.get(HOST_DEVICE).filter(|link| link.mac == HOST_MAC)?;
    let peer = snapshot.links.get(HOST_PEER)?;
    let route = snapshot.routes.local.mesh.filter(|route| route.ifindex == host.index)?;
    snapshot
        .neighbors_of(host.index)
        .find(|neighbor| neighbor.addr == MESH_SELF && neighbor.mac == VMAC)?;
    snapshot.routes.local.dnat_device.filter(|index| *index == host.index)?;
    Some(Pair {
        up: host.up && peer.up,
        program: kernel.has_program(Hook::HostPair, peer.index),
        source: route.source,
        alias: snapshot
            .addresses
            .iter()
            .find(|it| it.ifindex == host.index)
            .map(|it| it.addr)
            .filter(|_| snapshot.routes.networks.iter().any(|net| net.ip() == HOST_ALIASES)),
        ipv6: snapshot.ipv6.gateways_device == Some(host.index)
            && sysctl::is_forwarding6().unwrap_or(false)
            && uplinks_without_router(kernel).next().is_none(),
    })
}

/// Returns the uplinks that ignore their router because the host forwards IPv6.
pub fn uplinks_without_router(kernel: &Kernel) -> impl Iterator<Item = &str> {
    let names = super::uplinks::uplinks(&kernel.snapshot).map(|(link, _)| link.name.as_str());
    names.filter(|name| sysctl::has_lost_router_advertisements(name))
}
