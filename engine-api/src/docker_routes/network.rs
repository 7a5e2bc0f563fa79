//! Routes for networks, of the swarm and of the engine together.

use bytes::Bytes;
use http::StatusCode;
use serde_json::{Value, json};
use swarmnet_docker_client::inventory::REPLACES_LABEL;
use swarmnet_model::moment;
use swarmnet_model::reference::{Named, resolve, same_only};
use swarmnet_model::{
    Call, CallError, Code, Network, NetworkId, PredefinedNetwork, Tables, rules::warnings,
};

use super::encryption;
use crate::app::{App, Exchange};
use crate::body;
use crate::control_plane::LocalState;
use crate::convert::{network_spec as convert, predefined};
use crate::docker_routes::swarm_networks::{
    NetworkFilters, NetworkOwner, SwarmNetworks, fits, locate, locate_local,
};
use crate::error::ApiError;
use crate::filters::Filters;
use crate::json::{self, typed};
use crate::network_name::{PLUGIN_DRIVER, PLUGIN_LABEL, PREDEFINED};
use crate::passthrough::{ask_path, forward_read, relay};
use crate::path::encode;
use crate::reply::{self, Answer, created_id};

pub(crate) async fn list(x: Exchange) -> Answer {
    let filters = Filters::read(x.query.get("filters"))?;
    let swarm = SwarmNetworks::read(&x.app).await;
    let path = match x.request.uri().query() {
        Some(query) => format!("/networks?{query}"),
        None => "/networks".to_owned(),
    };
    let answer = ask_path(&x, &path).await?;
    if answer.response.status() != StatusCode::OK {
        return Ok(relay(answer.response, answer.connection));
    }
    let bytes = x.app.engine.collect(answer.response).await?;
    let engine: Vec<Value> = serde_json::from_slice(&bytes).map_err(|error| {
        ApiError::unavailable(format!("the engine's list of networks cannot be read: {error}"))
    })?;
    let mut all = swarm.render_all(x.version);
    let filters = NetworkFilters::compile(filters)?;
    all.retain(|network| fits(network, &filters, &swarm));
    all.extend(engine.into_iter().filter(|network| !swarm.hides(network)));
    reply::ok(&all)
}

pub(crate) async fn inspect(x: Exchange, reference: &str) -> Answer {
    let verbose = x.query.truth("verbose")?;
    let swarm = SwarmNetworks::read(&x.app).await;
    let place = match x.query.get("scope") {
        "swarm" => match PredefinedNetwork::by_reference(reference) {
            Some(found) => NetworkOwner::Predefined(found),
            None => NetworkOwner::Swarm(
                swarm.resolve(reference).map_err(|it| swarm.unless_unknown(it.into()))?,
            ),
        },
        "local" => locate_local(&x.app, &swarm, reference).await?,
        _ => locate(&x.app, &swarm, reference).await?,
    };
    match place {
        NetworkOwner::Swarm(id) => {
            let network = swarm.render(&x.app, &id, x.version, verbose).await;
            reply::ok(&network.ok_or_else(|| CallError::not_found("network", reference))?)
        }
        NetworkOwner::Predefined(found) => reply::ok(&predefined::network(found, x.version)),
        NetworkOwner::Engine(id) => to_engine(&x, &id).await,
    }
}

/// Passes the request on to the engine, with the id of the network that was found.
async fn to_engine(x: &Exchange, id: &str) -> Answer {
    let path = match x.request.uri().query() {
        Some(query) => format!("/networks/{}?{query}", encode(id)),
        None => format!("/networks/{}", encode(id)),
    };
    let answer = ask_path(x, &path).await?;
    Ok(relay(answer.response, answer.connection))
}

pub(crate) async fn create(mut x: Exchange) -> Answer {
    let bytes = body::read_json(&mut x.request).await?;
    let document = json::read::<convert::NetworkBody>(&bytes)?;
    let wanted: convert::NetworkBody = typed(&document.value)?;
    if wanted.driver == PLUGIN_DRIVER {
        let text = format!("plugin \"{PLUGIN_DRIVER}\" not found");
        return Err(ApiError::new(StatusCode::NOT_FOUND, text));
    }
    if wanted.is_for_swarm() {
        return create_for_swarm(&x, wanted, document).await;
    }
    create_local(x, &wanted.name, bytes).await
}

