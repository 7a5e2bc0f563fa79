//! Pure: reports nodes that are lost, and new nodes that lack the labels of the ones they replace.

use std::collections::BTreeMap;

use swarmnet_manager::nodes::lost_labels;
use swarmnet_manager::nodes::namesakes::Namesakes;
use swarmnet_model::diagnostics::health::Finding;
use swarmnet_model::name::{shell_word, short_list};
use swarmnet_model::rules::shared_writers::is_held;
use swarmnet_model::{FindingCode, Node, NodeId, NodeReason, NodeState, Tables};

use super::progress::is_connecting;

pub(super) fn down_findings(tables: &Tables) -> Vec<Finding> {
    let namesakes = Namesakes::of(tables);
    let nodes = tables.nodes.values();
    let lost = nodes.filter(|node| node.status.state != NodeState::Ready && !is_connecting(node));
    let mut findings = Vec::new();
    for node in lost {
        findings.push(down_node(&namesakes, node));
        findings.extend(held_writers(tables, &namesakes, node));
    }
    findings
}

fn held_writers(tables: &Tables, namesakes: &Namesakes<'_>, node: &Node) -> Option<Finding> {
    // While a node is only overdue, the first probes may not have ended.
    if node.status.state != NodeState::Down || !node.status.is_reached {
        return None;
    }
    let tasks = tables.tasks.values().filter(|task| task.node_id.as_ref() == Some(&node.id));
    let names: Vec<_> =
        tasks.filter(|task| is_held(tables, task)).map(|task| task.name()).collect();
    if names.is_empty() {
        return None;
    }
    let what = format!(
        "this node still answers other nodes, so these writers on shared storage may still run: {}",
        short_list(names)
    );
    let effect = "they are not replaced or updated, because two writers would damage the data";
    let remedy = format!(
        "reconnect the node, or switch it off. Or stop its containers, and then remove or drain it: docker node \
         update --availability drain {}",
        namesakes.reference(node)
    );
    Some(Finding::fault(FindingCode::WriterHeld, node.hostname(), what, effect, &remedy))
}

fn down_node(namesakes: &Namesakes<'_>, node: &Node) -> Finding {
    let host = node.hostname();
    let force = if node.status.reason == Some(NodeReason::Left) { "" } else { " --force" };
    let removal =
        format!("If it does not come back: docker node rm{force} {}", namesakes.reference(node));
    if node.status.reason == Some(NodeReason::Moving) {
        let remedy = format!(
            "start the node, and run `swarmnet migrate` there. To start its tasks on other nodes: docker node \
             update --availability drain {}. Sole writers of volumes wait for it. {removal}",
            namesakes.reference(node)
        );
        let what = "this node has not migrated from Docker Swarm";
        let effect = "its tasks wait for it";
        return Finding::fault(FindingCode::NodeNotMigrated, host, what, effect, &remedy);
    }
    let remedy = format!("{}. {removal}", first_step(namesakes, node));
    if node.status.reason == Some(NodeReason::Left) {
        let what = "this node has left the swarm";
        return Finding::warning(FindingCode::NodeLeft, host, what, "it is still listed", &remedy);
    }
    let message = &node.status.message;
    let reason = if message.is_empty() { String::new() } else { format!(" ({message})") };
    let what = format!("the managers have lost contact with this node{reason}");
    let effect = if node.status.state == NodeState::Unknown {
        "its tasks keep running, and are replaced if it does not come back"
    } else {
        "its services run on other nodes, if they have capacity; the sole writer of a local volume waits for it"
    };
    Finding::fault(FindingCode::NodeDown, host, what, effect, &remedy)
}

