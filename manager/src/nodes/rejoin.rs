//! Pure: removes the old node of a host that has joined again as a new node.
//!
//! A host that leaves and joins again gets a new node. The old node can never be ready again; if it stayed, the
//! hostname would be ambiguous, and the old node's tasks would be kept for a day.
//!
//! The new node gets the records of the volumes that its host has kept, and a record of the old node's labels.
//!
//! Hostname and address alone do not identify a host: cloned machines share a name, and DHCP may give the address of a
//! sleeping host to another. So the order of events counts, too.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use swarmnet_model::{IdSource, Node, NodeReason, NodeState, Tables, Timestamp};

use super::lost_labels;
use crate::plan::Plan;
use crate::store::Change;
use crate::volumes::volume_memory::{has_kept, note_removal};

/// Time within which the managers notice that a host is lost: three heartbeat periods, or longer with thousands of
/// nodes. The host may have joined again before.
const NOTICED_WITHIN: Duration = Duration::from_secs(60);

/// Returns removals of old nodes. A node in Raft stays, because its vote counts until the node is demoted.
pub fn plan(tables: &Tables, now: Timestamp, _ids: &mut dyn IdSource) -> Plan {
    let in_state = |state| move |node: &&Node| node.status.state == state;
    let nodes = || tables.nodes.values().map(AsRef::as_ref);
    // Without its engine, a new node has not reported the volumes for which tasks wait.
    let mut ready: Vec<_> =
        nodes().filter(in_state(NodeState::Ready)).filter(|node| node.has_engine()).collect();
    ready.sort_by_key(|node| node.created_at);
    let newest: BTreeMap<_, _> =
        ready.into_iter().filter_map(|node| Some((host(node)?, node))).collect();
    let mut lost: Vec<_> =
        nodes().filter(in_state(NodeState::Down)).filter(|node| node.manager.is_none()).collect();
    // The labels of a later node overwrite those of an earlier one.
    lost.sort_by_key(|node| node.created_at);

    let mut records = tables.volume_records().clone();
    // One update for each heir, because a second one would conflict with the first.
    let mut heirs = BTreeMap::new();
    let mut removals = Vec::new();
    for old in lost {
        let new = host(old).and_then(|host| newest.get(&host));
        if let Some(&new) = new.filter(|new| is_over(old, new.created_at)) {
            note_removal(tables, &mut records, old, Some(new));
            let heir = heirs.entry(&new.id).or_insert_with(|| new.clone());
            let kept = old.volume_uses.keys().filter(|name| has_kept(old, new, name));
            heir.volume_uses.extend(kept.map(|name| (name.clone(), tables.logical_time(now))));
            lost_labels::note(heir, old);
            removals.push(Change::RemoveNode { id: old.id.clone() });
        }
    }
    let changed = heirs.into_values().filter(|heir| *heir != *tables.nodes[&heir.id]);
    let mut changes = Vec::from_iter(Change::put_volume_records(tables, records));
    changes.extend(changed.map(Change::update_node));
    changes.extend(removals);
    Plan { changes, wake_at: None }
}

/// Returns true if the node has left, or was lost before its host joined again at `joined`. If a user has changed the
/// node since, the loss looks newer and the node stays.
fn is_over(node: &Node, joined: Timestamp) -> bool {
    node.status.reason == Some(NodeReason::Left) || joined.plus(NOTICED_WITHIN) >= node.updated_at
}

/// Returns hostname and address, which are equal for two nodes of the same host; `None` until the node has reported
/// both.
fn host(node: &Node) -> Option<(&str, IpAddr)> {
    let name = node.description.as_ref()?.hostname.as_str();
    let known = !name.is_empty() && !node.status.addr.is_unspecified();
    known.then_some((name, node.status.addr))
}

#[cfg(test)]
mod tests {
    use swarmnet_model::{DesiredState, NodeId, TaskState};

    use super::*;
    use crate::world::{World, long};

    /// Gives node `id` the hostname and address of `other`.
    fn same_host(world: &mut World, id: &str, other: &str) {
        let other = world.tables.nodes[&NodeId::from_text(other)].clone();
        let id = NodeId::from_text(id);
        let mut node = Node::clone(&world.tables.nodes[&id]);
        node.description.as_mut().unwrap().hostname = other.hostname().to_owned();
        node.status.addr = other.status.addr;
        node.created_at = other.updated_at;
        world.tables.nodes.insert(id, node.into());
    }