async fn create_local(x: Exchange, name: &str, bytes: Bytes) -> Answer {
    if SwarmNetworks::read(&x.app).await.find(name).is_some_and(|network| network.name == name) {
        return Err(name_taken(name));
    }
    let app = x.app.clone();
    let _alone = app.network_creation.lock().await;
    forward_read(x, bytes).await
}

async fn create_for_swarm(
    x: &Exchange,
    wanted: convert::NetworkBody,
    document: json::RequestJson,
) -> Answer {
    check_may_create(&x.app)?;
    let name = wanted.name.clone();
    if PREDEFINED.contains(&name.as_str()) {
        let text = format!("{name} is a pre-defined network and cannot be created");
        return Err(ApiError::forbidden(text));
    }
    let config_from = wanted.config_from.as_ref().map(|from| from.network.clone());
    let replaced = wanted.labels.get(REPLACES_LABEL).cloned();
    let of_nodes = convert::node_spec(&wanted, &document.value)?;
    let options = wanted.ipam.options.keys().filter(|_| of_nodes.is_none());
    let options = options.map(|key| format!("IPAM.Options.{key}"));
    let without_effect: Vec<String> = options.chain(document.unknown).collect();
    let call = match of_nodes {
        Some(spec) => Call::CreateNodeNetwork { spec: Box::new(spec) },
        None => Call::CreateNetwork { spec: Box::new(convert::spec(wanted, &document.value)?) },
    };
    // Without an answer of the engine, names are not compared: agents choose free names for the
    // engine's networks.
    if let Ok(local) = x.app.engine.get_json("/networks").await {
        check_beside(&local, &name, config_from.as_deref(), replaced.as_deref())?;
    }
    let id = created_id(x.app.ask(call).await?)?;
    let warning = |path: &String| format!("{path} is stored but has no effect");
    let mut warnings: Vec<String> = without_effect.iter().map(warning).collect();
    if let Ok(tables) = x.app.tables().await {
        let id = NetworkId::from_text(&id);
        let network = tables.networks.get(&id);
        let mut of_nodes = Vec::from_iter(network.and_then(|it| warnings::of_network(it, &tables)));
        if network.is_some_and(|network| network.encrypted) {
            of_nodes.extend(encryption::warning(&x.app).await);
        }
        // The docker CLI does not show these warnings.
        for text in &of_nodes {
            tracing::warn!(
                network = name,
                warning = %text,
                "a new network does not fully work on some nodes; it is created anyway"
            );
        }
        warnings.extend(of_nodes);
    }
    reply::created(&json!({"Id": id, "Warning": warnings.join("; ")}))
}

/// Compares a new swarm network with the networks of this node's engine.
///
/// # Errors
/// 409 for a name that is taken. 404 for a configuration network that this node does not have: as
/// in Docker, each node has its own, and the network on this node shows that the name is right.
fn check_beside(
    local: &Value,
    name: &str,
    config_from: Option<&str>,
    replaced: Option<&str>,
) -> Result<(), ApiError> {
    let mut present = local.as_array().into_iter().flatten();
    // A takeover removes the network of Docker Compose only when the stack runs.
    let stays = |network: &Value| replaced.is_none_or(|id| network["Id"] != id);
    if present.clone().any(|network| network["Name"] == name && !is_ours(network) && stays(network))
    {
        return Err(name_taken(name));
    }
    let Some(wanted) = config_from.filter(|wanted| !wanted.is_empty()) else { return Ok(()) };
    match present.any(|network| network["Name"] == wanted && network["ConfigOnly"] == true) {
        true => Ok(()),
        false => Err(ApiError::not_found(format!(
            "configuration network \"{wanted}\" does not exist on this node"
        ))),
    }
}

/// True for engine networks that the agent has created.
fn is_ours(network: &Value) -> bool {
    network["Driver"] == PLUGIN_DRIVER || !network["Labels"][PLUGIN_LABEL].is_null()
}

fn name_taken(name: &str) -> ApiError {
    ApiError::new(StatusCode::CONFLICT, format!("network with name {name} already exists"))
}

