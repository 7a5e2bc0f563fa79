//! Plain containers on swarm networks. Leaving a swarm disconnects them, so a move connects them again.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use swarmnet_agent::engine::events::TASK_ID_LABEL;
use swarmnet_agent::wiring::PLACEHOLDER_LABEL_VALUE;
use swarmnet_model::name::check_dns_name;

use super::api::{Api, ApiFailure, text, unless_missing};
use super::empty_network;

/// Plain container on a swarm network.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct PlainEndpoint {
    container_id: String,
    container_name: String,
    network: String,
    /// `EndpointConfig` of Docker's API, with aliases and fixed addresses.
    settings: Value,
}

/// Returns the endpoints on networks other than the engine's local ones. A worker does not list the
/// swarm network of a stopped container.
pub(super) async fn endpoints(
    engine: &Api,
    networks: &[Value],
) -> Result<Vec<PlainEndpoint>, ApiFailure> {
    let local = networks.iter().filter(|network| network["Scope"] != "swarm");
    let local: BTreeSet<_> = local.flat_map(|it| [text(&it["Name"]), text(&it["Id"])]).collect();
    let is_of_swarm = |(name, _): &(&String, &Value)| {
        !local.contains(name.as_str()) && check_dns_name(name).is_ok()
    };
    let mut found = Vec::new();
    for listed in engine.list("/containers/json?all=1").await? {
        if listed["Labels"][TASK_ID_LABEL].is_string()
            || !networks_of(&listed).any(|it| is_of_swarm(&it))
        {
            continue;
        }
        // Only an inspection has the aliases.
        let container = engine.get(&format!("/containers/{}/json", text(&listed["Id"]))).await?;
        found.extend(networks_of(&container).filter(is_of_swarm).map(|(network, endpoint)| PlainEndpoint {
            container_id: text(&container["Id"]).to_owned(),
            container_name: text(&container["Name"]).trim_start_matches('/').to_owned(),
            network: network.clone(),
            settings: json!({"Aliases": endpoint["Aliases"], "IPAMConfig": endpoint["IPAMConfig"]}),
        }));
    }
    Ok(found)
}

fn networks_of(container: &Value) -> impl Iterator<Item = (&String, &Value)> {
    container["NetworkSettings"]["Networks"].as_object().into_iter().flatten()
}

/// Connects the containers through the swarm's API; returns a warning for each refusal.
///
/// # Errors
/// The swarm does not answer yet.
pub(super) async fn connect(
    swarm: &Api,
    endpoints: &[PlainEndpoint],
) -> Result<Vec<String>, ApiFailure> {
    let mut warnings = Vec::new();
    for PlainEndpoint { container_id, container_name, network, settings } in endpoints {
        let request = json!({"Container": container_id, "EndpointConfig": settings});
        let path = format!("/networks/{network}/connect");
        let Err(failure) = swarm.post(&path, &request).await else { continue };
        if matches!(failure.status, None | Some(503)) {
            return Err(failure);
        }
        // A repeated step finds running containers connected, and users remove containers.
        let container = swarm.find(&format!("/containers/{container_id}/json")).await?;
        if container.is_some_and(|it| it["State"]["Running"] != true || !is_on(&it, network)) {
            warnings.push(format!(
                "the container {container_name} is no longer on the network {network}: {}",
                failure.message
            ));
        }
    }
    Ok(warnings)
}

/// Frees the containers of an engine that has left Docker Swarm from the old networks.
pub(super) async fn release(engine: &Api, endpoints: &[PlainEndpoint]) -> Result<(), ApiFailure> {
    let mut modes = BTreeSet::new();
    for PlainEndpoint { container_id, network, .. } in endpoints {
        let path = format!("/containers/{container_id}/json");
        let Some(container) = engine.find(&path).await? else { continue };
        // A stopped container would not start with the old network in its settings.
        if is_on(&container, network) {
            let request = json!({"Container": container_id, "Force": true});
            let path = format!("/networks/{network}/disconnect");
            unless_missing(engine.post(&path, &request).await)?;
        }
        modes.insert(text(&container["HostConfig"]["NetworkMode"]).to_owned());
    }
    // Last, because the engine forces a running container off only a network that does not exist.
    for mode in modes.iter().filter(|mode| !matches!(mode.as_str(), "" | "default")) {
        empty_network::ensure(engine, mode, PLACEHOLDER_LABEL_VALUE).await?;
    }
    Ok(())
}

fn is_on(container: &Value, network: &str) -> bool {
    networks_of(container).any(|(name, _)| name == network)
}
