//! The read-only API for tasks with the label `swarmnet.api`: a closed table of GET routes.
//!
//! Invariants: nothing here has a way to the engine or to a write, and every object passes [`fields`].
//!
//! `swarmnet/src/node/task_api.rs` checks that the task may use this API.

mod fields;

use std::collections::BTreeMap;
use std::future::ready;
use std::iter::once;
use std::sync::Arc;

use futures::StreamExt as _;
use futures::stream::BoxStream;
use http::HeaderMap;
use serde_json::{Value, json};
use swarmnet_model::diagnostics::event::{Event, EventKind};
use swarmnet_model::reference::find_node;
use swarmnet_model::{NodeId, Role, Tables, Timestamp};

use crate::control_plane::{RaftView, SwarmEvents};
use crate::docker_routes::swarm_networks::{self, SwarmNetworks};
use crate::docker_routes::{events, node, service, task};
use crate::error::ApiError;
use crate::event::filter::EventFilter;
use crate::filters::Filters;
use crate::limits::TASK_FILTER_VALUES_MAX;
use crate::path::Path;
use crate::query::{self, Query};
use crate::tls_info::TlsInfo;
use crate::version::{ApiVersion, LOWEST, SHAPES_MAX, negotiate};
use crate::{convert, reply};
use fields::{Fields, NETWORK, NODE, SERVICE, TASK};

/// Facts from which a manager answers.
pub struct Context {
    pub tables: Arc<Tables>,
    pub raft: RaftView,
    /// Node of the task that asks.
    pub node: NodeId,
    pub now: Timestamp,
    pub swarmnet_version: &'static str,
    pub events: Box<dyn Fn(Option<Timestamp>) -> SwarmEvents + Send>,
}

pub struct Answer {
    pub status: u16,
    pub headers: BTreeMap<String, String>,
    pub body: Body,
}

/// Parts of a body, each rendered when it is read.
pub type JsonParts = Box<dyn Iterator<Item = Vec<u8>> + Send>;

