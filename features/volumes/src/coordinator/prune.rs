//! `swarmnet volume prune`: lists stale copies, and removes one after checking both nodes.

use swarmnet_model::rules::volume_prune::{StaleCopy, classify, stale_copies};
use swarmnet_model::volume_move::{CopyState, PrunableCopy, VolumeCommand, VolumeFacts};
use swarmnet_model::{Node, NodeId, Tables};

use super::error::MoveError;
use super::operation::{Operation, Outcome};
use super::swarm::Swarm;

pub fn list_stale(tables: &Tables) -> Vec<PrunableCopy> {
    stale_copies(tables).iter().map(listed).collect()
}

fn listed(copy: &StaleCopy<'_>) -> PrunableCopy {
    PrunableCopy {
        name: copy.name.to_owned(),
        volume: copy.volume.to_owned(),
        node: copy.node.hostname().to_owned(),
        node_id: copy.node.id.clone(),
        current_node: copy.current.map(|node| node.hostname().to_owned()),
    }
}

/// Removes one copy, and returns its size.
pub async fn prune(swarm: &Swarm, tables: &Tables, name: &str, node: &Node) -> Outcome<u64> {
    let (volume, _) = classify(tables, name, node);
    let operation = Operation::new(swarm);
    // Under the lock, no move can make the copy current again.
    let lock = operation.lock(volume, &node.id).await?;
    operation.and_release(&lock, remove(&operation, name, &node.id)).await
}

async fn remove(operation: &Operation<'_>, name: &str, node: &NodeId) -> Outcome<u64> {
    let (volume, home, state) = current_copy(operation, name, node).await?;
    let (stale, current) =
        tokio::try_join!(facts(operation, node, name), facts(operation, &home, &volume))?;
    // The records know nothing of writes by hand, or of the time since a restored backup.
    if state == CopyState::Outdated && stale.modified > current.modified {
        return Err(MoveError::NewerThanCurrent { host: operation.host(&home) });
    }
    // Reading a large volume takes time, in which its node may have been removed.
    current_copy(operation, name, node).await?;
    let release = VolumeCommand::Release { volume: name.to_owned(), removes_volume: true };
    operation.command::<()>(node, release).await?;
    operation.report(&volume, format!("copy {name} pruned on {}", operation.host(node))).await;
    Ok(stale.bytes)
}

/// Returns the volume of a stale copy, the node with the current copy, and the stale copy's state.
async fn current_copy(
    operation: &Operation<'_>,
    name: &str,
    node: &NodeId,
) -> Outcome<(String, NodeId, CopyState)> {
    let tables = operation.swarm.tables().await?;
    match stale_copies(&tables).into_iter().find(|copy| copy.name == name && copy.node.id == *node)
    {
        Some(StaleCopy { volume, current: Some(home), state, .. }) => {
            Ok((volume.to_owned(), home.id.clone(), state))
        }
        _ => Err(MoveError::NotPrunable),
    }
}

async fn facts(operation: &Operation<'_>, node: &NodeId, name: &str) -> Outcome<VolumeFacts> {
    let mut facts = operation.inspect(node, vec![name.to_owned()], false).await?;
    facts.remove(name).ok_or(MoveError::VolumeRemoved)
}
