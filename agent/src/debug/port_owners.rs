//! Programs of the host that have ports, for users who are about to publish a port.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use swarmnet_ebpf::abi::PORT_FLOATING;
use swarmnet_ebpf::alias::is_host_alias;
use swarmnet_ebpf::map::Ports;
use swarmnet_model::{NodePort, PortOwner};

use super::DebugError;
use super::evidence::Evidence;
use crate::host_ports::port_owners::PortId;
use crate::host_ports::socket_programs::programs;
use crate::netlink::diag_message::Listener;
use crate::netlink::sock_diag::SockDiag;

/// Returns the owners of these ports: the remembered owners, and listeners on ports that no service
/// has. Programs at a loopback address are left out, because they do not hide a service from
/// clients.
///
/// # Errors
/// `Sockets` if the kernel cannot list sockets; `Maps`.
pub(super) fn of(evidence: &Evidence, ports: &[NodePort]) -> Result<Vec<PortOwner>, DebugError> {
    let mut listeners =
        SockDiag::open().and_then(|diag| diag.listeners()).map_err(DebugError::Sockets)?;
    listeners.retain(|listener| !is_host_alias(listener.address));
    let mut published = evidence.maps.entries::<Ports>()?;
    published.retain(|_, port| port.flags & PORT_FLOATING == 0);
    let published: BTreeSet<PortId> = published.keys().map(|k| (k.proto, k.port.port())).collect();
    let ports = BTreeMap::from_iter(ports.iter().map(|it| ((it.protocol.number(), it.port), *it)));
    let wanted = |id: PortId| ports.get(&id);
    let known = evidence.owners.iter().filter_map(|owner| {
        let port = *wanted((owner.protocol, owner.port))?;
        Some((port, owner.address, owner.program.name.clone()))
    });
    let is_new = |listener: &&Listener| !published.contains(&(listener.protocol, listener.port));
    let new: Vec<_> = listeners
        .iter()
        .filter(is_new)
        .filter_map(|listener| Some((*wanted((listener.protocol, listener.port))?, listener)))
        .collect();
    let programs = programs(&new.iter().map(|(_, listener)| listener.inode).collect());
    let new = new.into_iter().map(|(port, listener)| {
        let program = programs.get(&listener.inode).cloned().unwrap_or_default();
        (port, listener.address, program.name)
    });
    let owners = known.chain(new).filter(|(_, address, _)| !address.is_loopback());
    let owner = |(port, address, program): (NodePort, Ipv4Addr, String)| PortOwner {
        port,
        program,
        address: (!address.is_unspecified()).then_some(address),
    };
    Ok(owners.map(owner).collect())
}
