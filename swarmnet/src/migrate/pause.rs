//! Pause of all nodes in Docker Swarm, so that Docker starts no stopped task anew on another node.
//!
//! A label on each node names the leading manager and the node's availability before the pause. Nodes are written in
//! the order of their ids, each with its version: of two managers that begin at the same time, only one goes on.

use anyhow::bail;
use serde_json::{Value, json};
use swarmnet_model::NodeId;

use crate::engine::api::{Api, ApiFailure, text};

pub(super) const LABEL: &str = "swarmnet.move";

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

/// Ends this manager's pause of one node, or of all.
pub(super) async fn resume(
    engine: &Api,
    leader: &NodeId,
    only: Option<&NodeId>,
) -> Result<(), ApiFailure> {
    for node in sorted_nodes(engine).await?.iter().rev() {
        if only.is_none_or(|id| node["ID"] == id.as_str())
            && mark(node).is_some_and(|(marker, _)| marker == leader.as_str())
        {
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
