//! Pure: host-mode ports among the ports of a task's container.
//!
//! The data plane serves these ports. The engine binds no port for tasks, so its answers lack them.

use std::ops::RangeInclusive;

use serde_json::{Value, json};
use swarmnet_model::{LocalNetworks, PortSpec};

use crate::json::member;

const TASK_LABEL: &str = "com.docker.swarm.task.id";
/// Address shown for a host-mode port, which is served on every address of the node.
const ANY_ADDRESS: &str = "0.0.0.0";

/// Adds the host-mode ports to a running container, from a list or an inspection.
pub(crate) fn add(container: &mut Value, local: &LocalNetworks) {
    let listed = container["Labels"][TASK_LABEL].as_str();
    let inspected = container["Config"]["Labels"][TASK_LABEL].as_str();
    let task = listed.or(inspected).unwrap_or_default();
    let served = local.host_ports.iter().find(|(id, _)| id.as_str() == task);
    let Some((_, served)) = served else { return };
    if container["State"] == "running" {
        add_to_listed(container, served);
    } else if container["State"]["Running"] == true {
        add_bindings(member(&mut container["NetworkSettings"], "Ports"), served, ANY_ADDRESS);
        add_bindings(member(&mut container["HostConfig"], "PortBindings"), served, "");
        let exposed = member(&mut container["Config"], "ExposedPorts");
        for port in served {
            exposed[target_key(port)] = json!({});
        }
    }
}

fn add_to_listed(container: &mut Value, served: &[PortSpec]) {
    let Some(ports) = container["Ports"].as_array_mut() else { return };
    for port in served {
        let (private, kind) = (json!(port.target_port), port.protocol.as_str());
        let exposed = |shown: &Value| {
            shown["PrivatePort"] == private
                && shown["Type"] == kind
                && shown.get("PublicPort").is_none()
        };
        ports.retain(|shown| !exposed(shown));
        ports.push(json!({
            "IP": ANY_ADDRESS,
            "PrivatePort": private,
            "PublicPort": port.published_port,
            "Type": kind,
        }));
    }
}

/// Value of the filter `publish` or `expose`, such as `80` or `8000-8080/udp`.
#[derive(Debug, PartialEq)]
pub(crate) struct PortFilter {
    ports: RangeInclusive<u64>,
    protocol: String,
}

impl PortFilter {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (range, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        let port = |text: &str| text.parse::<u16>().ok().map(u64::from);
        let ports = port(first)?..=port(last)?;
        (!ports.is_empty()).then(|| Self { ports, protocol: protocol.to_owned() })
    }

    /// True if a listed container has one of the ports as its `PublicPort` or `PrivatePort`.
    pub(crate) fn matches(&self, container: &Value, key: &str) -> bool {
        let ports = container["Ports"]
            .as_array()
            .into_iter()
            .flatten()
            .filter(|it| it["Type"] == self.protocol);
        ports.filter_map(|port| port[key].as_u64()).any(|port| self.ports.contains(&port))
    }
}

fn target_key(port: &PortSpec) -> String {
    format!("{}/{}", port.target_port, port.protocol)
}

fn add_bindings(ports: &mut Value, served: &[PortSpec], address: &str) {
    for port in served {
        let key = target_key(port);
        let binding = json!({"HostIp": address, "HostPort": port.published_port.to_string()});
        match ports[&key].as_array_mut() {
            Some(bindings) => bindings.push(binding),
            None => ports[&key] = json!([binding]),
        }
    }
}

#[cfg(test)]
mod tests {
    use swarmnet_model::{Protocol, PublishMode, TaskId};

    use super::*;

    fn local() -> LocalNetworks {
        let port = |published_port, protocol| PortSpec {
            name: String::new(),
            protocol,
            target_port: 80,
            published_port,
            mode: PublishMode::Host,
        };
        let ports = vec![port(8080, Protocol::Tcp), port(8081, Protocol::Udp)];
        LocalNetworks {
            host_ports: [(TaskId::from_text("t1"), ports)].into(),
            ..LocalNetworks::default()
        }
    }

    #[test]
    fn a_listed_container_shows_what_its_node_serves() {
        let mut container = json!({
            "State": "running",
            "Labels": {"com.docker.swarm.task.id": "t1"},
            "Ports": [{"PrivatePort": 80, "Type": "tcp"}, {"PrivatePort": 443, "Type": "tcp"}],
        });
        add(&mut container, &local());
        assert_eq!(
            container["Ports"],
            json!([
                {"PrivatePort": 443, "Type": "tcp"},
                {"IP": "0.0.0.0", "PrivatePort": 80, "PublicPort": 8080, "Type": "tcp"},
                {"IP": "0.0.0.0", "PrivatePort": 80, "PublicPort": 8081, "Type": "udp"},
            ])
        );
    }

    #[test]
    fn an_inspected_container_shows_them_by_target() {
        let mut container = json!({
            "State": {"Running": true},
            "Config": {"Labels": {"com.docker.swarm.task.id": "t1"}},
            "NetworkSettings": {"Ports": {"80/tcp": null}},
        });
        add(&mut container, &local());
        assert_eq!(
            container["NetworkSettings"]["Ports"],
            json!({
                "80/tcp": [{"HostIp": "0.0.0.0", "HostPort": "8080"}],
                "80/udp": [{"HostIp": "0.0.0.0", "HostPort": "8081"}],
            })
        );
    }

    #[test]
    fn other_containers_and_those_that_do_not_run_are_left_alone() {
        for container in [
            json!({"State": "exited", "Labels": {"com.docker.swarm.task.id": "t1"}, "Ports": []}),
            json!({"State": "running", "Labels": {"com.docker.swarm.task.id": "t2"}, "Ports": []}),
            json!({"State": "running", "Labels": {}, "Ports": []}),
            json!({"State": {"Running": false}, "Config": {"Labels": null}}),
            json!("text"),
            json!(null),
        ] {
            let mut same = container.clone();
            add(&mut same, &local());
            assert_eq!(same, container);
        }
    }
}
