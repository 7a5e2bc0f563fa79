//! Applies planned changes of published ports to the kernel.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use ipnetwork::Ipv4Network;
use swarmnet_ebpf::abi::{MESH_SELF, VMAC};
use swarmnet_ebpf::alias::{ALIAS_PREFIX, HOST_ALIASES};
use swarmnet_ebpf::map::{
    AllowSrc, AllowSrc6, Conf, Ifaces, LocalAddrs, LocalAddrs6, MeshLocal, Ports, Routes6,
};
use swarmnet_ebpf::program::Hook;

use super::placeholder::Placeholders;
use super::plan::Action;
use super::{
    ALIAS_MTU, HOST_DEVICE, HOST_MAC, HOST_MTU, HOST_PEER, LOOPBACK, LOOPBACK_INDEX, Pair, Uplink,
    connections, observe,
};
use crate::dataplane::kernel::{ApplyError, Kernel};
use crate::dataplane::map_entries::changes::Edit;
use crate::endpoint_journal::JournalFile;
use crate::error::chain;
use crate::firewall::write::forwarding;
use crate::firewall::write::nft_rules::PortAddress;
use crate::host_ports::port_owners::PortId;
use crate::netlink::addr::Address;
use crate::netlink::family::Family;
use crate::netlink::link::VethEnd;
use crate::netlink::neighbor::Neighbor;
use crate::netlink::route::OnlinkRoute;
use crate::netlink::sysctl;

/// Applies an action.
///
/// # Errors
/// The kernel refused the change; the next pass plans again from the kernel's state.
pub async fn apply(
    kernel: &Kernel,
    placeholders: &mut Placeholders,
    journal: &JournalFile,
    action: &Action,
) -> Result<(), ApplyError> {
    match action {
        Action::Pair(pair) => shape_pair(kernel, *pair).await,
        Action::Conf(conf) => kernel.write::<Conf>(&Edit::Set(0, *conf)),
        Action::AttachLoopback(hook) => attach_loopback(kernel, *hook),
        Action::Forwarding => forward(kernel, Family::Ipv4).await,
        Action::LocalAddr(edit) => kernel.write::<LocalAddrs>(edit),
        Action::LocalAddr6(edit) => kernel.write::<LocalAddrs6>(edit),
        Action::UplinkIface(edit) => kernel.write::<Ifaces>(edit),
        Action::Uplink(Edit::Set(index, uplink)) => watch_uplink(kernel, *index, uplink),
        Action::Uplink(Edit::Remove(index)) => drop_uplink(kernel, *index),
        Action::MeshTarget(edit) => kernel.write::<MeshLocal>(edit),
        Action::Client(edit) => kernel.write::<AllowSrc>(edit),
        Action::Client6(edit) => kernel.write::<AllowSrc6>(edit),
        Action::Route6(edit) => kernel.write::<Routes6>(edit),
        Action::KeepOutgoing(ports) => {
            keep_outgoing(kernel, ports.clone()).await;
            Ok(())
        }
        Action::Port(edit) => kernel.write::<Ports>(edit),
        Action::Hold(at) => hold(placeholders, *at),
        Action::LetGo(at) => {
            placeholders.let_go(*at);
            Ok(())
        }
        Action::Reserve(ports) => reserve(journal, ports),
    }
}

async fn shape_pair(kernel: &Kernel, pair: Pair) -> Result<(), ApplyError> {
    let netlink = &kernel.netlink;
    let links = &kernel.snapshot.links;
    if !links.contains_key(HOST_DEVICE) || !links.contains_key(HOST_PEER) {
        for half in [HOST_DEVICE, HOST_PEER].iter().filter_map(|name| links.get(*name)) {
            netlink.delete_link(half.index).await?;
        }
        let host = VethEnd { name: HOST_DEVICE.to_owned(), mac: HOST_MAC, index: None };
        let peer = VethEnd { name: HOST_PEER.to_owned(), mac: VMAC, index: None };
        netlink.add_veth(&host, &peer, HOST_MTU).await?;
    }
    let (host, peer) = (netlink.link(HOST_DEVICE).await?, netlink.link(HOST_PEER).await?);
    sysctl::disable_ipv6(HOST_PEER).map_err(ApplyError::Sysctl)?;
    if !pair.ipv6 {
        sysctl::disable_ipv6(HOST_DEVICE).map_err(ApplyError::Sysctl)?;
    }
    if host.mac != HOST_MAC {
        netlink.set_mac(host.index, HOST_MAC).await?;
    }
    kernel.plane.attach(Hook::HostPair, HOST_PEER, peer.index)?;
    for link in [&host, &peer].iter().filter(|link| !link.up) {
        netlink.set_up(link.index).await?;
    }
    let ifindex = host.index;
    set_alias(kernel, ifindex, pair.alias).await?;
    netlink.route_to_mesh(ifindex, pair.source).await?;
    netlink.set_neighbor(Neighbor { ifindex, addr: MESH_SELF, mac: VMAC }).await?;
    if pair.ipv6 {
        sysctl::enable_bare_ipv6(HOST_DEVICE).map_err(ApplyError::Sysctl)?;
        forward(kernel, Family::Ipv6).await?;
        for uplink in observe::uplinks_without_router(kernel) {
            sysctl::accept_router_advertisements(uplink).map_err(ApplyError::Sysctl)?;
        }
        netlink.route_gateways6(ifindex).await?;
    }
    Ok(())
}

