//! Pause of all nodes in Docker Swarm, so that Docker starts no stopped task anew on another node.
//!
//! A label on each node names the leading manager and the node's availability before the pause. Nodes are written in
//! the order of their ids, each with its version: of two managers that begin at the same time, only one goes on.

use anyhow::bail;
use swarmnet_docker_client::objects::Node;
use swarmnet_docker_client::{Api, ApiFailure};
use swarmnet_model::NodeId;
use swarmnet_model::labels::MIGRATION_MARK;

/// Returns the leading manager and the former availability of a paused node.
pub(super) fn mark(node: &Node) -> Option<(&str, &str)> {
    node.spec.labels.get(MIGRATION_MARK)?.split_once(':')
}

/// Returns a node as it was before the pause.
pub(super) fn unpaused(node: &Node) -> Node {
    let mut before = node.clone();
    if let Some((_, availability)) = mark(node) {
        // A user may have drained the node since.
        if node.spec.availability == "pause" {
            before.spec.set_availability(availability);
        }
        let mut labels = node.spec.labels.clone();
        labels.remove(MIGRATION_MARK);
        before.spec.set_labels(&labels);
    }
    before
}

/// Pauses all active nodes.
///
/// # Errors
/// Another manager leads a migration; failed calls.
pub(super) async fn pause(engine: &Api, leader: &NodeId) -> anyhow::Result<()> {
    for mut node in sorted_nodes(engine).await? {
        match mark(&node) {
            Some((marker, _)) if marker == leader.as_str() => continue,
            Some(_) => bail!("another manager has begun the migration"),
            None => {}
        }
        let spec = &mut node.spec;
        let mut labels = spec.labels.clone();
        labels.insert(MIGRATION_MARK.to_owned(), format!("{leader}:{}", spec.availability));
        spec.set_labels(&labels);
        if spec.availability == "active" {
            spec.set_availability("pause");
        }
        engine.update_node(&node).await?;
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
        if only.is_none_or(|id| node.id == id.as_str())
            && mark(node).is_some_and(|(marker, _)| marker == leader.as_str())
        {
            engine.update_node(&unpaused(node)).await?;
        }
    }
    Ok(())
}

async fn sorted_nodes(engine: &Api) -> Result<Vec<Node>, ApiFailure> {
    let mut nodes = engine.nodes().await?;
    nodes.sort_by(|a, b| a.id.cmp(&b.id));
    Ok(nodes)
}
