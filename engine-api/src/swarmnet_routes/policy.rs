//! Routes of swarmnet's own for `swarmnet flows`, `swarmnet policy` and `swarmnet ban`.

use std::collections::BTreeMap;

use futures::StreamExt as _;
use http::StatusCode;
use serde::Deserialize;
use swarmnet_model::diagnostics::flows::{FlowSum, Flows, NodeFlows};
use swarmnet_model::diagnostics::open_connections::{OpenConnections, OpenSum};
use swarmnet_model::diagnostics::query::Question;
use swarmnet_model::limits::BAN_LIST_BYTES_MAX;
use swarmnet_model::name::closest;
use swarmnet_model::policy::protection::ServicePolicy;
use swarmnet_model::policy::suggest::Stack;
use swarmnet_model::service::stack_of;
use swarmnet_model::{Call, Tables};

use crate::app::{App, Exchange};
use crate::ask::ask_each;
use crate::body;
use crate::docker_routes::network::find_swarm_network;
use crate::error::ApiError;
use crate::reply::{self, Answer};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SetRequest {
    network: String,
    /// `null` removes a label.
    labels: BTreeMap<String, Option<String>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SuggestRequest {
    stack: String,
    /// Only flows that were seen within this time count.
    since_seconds: Option<u64>,
}

pub(crate) async fn flows(x: Exchange) -> Answer {
    // Without a leader, this node still has its own flows.
    let tables = x.app.tables().await.or_else(|error| x.app.control.known_tables().ok_or(error))?;
    let ((mut sum, silent), open) =
        tokio::join!(sum_nodes(&x.app, &tables), open_connections(&x.app, &tables));
    sum.include_clients();
    let mut flows = sum.finish(silent);
    flows.add_open(open);
    for service in tables.kept_services() {
        flows.names.insert(service.spec.name.clone());
    }
    reply::ok(&flows)
}

pub(crate) async fn list(x: Exchange) -> Answer {
    let tables = x.app.tables().await?;
    let services = tables.services.values().filter(|it| !it.pending_delete);
    let mut rows = Vec::from_iter(services.map(|it| ServicePolicy::of(&it.spec, &tables)));
    rows.sort_by(|a, b| a.service.cmp(&b.service));
    reply::ok(&rows)
}

pub(crate) async fn bans(mut x: Exchange) -> Answer {
    let bytes = body::read_up_to(&mut x.request, BAN_LIST_BYTES_MAX).await?;
    let order = serde_json::from_slice(&bytes)
        .map_err(|error| ApiError::bad_request(format!("invalid request: {error}")))?;
    reply::ok(&x.app.control.bans(order).await?)
}

pub(crate) async fn set(mut x: Exchange) -> Answer {
    let SetRequest { network, labels } = x.typed_body().await?;
    let tables = x.app.tables().await?;
    let id = find_swarm_network(&tables, &network)?.id.clone();
    x.app.ask(Call::SetNetworkPolicy { id, labels }).await?;
    reply::empty(StatusCode::OK)
}

pub(crate) async fn suggest(mut x: Exchange) -> Answer {
    let SuggestRequest { stack, since_seconds } = x.typed_body().await?;
    let tables = x.app.tables().await?;
    let stack = Stack::find(&tables, &stack).ok_or_else(|| {
        let stacks = tables
            .kept_services()
            .map(|service| stack_of(&service.spec.labels).unwrap_or(&service.spec.name));
        let suggestion = closest(&stack, stacks)
            .map(|meant| format!("; did you mean {meant}?"))
            .unwrap_or_default();
        ApiError::not_found(format!("stack {stack} not found{suggestion}"))
    })?;
    let mut flows = collect(&x.app, &tables).await;
    if let Some(seconds) = since_seconds {
        flows.add_open(open_connections(&x.app, &tables).await);
        flows.keep_recent(seconds);
    }
    reply::ok(&stack.suggest(&flows))
}

/// Returns the flows of all nodes, without the clients of published ports.
pub(crate) async fn collect(app: &App, tables: &Tables) -> Flows {
    let (sum, silent) = sum_nodes(app, tables).await;
    sum.finish(silent)
}

/// Sums the flows of all nodes, and names the nodes that are down or do not answer.
async fn sum_nodes(app: &App, tables: &Tables) -> (FlowSum, Vec<String>) {
    let nodes = tables.nodes.values().cloned().collect();
    let mut answers = ask_each::<NodeFlows>(app, nodes, &Question::Flows);
    let (mut sum, mut silent) = (FlowSum::default(), Vec::new());
    while let Some((host, answer)) = answers.next().await {
        match answer {
            Some(flows) => sum.add(host, flows),
            None => silent.push(host),
        }
    }
    (sum, silent)
}

/// Sums the open connections of the nodes that answer.
pub(crate) async fn open_connections(app: &App, tables: &Tables) -> Vec<OpenConnections> {
    let nodes = tables.nodes.values().cloned().collect();
    let (mut answers, mut sum) =
        (ask_each::<Vec<_>>(app, nodes, &Question::OpenConnections), OpenSum::default());
    while let Some((_, answer)) = answers.next().await {
        answer.into_iter().flatten().for_each(|it| sum.add(it));
    }
    sum.finish().into_iter().filter(|it| it.connections > 0).collect()
}
