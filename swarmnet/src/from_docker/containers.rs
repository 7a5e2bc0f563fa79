//! Containers and networks that Docker Swarm has made in this server's engine.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};
use swarmnet_agent::engine::events::{NODE_ID_LABEL, TASK_ID_LABEL};
use swarmnet_model::NodeId;
use swarmnet_model::defaults::STOP_GRACE_PERIOD;
use tokio::task::JoinSet;

use super::api::{Api, ApiFailure, text, unless_missing};

/// Stops the containers of all tasks at once, each within its grace period; leaving would kill them.
pub(super) async fn stop_tasks(
    engine: &Api,
    node: &NodeId,
    grace_periods: &BTreeMap<String, Duration>,
) -> Result<(), ApiFailure> {
    let mut stops = JoinSet::new();
    for container in of_tasks(engine, node).await?.iter().filter(|it| it["State"] != "exited") {
        let grace = grace_periods.get(text(&container["Labels"][TASK_ID_LABEL]));
        let grace = grace.copied().unwrap_or(STOP_GRACE_PERIOD);
        let seconds = grace.as_millis().div_ceil(1_000);
        let path = format!("/containers/{}/stop?t={seconds}", text(&container["Id"]));
        let engine = engine.longer_by(grace);
        stops.spawn(async move { unless_missing(engine.post(&path, &json!({})).await) });
    }
    stops.join_all().await.into_iter().collect()
}

/// Removes the containers and networks that an engine keeps after leaving. Anonymous volumes stay;
/// the agent would remove them with the containers.
pub(super) async fn remove_remains(engine: &Api, node: &NodeId) -> Result<(), ApiFailure> {
    for container in of_tasks(engine, node).await? {
        engine.delete(&format!("/containers/{}?force=1", text(&container["Id"]))).await?;
    }
    for network in engine.list("/networks").await?.iter().filter(|it| it["Scope"] == "swarm") {
        engine.delete(&format!("/networks/{}", text(&network["Id"]))).await?;
    }
    Ok(())
}

async fn of_tasks(engine: &Api, node: &NodeId) -> Result<Vec<Value>, ApiFailure> {
    let mut containers = engine.list("/containers/json?all=1").await?;
    containers.retain(|container| container["Labels"][NODE_ID_LABEL] == node.as_str());
    Ok(containers)
}
