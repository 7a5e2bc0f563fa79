//! Pure: reports nodes that keep losing their session, and hosts that ask for the session of another host.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use swarmnet_manager::judge::{ClonedNode, LOSSES_KEPT};
use swarmnet_model::diagnostics::health::Finding;
use swarmnet_model::{FindingCode, Node, NodeId, Tables, Timestamp};

/// Lost sessions within [`WINDOW`] from which a node is flapping.
const FLAPS: usize = LOSSES_KEPT;
const WINDOW: Duration = Duration::from_secs(3_600);

pub(super) fn flapping(
    tables: &Tables,
    lost_sessions: &BTreeMap<NodeId, Vec<Timestamp>>,
    now: Timestamp,
) -> Vec<Finding> {
    let flapping = lost_sessions
        .iter()
        .filter(|(_, times)| times.get(FLAPS - 1).is_some_and(|at| now.since(*at) < WINDOW));
    let finding = |node: &Node| {
        Finding::warning(
            FindingCode::NodeFlapping,
            node.hostname(),
            format!(
                "this node is flapping: it has lost its session at least {FLAPS} times within an hour"
            ),
            "a longer pause will move its tasks to other nodes",
            "look for a lack of CPU or memory there (cat /proc/pressure/*), and for packet loss: swarmnet connectivity test",
        )
    };
    flapping.filter_map(|(id, _)| Some(finding(tables.nodes.get(id)?))).collect()
}

pub(super) fn clones(tables: &Tables, refused: &[ClonedNode]) -> Vec<Finding> {
    let findings = refused.iter().filter_map(|ClonedNode { id, original, clone }| {
        Some(clone_finding(tables.nodes.get(id)?.hostname(), *original, *clone))
    });
    findings.collect()
}

fn clone_finding(host: &str, original: IpAddr, clone: IpAddr) -> Finding {
    let what = format!("two hosts have the identity of this node: {original} and {clone}");
    let effect = format!("{clone} is refused as a clone, and gets no tasks");
    let remedy = format!(
        "run `docker swarm leave` on {clone}, and join it again as a new node. If it should replace {original} \
         instead, shut that host down, and stop swarmnet on {clone} for a minute"
    );
    Finding::fault(FindingCode::NodeCloned, host, what, &effect, &remedy)
}

#[cfg(test)]
mod tests {
    use swarmnet_manager::world::{START, World};

    use super::*;

    #[test]
    fn three_losses_name_a_node_for_an_hour() {
        let tables = World::given("node n1").tables;
        let named = |losses: usize, now: Timestamp| {
            let lost = BTreeMap::from([(NodeId::from_text("n1"), vec![START; losses])]);
            flapping(&tables, &lost, now).len()
        };
        assert_eq!([named(2, START), named(3, START), named(3, START.plus(WINDOW))], [0, 1, 0]);
    }

    #[test]
    fn a_clone_is_named_with_both_addresses() {
        let cloned = ClonedNode {
            id: NodeId::from_text("n1"),
            original: IpAddr::from([10, 0, 0, 1]),
            clone: IpAddr::from([10, 0, 0, 2]),
        };
        let findings = clones(&World::given("node n1").tables, &[cloned]);
        assert!(findings[0].what.ends_with("10.0.0.1 and 10.0.0.2"), "{findings:?}");
    }
}