/// Refuses to create a network on a node that is no manager. Docker answers these two cases with
/// 403, although similar cases get another status.
fn check_may_create(app: &App) -> Result<(), ApiError> {
    let node = app.control.local_node();
    match node.state {
        LocalState::Inactive => Err(ApiError::forbidden(
            "This node is not a swarm manager. Use \"docker swarm init\" or \"docker swarm join\" \
             to connect this node to swarm and try again.",
        )),
        LocalState::Active if !node.is_manager => Err(ApiError::forbidden(
            "Cannot create a multi-host network from a worker node. Please create the network from \
             a manager node.",
        )),
        LocalState::Active | LocalState::Pending | LocalState::Error | LocalState::Locked => Ok(()),
    }
}

pub(crate) async fn remove(x: Exchange, reference: &str) -> Answer {
    let swarm = SwarmNetworks::read(&x.app).await;
    match locate(&x.app, &swarm, reference).await? {
        NetworkOwner::Swarm(id) => {
            x.app.tables().await?;
            x.app.ask(Call::RemoveNetwork { id }).await?;
            reply::empty(StatusCode::NO_CONTENT)
        }
        NetworkOwner::Predefined(of) => {
            let text = format!(
                "network {} ({}) is a swarm predefined network and cannot be removed",
                of.id(),
                of.name()
            );
            Err(CallError::manager(Code::FailedPrecondition, text).into())
        }
        NetworkOwner::Engine(id) => to_engine(&x, &id).await,
    }
}

/// Removes unused networks, first of the engine, then of the swarm.
pub(crate) async fn prune(x: Exchange) -> Answer {
    let filters = Filters::read(x.query.get("filters"))?;
    let mut for_engine = filters.clone();
    // The engine spares only networks that have all of these labels, so a second label would spare none.
    if !filters.has("label!") {
        for_engine.add("label!", PLUGIN_LABEL);
    }
    let path = format!("/networks/prune?filters={}", encode(&for_engine.to_json()));
    let answer = ask_path(&x, &path).await?;
    if answer.response.status() != StatusCode::OK {
        return Ok(relay(answer.response, answer.connection));
    }
    let bytes = x.app.engine.collect(answer.response).await?;
    let pruned: Value = serde_json::from_slice(&bytes).unwrap_or_default();
    let mut names: Vec<Value> = pruned["NetworksDeleted"].as_array().cloned().unwrap_or_default();
    if x.app.control.local_node().is_manager {
        // `docker system prune` ends at the first error, and a full disk leaves a swarm without a leader.
        match prune_swarm(&x.app, &filters).await {
            Ok(pruned) => names.extend(pruned),
            Err(error) => tracing::warn!(
                error = error.message(),
                "cannot prune swarm networks; the response lists only the pruned local networks"
            ),
        }
    }
    reply::ok(&json!({"NetworksDeleted": (!names.is_empty()).then_some(names)}))
}

async fn prune_swarm(app: &App, filters: &Filters) -> Result<Vec<Value>, ApiError> {
    let tables = app.tables().await?;
    let now = app.control.now();
    // The engine has already refused invalid times.
    let until = filters.values("until").first().and_then(|text| moment::parse(text, now));
    let overlays = tables.kept_networks().filter(|network| !network.spec.ingress);
    let overlays = overlays.map(|it| (&it.id, &it.spec.name, &*it.spec.labels, it.created_at));
    let of_nodes = tables.node_networks.values();
    let of_nodes = of_nodes.map(|it| (&it.id, &it.spec.name, &it.spec.labels, it.created_at));
    let unused = overlays.chain(of_nodes).filter(|(id, _, labels, created_at)| {
        let excluded = filters.has("label!") && filters.labels("label!", labels);
        (!filters.has("until") || until.is_some_and(|until| *created_at <= until))
            && filters.labels("label", labels)
            && !excluded
            && tables.users_of_network(id).next().is_none()
    });
    let mut names = Vec::new();
    for (id, name, ..) in unused {
        // The managers refuse to remove a network that has come into use meanwhile.
        if app.ask(Call::RemoveNetwork { id: id.clone() }).await.is_ok() {
            names.push(json!(name));
        }
    }
    Ok(names)
}

/// Returns the stored network that a reference means.
pub(crate) fn find_swarm_network<'a>(
    tables: &'a Tables,
    reference: &str,
) -> Result<&'a Network, CallError> {
    let named = tables
        .kept_networks()
        .map(|network| Named {
            id: network.id.as_str(),
            name: &network.spec.name,
            object: &**network,
        })
        .collect();
    resolve("network", reference, named, same_only)
}
