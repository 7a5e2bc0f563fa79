//! Pause of all nodes in Docker Swarm, so that Docker starts no stopped task anew on another server.
//!
//! A label on each node names the leading manager and the node's availability before the pause. Nodes are written in
//! the order of their ids, each with its version: of two managers that begin at the same time, only one goes on.

use std::time::Duration;

use anyhow::bail;
use serde_json::{Value, json};
use swarmnet_model::NodeId;
use swarmnet_model::docker_swarm::ImportedTask;
use tokio::time::{Instant, sleep};

use super::advice;
use super::api::{Api, ApiFailure, text};

pub(super) const LABEL: &str = "swarmnet.move";
/// Time limit for Docker to replace the waiting tasks of changed services. Docker replaces only as
/// many at once as a service's update may, so the limit can be reached.
const REPLACEMENT_TIME: Duration = Duration::from_secs(10);
const LOOK: Duration = Duration::from_millis(200);

/// Returns the leading manager and the former availability of a paused node.
pub(super) fn mark(node: &Value) -> Option<(&str, &str)> {
    node["Spec"]["Labels"][LABEL].as_str()?.split_once(':')
}

/// Returns a node as it was before the pause.
pub(super) fn unpaused(node: &Value) -> Value {
    let mut before = node.clone();
    if let Some((_, availability)) = mark(node) {
        // A user may have drained the node since.
        if node["Spec"]["Availability"] == "pause" {
            before["Spec"]["Availability"] = json!(availability);
        }
        before["Spec"]["Labels"].as_object_mut().map(|labels| labels.shift_remove(LABEL));
    }
    before
}

/// Pauses all active nodes.
///
/// # Errors
/// Another manager leads a move; failed calls.
pub(super) async fn pause(engine: &Api, leader: &NodeId) -> anyhow::Result<()> {
    for mut node in sorted_nodes(engine).await? {
        match mark(&node) {
            Some((marker, _)) if marker == leader.as_str() => continue,
            Some(_) => bail!("another manager has begun the move"),
            None => {}
        }
        let spec = &mut node["Spec"];
        spec["Labels"][LABEL] = json!(format!("{leader}:{}", text(&spec["Availability"])));
        if spec["Availability"] == "active" {
            spec["Availability"] = json!("pause");
        }
        engine.update("nodes", &node).await?;
    }
    Ok(())
}

/// Changes services so that Docker Swarm starts the tasks that the move has stopped. Waits for their
/// new tasks, because any node would take a waiting task that lacks the new constraint.
pub(super) async fn restart(engine: &Api, stopped: &[ImportedTask]) -> Result<(), ApiFailure> {
    let mut awaited = Vec::new();
    for service in engine.list("/services").await? {
        if let Some(changed) = advice::for_restart(&service, stopped) {
            engine.update("services", &changed).await?;
            awaited.push(changed);
        } else if advice::has_stopped_tasks(&service, stopped) {
            // An interrupted attempt may have changed the service.
            awaited.push(service);
        }
    }
    let deadline = Instant::now() + REPLACEMENT_TIME;
    loop {
        let tasks = engine.list("/tasks").await?;
        awaited.retain(|service| !advice::has_only_new_tasks(service, &tasks));
        if awaited.is_empty() || Instant::now() >= deadline {
            break;
        }
        sleep(LOOK).await;
    }
    for service in &awaited {
        let service = text(&service["Spec"]["Name"]);
        tracing::warn!(service, "Docker Swarm has not replaced all tasks; check where they start");
    }
    Ok(())
}

/// Ends this manager's pause.
pub(super) async fn resume(engine: &Api, leader: &NodeId) -> Result<(), ApiFailure> {
    for node in sorted_nodes(engine).await?.iter().rev() {
        if mark(node).is_some_and(|(marker, _)| marker == leader.as_str()) {
            engine.update("nodes", &unpaused(node)).await?;
        }
    }
    Ok(())
}

async fn sorted_nodes(engine: &Api) -> Result<Vec<Value>, ApiFailure> {
    let mut nodes = engine.list("/nodes").await?;
    nodes.sort_by(|a, b| text(&a["ID"]).cmp(text(&b["ID"])));
    Ok(nodes)
}