/// Returns what to try before a lost node is removed.
fn first_step(namesakes: &Namesakes<'_>, node: &Node) -> String {
    if let Some(successor) = namesakes.successor(node) {
        return format!(
            "this node had the address {}, and node {} has joined with the same name from {}. If that is its \
             replacement, import any volumes there",
            node.status.addr, successor.id, successor.status.addr
        );
    }
    if node.status.reason == Some(NodeReason::Left) {
        return "rejoin it to the swarm".to_owned();
    }
    if let Err(refusal) = node.check_level() {
        return format!("{refusal}. If that is done, start the node");
    }
    "start the node and its daemon (systemctl start swarmnet), and allow 2377/tcp to the managers. For details, run \
     `swarmnet status` there"
        .to_owned()
}

/// Returns a finding for each node that lacks labels of an earlier node, whether that is still listed or not.
pub(super) fn label_findings(tables: &Tables) -> Vec<Finding> {
    let namesakes = Namesakes::of(tables);
    let recorded = tables.nodes.values().filter(|node| !node.lost_labels.is_empty());
    let mut heirs: BTreeMap<&NodeId, Node> =
        recorded.map(|node| (&node.id, Node::clone(node))).collect();
    let mut lost: Vec<_> =
        tables.nodes.values().filter(|node| node.status.state == NodeState::Down).collect();
    // The labels of a later node overwrite those of an earlier one.
    lost.sort_by_key(|node| node.created_at);
    for old in lost {
        if let Some(heir) = namesakes.successor(old) {
            lost_labels::note(heirs.entry(&heir.id).or_insert_with(|| heir.clone()), old);
        }
    }
    heirs.into_values().filter_map(label_finding).collect()
}

