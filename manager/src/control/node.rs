//! Pure: node calls: update, remove.

use swarmnet_model::feature::Feature;
use swarmnet_model::labels::Place;
use swarmnet_model::{
    Call, CallError, Code, Node, NodeId, NodeSpec, NodeState, Role, Tables, Version, compat,
};

use crate::control::call::CallDecision;
use crate::nodes::lost_labels;
use crate::nodes::namesakes::Namesakes;
use crate::raft::{RaftView, Reachability};
use crate::store::Change;
use crate::volumes::volume_memory::note_removal;

/// Writes the spec. The role in the spec is a desired state: the node then gets a certificate for
/// this role, and joins or leaves Raft.
pub(super) fn update(
    tables: &Tables,
    id: &NodeId,
    version: Version,
    spec: &NodeSpec,
) -> Result<CallDecision, CallError> {
    let present = find(tables, id)?;
    // Status fields raise the object's version, too; only a newer spec makes the caller's version
    // outdated.
    if !(present.spec_version..=present.version).contains(&version) {
        return Err(CallError::out_of_sequence());
    }
    check_role(tables, present, spec.role)?;
    Place::Node.check_changes(&spec.labels, &present.spec.labels)?;
    let mut node = present.clone();
    node.spec = NodeSpec { labels: compat::without_reserved(&spec.labels), ..spec.clone() };
    lost_labels::forget_those_set(&mut node);
    let mut decision = CallDecision::done(Change::update_node(node));
    if (present.spec.role, spec.role) == (Role::Worker, Role::Manager) && present.manager.is_some()
    {
        // The end of the demotion may be in the log before this entry. The manager runs on under its Raft id.
        decision
            .changes
            .push(Change::SetManager { id: id.clone(), member: present.manager.clone() });
    }
    Ok(decision)
}

fn check_role(tables: &Tables, present: &Node, wanted: Role) -> Result<(), CallError> {
    if wanted == present.spec.role {
        return Ok(());
    }
    match wanted {
        Role::Worker if managers(tables) == 1 => {
            let message = "attempting to demote the last manager of the swarm";
            Err(CallError::manager(Code::FailedPrecondition, message))
        }
        // The node's manager still runs under an id that Raft has forgotten.
        Role::Manager if present.role == Role::Manager && present.manager.is_none() => {
            let id = &present.id;
            let message = format!("node {id} is still being demoted: try again in a moment");
            Err(CallError::manager(Code::FailedPrecondition, message))
        }
        Role::Manager if would_end_encryption(tables, present) => {
            let host = present.hostname();
            let message = format!(
                "node {host} cannot manage a swarm that encrypts its traffic: upgrade swarmnet there"
            );
            Err(CallError::manager(Code::FailedPrecondition, message))
        }
        Role::Worker | Role::Manager => Ok(()),
    }
}

/// True if the node, as the leader, would send views that turn the encryption between nodes off.
fn would_end_encryption(tables: &Tables, node: &Node) -> bool {
    let mode = tables.encryption_mode();
    !node.supports(Feature::EncryptedNodes)
        && tables.require(Feature::EncryptedNodes).is_ok()
        && tables.nodes.values().any(|other| mode.applies_to(other.data_path_addr()))
}

fn managers(tables: &Tables) -> usize {
    tables.nodes.values().filter(|node| node.spec.role == Role::Manager).count()
}

/// Refuses to demote a manager if the rest would have no reachable majority.
pub(super) fn check_quorum(tables: &Tables, view: &RaftView, call: &Call) -> Result<(), CallError> {
    let Call::UpdateNode { id, spec, .. } = call else { return Ok(()) };
    let is_member = tables.nodes.get(id).is_some_and(|node| node.manager.is_some());
    // `update` refuses to demote the last manager.
    if spec.role == Role::Manager || !is_member || managers(tables) == 1 {
        return Ok(());
    }
    let stays =
        |node: &Node| node.manager.is_some() && node.spec.role == Role::Manager && node.id != *id;
    let others = tables.nodes.values().filter(|node| stays(node));
    let (mut members, mut reachable) = (0, 0);
    for node in others {
        members += 1;
        if view.managers.get(&node.id) == Some(&Reachability::Reachable) {
            reachable += 1;
        }
    }
    if members > 0 && reachable > members / 2 {
        return Ok(());
    }
    let message = "can't remove member from the raft: this would result in a loss of quorum";
    Err(CallError::manager(Code::FailedPrecondition, message))
}

