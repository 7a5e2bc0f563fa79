//! Pure: finds servers that cannot take part in the swarm's encrypted networks.

use swarmnet_model::diagnostics::health::Alert;
use swarmnet_model::network::encryption::EncryptionScope;
use swarmnet_model::{NodeState, Tables};

const EFFECT: &str = "tasks of encrypted networks do not run there, and their published ports \
                      refuse clients there";
const REMEDY: &str = "`swarmnet check-config` on this node";

/// Returns an alert for each server that cannot encrypt: a fault if users notice it already.
pub(super) fn alerts(tables: &Tables) -> Vec<Alert> {
    let scope = tables.encryption_scope();
    if scope == EncryptionScope::Nothing {
        return Vec::new();
    }
    let ready = || tables.nodes.values().filter(|node| node.status.state == NodeState::Ready);
    let mut published =
        tables.tasks.values().filter(|task| task.is_live() && task.has_ingress_ports());
    let is_noticed = ready().all(|node| node.tunnel_key().is_none())
        || published
            .any(|task| scope == EncryptionScope::AllPorts || tables.is_on_encrypted_network(task));
    let alert = if is_noticed { Alert::fault } else { Alert::risk };
    let unable = ready().filter_map(|node| Some((node.hostname(), node.encryption_obstacle()?)));
    unable
        .map(|(host, reason)| {
            alert(host, format!("this node cannot encrypt: {reason}"), EFFECT, REMEDY)
        })
        .collect()
}
