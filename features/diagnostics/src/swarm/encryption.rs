//! Pure: finds nodes that cannot encrypt, and nodes that still talk in clear text although they should not.

use std::collections::BTreeMap;

use swarmnet_model::FindingCode;
use swarmnet_model::diagnostics::health::Finding;
use swarmnet_model::feature::Feature;
use swarmnet_model::labels::network_modes::EncryptionMode;
use swarmnet_model::name::short_list;
use swarmnet_model::network::encryption::{ENCRYPTION_PORT, EncryptionScope};
use swarmnet_model::rules::node_encryption::PairEncryption;
use swarmnet_model::{Node, NodeState, Tables};

const EFFECT: &str = "tasks of encrypted networks do not run there, and their published ports \
                      refuse clients there";
const REMEDY: &str = "run `swarmnet check-config` there";

const NEVER: &str =
    "on a LAN with public addresses: swarmnet settings set network.encryption never";

pub(super) fn findings(tables: &Tables) -> Vec<Finding> {
    let nodes = tables.nodes.values().map(AsRef::as_ref);
    let ready: Vec<&Node> = nodes.filter(|node| node.status.state == NodeState::Ready).collect();
    let unable = ready.iter().filter_map(|node| {
        cut_off(tables, &ready, node).or_else(|| without_networks(tables, &ready, node))
    });
    unable.chain(clear_text(tables, &ready)).collect()
}

/// Returns the reason why a node cannot encrypt its traffic with other nodes, and the remedy.
fn obstacle(node: &Node) -> Option<(&str, &'static str)> {
    if !node.supports(Feature::EncryptedNodes) {
        return Some(("its swarmnet is too old", "upgrade swarmnet there"));
    }
    Some((node.encryption_blocker()?, REMEDY))
}

/// Reports a node that cannot encrypt, although other nodes accept nothing else from it.
fn cut_off(tables: &Tables, ready: &[&Node], node: &Node) -> Option<Finding> {
    let (reason, remedy) = obstacle(node)?;
    let peers = ready.iter().filter(|other| tables.pair_encryption(node, other).is_encrypted());
    let hostnames = Vec::from_iter(peers.map(|other| other.hostname()));
    (!hostnames.is_empty()).then(|| {
        Finding::fault(
            FindingCode::CannotEncrypt,
            node.hostname(),
            format!("this node cannot encrypt: {reason}"),
            &format!("no traffic of containers passes between it and {}", short_list(hostnames)),
            &format!("{remedy}; {NEVER}"),
        )
    })
}

/// Reports a node that cannot take part in the encrypted networks: as a fault if users notice it already.
fn without_networks(tables: &Tables, ready: &[&Node], node: &Node) -> Option<Finding> {
    let reason = node.encryption_blocker()?;
    let scope = tables.encryption_scope();
    if scope == EncryptionScope::Nothing {
        return None;
    }
    let mut published =
        tables.tasks.values().filter(|task| task.is_live() && task.has_ingress_ports());
    let is_noticed = ready.iter().all(|node| node.tunnel_key().is_none())
        || published
            .any(|task| scope == EncryptionScope::AllPorts || tables.is_on_encrypted_network(task));
    let finding = if is_noticed { Finding::fault } else { Finding::warning };
    let what = format!("this node cannot encrypt: {reason}");
    Some(finding(FindingCode::CannotEncrypt, node.hostname(), what, EFFECT, REMEDY))
}

/// Reports the nodes that have not switched to encryption, with the causes that the managers know. It is a fault if the
/// operator has asked for encryption, and a node cannot have it.
fn clear_text(tables: &Tables, ready: &[&Node]) -> Option<Finding> {
    let switching = Vec::from_iter(ready.iter().filter(|node| tables.is_switching(&node.id)));
    let sends_clear_text = |node: &Node| {
        switching.iter().any(|other| tables.pair_encryption(node, other) == PairEncryption::Pending)
    };
    let senders = Vec::from_iter(switching.iter().filter(|node| sends_clear_text(node)));
    let port = senders.first()?.tunnel_key().map_or(ENCRYPTION_PORT, |key| key.port);
    let mut by_obstacle: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for node in &switching {
        if let Some(obstacle) = obstacle(node) {
            by_obstacle.entry(obstacle).or_default().push(node.hostname());
        }
    }
    let is_refused = tables.encryption_mode() == EncryptionMode::Always && !by_obstacle.is_empty();
    let finding = if is_refused { Finding::fault } else { Finding::warning };
    let mut remedies = Vec::new();
    for ((reason, remedy), hostnames) in by_obstacle {
        remedies.push(format!("{} cannot encrypt ({reason}): {remedy}", short_list(hostnames)));
    }
    remedies
        .push(format!("let {port}/udp pass between the nodes, which then switch within a minute"));
    remedies.push(NEVER.to_owned());
    let hostnames = short_list(senders.iter().map(|node| node.hostname()));
    Some(finding(
        FindingCode::NotEncrypted,
        "swarm",
        format!("the traffic of {hostnames} with other nodes is not encrypted yet"),
        "anyone on the network path can read and forge container traffic",
        &remedies.join("; "),
    ))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use swarmnet_manager::world::World;
    use swarmnet_model::diagnostics::health::Severity;
    use swarmnet_model::labels::ENCRYPTION;

    use super::*;

    #[test]
    fn clear_text_is_a_fault_only_if_encryption_was_asked_for_and_cannot_come() {
        for (mode, key, expected) in [
            ("auto", "unable", Severity::Warning),
            ("always", "2", Severity::Warning),
            ("always", "unable", Severity::Fault),
        ] {
            let given = format!("node a manager data-path=203.0.113.1 key=1\nnode b key={key}");
            let mut world = World::given(&given);
            let cluster = Arc::make_mut(world.tables.cluster.as_mut().unwrap());
            cluster.switching_nodes = None;
            cluster.spec.labels.extend([(ENCRYPTION.name.to_owned(), mode.to_owned())]);
            let findings = findings(&world.tables);
            let severities = Vec::from_iter(findings.iter().map(|finding| finding.severity));
            assert_eq!(severities, [expected], "{mode} {key}");
        }
    }
}