/// True while a node with the desired role `Worker` still runs a manager.
pub(super) fn is_being_demoted(tables: &Tables, id: &NodeId) -> bool {
    tables.nodes.get(id).is_some_and(|node| {
        // A node that is down cannot end its manager, and Raft has forgotten that manager by then.
        let runs = node.role == Role::Manager && node.status.state == NodeState::Ready;
        node.spec.role == Role::Worker && (node.manager.is_some() || runs)
    })
}

/// Removes a worker that is down, or any worker by force. The node's certificate is refused from
/// then on.
pub(super) fn remove(tables: &Tables, id: &NodeId, force: bool) -> Result<CallDecision, CallError> {
    let node = find(tables, id)?;
    let refused = |message| Err(CallError::manager(Code::FailedPrecondition, message));
    if node.spec.role == Role::Manager || node.manager.is_some() {
        return refused(format!(
            "node {id} is a cluster manager and is a member of the raft cluster. It must be \
             demoted to worker before removal"
        ));
    }
    if node.status.state == NodeState::Ready && !force {
        return refused(format!("node {id} is not down and can't be removed"));
    }
    if !force {
        super::volume_consent::check_removal(tables, node)?;
    }
    let mut decision = CallDecision::done(Change::RemoveNode { id: id.clone() });
    if let Some(successor) = Namesakes::of(tables).successor(node) {
        let mut heir = successor.clone();
        lost_labels::note(&mut heir, node);
        decision.changes.extend((heir != *successor).then(|| Change::update_node(heir)));
    }
    let mut records = tables.volume_records().clone();
    note_removal(tables, &mut records, node, None);
    decision.changes.extend(Change::put_volume_records(tables, records));
    Ok(decision)
}

fn find<'a>(tables: &'a Tables, id: &NodeId) -> Result<&'a Node, CallError> {
    tables.nodes.get(id).map(AsRef::as_ref).ok_or_else(|| CallError::not_found("node", id.as_str()))
}

#[cfg(test)]
mod tests {
    use swarmnet_model::Availability;

    use super::*;
    use crate::world::World;

    const GIVEN: &str = "
        node m1 manager
        node n1
        node n2 down";

    fn text(outcome: Result<CallDecision, CallError>) -> String {
        outcome.map_or_else(|error| error.to_string(), |_| "fine".to_owned())
    }

    fn updated(given: &str, id: &str, version: u64, edit: impl FnOnce(&mut NodeSpec)) -> String {
        let tables = World::given(given).tables;
        let id = NodeId::from_text(id);
        let mut spec = tables.nodes.get(&id).map(|node| node.spec.clone()).unwrap_or_default();
        edit(&mut spec);
        text(update(&tables, &id, Version(version), &spec))
    }

    #[test]
    fn availability_and_labels_can_be_changed() {
        let drain = |spec: &mut NodeSpec| spec.availability = Availability::Drain;
        assert_eq!(updated(GIVEN, "n1", 1, drain), "fine");
        let label = |spec: &mut NodeSpec| {
            spec.labels.insert("disk".to_owned(), "ssd".to_owned());
        };
        assert_eq!(updated(GIVEN, "m1", 1, label), "fine");
        assert_eq!(updated(GIVEN, "n9", 1, drain), "node n9 not found");
        assert!(updated(GIVEN, "n1", 2, drain).ends_with("update out of sequence"));
    }

    #[test]
    fn a_worker_may_be_promoted_and_the_last_manager_may_not_be_demoted() {
        let to = |role| move |spec: &mut NodeSpec| spec.role = role;
        assert_eq!(updated(GIVEN, "n1", 1, to(Role::Manager)), "fine");
        assert_eq!(
            updated(GIVEN, "m1", 1, to(Role::Worker)),
            "rpc error: code = FailedPrecondition desc = attempting to demote the last manager of \
             the swarm"
        );
        let two = format!("{GIVEN}\nnode m2 manager");
        assert_eq!(updated(&two, "m1", 1, to(Role::Worker)), "fine");
    }

