//! The part of `swarmnet compose` that needs the engines of other nodes. It uses only Docker's API on them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::stream::{StreamExt as _, iter};
use http::header::{CONTENT_TYPE, HOST};
use http::{Method, Request, StatusCode};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use swarmnet_docker_client::inventory::{
    COMPOSE_ONE_OFF_LABEL, COMPOSE_PROJECT_LABEL, COMPOSE_SERVICE_LABEL, Container, ContainerMount,
    ImageFacts, Inventory, NodeInventory, Owner, Replaced, ReplacedKind, VolumeSettings,
};
use swarmnet_docker_client::objects::{ContainerSummary, Network, VolumeList};
use swarmnet_docker_client::transport::escaped;
use swarmnet_model::constraint::Constraint;
use swarmnet_model::reference::find_node;
use swarmnet_model::rules::local_volumes::is_anonymous;
use swarmnet_model::service::STACK_LABEL;
use swarmnet_model::{LocalNetworks, Node, NodeId, NodeState, Tables, Task, TaskId};
use tokio::time::timeout;

use super::images;
use crate::app::{App, Exchange};
use crate::error::ApiError;
use crate::remote_access::RemoteAccess;
use crate::reply::{self, Answer};
use crate::{body, other_node};

const SERVICE_ID_LABEL: &str = "com.docker.swarm.service.id";
/// Failed health checks after which the engine calls a container unhealthy.
const DEFAULT_RETRIES: u64 = 3;
const NODES_AT_ONCE: usize = 16;
const NODE_TIMEOUT: Duration = Duration::from_secs(15);

/// Returns the containers and volumes of all nodes. The route takes POST, so that a read-only socket proxy blocks it.
pub(super) async fn inventory(x: Exchange, project: &str) -> Answer {
    let tables = x.app.tables().await?;
    let requests: Vec<_> =
        tables.nodes.values().map(|node| of_node(&x.app, &tables, node, project)).collect();
    let nodes = iter(requests).buffered(NODES_AT_ONCE).collect().await;
    let tags = tables.cluster.iter().flat_map(|cluster| &cluster.pushed_tags);
    reply::ok(&Inventory {
        nodes,
        pushed_tags: tags
            .map(|(name, tag)| (name.clone(), tag.contents.values().cloned().collect()))
            .collect(),
        lacks_remote_access: RemoteAccess::of_option(&x.app) != RemoteAccess::Allowed,
    })
}

/// Returns the host names of the nodes that meet each parameter `constraint`.
pub(super) async fn matching_nodes(x: Exchange) -> Answer {
    let tables = x.app.tables().await?;
    let mut matching = BTreeMap::new();
    for text in x.query.all("constraint") {
        let constraint = Constraint::parse(text)
            .map_err(|error| ApiError::bad_request(format!("constraint {text:?}: {error}")))?;
        let nodes = tables.nodes.values().filter(|node| constraint.matches(node));
        matching.insert(text, nodes.map(|node| node.hostname()).collect::<BTreeSet<_>>());
    }
    reply::ok(&matching)
}

pub(super) async fn retire(mut x: Exchange) -> Answer {
    let Replaced { node, kind, id } = x.typed_body().await?;
    let tables = x.app.tables().await?;
    let node = &find_node(&tables, &node)?.id;
    RemoteAccess::of_option(&x.app).check_files(&x.app, node)?;
    let id = escaped(&id);
    let (method, path, body) = match kind {
        ReplacedKind::ComposeContainer => (
            Method::POST,
            format!("/containers/{id}/update"),
            Some(json!({"RestartPolicy": {"Name": "no"}})),
        ),
        ReplacedKind::TaskContainer => (Method::DELETE, format!("/containers/{id}"), None),
        ReplacedKind::Network => (Method::DELETE, format!("/networks/{id}"), None),
    };
    let answer = timeout(NODE_TIMEOUT, call(&x.app, node, method, &path, body)).await;
    match answer.map_err(|error| other_node::away(node, error))? {
        Err(error) if error.status() != StatusCode::NOT_FOUND => Err(error),
        Ok(_) | Err(_) => reply::ok(&()),
    }
}

async fn of_node(app: &App, tables: &Tables, node: &Node, project: &str) -> NodeInventory {
    let mut found = NodeInventory {
        id: node.id.to_string(),
        hostname: node.hostname().to_owned(),
        architecture: node.architecture().to_owned(),
        is_local: !other_node::is_other(app, &node.id),
        is_down: node.status.state == NodeState::Down,
        volumes: node.volumes().map(str::to_owned).collect(),
        volumes_with_data: node
            .volumes()
            .filter(|name| node.has_data_in(name))
            .map(str::to_owned)
            .collect(),
        ..NodeInventory::default()
    };
    if !found.is_down {
        let result =
            timeout(NODE_TIMEOUT, ask_engine(app, tables, &node.id, project, &mut found)).await;
        let result = result.unwrap_or_else(|error| Err(other_node::away(&node.id, error)));
        found.error = result.err().map(|error| error.message().to_owned());
    }
    found
}

