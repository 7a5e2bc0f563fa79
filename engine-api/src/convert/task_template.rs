//! Pure: task templates of services.

use std::collections::BTreeMap;

use serde_json::Value;
use swarmnet_model::task::NetworkAttachmentSpec;
use swarmnet_model::{
    NetworkId, NodeNetworkAttachment, NodeNetworkSpec, PredefinedNetwork, TaskSpec,
};

use crate::convert::container::{ContainerBody, container};
use crate::convert::mount::{DriverBody, driver};
use crate::convert::resources::{PlacementBody, ResourcesBody, placement, resources};
use crate::convert::update::{RestartBody, restart_policy};
use crate::error::ApiError;
use crate::json::wire;

wire! {
    TemplateBody {
        "ContainerSpec" => container: Option<ContainerBody>,
        "PluginSpec" => plugin: Option<Value>,
        "NetworkAttachmentSpec" => attachment: Option<Value>,
        "Resources" => resources: ResourcesBody,
        "RestartPolicy" => restart: Option<RestartBody>,
        "Placement" => placement: PlacementBody,
        "Networks" => networks: Vec<NetworkBody>,
        "LogDriver" => log_driver: Option<DriverBody>,
        "ForceUpdate" => force_update: u64,
        "Runtime" => runtime: String,
    }
}

wire! {
    NetworkBody {
        "Target" => target: String,
        "Aliases" => aliases: Vec<String>,
        "DriverOpts" => driver_options: BTreeMap<String, String>,
    }
}

/// Reads a task template whose network targets are ids.
///
/// # Errors
/// 400 with Docker's texts, 501 for what this version cannot do.
pub(crate) fn task_spec(body: TemplateBody) -> Result<TaskSpec, ApiError> {
    check_runtime(&body)?;
    let (predefined, networks) = split(body.networks)?;
    Ok(TaskSpec {
        container: container(body.container.unwrap_or_default())?,
        resources: resources(body.resources)?,
        restart: body.restart.map(restart_policy).transpose()?,
        placement: placement(body.placement),
        networks: merged(networks.into_iter().map(network)),
        // Filled in later from the cluster's tables, which tell such networks from overlays.
        node_networks: Vec::new(),
        predefined,
        log_driver: body.log_driver.map(driver),
        force_update: body.force_update,
    })
}

/// Gives the task spec the specs of the networks that the engine of each node creates.
pub(crate) fn copy_node_networks(
    task: &mut TaskSpec,
    node_network: impl Fn(&NetworkId) -> Option<NodeNetworkSpec>,
) {
    for wanted in std::mem::take(&mut task.networks) {
        match node_network(&wanted.network_id) {
            None => task.networks.push(wanted),
            Some(spec) => task.node_networks.push(NodeNetworkAttachment {
                network_id: wanted.network_id,
                spec,
                aliases: wanted.aliases,
                driver_options: wanted.driver_options,
            }),
        }
    }
}

fn check_runtime(body: &TemplateBody) -> Result<(), ApiError> {
    let other_spec = body.plugin.is_some() || body.attachment.is_some();
    match body.runtime.as_str() {
        "" | "container" if !other_spec => Ok(()),
        "plugin" => Err(ApiError::unsupported("plugin services are")),
        "" | "container" | "attachment" => {
            Err(ApiError::bad_request("mismatched Runtime and *Spec fields"))
        }
        _ => Err(ApiError::bad_request("unsupported runtime")),
    }
}

/// Separates the engine's predefined network, of which a task can have one, from the swarm
/// networks.
fn split(
    networks: Vec<NetworkBody>,
) -> Result<(Option<PredefinedNetwork>, Vec<NetworkBody>), ApiError> {
    let own = |body: &NetworkBody| PredefinedNetwork::by_reference(&body.target);
    let (predefined, networks): (Vec<_>, Vec<_>) =
        networks.into_iter().partition(|body| own(body).is_some());
    match predefined.as_slice() {
        [] => Ok((None, networks)),
        [one] => Ok((own(one), networks)),
        _ => Err(ApiError::bad_request(
            "TaskTemplate.Networks: only one of bridge and host is possible",
        )),
    }
}

/// Joins the entries for the same network, which Docker accepts.
fn merged(networks: impl Iterator<Item = NetworkAttachmentSpec>) -> Vec<NetworkAttachmentSpec> {
    let (mut merged, mut places) = (Vec::<NetworkAttachmentSpec>::new(), BTreeMap::new());
    for network in networks {
        let place = *places.entry(network.network_id.clone()).or_insert(merged.len());
        match merged.get_mut(place) {
            Some(first) => {
                first.aliases.extend(network.aliases);
                first.driver_options.extend(network.driver_options);
            }
            None => merged.push(network),
        }
    }
    merged
}

fn network(body: NetworkBody) -> NetworkAttachmentSpec {
    NetworkAttachmentSpec {
        network_id: NetworkId::from_text(body.target),
        aliases: body.aliases,
        driver_options: body.driver_options,
    }
}
