//! Pure: the ports that Docker Swarm publishes on a node.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use anyhow::Context;
use ipnetwork::IpNetwork;
use swarmnet_agent::firewall::read::evaluate::End;
use swarmnet_agent::netlink::diag_message::Listener;
use swarmnet_docker_client::objects::{ContainerSummary, ListedPort, Network, Service};
use swarmnet_model::Protocol;

use super::BRIDGE;

pub(super) const PROTOCOLS: [Protocol; 3] = [Protocol::Tcp, Protocol::Udp, Protocol::Sctp];
/// Address under which the engine lists a port once more if it serves IPv6 clients.
const ANY_IPV6: &str = "::";

/// Number and protocol of a port in the routing mesh.
pub(super) type MeshPort = (u16, Protocol);

/// Published port of Docker Swarm, with its destination after the engine's DNAT.
pub(super) struct DockerPort {
    pub(super) protocol: Protocol,
    pub(super) published: u16,
    pub(super) to: End<'static>,
    /// True if the engine's proxy is known to serve IPv6 clients, behind the input rules. No API
    /// reports this for the routing mesh.
    pub(super) has_proxy: bool,
}

impl DockerPort {
    pub(super) fn in_mesh((published, protocol): MeshPort, address: Option<IpAddr>) -> Self {
        let to = End { interface: Some(BRIDGE), address, port: Some(published) };
        Self { protocol, published, to, has_proxy: false }
    }

    /// Returns a name such as `443/tcp`.
    pub(super) fn name(&self) -> String {
        format!("{}/{}", self.published, self.protocol)
    }
}

/// Returns the ports of the routing mesh from a manager's list of services.
pub(super) fn of_services(services: &[Service]) -> anyhow::Result<BTreeSet<MeshPort>> {
    let mut found = BTreeSet::new();
    for service in services {
        for port in service.endpoint.ports.iter().filter(|port| port.publish_mode != "host") {
            let number = u16::try_from(port.published_port).ok();
            let known = number.zip(Protocol::from_name(&port.protocol));
            found.insert(known.with_context(|| {
                let name = &service.spec.name;
                format!("{name} has the unknown port {}/{}", port.published_port, port.protocol)
            })?);
        }
    }
    Ok(found)
}

/// Returns the ports of the routing mesh from the verbose form of the ingress network.
///
/// That list has no protocols, but the engine reserves each port with a socket. If the sockets do not
/// account for all entries with a number, the number counts for every protocol.
pub(super) fn of_ingress(
    ingress: &Network,
    listeners: &[Listener],
) -> anyhow::Result<BTreeSet<MeshPort>> {
    let mut entries = BTreeMap::<u16, usize>::new();
    for (name, service) in &ingress.services {
        for text in &service.ports {
            let number = announced_port(text)
                .with_context(|| format!("{name} has the unknown port \"{text}\""))?;
            *entries.entry(number).or_default() += 1;
        }
    }
    let held: BTreeSet<_> =
        listeners.iter().map(|listener| (listener.port, listener.protocol)).collect();
    let mut found = BTreeSet::new();
    for (number, count) in entries {
        let mut protocols = PROTOCOLS.to_vec();
        protocols.retain(|protocol| held.contains(&(number, protocol.number())));
        if protocols.len() < count {
            protocols = PROTOCOLS.to_vec();
        }
        found.extend(protocols.into_iter().map(|protocol| (number, protocol)));
    }
    Ok(found)
}

/// Returns the published number of a port that the ingress network lists as `Target: 80, Publish: 8080`.
pub(crate) fn announced_port(text: &str) -> Option<u16> {
    text.split_once("Publish: ")?.1.parse().ok()
}

/// Returns the host-mode ports of the containers of tasks.
pub(super) fn of_tasks(tasks: &[ContainerSummary], bridge: &Network) -> Vec<DockerPort> {
    let mut found = Vec::new();
    for task in tasks {
        let listed = task.ports.iter().filter(|port| port.ip != ANY_IPV6);
        found.extend(listed.filter_map(|port| task_port(task, port, bridge)));
    }
    found
}

fn task_port(task: &ContainerSummary, port: &ListedPort, bridge: &Network) -> Option<DockerPort> {
    let on_docker0 = || task.network_settings.networks.get("bridge")?.ip_address.parse().ok();
    let (interface, address) = match address_on(bridge, &task.id) {
        Some(address) => (BRIDGE, Some(address)),
        None => ("docker0", on_docker0()),
    };
    let to = End { interface: Some(interface), address, port: Some(port.private_port) };
    let protocol = Protocol::from_name(&port.kind)?;
    let has_proxy = task.ports.iter().any(|other| {
        other.ip == ANY_IPV6 && other.public_port == port.public_port && other.kind == port.kind
    });
    Some(DockerPort { protocol, published: port.public_port?, to, has_proxy })
}

pub(super) fn address_on(network: &Network, container: &str) -> Option<IpAddr> {
    let member = network.containers.as_ref()?.get(container)?;
    Some(member.ipv4_address.parse::<IpNetwork>().ok()?.ip())
}
