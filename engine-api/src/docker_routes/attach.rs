//! Standalone containers on swarm networks: the managers assign addresses, the engine creates the
//! container.

use bytes::Bytes;
use http::{Method, StatusCode};
use serde_json::{Value, json};
use swarmnet_model::AttachRequest;
use swarmnet_model::labels::Place;
use swarmnet_model::limits::CALL_TIMEOUT;
use swarmnet_model::task::container::DnsConfig;
use swarmnet_model::view::network;
use swarmnet_model::{AttachedEndpoint, AttachedNetworks, CallError, NetworkId, TaskId};
use tokio::time::timeout;

use crate::app::{App, Calls, Exchange};
use crate::body;
use crate::convert::attachment::{
    self as convert, ConnectBody, ContainerNetworks, CreateBody, DisconnectBody, EngineEndpoint,
};
use crate::docker_routes::egress_source::check_for_engine_egress;
use crate::docker_routes::network_scope::{NetworkScope, network_scope};
use crate::docker_routes::port_warnings;
use crate::docker_routes::swarm_networks::SwarmNetworks;
use crate::error::ApiError;
use crate::json::{self, strip, typed};
use crate::passthrough::{ask_with, forward_read, relay_bytes};
use crate::path::encode;
use crate::reply::Answer;
use crate::version::ApiVersion;

/// Longest wait of the API for an attachment: the agent's own limit, and the time for the agent's
/// clean-up.
const ATTACH_TIMEOUT: std::time::Duration = CALL_TIMEOUT.saturating_mul(2);

/// First API version in which a create request names several networks.
const SEVERAL_NETWORKS_SINCE: ApiVersion = ApiVersion::new(1, 44);
/// First API version in which a later connection can set the MAC address.
const MAC_AT_CONNECT_SINCE: ApiVersion = ApiVersion::new(1, 54);

/// Answer of the engine, read whole.
struct BufferedAnswer {
    head: http::response::Parts,
    bytes: Bytes,
}

impl BufferedAnswer {
    fn is_success(&self) -> bool {
        self.head.status.is_success()
    }

    /// Adds to the warnings in the answer to a creation.
    fn with_warnings(mut self, warnings: Vec<String>) -> Self {
        if self.is_success()
            && !warnings.is_empty()
            && let Ok(mut answer @ Value::Object(_)) = serde_json::from_slice(&self.bytes)
        {
            let of_engine = answer["Warnings"].as_array().into_iter().flatten().cloned();
            answer["Warnings"] = of_engine.chain(warnings.into_iter().map(Value::from)).collect();
            self.bytes = answer.to_string().into();
        }
        self
    }

    fn relayed(self) -> Answer {
        Ok(relay_bytes(self.head, self.bytes))
    }
}

/// Network that the user named, with its owner: the swarm or the engine.
struct NamedNetwork {
    name: String,
    of_swarm: bool,
}

/// Creates a container; the engine alone handles a container without a swarm network.
pub(crate) async fn create(mut x: Exchange) -> Answer {
    let bytes = body::read(&mut x.request).await?;
    let app = x.app.clone();
    app.run_to_end(Box::pin(create_read(x, bytes))).await
}

