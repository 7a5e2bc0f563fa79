//! Plain containers on swarm networks. Leaving a swarm disconnects them, so a move connects them again.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use swarmnet_agent::engine::events::TASK_ID_LABEL;
use swarmnet_model::docker_swarm::Obstacle;
use swarmnet_model::name::check_dns_name;

use super::api::{Api, ApiFailure, text};

/// First major version of the engine that looks up the first network of a container for each connection.
const FIRST_NETWORK_NEEDED_SINCE: u32 = 25;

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
pub(super) async fn endpoints(engine: &Api) -> Result<Vec<PlainEndpoint>, ApiFailure> {
    let networks = engine.list("/networks").await?;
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

/// Returns an obstacle for each container that was created on a swarm network. Newer engines connect
/// and start a container only while its first network exists, and that setting cannot be changed.
pub(crate) async fn obstacles(engine: &Api) -> Result<Vec<Obstacle>, ApiFailure> {
    let version = engine.get("/version").await?;
    let major =
        text(&version["Version"]).split('.').next().and_then(|major| major.parse::<u32>().ok());
    if major.is_some_and(|major| major < FIRST_NETWORK_NEEDED_SINCE) {
        return Ok(Vec::new());
    }
    let mut found = Vec::new();
    for PlainEndpoint { container_id, container_name, network, .. } in endpoints(engine).await? {
        let container = engine.get(&format!("/containers/{container_id}/json")).await?;
        let first = text(&container["HostConfig"]["NetworkMode"]);
        let id = text(&container["NetworkSettings"]["Networks"][&network]["NetworkID"]);
        if first == network || id.starts_with(first) {
            found.push(Obstacle::new(
                format!("container {container_name}: this engine ties it to Docker's network {network}"),
                "remove it, and create it again after the move; or create it on a local network, and \
                 add the swarm network with docker network connect",
            ));
        }
    }
    Ok(found)
}

fn networks_of(container: &Value) -> impl Iterator<Item = (&String, &Value)> {
    container["NetworkSettings"]["Networks"].as_object().into_iter().flatten()
}

/// Connects the containers through the swarm's API; returns a warning for each refusal. With
/// `left_engine`, an engine that has left Docker Swarm, each container then loses the old network.
///
/// # Errors
/// The swarm does not answer yet.
pub(super) async fn connect(
    swarm: &Api,
    endpoints: &[PlainEndpoint],
    left_engine: Option<&Api>,
) -> Result<Vec<String>, ApiFailure> {
    let mut warnings = Vec::new();
    for endpoint in endpoints {
        let PlainEndpoint { container_id, container_name, network, settings } = endpoint;
        let request = json!({"Container": container_id, "EndpointConfig": settings});
        match swarm.post(&format!("/networks/{network}/connect"), &request).await {
            Err(failure) if matches!(failure.status, None | Some(503)) => return Err(failure),
            Err(failure) if !failure.message.contains("already exists") => warnings.push(format!(
                "the container {container_name} is no longer on the network {network}: {}",
                failure.message
            )),
            Ok(()) | Err(_) => {
                if let Some(engine) = left_engine
                    && let Err(error) = drop_old_network(engine, endpoint).await
                {
                    warnings.push(format!("the container {container_name} may not start: {error}"));
                }
            }
        }
    }
    Ok(warnings)
}

/// Removes Docker Swarm's network from the settings of a stopped container, which would not start with it.
async fn drop_old_network(engine: &Api, endpoint: &PlainEndpoint) -> Result<(), ApiFailure> {
    let PlainEndpoint { container_id, network, .. } = endpoint;
    let container = engine.get(&format!("/containers/{container_id}/json")).await?;
    if !networks_of(&container).any(|(name, _)| name == network) {
        return Ok(());
    }
    let request = json!({"Container": container_id, "Force": true});
    engine.post(&format!("/networks/{network}/disconnect"), &request).await
}