fn label_finding(mut node: Node) -> Option<Finding> {
    // A stored record may name labels that have been set since.
    lost_labels::forget_those_set(&mut node);
    if node.lost_labels.is_empty() {
        return None;
    }
    let labels: Vec<_> = node
        .lost_labels
        .iter()
        .map(|(name, value)| shell_word(&format!("{name}={value}")))
        .collect();
    let what = format!(
        "this node lacks the labels of an earlier node with its name: {}",
        labels.join(", ")
    );
    let remedy = format!(
        "labels can give access to secrets, so check that `docker info` on your host shows the NodeID {id}. If the \
         node should not have a label, give it another value. To set them again: docker node update --label-add {} {id}",
        labels.join(" --label-add "),
        id = node.id,
    );
    let effect = "tasks whose constraints need these labels do not run on it";
    Some(Finding::warning(FindingCode::NodeLabelsLost, node.hostname(), what, effect, &remedy))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use swarmnet_manager::control::changes_of;
    use swarmnet_manager::nodes::rejoin;
    use swarmnet_manager::store::Change;
    use swarmnet_manager::world::World;
    use swarmnet_model::Call;
    use swarmnet_model::feature::TooOld;

    use super::*;

    const OLD: &str = "node old down label.db=true label.rack=a;b volume=data wrote=data";

    fn node(world: &World, id: &str) -> Node {
        Node::clone(&world.tables.nodes[&NodeId::from_text(id)])
    }

    /// Returns a world in which the nodes are named `host`, and have joined in the order of their lines.
    fn with_one_name(lines: &[&str], has_one_address: bool) -> World {
        let mut world = World::given(&lines.join("\n"));
        for (line, seconds) in lines.iter().zip(0..) {
            let mut node = node(&world, line.split(' ').nth(1).unwrap());
            node.description.as_mut().unwrap().hostname = "host".to_owned();
            node.created_at = node.created_at.plus(Duration::from_secs(seconds));
            if has_one_address {
                node.status.addr = [10, 9, 9, 9].into();
            }
            world.tables.nodes.insert(node.id.clone(), node.into());
        }
        world
    }

    /// Returns the commands with which the remedies end.
    fn commands(findings: &[Finding]) -> Vec<&str> {
        findings.iter().map(|finding| finding.remedy.rsplit_once(": ").unwrap().1).collect()
    }

    fn call(world: &mut World, call: &Call) {
        world.write(changes_of(&world.tables, call, world.now, &mut || 1).unwrap());
    }

    fn set_labels(world: &mut World, labels: &[(&str, &str)]) {
        let Node { id, version, mut spec, .. } = node(world, "new");
        spec.labels =
            labels.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
        call(world, &Call::UpdateNode { id, version, spec });
    }

    #[test]
    fn labels_are_named_after_a_rejoin_until_each_has_had_a_value() {
        let mut world = with_one_name(&[OLD, "node new"], true);
        world.step(rejoin::plan);
        assert_eq!(world.tables.nodes.len(), 1);
        assert_eq!(node(&world, "new").spec.labels, BTreeMap::new(), "a name grants nothing");
        assert_eq!(
            commands(&label_findings(&world.tables)),
            ["docker node update --label-add db=true --label-add 'rack=a;b' new"]
        );
        set_labels(&mut world, &[("rack", "c")]);
        set_labels(&mut world, &[]);
        let findings = label_findings(&world.tables);
        assert_eq!(commands(&findings), ["docker node update --label-add db=true new"]);
        set_labels(&mut world, &[("db", "true")]);
        assert_eq!(label_findings(&world.tables), []);
    }

    #[test]
    fn labels_of_several_earlier_nodes_are_named_with_their_last_values() {
        let lines = ["node z down label.a=1 label.b=1", "node y down label.b=2", "node new"];
        for has_one_address in [true, false] {
            let mut world = with_one_name(&lines, has_one_address);
            world.step(rejoin::plan);
            assert_eq!(
                commands(&label_findings(&world.tables)),
                ["docker node update --label-add a=1 --label-add b=2 new"]
            );
        }
    }

    #[test]
    fn a_node_with_another_address_is_told_apart_by_its_id() {
        let mut world = with_one_name(&[OLD, "node new"], false);
        let down = down_findings(&world.tables);
        assert_eq!(commands(&down), ["docker node rm --force old"]);
        assert!(down[0].remedy.contains("node new has joined with the same name"), "{down:?}");

        let before = label_findings(&world.tables);
        assert_eq!(before.len(), 1);
        call(&mut world, &Call::RemoveNode { id: NodeId::from_text("old"), force: true });
        assert_eq!(label_findings(&world.tables), before);
        assert_eq!(node(&world, "new").spec.labels, BTreeMap::new());
    }

    #[test]
    fn a_held_writer_is_named_until_its_node_is_drained() {
        let given = "node n1 down shared=data\nservice db volume=data\ntask db.1 t1 n1 running";
        let mut world = World::given(given);
        let Node { id, mut status, .. } = node(&world, "n1");
        status.is_reached = true;
        world.write(vec![Change::SetNodeStatus { id, status }]);
        let findings = down_findings(&world.tables);
        assert!(findings[1].what.ends_with("may still run: db.1"), "{findings:?}");
        assert_eq!(commands(&findings[1..]), ["docker node update --availability drain n1"]);
        world.drain("n1", true);
        assert_eq!(down_findings(&world.tables).len(), 1);
    }

    #[test]
    fn a_refused_node_is_told_how_to_upgrade() {
        let remedy = |given: &str| down_findings(&World::given(given).tables).remove(0).remedy;
        assert!(remedy("node n1 down level=37").starts_with(&TooOld.to_string()));
        assert!(remedy("node n1 down level=38").starts_with("start the node"));
    }

    #[test]
    fn a_unique_name_is_printed_as_a_name() {
        let mut world = with_one_name(&[OLD, "node new"], false);
        world.write(vec![Change::RemoveNode { id: NodeId::from_text("new") }]);
        assert_eq!(commands(&down_findings(&world.tables)), ["docker node rm --force host"]);
    }

    #[test]
    fn clones_of_one_name_do_not_replace_each_other() {
        for lines in [&["node new", OLD][..], &[OLD, "node new", "node newer"]] {
            assert_eq!(label_findings(&with_one_name(lines, false).tables), [], "{lines:?}");
        }
    }
}