async fn create_read(x: Exchange, bytes: Bytes) -> Answer {
    // The engine refuses a body that is not JSON.
    let Some((document, body)) = convert::read_create(&bytes) else {
        return forward_read(x, bytes).await;
    };
    let warnings = port_warnings::of_service_ports(&x.app, &body.host_ports().collect());
    let named = named(&x.app, &body).await;
    let of_swarm = || named.iter().filter(|network| network.of_swarm);
    if of_swarm().next().is_none() {
        return create_local(x, document, bytes, warnings).await;
    }
    let labels = serde_json::from_value(document["Labels"].clone()).unwrap_or_default();
    Place::StandaloneContainer
        .check_new(&labels)
        .map_err(|error| ApiError::bad_request(error.to_string()))?;
    let needs_egress = named.iter().all(|network| network.of_swarm);
    let wanted: Result<Vec<_>, _> = of_swarm().map(|network| body.wanted(&network.name)).collect();
    let request = AttachRequest {
        id: TaskId::generate(&mut rand::random::<u128>),
        name: x.query.get("name").trim_start_matches('/').to_owned(),
        networks: wanted?,
        gateway: needs_egress && !body.publishes(),
        ports_bridge: needs_egress && body.publishes(),
        has_net_admin: convert::has_net_admin(&document["HostConfig"]),
        dns: body.dns(),
    };
    let attached = match ask(&x.app, request).await {
        // The engine creates a container on an unknown network, and reports the error when the
        // container is started.
        Err(error) if error.status() == StatusCode::NOT_FOUND => {
            return create_local(x, document, bytes, warnings).await;
        }
        attached => attached?,
    };
    if (!needs_egress || body.publishes())
        && let Err(error) = check_for_engine_egress(&x.app, network_ids(&attached))
    {
        release_attachment(&x.app, &attached.id, None).await;
        return Err(error);
    }
    let egress = egress(&x.app, &attached, needs_egress && body.publishes());
    let mut endpoints = endpoints(&document, &named, &attached);
    endpoints.extend(egress);
    let (at_once, further) = endpoints.split_at(endpoints.len().min(at_once_max(&x)));
    let made = match convert::create(&document, at_once, &attached.resolv_conf) {
        Some(creation) => make(&x, &creation, further).await,
        None => Err(ApiError::unavailable("the agent returned no network")),
    };
    if !made.as_ref().is_ok_and(BufferedAnswer::is_success) {
        release_attachment(&x.app, &attached.id, None).await;
    }
    made?.with_warnings(warnings).relayed()
}

/// Returns how many networks a create request may name. Before API 1.54, an engine ignores the MAC
/// address of a network that is connected later.
fn at_once_max(x: &Exchange) -> usize {
    if x.app.engine.version_for(x.version) < SEVERAL_NETWORKS_SINCE { 1 } else { usize::MAX }
}

/// Creates a container on networks of the engine alone. Older engines take a single network at the
/// creation: further networks are connected before any client knows the container.
async fn create_local(
    x: Exchange,
    mut document: Value,
    bytes: Bytes,
    warnings: Vec<String>,
) -> Answer {
    let further = match x.calls {
        Some(Calls::ConnectAfterCreation) => convert::take_further(&mut document),
        _ => Vec::new(),
    };
    match further.as_slice() {
        [] if warnings.is_empty() => forward_read(x, bytes).await,
        further => make(&x, &document, further).await?.with_warnings(warnings).relayed(),
    }
}

async fn named(app: &App, body: &CreateBody) -> Vec<NamedNetwork> {
    let mut named = Vec::new();
    for name in body.networks() {
        let swarm = SwarmNetworks::read(app).await;
        let of_swarm = network_scope(app, &swarm, &name).await == NetworkScope::Swarm;
        named.push(NamedNetwork { name, of_swarm });
    }
    named
}

async fn ask(app: &App, request: AttachRequest) -> Result<AttachedNetworks, ApiError> {
    let answer = timeout(ATTACH_TIMEOUT, app.control.attach(request));
    Ok(answer.await.map_err(|_| CallError::deadline())??)
}

/// Releases an attachment. After an error, the agent releases the attachment as soon as it sees
/// that the container does not exist.
async fn release_attachment(app: &App, id: &TaskId, network: Option<&NetworkId>) {
    let given_back = timeout(CALL_TIMEOUT, app.control.detach(id, network)).await;
    if !matches!(given_back, Ok(Ok(()))) {
        tracing::warn!(
            attachment.id = %id,
            "cannot release an attachment immediately; the agent releases it when it finds the \
             container gone"
        );
    }
}

fn network_ids(attached: &AttachedNetworks) -> impl Iterator<Item = &NetworkId> {
    attached.endpoints.iter().filter_map(|given| given.network_id.as_ref())
}