async fn ask_engine(
    app: &App,
    tables: &Tables,
    node: &NodeId,
    project: &str,
    found: &mut NodeInventory,
) -> Result<(), ApiError> {
    let volumes: VolumeList = get(app, node, "/volumes").await?;
    found.volumes = volumes.volumes.iter().map(|volume| volume.name.clone()).collect();
    for volume in volumes.volumes.into_iter().filter(|volume| !is_anonymous(&volume.name)) {
        let settings = VolumeSettings {
            driver: volume.driver,
            options: volume.options,
            labels: volume.labels,
        };
        found.volume_settings.insert(volume.name, settings);
    }
    for network in get::<Vec<Network>>(app, node, "/networks").await? {
        if network.driver == "bridge"
            && network.labels.get(COMPOSE_PROJECT_LABEL).is_some_and(|name| name == project)
        {
            found.networks.insert(network.name, network.id);
        }
    }
    // Other nodes answer through swarmnet, which has already replaced the engine's names of overlays.
    let overlays =
        if found.is_local { app.control.local_networks() } else { LocalNetworks::default() };
    let mut images = BTreeMap::new();
    for listed in get::<Vec<ContainerSummary>>(app, node, "/containers/json?all=true").await? {
        let task = listed.task_id().and_then(|id| tables.tasks.get(&TaskId::from_text(id)));
        let mut container = describe(&listed, task.map(|task| &**task), project, &overlays);
        if container.owner == Owner::Other {
            let is_neighbor =
                container.networks.iter().any(|name| found.networks.contains_key(name));
            let is_relevant = is_neighbor || container.is_running;
            if is_relevant
                && (found.is_local || RemoteAccess::of_option(app) == RemoteAccess::Allowed)
            {
                found.containers.push(container);
            }
            continue;
        }
        if matches!(container.owner, Owner::Compose(_)) {
            // The list has only the id of an image whose tag has moved.
            let details: Value =
                get(app, node, &format!("/containers/{}/json", escaped(&listed.id))).await?;
            details["Config"]["Image"]
                .as_str()
                .unwrap_or_default()
                .clone_into(&mut container.image_name);
            let hostname = details["Config"]["Hostname"].as_str().unwrap_or_default();
            hostname.clone_into(&mut container.hostname);
            container.failing_health_test = failing_health_test(&details);
        }
        if !images.contains_key(&listed.image_id) {
            let image = images::inspect(app, node, &listed.image_id).await?;
            images.insert(listed.image_id.clone(), image.as_ref().map(ImageFacts::from));
        }
        container.image.clone_from(&images[&listed.image_id]);
        found.containers.push(container);
    }
    Ok(())
}

/// The engine calls every stopped container unhealthy, and a check may fail while its container stops.
fn failing_health_test(details: &Value) -> Option<Vec<String>> {
    let health = &details["State"]["Health"];
    let is_unhealthy = details["State"]["Running"] == true && health["Status"] == "unhealthy";
    let has_only_failures = health["Log"].as_array()?.iter().all(|check| check["ExitCode"] != 0);
    let retries =
        details["Config"]["Healthcheck"]["Retries"].as_u64().filter(|retries| *retries > 0);
    let has_given_up = health["FailingStreak"].as_u64()? >= retries.unwrap_or(DEFAULT_RETRIES);
    let test = details["Config"]["Healthcheck"]["Test"].clone();
    serde_json::from_value(test).ok().filter(|_| is_unhealthy || has_only_failures && has_given_up)
}

fn describe(
    listed: &ContainerSummary,
    task: Option<&Task>,
    project: &str,
    overlays: &LocalNetworks,
) -> Container {
    let label = |name: &str| listed.labels.get(name).map_or("", String::as_str);
    let owner = match (listed.task_id(), label(COMPOSE_ONE_OFF_LABEL)) {
        (Some(_), _) if label(STACK_LABEL) == project => {
            Owner::Stack(label(SERVICE_ID_LABEL).to_owned())
        }
        (None, "False") if label(COMPOSE_PROJECT_LABEL) == project => {
            Owner::Compose(label(COMPOSE_SERVICE_LABEL).to_owned())
        }
        (None, "True") if label(COMPOSE_PROJECT_LABEL) == project => Owner::ComposeRun,
        _ => Owner::Other,
    };
    let mut mounts = Vec::new();
    for mount in
        listed.mounts.iter().filter(|mount| ["bind", "volume"].contains(&mount.kind.as_str()))
    {
        let source = mount.name.clone().unwrap_or_else(|| mount.source.clone());
        let is_unrequested = task.is_some_and(|task| {
            task.spec.container.mounts.iter().all(|requested| requested.source != source)
        });
        mounts.push(ContainerMount {
            is_temporary: is_anonymous(&source) && is_unrequested,
            source,
            target: mount.destination.trim_end_matches('/').to_owned(),
            is_writable: mount.is_writable,
        });
    }
    let mut networks = BTreeSet::new();
    for name in listed.network_settings.networks.keys() {
        networks.insert(overlays.by_engine(name).map_or(name, |overlay| &overlay.name).clone());
    }
    Container {
        id: listed.id.clone(),
        name: listed.name().to_owned(),
        hostname: String::new(),
        owner,
        is_running: !["exited", "created", "dead"].contains(&listed.state.as_str()),
        mounts,
        networks,
        image_name: task.map_or(&listed.image, |task| &task.spec.container.image).clone(),
        image: None,
        failing_health_test: None,
    }
}

async fn get<T: DeserializeOwned>(app: &App, node: &NodeId, path: &str) -> Result<T, ApiError> {
    other_node::typed(node, call(app, node, Method::GET, path, None).await?)
}

async fn call(
    app: &App,
    node: &NodeId,
    method: Method,
    path: &str,
    body: Option<Value>,
) -> Result<Value, ApiError> {
    let request = Request::builder()
        .method(method)
        .uri(path)
        .header(HOST, "docker")
        .header(CONTENT_TYPE, "application/json")
        .body(body.map_or_else(body::empty, |json| body::full(json.to_string())))
        .map_err(|error| ApiError::bad_request(format!("id: {error}")))?;
    let answer = other_node::send_to_engine(app, node, request).await?;
    if answer.response.status() == StatusCode::NO_CONTENT {
        return Ok(Value::Null);
    }
    other_node::read(node, answer.response).await
}
