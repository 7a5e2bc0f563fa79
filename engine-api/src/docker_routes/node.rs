//! Routes for nodes.

use http::StatusCode;
use swarmnet_model::Availability;
use swarmnet_model::reference::find_node;
use swarmnet_model::rules::volume_warnings;
use swarmnet_model::{Call, Node, Role, Tables};

use crate::app::Exchange;
use crate::convert::node as convert;
use crate::error::ApiError;
use crate::filters::Filters;
use crate::json::typed;
use crate::query::Query;
use crate::reply::{self, Answer};
use crate::tls_info::TlsInfo;

const FILTERS: [&str; 6] = ["id", "name", "label", "node.label", "role", "membership"];

pub(crate) async fn list(x: Exchange) -> Answer {
    let filters = filters(&x.query)?;
    let tables = x.app.tables().await?;
    let raft = x.app.control.raft_view().await;
    let fitting = tables.nodes.values().filter(|node| fits(node, &filters));
    let nodes: Vec<_> =
        fitting.map(|node| convert::node(node, &raft, &tls_info(&tables, node))).collect();
    reply::ok(&nodes)
}

pub(crate) fn filters(query: &Query) -> Result<Filters, ApiError> {
    let mut filters = Filters::parse(query.get("filters"), &FILTERS)?;
    filters.words("role", &["worker", "manager"])?;
    filters.words("membership", &["accepted", "pending"])?;
    Ok(filters)
}

pub(crate) async fn inspect(x: Exchange, id: &str) -> Answer {
    let tables = x.app.tables().await?;
    let node = find_node(&tables, id)?;
    reply::ok(&convert::node(node, &x.app.control.raft_view().await, &tls_info(&tables, node)))
}

pub(crate) async fn update(mut x: Exchange, id: &str) -> Answer {
    let document = x.document::<convert::NodeBody>().await?;
    let version = x.query.version("node")?;
    let spec = convert::spec(typed(&document.value)?)?;
    let tables = x.app.tables().await?;
    let node = find_node(&tables, id)?;
    let drains =
        spec.availability == Availability::Drain && node.spec.availability != Availability::Drain;
    let warnings = if drains { volume_warnings::of_drain(&tables, node) } else { Vec::new() };
    x.app.ask(Call::UpdateNode { id: node.id.clone(), version, spec }).await?;
    if warnings.is_empty() {
        return reply::empty(StatusCode::OK);
    }
    reply::ok(&serde_json::json!({"Warnings": warnings}))
}

pub(crate) async fn remove(x: Exchange, id: &str) -> Answer {
    let tables = x.app.tables().await?;
    let id = find_node(&tables, id)?.id.clone();
    x.app.ask(Call::RemoveNode { id, force: x.query.is_on("force") }).await?;
    reply::empty(StatusCode::OK)
}

fn tls_info(tables: &Tables, node: &Node) -> TlsInfo {
    tables.cluster.as_ref().map(|cluster| TlsInfo::of_node(cluster, node)).unwrap_or_default()
}

pub(crate) fn fits(node: &Node, filters: &Filters) -> bool {
    let role = match node.spec.role {
        Role::Worker => "worker",
        Role::Manager => "manager",
    };
    let no_labels = Default::default();
    let engine_labels = node.description.as_ref().map_or(&no_labels, |known| &known.engine_labels);
    filters.prefix("id", node.id.as_str())
        && filters.prefix("name", node.hostname())
        && filters.any("role", |wanted| wanted == role)
        // Every stored node was accepted with its join token.
        && filters.any("membership", |wanted| wanted == "accepted")
        && filters.labels("node.label", &node.spec.labels)
        && filters.labels("label", engine_labels)
}