/// Returns the endpoint that leads out of the node: on the gateway network, if the agent has
/// assigned such an address. The engine publishes ports by its own bridges only; as in Docker,
/// ports of an internal network stay closed.
fn egress(app: &App, attached: &AttachedNetworks, publishes: bool) -> Option<EngineEndpoint> {
    let view = app.control.local_networks().view;
    let leads_out = |given: &AttachedEndpoint| {
        let known = given.network_id.as_ref().and_then(|id| network(&view, id));
        known.is_some_and(|network| !network.internal)
    };
    match &attached.gateway {
        Some(given) => Some(EngineEndpoint::of(given, json!({}))),
        None => {
            (publishes && attached.endpoints.iter().any(leads_out)).then(convert::publishing_egress)
        }
    }
}

/// Returns the endpoints of a new container, in the order of the networks that the user named.
fn endpoints(
    document: &Value,
    named: &[NamedNetwork],
    attached: &AttachedNetworks,
) -> Vec<EngineEndpoint> {
    let mut given = attached.endpoints.iter();
    let mut endpoints = Vec::new();
    for network in named {
        let settings = convert::settings(document, &network.name);
        match network.of_swarm.then(|| given.next()).flatten() {
            Some(given) => endpoints.push(EngineEndpoint::of(given, settings)),
            None => endpoints.push(EngineEndpoint { network: network.name.clone(), settings }),
        }
    }
    endpoints
}

/// Creates the container and connects further networks; after a failed connection, the container is
/// removed. Returns the engine's answer to the creation, or the first refusal.
async fn make(
    x: &Exchange,
    creation: &Value,
    further: &[EngineEndpoint],
) -> Result<BufferedAnswer, ApiError> {
    let path = match x.request.uri().query() {
        Some(query) => format!("/containers/create?{query}"),
        None => "/containers/create".to_owned(),
    };
    let created = engine(x, &Method::POST, &path, creation).await?;
    if !created.is_success() {
        return Ok(created);
    }
    let answer: Value = serde_json::from_slice(&created.bytes).unwrap_or_default();
    let id = answer["Id"].as_str().unwrap_or_default();
    for endpoint in further {
        let connected = connect_engine(x, id, endpoint).await;
        if !connected.as_ref().is_ok_and(BufferedAnswer::is_success) {
            let path = format!("/containers/{}?force=1&v=1", encode(id));
            engine(x, &Method::DELETE, &path, &Value::Null).await?;
            return connected;
        }
    }
    Ok(created)
}

async fn connect_engine(
    x: &Exchange,
    container: &str,
    endpoint: &EngineEndpoint,
) -> Result<BufferedAnswer, ApiError> {
    let path = format!("/networks/{}/connect", encode(&endpoint.network));
    let body = json!({"Container": container, "EndpointConfig": endpoint.settings});
    engine(x, &Method::POST, &path, &body).await
}

async fn disconnect_engine(
    x: &Exchange,
    container: &str,
    network: &str,
    force: bool,
) -> Result<BufferedAnswer, ApiError> {
    let path = format!("/networks/{}/disconnect", encode(network));
    let body = json!({"Container": container, "Force": force});
    engine(x, &Method::POST, &path, &body).await
}

/// Sends a request to the engine and reads the whole answer.
async fn engine(
    x: &Exchange,
    method: &Method,
    path: &str,
    body: &Value,
) -> Result<BufferedAnswer, ApiError> {
    let bytes = if body.is_null() { Vec::new() } else { body.to_string().into_bytes() };
    let answer = ask_with(x, method, path, bytes).await?;
    let (head, incoming) = answer.response.into_parts();
    let bytes = x.app.engine.collect(http::Response::new(incoming)).await?;
    Ok(BufferedAnswer { head, bytes })
}

