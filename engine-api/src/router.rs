//! Route table of Docker's API, with a line per route. `swarmnet_routes` has the table of swarmnet's own routes.

use std::sync::Arc;

use http::{Method, Request, StatusCode};
use hyper::body::Incoming;
use swarmnet_model::FileObjectKind;
use swarmnet_model::service::image_name::BUILT_IMAGES;

use crate::app::{App, Calls, Exchange};
use crate::body;
use crate::caller::Caller;
use crate::changes;
use crate::docker_routes::remote_container::AnsweringNode;
use crate::docker_routes::{
    attach, container, events, file_object, info, logs, network, node, remote_container, service,
    stop, stream_type, swarm, task, task_stop, volume, wait,
};
use crate::error::ApiError;
use crate::large_bodies::Turn;
use crate::limits::QUERY_BYTES_MAX;
use crate::metrics;
use crate::passthrough::forward;
use crate::path::Path;
use crate::query::{self, Query};
use crate::reply::{self, Answer};
use crate::swarmnet_routes::{self, images, web_ui};
use crate::version::{ApiVersion, negotiate};

const DELETE: &str = "DELETE";
const GET: &str = "GET";
const HEAD: &str = "HEAD";
const POST: &str = "POST";
const PUT: &str = "PUT";

/// Answers a request: finds the node, converts the request for the engine's version, and calls the
/// handler.
pub(crate) async fn route(
    app: Arc<App>,
    caller: Arc<Caller>,
    announced: ApiVersion,
    request: Request<Incoming>,
) -> Answer {
    let raw_query = request.uri().query().unwrap_or("");
    if raw_query.len() > QUERY_BYTES_MAX {
        return Err(ApiError::new(StatusCode::URI_TOO_LONG, "request query too long"));
    }
    if request.method() == Method::OPTIONS {
        return reply::empty(StatusCode::OK);
    }
    let path = Path::parse(request.uri().path());
    let query = Query::parse(raw_query);
    let version = negotiate(path.version, announced)?;
    let mut request = request.map(body::arriving);
    let _turn = Turn::attach(&mut request, &app.large_bodies);
    let exchange = Exchange { app, caller, version, path, query, request, calls: None };
    if let Some(answer) = task_stop::answer(&exchange).await? {
        return Ok(answer);
    }
    let answering_node = remote_container::answering_node(exchange).await?;
    let (AnsweringNode::This(exchange) | AnsweringNode::Other { exchange, .. }) = &answering_node;
    if let ["exec", id, "json"] = exchange.path.segments().as_slice() {
        exchange.app.execs.check(id)?;
    }
    let mut exchange = match answering_node {
        AnsweringNode::This(exchange) => exchange,
        AnsweringNode::Other { exchange, node } => {
            return remote_container::answer(exchange, node).await;
        }
    };
    let answer_edits = changes::convert_request(&mut exchange).await?;
    let answer = match exchange.calls {
        Some(Calls::PruneVolumes) => volume::prune(exchange).await,
        Some(Calls::Stop) => stop::stop(exchange).await,
        Some(Calls::Restart) => stop::restart(exchange).await,
        Some(Calls::NameStream) => stream_type::named(exchange).await,
        Some(Calls::ConnectAfterCreation) | None => dispatch(exchange).await,
    };
    answer_edits.apply(answer?).await
}

async fn dispatch(exchange: Exchange) -> Answer {
    let path = exchange.path.clone();
    let segments = path.segments();
    match segments.as_slice() {
        ["swarm" | "nodes" | "services" | "tasks" | "secrets" | "configs", ..] => {
            if path.is_ambiguous() {
                return Err(ApiError::page_not_found());
            }
            query::check(exchange.request.uri().query().unwrap_or(""))?;
            swarm_routes(exchange, &segments).await
        }
        ["ui", ..] => web_ui::answer(exchange, &segments).await,
        ["networks", ..] => networks(exchange, &segments).await,
        ["containers", ..] | ["volumes", ..] => local_objects(exchange, &segments).await,
        _ => node_itself(exchange, &segments).await,
    }
}

/// Routes that swarmnet answers alone.
async fn swarm_routes(x: Exchange, segments: &[&str]) -> Answer {
    match segments {
        ["swarm", ..] => swarm_itself(x, segments).await,
        ["nodes", ..] => nodes(x, segments).await,
        ["services" | "tasks", ..] => services(x, segments).await,
        _ => file_objects(x, segments).await,
    }
}

