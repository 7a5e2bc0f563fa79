//! Containers and networks that Docker Swarm has made in this node's engine.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::bail;
use serde_json::json;
use swarmnet_agent::engine::events::{NODE_ID_LABEL, TASK_ID_LABEL};
use swarmnet_docker_client::objects::{ContainerSummary, Network};
use swarmnet_docker_client::{Api, ApiFailure, unless_missing};
use swarmnet_model::NodeId;
use swarmnet_model::defaults::STOP_GRACE_PERIOD;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::anonymous_volumes;

/// Time limit for the setup of the ingress network; the engine waits 30 seconds for a silent peer.
const INGRESS_SETUP: Duration = Duration::from_secs(40);
/// Time for the rest of the setup, and for the setups that have queued behind it. The API shows neither.
const QUEUED_SETUPS: Duration = Duration::from_secs(5);
/// Time limit for a check of a local network. For other networks, the engine asks managers that may be gone.
const LOCAL_ANSWER: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Stops the containers of all tasks at once, each within its grace period; leaving would kill them.
pub(super) async fn stop_tasks(
    engine: &Api,
    node: &NodeId,
    grace_periods: &BTreeMap<String, Duration>,
) -> Result<(), ApiFailure> {
    anonymous_volumes::protect(engine).await?;
    let mut stops = JoinSet::new();
    for container in
        of_tasks(engine, node).await?.iter().filter(|container| container.state != "exited")
    {
        let grace = container.labels.get(TASK_ID_LABEL).and_then(|task| grace_periods.get(task));
        let grace = grace.copied().unwrap_or(STOP_GRACE_PERIOD);
        let seconds = grace.as_millis().div_ceil(1_000);
        let path = format!("/containers/{}/stop?t={seconds}", container.id);
        let engine = engine.longer_by(grace);
        stops.spawn(async move { unless_missing(engine.post(&path, &json!({})).await) });
    }
    stops.join_all().await.into_iter().collect()
}

/// Waits while the engine sets up its ingress network, which has no endpoint until then. An engine
/// that leaves its swarm meanwhile keeps the network, and the VXLAN port, until its next start.
pub(super) async fn await_ingress(engine: &Api, id: Option<&str>) {
    let Some(path) = id.map(|id| format!("/networks/{id}")) else { return };
    let engine = engine.within(LOCAL_ANSWER);
    let deadline = Instant::now() + INGRESS_SETUP;
    let has_no_endpoint =
        |network: Network| network.containers.is_some_and(|endpoints| endpoints.is_empty());
    let is_busy = async || engine.get(&path).await.is_ok_and(has_no_endpoint);
    if !is_busy().await {
        return;
    }
    while Instant::now() < deadline && is_busy().await {
        sleep(POLL_INTERVAL).await;
    }
    sleep(QUEUED_SETUPS).await;
}

/// Removes the containers that an engine keeps after leaving. Anonymous volumes stay; the agent would
/// remove them with the containers.
///
/// # Errors
/// The engine still has a network of Docker Swarm, which its API cannot remove.
pub(super) async fn remove_remains(engine: &Api, node: &NodeId) -> anyhow::Result<()> {
    for container in of_tasks(engine, node).await? {
        engine.delete(&format!("/containers/{}?force=1", container.id)).await?;
    }
    if let Some(network) = engine.networks().await?.iter().find(|network| network.has_swarm_scope())
    {
        let name = network.name.as_str();
        bail!(
            "the Docker Engine keeps the old network {name}; if this persists: systemctl restart docker"
        );
    }
    Ok(())
}

async fn of_tasks(engine: &Api, node: &NodeId) -> Result<Vec<ContainerSummary>, ApiFailure> {
    let mut containers = engine.all_containers().await?;
    containers.retain(|container| {
        container.labels.get(NODE_ID_LABEL).is_some_and(|id| id == node.as_str())
    });
    Ok(containers)
}