pub enum Body {
    Json(JsonParts),
    Events(BoxStream<'static, Vec<u8>>),
}

/// True if the answer needs [`Context::raft`], which costs a call to the leader.
pub fn shows_managers(target: &str) -> bool {
    split(target).0.segments().first() == Some(&"nodes")
}

/// Answers a GET request for a path with its query.
pub fn answer(target: &str, context: &Context) -> Answer {
    let (status, body) = match route(target, context) {
        Ok(body) => (200, body),
        Err(error) => (error.status().as_u16(), one(&json!({"message": error.message()}))),
    };
    let mut own = HeaderMap::new();
    reply::identify(&mut own, SHAPES_MAX, context.swarmnet_version);
    let is_text = status == 200 && target.ends_with("/_ping");
    let fixed = [
        ("content-type", if is_text { "text/plain" } else { "application/json" }),
        ("swarm", "active/manager"),
    ];
    let headers = own
        .iter()
        .filter_map(|(name, value)| Some((name.as_str(), value.to_str().ok()?)))
        .chain(fixed);
    Answer {
        status,
        headers: headers.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
        body,
    }
}

fn split(target: &str) -> (Path, &str) {
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    (Path::parse(path), query)
}

fn route(target: &str, context: &Context) -> Result<Body, ApiError> {
    let (path, query) = split(target);
    query::check(query)?;
    let query = Query::parse(query);
    let version = negotiate(path.version, SHAPES_MAX)?;
    let tables = Arc::clone(&context.tables);
    if Filters::read(query.get("filters"))?.count_values() > TASK_FILTER_VALUES_MAX {
        return Err(ApiError::bad_request(format!(
            "filters: at most {TASK_FILTER_VALUES_MAX} values"
        )));
    }
    Ok(match path.segments().as_slice() {
        ["_ping"] => Body::Json(Box::new(once(b"OK".into()))),
        ["version"] => one(&versions(context)?),
        ["info"] => one(&info(context)?),
        ["events"] => swarm_events(&query, context)?,
        ["services"] => {
            list(&SERVICE, service::matching(service::filters(&query, version)?, tables))
        }
        ["services", id] => {
            one(&SERVICE.of(&convert::service::service(service::find(&tables, id)?, false)))
        }
        ["tasks"] => list(&TASK, task::matching(&task::filters(&query)?, tables)?),
        ["tasks", id] => one(&TASK.of(&convert::task::task(task::find(&tables, id)?, &tables))),
        ["nodes"] => nodes(&query, context)?,
        ["nodes", id] => one(&one_node(id, context)?),
        ["networks"] => networks(&query, tables, version)?,
        ["networks", id] => one(&one_network(id, tables, version)?),
        _ => {
            return Err(ApiError::forbidden(
                "this socket shows only services, tasks, networks and nodes",
            ));
        }
    })
}

fn one(value: &Value) -> Body {
    Body::Json(Box::new(once(format!("{value}\n").into())))
}

fn list(fields: &'static Fields, objects: impl Iterator<Item = Value> + Send + 'static) -> Body {
    let items = objects.enumerate().map(|(index, object)| {
        format!("{}{}", if index == 0 { "" } else { "," }, fields.of(&object)).into()
    });
    Body::Json(Box::new(once(b"[".into()).chain(items).chain([b"]\n".into()])))
}

fn nodes(query: &Query, context: &Context) -> Result<Body, ApiError> {
    let filters = node::filters(query)?;
    let raft = context.raft.clone();
    let fitting = Vec::from_iter(
        context.tables.nodes.values().filter(|node| node::fits(node, &filters)).cloned(),
    );
    Ok(list(
        &NODE,
        fitting.into_iter().map(move |node| convert::node::node(&node, &raft, &TlsInfo::default())),
    ))
}

fn one_node(reference: &str, context: &Context) -> Result<Value, ApiError> {
    Ok(NODE.of(&convert::node::node(
        find_node(&context.tables, reference)?,
        &context.raft,
        &TlsInfo::default(),
    )))
}

fn networks(query: &Query, tables: Arc<Tables>, version: ApiVersion) -> Result<Body, ApiError> {
    let filters = swarm_networks::NetworkFilters::compile(Filters::read(query.get("filters"))?)?;
    let swarm = SwarmNetworks::of(tables);
    let all = swarm.render_all(version).into_iter();
    Ok(list(&NETWORK, all.filter(move |network| swarm_networks::fits(network, &filters, &swarm))))
}

fn one_network(
    reference: &str,
    tables: Arc<Tables>,
    version: ApiVersion,
) -> Result<Value, ApiError> {
    let swarm = SwarmNetworks::of(tables);
    let id = swarm.resolve(reference)?;
    Ok(NETWORK.of(&swarm
        .render_all(version)
        .into_iter()
        .find(|network| network["Id"] == id.as_str())
        .unwrap_or_default()))
}

fn versions(context: &Context) -> Result<Value, ApiError> {
    Ok(json!({
        "Version": one_node(context.node.as_str(), context)?["Description"]["Engine"]["EngineVersion"],
        "ApiVersion": SHAPES_MAX.to_string(),
        "MinAPIVersion": LOWEST.to_string(),
        "Os": "linux",
        "Components": [{"Name": "swarmnet", "Version": context.swarmnet_version}],
    }))
}

/// Describes the task's node. It counts as a manager, because clients check that before they list services.
fn info(context: &Context) -> Result<Value, ApiError> {
    let own = one_node(context.node.as_str(), context)?;
    let nodes = &context.tables.nodes;
    Ok(json!({
        "Name": own["Description"]["Hostname"],
        "OSType": "linux",
        "ServerVersion": own["Description"]["Engine"]["EngineVersion"],
        "Swarm": {
            "NodeID": context.node,
            "NodeAddr": own["Status"]["Addr"],
            "LocalNodeState": "active",
            "ControlAvailable": true,
            "Nodes": nodes.len(),
            "Managers": nodes.values().filter(|node| node.spec.role == Role::Manager).count(),
        },
    }))
}

fn swarm_events(query: &Query, context: &Context) -> Result<Body, ApiError> {
    let is_shown = |event: &Event| {
        matches!(event.kind, EventKind::Service | EventKind::Node | EventKind::Network)
    };
    let wanted = Arc::new(EventFilter::read(query)?);
    let SwarmEvents { mut past, next } = (context.events)(wanted.since);
    past.retain(is_shown);
    let shown =
        SwarmEvents { past, next: next.filter(move |event| ready(is_shown(event))).boxed() };
    Ok(Body::Events(events::swarm_events(shown, context.now, &wanted).boxed()))
}
