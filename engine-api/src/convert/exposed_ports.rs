//! Pure: exposed ports among the ports of a container on swarm networks.
//!
//! The engine learns a running container's ports from the driver of its egress network, as Go values that
//! a plugin cannot send. Tools such as Traefik take the port of a backend from there.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};
use swarmnet_model::LocalNetworks;

use crate::json::member;

/// True if the engine cannot show the exposed ports of a container, from a list or an inspection. As in Docker,
/// a container that does not run, or has only internal networks, shows none.
pub(crate) fn are_missing(container: &Value, local: &LocalNetworks) -> bool {
    let state = container["State"].as_str().or(container["State"]["Status"].as_str());
    let mut networks =
        container["NetworkSettings"]["Networks"].as_object().into_iter().flat_map(Map::keys);
    matches!(state, Some("running" | "paused"))
        && networks.any(|name| {
            local.is_gateway(name) || local.by_engine(name).is_some_and(|network| !network.internal)
        })
}

/// Returns the ports that an inspected container exposes, such as `80/tcp`.
pub(crate) fn configured(container: &Value) -> Vec<String> {
    container["Config"]["ExposedPorts"]
        .as_object()
        .into_iter()
        .flat_map(Map::keys)
        .cloned()
        .collect()
}

/// Adds the exposed ports that an inspected container does not show yet.
pub(crate) fn add_to_inspected(container: &mut Value) {
    let exposed = configured(container);
    let ports = member(&mut container["NetworkSettings"], "Ports");
    for port in exposed {
        if ports.get(&port).is_none() {
            ports[port] = Value::Null;
        }
    }
}

/// Adds the exposed ports that a listed container does not show yet.
pub(crate) fn add_to_listed(container: &mut Value, exposed: &[String]) {
    let mut ports = container["Ports"].as_array().cloned().unwrap_or_default();
    let shown: BTreeSet<_> = ports
        .iter()
        .filter_map(|port| Some((port["PrivatePort"].as_u64()?, port["Type"].as_str()?.to_owned())))
        .collect();
    for port in exposed {
        let (number, protocol) = port.split_once('/').unwrap_or((port, "tcp"));
        if let Ok(number) = number.parse::<u64>()
            && !shown.contains(&(number, protocol.to_owned()))
        {
            ports.push(json!({"PrivatePort": number, "Type": protocol}));
        }
    }
    container["Ports"] = ports.into();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exposed_ports_are_added_and_published_ones_stay() {
        let binding = json!([{"HostPort": "8080"}]);
        let mut inspected = json!({
            "Config": {"ExposedPorts": {"80/tcp": {}, "80/udp": {}}},
            "NetworkSettings": {"Ports": {"80/tcp": binding}},
        });
        add_to_inspected(&mut inspected);
        assert_eq!(
            inspected["NetworkSettings"]["Ports"],
            json!({"80/tcp": binding, "80/udp": null})
        );

        let published = json!({"PrivatePort": 80, "PublicPort": 8080, "Type": "tcp"});
        let mut listed = json!({"Ports": [published]});
        add_to_listed(&mut listed, &configured(&inspected));
        assert_eq!(listed["Ports"], json!([published, {"PrivatePort": 80, "Type": "udp"}]));
    }
}
