//! Routes of swarmnet's own for `swarmnet status --since`, `swarmnet jobs` and `swarmnet stats`.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt as _;
use swarmnet_model::diagnostics::activity::Activity;
use swarmnet_model::diagnostics::query::Question;
use swarmnet_model::diagnostics::usage::{NodeUsage, SwarmUsage, Usage};
use swarmnet_model::{Service, Tables, Task, TaskState};

use crate::app::{App, Exchange};
use crate::ask::ask_each;
use crate::docker_routes::service::find_by_short_name;
use crate::error::ApiError;
use crate::reply;
use crate::reply::Answer;

pub(crate) async fn history(x: Exchange) -> Answer {
    let seconds = x
        .query
        .get("seconds")
        .parse()
        .map_err(|_| ApiError::bad_request("seconds must be a number"))?;
    // The history is needed most when the managers have no leader.
    let tables = x.app.tables().await.or_else(|error| x.app.control.known_tables().ok_or(error))?;
    reply::ok(
        &activity(&x.app, &tables).await.history(x.app.control.now(), Duration::from_secs(seconds)),
    )
}

pub(crate) async fn jobs(x: Exchange) -> Answer {
    let tables = x.app.tables().await?;
    reply::ok(&activity(&x.app, &tables).await.jobs(&tables))
}

pub(crate) async fn stats(x: Exchange) -> Answer {
    let tables = x.app.tables().await?;
    let service = match x.query.get("service") {
        "" => None,
        name => Some(find_by_short_name(&tables, name)?),
    };
    let of_nodes =
        async { if service.is_none() { node_usage(&x.app, &tables).await } else { Vec::new() } };
    let (of_services, nodes) = tokio::join!(usage(&x.app, &tables, service), of_nodes);
    reply::ok(&SwarmUsage { nodes, ..of_services })
}

/// Measures the hosts that respond.
pub(crate) async fn node_usage(app: &App, tables: &Tables) -> Vec<NodeUsage> {
    let nodes = tables.nodes.values().cloned().collect();
    let mut answers = ask_each::<NodeUsage>(app, nodes, &Question::NodeUsage);
    let mut all = Vec::new();
    while let Some((host, answer)) = answers.next().await {
        all.extend(answer.map(|usage| NodeUsage { node: host, ..usage }));
    }
    all.sort_by(|left, right| left.node.cmp(&right.node));
    all
}

/// Merges the records of all managers that respond.
pub(crate) async fn activity(app: &App, tables: &Tables) -> Activity {
    let managers = tables.nodes.values().filter(|node| node.manager.is_some()).cloned().collect();
    let mut answers = ask_each::<Activity>(app, managers, &Question::Activity);
    let mut merged = Activity::default();
    while let Some((_, answer)) = answers.next().await {
        merged.merge(answer.unwrap_or_default());
    }
    merged
}

/// Measures one service or all, on the nodes that run their tasks.
pub(crate) async fn usage(app: &App, tables: &Tables, service: Option<&Service>) -> SwarmUsage {
    let is_wanted = |task: &Task| {
        task.status.state == TaskState::Running
            && service.is_none_or(|service| service.id == task.service_id)
    };
    let nodes = tables
        .nodes
        .values()
        .filter(|node| tables.tasks.on(&node.id).any(is_wanted))
        .cloned()
        .collect();
    let specs: BTreeMap<_, _> =
        tables.kept_services().map(|service| (&service.spec.name, &service.spec)).collect();
    let question = Question::Usage { service: service.map(|service| service.spec.name.clone()) };
    let mut answers = ask_each::<Vec<Usage>>(app, nodes, &question);
    let mut all = SwarmUsage::default();
    while let Some((host, answer)) = answers.next().await {
        let Some(rows) = answer else {
            all.silent.push(host);
            continue;
        };
        for row in rows.into_iter().take(tables.services.len()) {
            let Some(spec) = specs.get(&row.service) else { continue };
            let limit =
                spec.task.resources.limit_memory_bytes.unsigned_abs().saturating_mul(row.tasks);
            all.usage.push(Usage {
                node: host.clone(),
                memory_limit_bytes: (limit > 0).then_some(limit),
                ..row
            });
        }
    }
    all.usage
        .sort_by(|left, right| (&left.service, &left.node).cmp(&(&right.service, &right.node)));
    all
}
