//! `swarmnet volume accept VOLUME NODE`: makes the copy of a node the current one.

use swarmnet_model::{NodeId, VolumeCall};

use super::operation::{Operation, Outcome};
use super::swarm::Swarm;

pub async fn choose(swarm: &Swarm, volume: String, node: NodeId) -> Outcome {
    let operation = Operation::new(swarm);
    let lock = operation.lock(&volume, &node).await?;
    let choice = operation.call(VolumeCall::Choose { volume, node });
    operation.and_release(&lock, choice).await.map(drop)
}