/// Connects an existing container to a network.
pub(crate) async fn connect(mut x: Exchange, reference: &str) -> Answer {
    let bytes = body::read(&mut x.request).await?;
    let swarm = SwarmNetworks::read(&x.app).await;
    match network_scope(&x.app, &swarm, reference).await {
        NetworkScope::Swarm => {}
        NetworkScope::Engine => return change_engine_network(x, bytes, reference).await,
        // The engine would accept an unknown network for a stopped container, which then never
        // starts again.
        NetworkScope::Unknown => return Err(CallError::not_found("network", reference).into()),
    }
    let mut document = json::read::<ConnectBody>(&bytes)?.value;
    if x.version < MAC_AT_CONNECT_SINCE {
        strip(&mut document, "EndpointConfig.MacAddress");
    }
    let body: ConnectBody = typed(&document)?;
    let container = container_networks(&x, &body.container).await?;
    check_may_connect(&x, &container, &swarm, reference)?;
    let id = container.attachment.clone();
    let needs_egress = container.egress.is_none() && !container.on_engine_network;
    let attached = ask(
        &x.app,
        AttachRequest {
            id: id.unwrap_or_else(|| TaskId::generate(&mut rand::random::<u128>)),
            name: container.name.clone(),
            networks: vec![convert::wanted(reference, Some(&body.endpoint))?],
            gateway: needs_egress && !container.publishes,
            ports_bridge: needs_egress && container.publishes,
            has_net_admin: container.has_net_admin,
            dns: DnsConfig { nameservers: container.nameservers.clone(), ..DnsConfig::default() },
        },
    )
    .await?;
    if (container.on_engine_network || container.publishes)
        && let Err(error) = check_for_engine_egress(&x.app, network_ids(&attached))
    {
        undo_connect(&x, &container, &attached).await;
        return Err(error);
    }
    let mut outcome = Err(ApiError::unavailable("the agent returned no network"));
    let settings = document["EndpointConfig"].clone();
    let overlay =
        attached.endpoints.iter().map(|given| EngineEndpoint::of(given, settings.clone()));
    for endpoint in overlay.chain(egress(&x.app, &attached, needs_egress && container.publishes)) {
        outcome = connect_engine(&x, &container.id, &endpoint).await;
        if !outcome.as_ref().is_ok_and(BufferedAnswer::is_success) {
            undo_connect(&x, &container, &attached).await;
            break;
        }
    }
    outcome?.relayed()
}

/// Disconnects the new networks and releases their addresses. After an error, the agent releases
/// the addresses as soon as it sees that the container is not on the network.
async fn undo_connect(x: &Exchange, container: &ContainerNetworks, attached: &AttachedNetworks) {
    let new = |given: &&AttachedEndpoint| !container.swarm.contains(&given.engine_name);
    for given in attached.endpoints.iter().filter(new) {
        // The connection may not exist yet.
        let _gone = disconnect_engine(x, &container.id, &given.engine_name, true).await;
        release_attachment(&x.app, &attached.id, given.network_id.as_ref()).await;
    }
}

fn check_may_connect(
    x: &Exchange,
    container: &ContainerNetworks,
    swarm: &SwarmNetworks,
    reference: &str,
) -> Result<(), ApiError> {
    let local = x.app.control.local_networks();
    let found = swarm.find(reference).or_else(|| swarm.find_by_prefix(reference));
    let id = found.map(|network| network.id);
    let engine = local.networks.iter().find(|network| Some(&network.id) == id.as_ref());
    // A stopped container takes further aliases, as in Docker.
    let is_there = engine.is_some_and(|network| container.swarm.contains(&network.engine_name));
    if is_there && container.is_running {
        let text = format!("{} is already attached to network {reference}", container.name);
        return Err(ApiError::new(StatusCode::CONFLICT, text));
    }
    Ok(())
}

async fn container_networks(x: &Exchange, container: &str) -> Result<ContainerNetworks, ApiError> {
    let path = format!("/containers/{}/json", encode(container));
    let inspected = x.app.engine.get_json(&path).await?;
    Ok(ContainerNetworks::read(&inspected, &x.app.control.local_networks()))
}

