//! Pure: the ports of Docker's services at the migration, which the way back opens again.
//!
//! The leading manager records those of all services, and each node those that it serves. A host-mode port whose
//! number the engine chooses is left out, because it returns with another number.

use swarmnet_agent::netlink::diag_message::Listener;
use swarmnet_docker_client::objects::{ContainerDetails, Network};
use swarmnet_model::{NodePort, PredefinedNetwork, Protocol, Tables};

use crate::firewall::announced_port;

/// Published port with the name of its service.
pub(crate) type EarlierPort = (NodePort, String);

/// Returns the ports of all services. The engine publishes none for a task on the host's network.
pub(crate) fn of_swarm(tables: &Tables) -> Vec<EarlierPort> {
    let mut found = Vec::new();
    for service in tables.services.values() {
        let is_served = service.spec.task.predefined != Some(PredefinedNetwork::Host);
        let ports = service.endpoint.iter().flat_map(|endpoint| &endpoint.ports);
        for port in ports.filter(|port| is_served && port.published_port != 0) {
            let port = NodePort { port: port.published_port, protocol: port.protocol };
            found.push((port, service.spec.name.clone()));
        }
    }
    found
}

/// Returns the ports of the routing mesh. The network lists no protocols, but the engine holds a socket for each port.
pub(crate) fn of_mesh(ingress: &Network, listeners: &[Listener]) -> Vec<EarlierPort> {
    let held = |number: u16| {
        let sockets = listeners
            .iter()
            .filter(move |socket| socket.port == number && socket.address.is_unspecified());
        let protocols = sockets.filter_map(|socket| Protocol::from_number(socket.protocol));
        protocols.map(move |protocol| NodePort { port: number, protocol })
    };
    let mut found = Vec::new();
    for (name, service) in &ingress.services {
        let numbers = service.ports.iter().filter_map(|text| announced_port(text));
        found.extend(numbers.flat_map(held).map(|port| (port, name.clone())));
    }
    found
}

/// Returns the host-mode ports of the container of a task.
pub(crate) fn of_task(task: &ContainerDetails, service: &str) -> Vec<EarlierPort> {
    let mut found = Vec::new();
    for (target, bindings) in &task.host_config.port_bindings {
        let protocol = target.split_once('/').map_or("tcp", |(_, protocol)| protocol);
        for binding in bindings.iter().flatten() {
            let port = format!("{}/{protocol}", binding.host_port).parse::<NodePort>().ok();
            found.extend(port.map(|port| (port, service.to_owned())));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use serde_json::{from_value, json};

    use super::*;

    fn names(ports: &[EarlierPort]) -> Vec<String> {
        ports.iter().map(|(port, service)| format!("{port} {service}")).collect()
    }

    #[test]
    fn the_sockets_of_the_engine_tell_the_protocols_of_the_mesh() {
        let ports = ["Target: 1, Publish: 53", "Target: 2, Publish: 514"];
        let ingress: Network = from_value(json!({"Services": {"app": {"Ports": ports}}})).unwrap();
        let udp = |port| Listener::unknown(Protocol::Udp.number(), port);
        let tcp = Listener::unknown(Protocol::Tcp.number(), 53);
        let of_host = Listener { address: Ipv4Addr::LOCALHOST, ..udp(53) };
        let found = of_mesh(&ingress, &[tcp, of_host, udp(514), udp(123)]);
        assert_eq!(names(&found), ["53/tcp app", "514/udp app"]);
    }

    #[test]
    fn only_host_mode_ports_with_a_fixed_number_are_recorded() {
        let bindings = json!({
            "53/udp": [{"HostPort": "5353"}],
            "80/tcp": [{"HostPort": "8080"}],
            "81/tcp": [{"HostPort": "0"}],
        });
        let task: ContainerDetails =
            from_value(json!({"HostConfig": {"PortBindings": bindings}})).unwrap();
        assert_eq!(names(&of_task(&task, "app")), ["5353/udp app", "8080/tcp app"]);
    }
}
