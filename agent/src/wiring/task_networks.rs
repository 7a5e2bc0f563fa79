//! Pure: finds the engine networks that tasks and standalone containers need.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use ipnetwork::Ipv4Network;
use swarmnet_docker_client::objects::Network;
use swarmnet_model::network::encryption::EncryptionScope;
use swarmnet_model::view::{Backend, NetworkItem, NodeView, backends, encryption_scope, network};
use swarmnet_model::{Attachment, NodeId, PredefinedNetwork, Task, TaskId};

use crate::wiring::{EngineNetworkSpec, PrepareError, TaskNetwork};

/// Name of both drivers; the engine finds them by the name of the socket or spec file.
pub const DRIVER: &str = "swarmnet";
/// Name of the engine network for the tasks' way out of this node.
pub const GATEWAY_NETWORK: &str = "swarmnet_gateway";
/// Network option, IPAM option and endpoint option that name a swarm network.
pub const NETWORK_OPTION: &str = "swarmnet.network";
/// Endpoint option that names the task.
pub const TASK_OPTION: &str = "swarmnet.task";
/// Endpoint option with the name servers that a standalone container's user has set, separated by
/// commas.
pub const UPSTREAMS_OPTION: &str = "swarmnet.upstreams";
/// Endpoint option of a standalone container with NET_ADMIN.
pub const NET_ADMIN_OPTION: &str = "swarmnet.net-admin";
/// Value of [`NETWORK_OPTION`] for the gateway network.
pub const GATEWAY_VALUE: &str = "gateway";

/// Number of characters of a network id that distinguish two networks of one name, as in Docker's
/// lists.
const SHORT_ID: usize = 12;

/// True if the task needs a gateway address: as its egress, for published ports, or in place of the
/// engine's bridge. A task on a network such as macvlan leaves by that network's router.
pub fn needs_gateway(task: &Task, view: &NodeView) -> bool {
    !all_internal(&task.attachments, view) && !leaves_by_node_network(task)
        || !task.endpoint_spec.ports.is_empty()
        || task.spec.predefined == Some(PredefinedNetwork::Bridge)
}

/// True if the task is on a network of the engine's own drivers that is not internal.
pub fn leaves_by_node_network(task: &Task) -> bool {
    task.spec.node_networks.iter().any(|network| {
        let written: Network = serde_json::from_str(&network.spec.document.0).unwrap_or_default();
        !written.internal
    })
}

/// True if other nodes reach the task's published ports only through the encrypted tunnel.
pub fn has_encrypted_ports(task: &Task, view: &NodeView) -> bool {
    let encrypted = |a: &Attachment| network(view, &a.network_id).is_some_and(|n| n.encrypted);
    task.attachments.iter().any(encrypted)
        || task.has_ingress_ports() && encryption_scope(view) == EncryptionScope::AllPorts
}

/// True if all attachments are to internal networks, so that the task has no egress; false without
/// any attachment.
pub fn all_internal(attachments: &[Attachment], view: &NodeView) -> bool {
    let internal = |a: &Attachment| network(view, &a.network_id).is_some_and(|n| n.internal);
    !attachments.is_empty() && attachments.iter().all(internal)
}

/// Returns the overlay attachments of a task or standalone container, in their order.
///
/// # Errors
/// `UnknownNetwork` until the view contains all networks of the attachments.
pub fn overlays(
    task: &TaskId,
    attachments: &[Attachment],
    view: &NodeView,
) -> Result<Vec<TaskNetwork>, PrepareError> {
    let overlay = |attachment: &Attachment| match network(view, &attachment.network_id) {
        Some(network) => Ok(task_network(task, attachment, network)),
        None => Err(PrepareError::UnknownNetwork { network: attachment.network_id.clone() }),
    };
    attachments.iter().map(overlay).collect()
}

fn task_network(task: &TaskId, attachment: &Attachment, network: &NetworkItem) -> TaskNetwork {
    TaskNetwork {
        engine_name: engine_name(network),
        network_id: Some(network.id.clone()),
        create: EngineNetworkSpec {
            subnet6: network.subnet.ipv6,
            ..create(network.id.as_str(), network.subnet.subnet, network.internal)
        },
        address: attachment.address.ip(),
        driver_options: endpoint_options(task, network.id.as_str()),
        aliases: attachment.aliases.clone(),
    }
}

/// Returns the name of the engine's network: the swarm network's name with part of its id. The name
/// alone may not be unique: a network may be removed and made again under its name while tasks of
/// the old one still stop on this node, or the user may have a local network of that name.
pub(crate) fn engine_name(network: &NetworkItem) -> String {
    let id = network.id.as_str();
    format!("{}.{}", network.name, id.get(..SHORT_ID).unwrap_or(id))
}

/// Returns the standalone containers of a node: backends without a service.
pub(crate) fn standalone_containers<'a>(
    view: &'a NodeView,
    node: &'a NodeId,
) -> impl Iterator<Item = &'a Backend> {
    backends(view).filter(move |b| b.service_id.is_none() && b.node_id == *node)
}

/// Returns the engine networks that this node's standalone containers need.
pub(crate) fn networks_of_plain_containers(view: &NodeView, node: &NodeId) -> BTreeSet<String> {
    let attachments = standalone_containers(view, node).flat_map(|backend| &backend.attachments);
    attachments.filter_map(|a| network(view, &a.network_id)).map(engine_name).collect()
}

/// Returns the gateway attachment of a task.
pub fn gateway(task: &TaskId, address: Ipv4Addr, pool: Ipv4Network) -> TaskNetwork {
    TaskNetwork {
        engine_name: GATEWAY_NETWORK.to_owned(),
        network_id: None,
        create: create(GATEWAY_VALUE, pool, false),
        address,
        driver_options: endpoint_options(task, GATEWAY_VALUE),
        aliases: Vec::new(),
    }
}

/// Returns the spec of an engine network. The engine passes only options on to the driver, neither
/// name nor labels.
fn create(id: &str, subnet: Ipv4Network, internal: bool) -> EngineNetworkSpec {
    let options: BTreeMap<_, _> = [(NETWORK_OPTION.to_owned(), id.to_owned())].into();
    EngineNetworkSpec {
        driver: DRIVER.to_owned(),
        ipam_driver: DRIVER.to_owned(),
        ipam_options: options.clone(),
        subnet,
        subnet6: None,
        options,
        labels: BTreeMap::new(),
        internal,
    }
}

fn endpoint_options(task: &TaskId, network: &str) -> BTreeMap<String, String> {
    [(TASK_OPTION, task.as_str()), (NETWORK_OPTION, network)]
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .into()
}

#[cfg(test)]
mod tests {
    use swarmnet_model::testing;

    use super::*;

    #[test]
    fn a_network_made_again_under_its_name_is_another_one_for_the_engine() {
        let network =
            |id: &str| NetworkItem { name: "s_front".to_owned(), ..testing::network(id, 1) };
        let names = ["vby3ukx1ii312sevyorhpn6y8", "g9ormv5g0d9uvfkfciwd1fn6p"]
            .map(|id| engine_name(&network(id)));
        assert_eq!(names, ["s_front.vby3ukx1ii31", "s_front.g9ormv5g0d9u"]);
    }
}