/// Disconnects a container from a network, and from the egress if only internal networks are left.
pub(crate) async fn disconnect(mut x: Exchange, reference: &str) -> Answer {
    let bytes = body::read(&mut x.request).await?;
    let swarm = SwarmNetworks::read(&x.app).await;
    let network = match swarm.find(reference) {
        None if network_scope(&x.app, &swarm, reference).await == NetworkScope::Swarm => {
            swarm.find_by_prefix(reference)
        }
        found => found,
    };
    let Some(network) = network else { return change_engine_network(x, bytes, reference).await };
    let body: DisconnectBody = typed(&json::read::<DisconnectBody>(&bytes)?.value)?;
    let container = container_networks(&x, &body.container).await?;
    let local = x.app.control.local_networks();
    let engine = local.networks.iter().find(|present| present.id == network.id);
    let there = engine.filter(|present| container.swarm.contains(&present.engine_name));
    let Some(there) = there else {
        if network_scope(&x.app, &swarm, reference).await == NetworkScope::Engine {
            return change_engine_network(x, bytes, reference).await;
        }
        let text = format!("container {} is not connected to network {reference}", body.container);
        return Err(ApiError::forbidden(text));
    };
    let off = disconnect_engine(&x, &container.id, &there.engine_name, body.force).await?;
    if !off.is_success() {
        return off.relayed();
    }
    if let Some(egress) = container.lost_egress(&there.engine_name, &local) {
        disconnect_engine(&x, &container.id, egress, true).await?;
    }
    if let Some(id) = &container.attachment {
        let all = container.swarm.len() == 1;
        release_attachment(&x.app, id, (!all).then_some(&network.id)).await;
    }
    off.relayed()
}

/// Connects a container to a network of the engine, or disconnects it. A container that is left with
/// swarm networks alone needs another endpoint for its egress and its published ports.
async fn change_engine_network(x: Exchange, bytes: Bytes, reference: &str) -> Answer {
    // The engine words the errors about a wrong body and a missing container.
    let Ok(document) = json::read::<DisconnectBody>(&bytes) else {
        return forward_read(x, bytes).await;
    };
    let before = match container_networks(
        &x,
        document.value["Container"].as_str().unwrap_or_default(),
    )
    .await
    {
        Ok(container) if !container.swarm.is_empty() => container,
        Ok(_) | Err(_) => return forward_read(x, bytes).await,
    };
    if x.path.rest.ends_with("/connect") {
        let local = x.app.control.local_networks();
        let joined =
            local.networks.iter().filter(|known| before.swarm.contains(&known.engine_name));
        check_for_engine_egress(&x.app, joined.map(|known| &known.id))?;
    }
    if let Some(hidden) = &before.egress
        && x.path.rest.ends_with("/connect")
        && x.app.engine.get_json(&format!("/networks/{}", encode(reference))).await?["Name"]
            == *hidden
    {
        disconnect_engine(&x, &before.id, hidden, true).await?;
    }
    let changed = engine(&x, &Method::POST, &x.path.rest, &document.value).await?;
    let restored = restore_egress(&x, &container_networks(&x, &before.id).await?).await?;
    restored.filter(|it| !it.is_success()).unwrap_or(changed).relayed()
}

/// Gives a container an endpoint for its egress, if it lacks one; returns the engine's answer.
async fn restore_egress(
    x: &Exchange,
    container: &ContainerNetworks,
) -> Result<Option<BufferedAnswer>, ApiError> {
    let lacks_egress = container.egress.is_none() && !container.on_engine_network;
    let Some(id) = container.attachment.clone().filter(|_| lacks_egress) else { return Ok(None) };
    let dns = DnsConfig { nameservers: container.nameservers.clone(), ..DnsConfig::default() };
    let name = container.name.clone();
    let attached = ask(
        &x.app,
        AttachRequest {
            id,
            name,
            networks: Vec::new(),
            gateway: !container.publishes,
            ports_bridge: container.publishes,
            has_net_admin: false,
            dns,
        },
    )
    .await?;
    match egress(&x.app, &attached, container.publishes) {
        Some(endpoint) => connect_engine(x, &container.id, &endpoint).await.map(Some),
        None => Ok(None),
    }
}