    #[test]
    fn the_previous_release_may_not_manage_a_swarm_that_encrypts() {
        let promoted = |nodes: &str| updated(nodes, "n1", 1, |spec| spec.role = Role::Manager);
        assert_eq!(promoted("node m1 manager\nnode n1 level=38"), "fine");
        let refusal = promoted("node m1 manager data-path=203.0.113.1\nnode n1 level=38");
        assert!(refusal.ends_with("upgrade swarmnet there"), "{refusal}");
    }

    #[test]
    fn a_node_is_promoted_again_only_after_its_manager_has_ended() {
        let mut world = World::given("node m1 manager\nnode m2 manager");
        let id = NodeId::from_text("m2");
        let mut demoted = Node::clone(&world.tables.nodes[&id]);
        demoted.spec.role = Role::Worker;
        let promoted = NodeSpec { role: Role::Manager, ..demoted.spec.clone() };
        let expected = demoted.spec_version;
        world.write(vec![Change::UpdateNode { node: Box::new(demoted), expected }]);
        let again =
            |world: &World| text(update(&world.tables, &id, world.tables.version, &promoted));
        assert_eq!(again(&world), "fine", "while it is in Raft it simply stays");
        world.write(vec![Change::SetManager { id: id.clone(), member: None }]);
        let refused = again(&world);
        assert!(refused.ends_with("node m2 is still being demoted: try again in a moment"));
        let (id, role) = (id.clone(), Role::Worker);
        world.write(vec![Change::SetNodeIdentity { id, role, keys: vec![] }]);
        assert_eq!(again(&world), "fine");
    }

    #[test]
    fn a_demotion_that_would_lose_the_quorum_is_refused() {
        let tables = World::given("node m1 manager\nnode m2 manager\nnode m3 manager").tables;
        let demotion = |id: &str| Call::UpdateNode {
            id: NodeId::from_text(id),
            version: Version(1),
            spec: NodeSpec::default(),
        };
        let seen = |up: &[&str]| RaftView {
            leader: None,
            managers: up
                .iter()
                .map(|id| (NodeId::from_text(*id), Reachability::Reachable))
                .collect(),
        };
        let refused = |id: &str, up: &[&str]| {
            check_quorum(&tables, &seen(up), &demotion(id)).err().map(|error| error.to_string())
        };
        assert_eq!(refused("m3", &["m1", "m2", "m3"]), None);
        assert_eq!(refused("m3", &["m1", "m2"]), None, "one that is down may go");
        assert_eq!(
            refused("m2", &["m1", "m2"]).as_deref(),
            Some(
                "rpc error: code = FailedPrecondition desc = can't remove member from the raft: \
                 this would result in a loss of quorum"
            )
        );
    }

    #[test]
    fn only_workers_that_are_down_are_removed_without_force() {
        let tables = World::given(GIVEN).tables;
        let removed = |id: &str, force| text(remove(&tables, &NodeId::from_text(id), force));
        assert_eq!(removed("n2", false), "fine");
        assert_eq!(
            removed("n1", false),
            "rpc error: code = FailedPrecondition desc = node n1 is not down and can't be removed"
        );
        assert_eq!(removed("n1", true), "fine");
        assert_eq!(
            removed("m1", true),
            "rpc error: code = FailedPrecondition desc = node m1 is a cluster manager and is a \
             member of the raft cluster. It must be demoted to worker before removal"
        );
    }

    #[test]
    fn a_promotion_that_meets_the_end_of_a_demotion_keeps_the_raft_id() {
        let mut world = World::given("node m1 manager\nnode m2 manager");
        let id = NodeId::from_text("m2");
        let manager = Node::clone(&world.tables.nodes[&id]);
        world.write(vec![Change::update_node(Node {
            spec: NodeSpec::default(),
            ..manager.clone()
        })]);
        let promotion = update(&world.tables, &id, world.tables.version, &manager.spec).unwrap();
        world.write(vec![Change::SetManager { id: id.clone(), member: None }]);
        world.write(promotion.changes);
        assert_eq!(world.tables.nodes[&id].manager, Some(manager.manager.unwrap()));
    }
}
