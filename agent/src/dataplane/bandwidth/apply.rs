//! Applies planned changes to queues, and to the host sides that lead to them.

use swarmnet_ebpf::abi::VMAC;
use swarmnet_ebpf::map::QueuesMap;
use swarmnet_ebpf::program::Hook;
use swarmnet_model::labels::bandwidth::Direction;

use super::plan::Action;
use super::{HostSide, Pair, device_name, hook, support};
use crate::dataplane::kernel::{ApplyError, Kernel};
use crate::dataplane::map_entries::changes::Edit;
use crate::dataplane::sandbox::GATEWAY_PREFIX;
use crate::netlink::link::VethEnd;
use crate::netlink::queue::{remove_classes, remove_queue, set_queue};
use crate::netlink::sysctl;

/// Largest MTU of a veth, so that the pair carries the frames of every network.
const PAIR_MTU: u32 = 65_535;

/// Applies an action.
///
/// # Errors
/// The kernel refused the change; the next pass plans again from the kernel's state.
pub async fn apply(kernel: &Kernel, action: &Action) -> Result<(), ApplyError> {
    match action {
        Action::Empty { pair, direction } => {
            let link = kernel.netlink.link(&device_name(pair, *direction)).await?;
            Ok(remove_classes(link.index)?)
        }
        Action::Pair(Edit::Set(name, pair)) => set_pair(kernel, name, pair).await,
        Action::Pair(Edit::Remove(name)) => remove_pair(kernel, name).await,
        Action::HostSide(Edit::Set(ifindex, side)) => set_host_side(kernel, *ifindex, side),
        Action::HostSide(Edit::Remove(ifindex)) => {
            kernel.maps.delete::<QueuesMap>(ifindex)?;
            set_egress_program(kernel, *ifindex, false)
        }
    }
}

async fn set_pair(kernel: &Kernel, name: &str, pair: &Pair) -> Result<(), ApplyError> {
    let netlink = &kernel.netlink;
    let end = |direction| VethEnd { name: device_name(name, direction), mac: VMAC, index: None };
    let sending = end(Direction::Send);
    if !kernel.snapshot.links.contains_key(&sending.name) {
        support::check().await?;
        netlink.add_veth(&sending, &end(Direction::Receive), PAIR_MTU).await?;
    }
    for direction in Direction::BOTH {
        let link = netlink.link(&device_name(name, direction)).await?;
        sysctl::disable_ipv6(&link.name).map_err(ApplyError::Sysctl)?;
        kernel.plane.attach(hook(direction), &link.name, link.index)?;
        match pair.queues.get(&direction) {
            Some(queue) => set_queue(link.index, queue)?,
            None => remove_queue(link.index)?,
        }
        if !link.up {
            netlink.set_up(link.index).await?;
        }
    }
    Ok(())
}

async fn remove_pair(kernel: &Kernel, name: &str) -> Result<(), ApplyError> {
    for direction in Direction::BOTH {
        if let Some(link) = kernel.snapshot.links.get(&device_name(name, direction)) {
            kernel.plane.detach(hook(direction), &link.name, link.index)?;
            kernel.netlink.delete_link(link.index).await?;
        }
    }
    Ok(())
}

fn set_host_side(kernel: &Kernel, ifindex: u32, side: &HostSide) -> Result<(), ApplyError> {
    // The entry comes first: after an upgrade, an attached program must find it in the new map.
    kernel.maps.set::<QueuesMap>(&ifindex, &side.queues)?;
    set_egress_program(kernel, ifindex, side.has_egress_program)
}

fn set_egress_program(kernel: &Kernel, ifindex: u32, is_wanted: bool) -> Result<(), ApplyError> {
    let Some(link) = kernel.snapshot.links.values().find(|link| link.index == ifindex) else {
        return Ok(());
    };
    // On a gateway, the program also counts replies.
    if is_wanted || link.name.starts_with(GATEWAY_PREFIX) {
        kernel.plane.attach(Hook::TaskEgress, &link.name, ifindex)?;
    } else {
        kernel.plane.detach(Hook::TaskEgress, &link.name, ifindex)?;
    }
    Ok(())
}