    fn removed(world: &mut World) -> Vec<Change> {
        let changes = world.plan(plan).changes;
        world.write(changes.clone());
        assert_eq!(world.plan(plan).changes, [], "the plan reached its goal");
        changes
    }

    #[test]
    fn a_host_that_joined_again_is_listed_once_and_its_old_tasks_are_orphaned() {
        let mut world = World::given(
            "node old down
             node new
             service web
             task web.1 t1 old running",
        );
        same_host(&mut world, "new", "old");
        assert_eq!(removed(&mut world), [Change::RemoveNode { id: NodeId::from_text("old") }]);
        assert_eq!(world.tables.tasks[&long("t1")].status.state, TaskState::Orphaned);
        let orchestrated = world.step(crate::orchestrator::plan);
        assert!(orchestrated.contains("create web.1"), "the slot is filled: {orchestrated}");
        assert_eq!(world.tables.tasks[&long("t1")].desired_state, DesiredState::Shutdown);
    }

    #[test]
    fn a_sleeping_host_is_not_the_older_one_that_has_its_name_and_address() {
        let hour = Duration::from_secs(3_600);
        for (reason, removed_after) in [(None, 0), (Some(NodeReason::Left), 1)] {
            let mut world = World::given("node old down\nnode new");
            same_host(&mut world, "new", "old");
            let id = NodeId::from_text("old");
            let mut asleep = Node::clone(&world.tables.nodes[&id]);
            asleep.updated_at = asleep.updated_at.plus(hour);
            asleep.status.reason = reason;
            world.tables.nodes.insert(id, asleep.into());
            assert_eq!(removed(&mut world).len(), removed_after, "{reason:?}");
        }
    }

    #[test]
    fn the_new_node_has_written_the_volumes_of_the_old_one() {
        let mut world = World::given("node old down volume=data wrote=data\nnode new volume=data");
        same_host(&mut world, "new", "old");
        assert!(world.step(plan).starts_with("node new has written last: [\"data\"]\nRemoveNode"));
    }

    #[test]
    fn a_host_that_was_installed_anew_has_lost_its_volumes() {
        let mut world = World::given("node old down volume=data wrote=data\nnode new");
        same_host(&mut world, "new", "old");
        world.step(plan);
        assert_eq!(world.tables.volume_records().loss_of("data").unwrap().hostname, "old");
    }

    #[test]
    fn another_name_or_address_is_another_host() {
        let mut world = World::given("node old down\nnode new");
        assert_eq!(removed(&mut world), []);
        same_host(&mut world, "new", "old");
        let id = NodeId::from_text("new");
        let mut node = Node::clone(&world.tables.nodes[&id]);
        node.status.addr = [10, 9, 9, 9].into();
        world.tables.nodes.insert(id, node.into());
        assert_eq!(removed(&mut world), []);
    }

    #[test]
    fn the_old_entry_stays_until_the_new_one_is_ready() {
        for states in
            ["node old down\nnode new down", "node old\nnode new", "node old unknown\nnode new"]
        {
            let mut world = World::given(states);
            same_host(&mut world, "new", "old");
            assert_eq!(removed(&mut world), [], "{states}");
        }
    }

    #[test]
    fn nodes_that_have_not_said_where_they_are_are_not_the_same() {
        let mut world = World::given("node old down\nnode new");
        for id in ["old", "new"] {
            let id = NodeId::from_text(id);
            let mut node = Node::clone(&world.tables.nodes[&id]);
            node.status.addr = [0; 4].into();
            node.description.as_mut().unwrap().hostname = "host".to_owned();
            world.tables.nodes.insert(id, node.into());
        }
        assert_eq!(removed(&mut world), []);
    }

    #[test]
    fn a_manager_in_raft_is_never_removed() {
        let mut world = World::given("node old down manager\nnode new");
        same_host(&mut world, "new", "old");
        assert_eq!(removed(&mut world), []);
    }

    #[test]
    fn the_doubt_after_a_restore_passes_to_the_new_node() {
        let world = World::given("node old down volume=data\nnode new volume=data");
        let [old, new] = ["old", "new"].map(|id| &world.tables.nodes[&NodeId::from_text(id)]);
        let mut records = world.tables.volume_records().clone();
        records.doubt("data", &old.id);
        note_removal(&world.tables, &mut records, old, Some(new));
        assert_eq!(records.left[0].node, new.id);
        assert!(records.left[0].is_from_restore);
    }
}