async fn swarm_itself(x: Exchange, segments: &[&str]) -> Answer {
    let method = x.request.method().clone();
    match (method.as_str(), segments) {
        (GET, ["swarm"]) => swarm::inspect(x).await,
        (POST, ["swarm", "init"]) => swarm::init(x).await,
        (POST, ["swarm", "join"]) => swarm::join(x).await,
        (POST, ["swarm", "leave"]) => swarm::leave(x).await,
        (POST, ["swarm", "update"]) => swarm::update(x).await,
        (GET, ["swarm", "unlockkey"]) => swarm::unlock_key(x).await,
        (POST, ["swarm", "unlock"]) => swarm::unlock(x).await,
        _ => swarmnet_routes::answer(x, segments).await,
    }
}

async fn nodes(x: Exchange, segments: &[&str]) -> Answer {
    let method = x.request.method().clone();
    match (method.as_str(), segments) {
        (GET, ["nodes"]) => node::list(x).await,
        (GET, ["nodes", id]) => node::inspect(x, id).await,
        (POST, ["nodes", id, "update"]) => node::update(x, id).await,
        (DELETE, ["nodes", id]) => node::remove(x, id).await,
        _ => Err(ApiError::page_not_found()),
    }
}

async fn services(x: Exchange, segments: &[&str]) -> Answer {
    let method = x.request.method().clone();
    match (method.as_str(), segments) {
        (GET, ["services"]) => service::list(x).await,
        (POST, ["services", "create"]) => service::create(x).await,
        (GET, ["services", id]) => service::inspect(x, id).await,
        (POST, ["services", id, "update"]) => service::update(x, id).await,
        (DELETE, ["services", id]) => service::remove(x, id).await,
        (GET, ["services", id, "logs"]) => logs::of_service(x, id).await,
        (GET, ["tasks"]) => task::list(x).await,
        (GET, ["tasks", id]) => task::inspect(x, id).await,
        (GET, ["tasks", id, "logs"]) => logs::of_task(x, id).await,
        _ => Err(ApiError::page_not_found()),
    }
}

async fn file_objects(x: Exchange, segments: &[&str]) -> Answer {
    let method = x.request.method().clone();
    let kind = match segments {
        ["secrets", ..] => FileObjectKind::Secret,
        _ => FileObjectKind::Config,
    };
    match (method.as_str(), segments) {
        (GET, [_]) => file_object::list(x, kind).await,
        (POST, [_, "create"]) => file_object::create(x, kind).await,
        (GET, [_, id]) => file_object::inspect(x, kind, id).await,
        (POST, [_, id, "update"]) => file_object::update(x, kind, id).await,
        (DELETE, [_, id]) => file_object::remove(x, kind, id).await,
        _ => Err(ApiError::page_not_found()),
    }
}

/// Routes for networks, of the engine and of the swarm together.
async fn networks(x: Exchange, segments: &[&str]) -> Answer {
    let method = x.request.method().clone();
    match (method.as_str(), segments) {
        (GET, ["networks"]) => network::list(x).await,
        (POST, ["networks", "create"]) => network::create(x).await,
        (POST, ["networks", "prune"]) => network::prune(x).await,
        (GET, ["networks", id]) => network::inspect(x, id).await,
        (DELETE, ["networks", id]) => network::remove(x, id).await,
        (POST, ["networks", id, "connect"]) => attach::connect(x, id).await,
        (POST, ["networks", id, "disconnect"]) => attach::disconnect(x, id).await,
        _ => forward(x).await,
    }
}

/// Routes for engine objects whose requests or answers may mention swarm networks.
async fn local_objects(x: Exchange, segments: &[&str]) -> Answer {
    let method = x.request.method().clone();
    match (method.as_str(), segments) {
        (GET, ["containers", "json"]) => container::list(x).await,
        (GET, ["containers", _, "json"]) => container::inspect(x).await,
        (POST, ["containers", "create"]) => attach::create(x).await,
        (POST, ["containers", id, "wait"]) => wait::answer(x, id).await,
        (POST, ["volumes", "create"]) => volume::create(x).await,
        (PUT, ["volumes", _]) => volume::update(),
        _ => forward(x).await,
    }
}

/// Routes for the node as a whole; all other requests go to the engine.
async fn node_itself(x: Exchange, segments: &[&str]) -> Answer {
    let method = x.request.method().clone();
    match (method.as_str(), segments) {
        (GET | HEAD, ["_ping"]) => info::ping(&x),
        (GET, ["metrics"]) => Ok(metrics::page(x.app.control.metrics().await)),
        (GET, ["distribution", BUILT_IMAGES, ..]) => {
            Err(ApiError::not_found("the image is not in a registry"))
        }
        (GET, ["distribution", name @ .., "json"])
            if images::is_pushed(&x.app, &name.join("/")).await =>
        {
            // The client would put the registry's digest into the spec.
            Err(ApiError::not_found("the tag means a pushed image, until `swarmnet image release`"))
        }
        (GET, ["version"]) => info::version(x).await,
        (GET, ["info"]) => info::info(x).await,
        (GET, ["events"]) => events::stream(x).await,
        _ => forward(x).await,
    }
}
