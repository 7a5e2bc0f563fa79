//! Containers of the engine, with swarm networks under the names that users know.

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderValue, StatusCode};
use serde_json::Value;
use swarmnet_model::LocalNetworks;

use crate::app::{App, Exchange};
use crate::convert::node_networks::{concerns, rewrite};
use crate::convert::node_ports::PortFilter;
use crate::convert::{exposed_ports, node_ports};
use crate::filters::Filters;
use crate::passthrough::{ask_path, forward, relay, relay_bytes};
use crate::query::Query;
use crate::reply::Answer;

/// Label that marks the containers of tasks. The engine's own filter `is-task` finds only tasks of
/// the engine's own swarm.
const TASK_LABEL: &str = "com.docker.swarm.task";

/// Part of a list's filters that the engine cannot apply.
#[derive(Debug, Default, PartialEq)]
struct OwnFilters {
    without_tasks: bool,
    /// Values of `publish`: the engine does not know the host-mode ports of tasks.
    publish: Vec<PortFilter>,
    /// Values of `expose`: the engine does not know the exposed ports on swarm networks.
    expose: Vec<PortFilter>,
    limit: Option<usize>,
}

impl OwnFilters {
    fn keeps(&self, container: &Value) -> bool {
        (!self.without_tasks || container["Labels"].get(TASK_LABEL).is_none())
            && self.has_wanted_port(container)
    }

    /// As in Docker, a match of either filter is enough.
    fn has_wanted_port(&self, container: &Value) -> bool {
        (self.publish.is_empty() && self.expose.is_empty())
            || self.publish.iter().any(|filter| filter.matches(container, "PublicPort"))
            || self.expose.iter().any(|filter| filter.matches(container, "PrivatePort"))
    }
}

pub(crate) async fn list(x: Exchange) -> Answer {
    let local = x.app.control.local_networks();
    let mut query = x.query.clone();
    let own = engine_query(&mut query, &local);
    if is_empty(&local) && query == x.query {
        return forward(x).await;
    }
    let path = format!("{}?{}", x.path.rest, query.to_text());
    translated(&x, &path, &local, &own).await
}

pub(crate) async fn inspect(x: Exchange) -> Answer {
    let local = x.app.control.local_networks();
    if is_empty(&local) {
        return forward(x).await;
    }
    let path = match x.request.uri().query() {
        Some(query) => format!("{}?{query}", x.path.rest),
        None => x.path.rest.clone(),
    };
    translated(&x, &path, &local, &OwnFilters::default()).await
}

fn is_empty(local: &LocalNetworks) -> bool {
    local.view.is_empty() && local.networks.is_empty() && local.gateway_engine_name.is_empty()
}

/// Sends the request to the engine and translates the answer.
async fn translated(x: &Exchange, path: &str, local: &LocalNetworks, own: &OwnFilters) -> Answer {
    let answer = ask_path(x, path).await?;
    if answer.response.status() != StatusCode::OK {
        return Ok(relay(answer.response, answer.connection));
    }
    let (head, incoming) = answer.response.into_parts();
    let bytes = x.app.engine.collect(http::Response::new(incoming)).await?;
    let untouched = *own == OwnFilters::default() && !concerns(&bytes, local);
    let changed = if untouched { None } else { translate(&x.app, &bytes, local, own).await };
    let mut response = relay_bytes(head, changed.unwrap_or(bytes));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    Ok(response)
}

/// Translates an answer; `None` if the answer is not JSON and is passed on unchanged.
async fn translate(
    app: &App,
    bytes: &Bytes,
    local: &LocalNetworks,
    own: &OwnFilters,
) -> Option<Bytes> {
    let mut value: Value = serde_json::from_slice(bytes).ok()?;
    let present = |container: &mut Value| {
        rewrite(container, local);
        node_ports::add(container, local);
    };
    // Exposed ports come first, because they depend on the engine's names of the networks.
    match value.as_array_mut() {
        Some(containers) => {
            add_exposed_ports(app, containers, local).await;
            containers.iter_mut().for_each(present);
            containers.retain(|container| own.keeps(container));
            containers.truncate(own.limit.unwrap_or(usize::MAX));
        }
        None => {
            if exposed_ports::are_missing(&value, local) {
                exposed_ports::add_to_inspected(&mut value);
            }
            present(&mut value);
        }
    }
    let mut text = serde_json::to_vec(&value).ok()?;
    text.push(b'\n');
    Some(text.into())
}

async fn add_exposed_ports(app: &App, containers: &mut [Value], local: &LocalNetworks) {
    let ids = containers
        .iter()
        .filter(|container| exposed_ports::are_missing(container, local))
        .filter_map(|container| container["Id"].as_str().map(str::to_owned))
        .collect();
    let exposed = app.exposed_ports.read(&app.engine, ids).await;
    for container in containers {
        if let Some(ports) = container["Id"].as_str().and_then(|id| exposed.get(id)) {
            exposed_ports::add_to_listed(container, ports);
        }
    }
}

/// Returns the values of a filter for ports; `None` if one is invalid.
fn port_filters(filters: &Filters, name: &str) -> Option<Vec<PortFilter>> {
    filters.values(name).iter().map(|text| PortFilter::parse(text)).collect()
}

/// Translates the filters: swarm networks become the engine's networks, and tasks are found by
/// label.
fn engine_query(query: &mut Query, local: &LocalNetworks) -> OwnFilters {
    let mut own = OwnFilters::default();
    // The engine refuses invalid filters.
    let Ok(mut filters) = Filters::read(query.get("filters")) else { return own };
    let before = filters.clone();
    filters.map("network", |name| {
        let network = local.by_reference(name);
        network.map_or_else(|| name.to_owned(), |network| network.engine_id.clone())
    });
    match filters.values("is-task") {
        [word] if matches!(word.as_str(), "1" | "true") => {
            filters.remove("is-task");
            filters.add("label", TASK_LABEL);
        }
        [word] if matches!(word.as_str(), "0" | "false") => {
            filters.remove("is-task");
            own.without_tasks = true;
        }
        _ => {}
    }
    if !is_empty(local)
        && let Some(publish) = port_filters(&filters, "publish")
        && let Some(expose) = port_filters(&filters, "expose")
    {
        own.publish = publish;
        own.expose = expose;
        filters.remove("publish");
        filters.remove("expose");
    }
    own.limit =
        query.get("limit").parse().ok().filter(|limit| *limit > 0 && own != OwnFilters::default());
    if own.limit.is_some() {
        // The engine's limit would count the other containers as well.
        query.remove("limit");
        query.set("all", "1");
    }
    if filters != before {
        query.set("filters", &filters.to_json());
    }
    own
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_publish_filter_is_left_for_the_engine_to_refuse() {
        let local =
            LocalNetworks { gateway_engine_name: "gateway".to_owned(), ..LocalNetworks::default() };
        let is_passed_on = |port: &str| {
            let mut query = Query::default();
            query.set("filters", &format!(r#"{{"publish": ["{port}"]}}"#));
            engine_query(&mut query, &local);
            query.get("filters").contains(port)
        };
        assert_eq!(["80", "80-90/udp"].map(is_passed_on), [false; 2]);
        assert_eq!(["http", "90-80", "70000", "80:80"].map(is_passed_on), [true; 4]);
    }
}
