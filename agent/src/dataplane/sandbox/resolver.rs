//! Veth pair between the host and the resolver's network namespace.
//!
//! The name of the host end follows from the namespace. So a pair that leads to the namespace of an
//! earlier daemon is removed like any device that is no longer wanted.

use std::os::fd::AsFd as _;

use ipnetwork::Ipv4Network;
use swarmnet_ebpf::abi::{DNS_CLIENTS, DNS_CLIENTS_PREFIX, NEXT_HOP, RESOLVER, VMAC, task_mac};

use crate::dataplane::kernel::resolver_namespace::Namespace;
use crate::dataplane::kernel::{ApplyError, Kernel};
use crate::netlink::Netlink;
use crate::netlink::addr::Address;
use crate::netlink::link::VethEnd;
use crate::netlink::neighbor::Neighbor;
use crate::netlink::route::OnlinkRoute;

/// Name of the far end, the only device in the namespace besides loopback.
const FAR: &str = "tasks";
/// MTU of the pair: as large as possible, because the task's own device limits the packets.
const MTU: u32 = 65_535;

/// Makes the pair if it does not exist, and sets up the resolver's end: its address, and the route
/// to tasks. Returns the index of the host end, which stays down: a host end that is up means that
/// the pair is complete.
pub(super) async fn lead_there(kernel: &Kernel) -> Result<u32, ApplyError> {
    let Namespace { file, device } = &*kernel.resolver;
    if !kernel.snapshot.links.contains_key(device) {
        let near = VethEnd { name: device.clone(), mac: VMAC, index: None };
        let far = VethEnd { name: FAR.to_owned(), mac: task_mac(RESOLVER), index: None };
        kernel.netlink.add_veth_into(file.as_fd(), &near, &far, MTU).await?;
    }
    let there = Netlink::open_inside(file)?;
    let ifindex = there.link(FAR).await?.index;
    there.add_address(Address { ifindex, addr: RESOLVER, prefix: 32 }).await?;
    there.set_up(ifindex).await?;
    let net = Ipv4Network::new(DNS_CLIENTS, DNS_CLIENTS_PREFIX).expect("a constant prefix length");
    there.set_onlink_route(OnlinkRoute { net, via: NEXT_HOP, ifindex, mtu: None }).await?;
    there.set_neighbor(Neighbor { ifindex, addr: NEXT_HOP, mac: VMAC }).await?;
    Ok(kernel.netlink.link(device).await?.index)
}
