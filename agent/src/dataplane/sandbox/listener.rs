//! Prepares a running task for the real addresses of IPv6 clients, and enters it in map `listeners6`.
//!
//! The engine switches IPv6 off on the gateway device while it starts the container. So this step
//! follows the start, and is repeated for every task by a new daemon. The programs decide for each
//! flow whether the task listens on IPv6 (`ebpf/bpf/lib/ipv6/listeners.h`).

use std::collections::BTreeSet;
use std::fs::File;
use std::io;

use swarmnet_ebpf::abi::{Be32, Listener, gateway6};
use swarmnet_ebpf::map::{Listeners6, Maps};
use swarmnet_ebpf::netns::inside;
use swarmnet_model::network::dual_stack::IPV6_MTU_MIN;
use swarmnet_model::{Protocol, Task};

use crate::dataplane::kernel::ApplyError;
use crate::endpoint_journal::{Endpoint, device_names};
use crate::host_ports::socket_programs::only_udp4;
use crate::netlink::{Netlink, sysctl};

/// Prepares the task with the gateway endpoint `id`, unless it cannot have IPv6.
///
/// # Errors
/// The kernel refused a step; the task then gets no IPv6 packets.
pub async fn admit(
    maps: &Maps,
    task: &Task,
    (id, gateway): (&str, &Endpoint),
) -> Result<(), ApplyError> {
    let key = Be32::new(gateway.address.ip());
    let is_possible = !task.spec.container.disables_ipv6() && gateway.mtu >= IPV6_MTU_MIN;
    let prepared = if is_possible { prepare(task, id, gateway).await } else { Ok(None) };
    match &prepared {
        Ok(Some(listener)) => maps.set::<Listeners6>(&key, listener)?,
        // An earlier task may have had the address.
        Ok(None) | Err(_) => drop(maps.delete::<Listeners6>(&key)?),
    }
    match prepared {
        Err(ApplyError::Netlink(error)) if error.is_absent() => Ok(()),
        other => other.map(drop),
    }
}

async fn prepare(
    task: &Task,
    id: &str,
    gateway: &Endpoint,
) -> Result<Option<Listener>, ApplyError> {
    let Some(path) = &gateway.sandbox else { return Ok(None) };
    // The container may end at any time.
    let Ok(namespace) = File::open(path) else { return Ok(None) };
    let netlink = Netlink::open_inside(&namespace)?;
    let mut links = netlink.links().await?.into_values();
    let Some(device) = links.find(|link| link.mac == gateway.mac) else { return Ok(None) };
    let published = task.endpoint_spec.ports.iter().filter(|port| port.protocol == Protocol::Udp);
    let udp_ports: BTreeSet<_> = published.map(|port| port.target_port).collect();
    // Writing these settings waits for the kernel's lock of all devices.
    let enabled = tokio::task::spawn_blocking(move || {
        inside(&namespace, || {
            sysctl::enable_bare_ipv6(&device.name)?;
            Ok(&udp_ports - &only_udp4(&udp_ports))
        })
    });
    let udp_ports = match enabled.await.map_err(io::Error::other).flatten() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None), // a kernel without IPv6
        other => other.map_err(ApplyError::Sysctl)?,
    };
    netlink.route_clients6(device.index, gateway6(gateway.address.ip()), &udp_ports).await?;
    let netns = Netlink::open()?.peer_namespace(&device_names(id, gateway).0).await?;
    Ok(netns.map(|netns| Listener { netns, udp: (!udp_ports.is_empty()).into() }))
}
