//! Pure: keeps the list of the nodes that may still talk in clear text; see [`swarmnet_model::rules::node_encryption`].

use std::collections::BTreeSet;

use swarmnet_model::feature::Feature;
use swarmnet_model::{Cluster, IdSource, Node, NodeId, NodeReason, Tables, Timestamp};

use crate::plan::Plan;
use crate::store::Change;

/// Writes the list for an upgraded or migrated swarm, and removes the nodes that have finished.
///
/// The first list waits for the last manager of the previous release, whose views would turn encryption off again.
pub(crate) fn plan(tables: &Tables, _now: Timestamp, _ids: &mut dyn IdSource) -> Plan {
    let change = tables.cluster.as_deref().and_then(|cluster| {
        let has_work = match &cluster.switching_nodes {
            Some(nodes) => !nodes.is_empty(),
            None => tables.require(Feature::EncryptedNodes).is_ok(),
        };
        let switching_nodes = Some(has_work.then(|| unfinished(tables))?);
        (switching_nodes != cluster.switching_nodes).then(|| Change::PutCluster {
            cluster: Box::new(Cluster { switching_nodes, ..cluster.clone() }),
            expected: Some(cluster.version),
        })
    });
    Plan { changes: Vec::from_iter(change), wake_at: None }
}

fn unfinished(tables: &Tables) -> BTreeSet<NodeId> {
    let nodes = tables.nodes.values().map(AsRef::as_ref);
    let listed: Vec<&Node> = nodes.filter(|node| tables.is_switching(&node.id)).collect();
    // A node of Docker Swarm tells its data path address only when it has migrated.
    let awaits_node = listed.iter().any(|node| node.status.reason == Some(NodeReason::Moving));
    let has_unfinished_pair = |node: &Node| {
        listed.iter().any(|other| tables.pair_encryption(node, other).is_unfinished())
    };
    let kept = listed.iter().filter(|node| awaits_node || has_unfinished_pair(node));
    kept.map(|node| node.id.clone()).collect()
}

/// Adds the nodes whose traffic a new setting may encrypt for the first time, so that it interrupts nothing.
pub(crate) fn follow_setting(tables: &Tables, updated: &mut Cluster) {
    let before = tables.encryption_mode();
    let after = updated.spec.labels.options().encryption_mode();
    if let Some(listed) = updated.switching_nodes.as_mut().filter(|_| before != after) {
        let clear = tables.nodes.values().filter(|node| !before.applies_to(node.data_path_addr()));
        listed.extend(clear.map(|node| node.id.clone()));
    }
}

/// Returns the peers to store for a node. A report removes none, because a pair never switches back.
pub(crate) fn encrypted_peers(
    tables: &Tables,
    node: &NodeId,
    mut reported: BTreeSet<NodeId>,
) -> BTreeSet<NodeId> {
    let known = tables.nodes.get(node).and_then(|node| node.description.as_ref());
    reported.extend(
        known.into_iter().flat_map(|description| description.encrypted_peers.iter().cloned()),
    );
    reported.retain(|peer| {
        tables.is_switching(node) && tables.is_switching(peer) && tables.nodes.contains_key(peer)
    });
    reported
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use swarmnet_model::labels::ENCRYPTION;
    use swarmnet_model::rules::node_encryption::PairEncryption;

    use super::*;
    use crate::world::World;

    fn upgraded(given: &str) -> World {
        let mut world = World::given(given);
        Arc::make_mut(world.tables.cluster.as_mut().unwrap()).switching_nodes = None;
        world
    }

    fn listed_after_plan(world: &mut World) -> Option<Vec<String>> {
        let changes = world.plan(plan).changes;
        world.write(changes);
        assert_eq!(world.plan(plan).changes, []);
        let listed = world.tables.cluster.as_ref().unwrap().switching_nodes.as_ref()?;
        Some(listed.iter().map(ToString::to_string).collect())
    }

    fn report(world: &mut World, node: &str, peers: &[&str]) {
        let id = NodeId::from_text(node);
        let reported = peers.iter().copied().map(NodeId::from_text).collect();
        let stored = encrypted_peers(&world.tables, &id, reported);
        let node = Arc::make_mut(world.tables.nodes.get_mut(&id).unwrap());
        node.description.as_mut().unwrap().encrypted_peers = stored;
    }

    fn pair(world: &World, from: &str, to: &str) -> PairEncryption {
        let [from, to] = [from, to].map(|id| &world.tables.nodes[&NodeId::from_text(id)]);
        world.tables.pair_encryption(from, to)
    }

    #[test]
    fn a_private_swarm_has_nothing_to_switch() {
        assert_eq!(listed_after_plan(&mut upgraded("node a manager\nnode b")), Some(Vec::new()));
    }

    #[test]
    fn the_switch_waits_for_the_last_old_manager() {
        let given = "node a manager data-path=203.0.113.1\nnode b manager level=38";
        assert_eq!(listed_after_plan(&mut upgraded(given)), None);
    }

    #[test]
    fn a_node_leaves_the_list_when_all_its_pairs_have_switched() {
        let mut world = upgraded("node a manager data-path=203.0.113.1\nnode b\nnode c");
        assert_eq!(listed_after_plan(&mut world).unwrap(), ["a", "b", "c"]);
        report(&mut world, "a", &["b"]);
        report(&mut world, "b", &["a"]);
        assert_eq!(listed_after_plan(&mut world).unwrap(), ["a", "c"]);
        assert_eq!(pair(&world, "b", "a"), PairEncryption::Required);
        report(&mut world, "a", &["c"]);
        report(&mut world, "a", &[]);
        assert_eq!(pair(&world, "a", "c"), PairEncryption::Started, "a restart changes nothing");
        report(&mut world, "c", &["a"]);
        assert_eq!(listed_after_plan(&mut world), Some(Vec::new()));
    }

    #[test]
    fn a_new_setting_reopens_no_encrypted_pair() {
        let mut world = World::given("node a data-path=203.0.113.1\nnode b\nnode c");
        let mut cluster = Cluster::clone(world.tables.cluster.as_ref().unwrap());
        cluster.spec.labels.extend([(ENCRYPTION.name.to_owned(), "always".to_owned())]);
        follow_setting(&world.tables, &mut cluster);
        world.tables.cluster = Some(cluster.into());
        assert_eq!(pair(&world, "a", "b"), PairEncryption::Required);
        assert_eq!(pair(&world, "b", "c"), PairEncryption::Pending);
    }
}
