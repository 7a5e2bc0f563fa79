//! List of the services' local volumes, for `swarmnet volume ls`.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::iter;
use swarmnet_model::rules::service_volumes::ServiceVolumes;
use swarmnet_model::rules::volume_prune::classify;
use swarmnet_model::volume_move::{CopyState, ListedVolume, OtherCopy, VolumeCommand, VolumeFacts};
use swarmnet_model::{Node, NodeId, NodeState, Tables, TaskState};
use tokio::time::timeout;

use super::swarm::Swarm;

const NODES_ASKED_AT_ONCE: usize = 16;
/// Time for all nodes to measure their volumes; sizes that are missing then stay unknown.
const SIZES_TIMEOUT: Duration = Duration::from_secs(15);

/// Returns the volumes with their sizes.
pub async fn list(swarm: &Swarm, tables: &Tables) -> Vec<ListedVolume> {
    let mut volumes = listed(tables);
    let mut by_node = BTreeMap::<NodeId, Vec<&mut ListedVolume>>::new();
    for volume in &mut volumes {
        if tables
            .nodes
            .get(&volume.node_id)
            .is_some_and(|node| node.status.state != NodeState::Down)
        {
            by_node.entry(volume.node_id.clone()).or_default().push(volume);
        }
    }
    let asks =
        Vec::from_iter(by_node.into_iter().map(|(node, volumes)| measure(swarm, node, volumes)));
    let _late =
        timeout(SIZES_TIMEOUT, iter(asks).buffer_unordered(NODES_ASKED_AT_ONCE).count()).await;
    volumes
}

async fn measure(swarm: &Swarm, node: NodeId, listed: Vec<&mut ListedVolume>) {
    let volumes = listed.iter().map(|volume| volume.name.clone()).collect();
    let facts: BTreeMap<String, VolumeFacts> = swarm
        .command(&node, VolumeCommand::Inspect { volumes, skips_files: false, flushes: false })
        .await
        .unwrap_or_default();
    for volume in listed {
        volume.bytes = facts.get(&volume.name).map(|facts| facts.bytes);
    }
}

/// Returns the volumes without their sizes.
pub fn listed(tables: &Tables) -> Vec<ListedVolume> {
    let all = ServiceVolumes::of(tables);
    let records = tables.volume_records();
    let mut listed = Vec::new();
    let mut copies = BTreeMap::<&str, Vec<(&Node, &str, CopyState)>>::new();
    for (node, name) in
        tables.nodes.values().flat_map(|node| node.volumes().map(move |name| (node, name)))
    {
        let (volume, state) = classify(tables, name, node);
        copies.entry(volume).or_default().push((node, name, state));
    }
    for name in all.names() {
        let mut homes = all.homes(name);
        homes.sort_by_key(|home| home.hostname());
        let others = copies.get(name).into_iter().flatten();
        let others = others
            .filter(|(node, copy, _)| *copy != name || homes.iter().all(|home| home.id != node.id));
        let others = Vec::from_iter(others.map(|&(node, name, state)| OtherCopy {
            name: name.to_owned(),
            node: node.hostname().to_owned(),
            state,
        }));
        for home in homes {
            let writers = all.users_on(name, home).filter(|user| {
                !user.mount.read_only
                    && user.task.status.state == TaskState::Running
                    && !tables.is_lost(user.task)
            });
            let target = records
                .move_of(name)
                .filter(|record| record.from == home.id && !record.is_lock())
                .and_then(|record| tables.nodes.get(&record.to));
            listed.push(ListedVolume {
                name: name.to_owned(),
                node: home.hostname().to_owned(),
                node_id: home.id.clone(),
                bytes: None,
                writers: writers.map(|user| user.task.name()).collect(),
                moving_to: target.map(|node| node.hostname().to_owned()),
                other_copies: others.clone(),
            });
        }
    }
    listed
}
