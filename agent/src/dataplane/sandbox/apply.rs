//! Applies planned changes to host sides and their map entries.

use swarmnet_ebpf::abi::NEXT_HOP;
use swarmnet_ebpf::map::{DnsClients, Ifaces, Netns};
use swarmnet_ebpf::program::Hook;

use super::plan::Action;
use super::resolver::lead_there;
use super::{HostSide, hook_of};
use crate::dataplane::kernel::{ApplyError, Kernel};
use crate::dataplane::map_entries::changes::Edit;
use crate::netlink::addr::Address;
use crate::netlink::neighbor::Neighbor;
use crate::netlink::route::HostRoute;
use crate::netlink::sysctl;

/// Applies an action.
///
/// # Errors
/// The kernel refused the change; the next pass plans again from the kernel's state.
pub async fn apply(kernel: &Kernel, action: &Action) -> Result<(), ApplyError> {
    match action {
        Action::Link(Edit::Set(name, side)) => shape(kernel, name, side).await,
        Action::Link(Edit::Remove(name)) => remove(kernel, name).await,
        Action::Iface(edit) => kernel.write::<Ifaces>(edit),
        Action::DnsClient(edit) => kernel.write::<DnsClients>(edit),
        Action::Netns(edit) => kernel.write::<Netns>(edit),
        Action::Reserve(pools) => Ok(kernel.netlink.set_reservations(pools).await?),
    }
}

/// Brings the host side of a veth pair into shape. The program is attached before the device is up,
/// so no packet passes without it.
async fn shape(kernel: &Kernel, name: &str, side: &HostSide) -> Result<(), ApplyError> {
    let hook = hook_of(name).unwrap_or(Hook::Task);
    let ifindex = if hook == Hook::Resolver { lead_there(kernel).await? } else { side.ifindex };
    let netlink = &kernel.netlink;
    let known = kernel.snapshot.links.get(name);
    if known.is_none_or(|link| link.mac != side.mac) {
        netlink.set_mac(ifindex, side.mac).await?;
    }
    sysctl::disable_ipv6(name).map_err(ApplyError::Sysctl)?;
    kernel.plane.attach(hook, name, ifindex)?;
    if hook == Hook::Gateway {
        kernel.plane.attach(Hook::TaskEgress, name, ifindex)?;
    }
    if known.is_none_or(|link| !link.up) {
        netlink.set_up(ifindex).await?;
    }
    let Some(reach) = side.reach else { return Ok(()) };
    let others = kernel.snapshot.routes_of(ifindex).filter(|route| route.addr != reach.addr);
    for route in others {
        netlink.delete_host_route(*route).await?;
    }
    if reach.has_address {
        netlink.add_address(Address { ifindex, addr: NEXT_HOP, prefix: 32 }).await?;
    }
    let route = HostRoute { addr: reach.addr, ifindex, source: reach.source };
    netlink.set_host_route(route).await?;
    netlink.set_neighbor(Neighbor { ifindex, addr: reach.addr, mac: reach.mac }).await?;
    Ok(())
}

/// Removes a device and the pin of its program; the kernel removes route and neighbour with the
/// device.
async fn remove(kernel: &Kernel, name: &str) -> Result<(), ApplyError> {
    let Some(link) = kernel.snapshot.links.get(name) else { return Ok(()) };
    if let Some(hook) = hook_of(name) {
        kernel.plane.detach(hook, name, link.index)?;
    }
    kernel.netlink.delete_link(link.index).await?;
    // Without its device, the link is released at once.
    kernel.plane.detach(Hook::TaskEgress, name, link.index)?;
    Ok(())
}