fn attach_loopback(kernel: &Kernel, hook: Hook) -> Result<(), ApplyError> {
    kernel.plane.attach(hook, LOOPBACK, LOOPBACK_INDEX)?;
    Ok(())
}

async fn forward(kernel: &Kernel, family: Family) -> Result<(), ApplyError> {
    Ok(forwarding::enable(family, &kernel.snapshot.outer_bridges(None)).await?)
}

/// Gives the host the alias of its node, and leads packets for other aliases to the programs.
async fn set_alias(
    kernel: &Kernel,
    ifindex: u32,
    alias: Option<Ipv4Addr>,
) -> Result<(), ApplyError> {
    let netlink = &kernel.netlink;
    let held = kernel.snapshot.addresses.iter().filter(|it| it.ifindex == ifindex);
    for old in held.filter(|it| Some(it.addr) != alias) {
        netlink.delete_address(*old).await?;
    }
    let Some(addr) = alias else { return Ok(()) };
    netlink.add_address(Address { ifindex, addr, prefix: 32 }).await?;
    let net = Ipv4Network::new(HOST_ALIASES, ALIAS_PREFIX).expect("a prefix of 5 bits");
    let route = OnlinkRoute { net, via: MESH_SELF, ifindex, mtu: Some(ALIAS_MTU) };
    Ok(netlink.set_onlink_route(route).await?)
}

/// Attaches the program to an uplink. Other programs may remove the device at any moment; a missing
/// device is no error.
fn watch_uplink(kernel: &Kernel, index: u32, uplink: &Uplink) -> Result<(), ApplyError> {
    let name = uplink.name.as_str();
    match uplink.hooks().try_for_each(|it| kernel.plane.attach(it, name, index).map(drop)) {
        Ok(()) => Ok(()),
        Err(_) if nix::net::if_::if_nametoindex(name) != Ok(index) => Ok(()),
        Err(source) => Err(ApplyError::Uplink { name: name.to_owned(), source }),
    }
}

fn drop_uplink(kernel: &Kernel, index: u32) -> Result<(), ApplyError> {
    match observe::uplinks(kernel).get(&index) {
        Some(uplink) => {
            Ok(uplink.hooks().try_for_each(|it| kernel.plane.detach(it, &uplink.name, index))?)
        }
        None => Ok(()),
    }
}

/// Records the outgoing connections with these source ports; a failure does not keep the ports closed.
async fn keep_outgoing(kernel: &Kernel, ports: BTreeSet<PortId>) {
    let maps = kernel.maps.clone();
    let kept = tokio::task::spawn_blocking(move || connections::keep_outgoing(&maps, &ports));
    if let Ok(Err(error)) = kept.await {
        tracing::warn!(
            error = chain(&error),
            "cannot record the host's outgoing connections from newly published ports; these \
             connections will break"
        );
    }
}

fn hold(placeholders: &mut Placeholders, at: PortAddress) -> Result<(), ApplyError> {
    placeholders.hold(at).map_err(|source| ApplyError::PortTaken { at, source })
}

/// Reserves local ports in the kernel. The journal names our ports before the kernel has them:
/// after a crash in between, the next pass reserves them again.
fn reserve(journal: &JournalFile, ports: &BTreeSet<u16>) -> Result<(), ApplyError> {
    let earlier = journal.read().reserved_ports.clone();
    let both = earlier.union(ports).copied().collect();
    journal.update(|j| j.reserved_ports = both).map_err(ApplyError::Journal)?;
    let mut list = sysctl::reserved_ports().map_err(ApplyError::Sysctl)?;
    list.retain(|port| !earlier.contains(port));
    list.extend(ports);
    sysctl::set_reserved_ports(&list).map_err(ApplyError::Sysctl)?;
    journal.update(|j| j.reserved_ports = ports.clone()).map_err(ApplyError::Journal)
}
