//! Pure: the swarm networks and host-mode ports of this node, as the Docker API shows them.

use std::collections::BTreeMap;

use swarmnet_model::view::{Item, ItemKey, tasks};
use swarmnet_model::{LocalNetwork, LocalNetworks, NetworkId, NodeView, PublishedPort, TaskId};

use crate::engine::EngineNetwork;
use crate::wiring::GATEWAY_LABEL_VALUE;

pub(crate) fn local_networks(present: &[EngineNetwork], view: &NodeView) -> LocalNetworks {
    let mut local = LocalNetworks {
        view: view.clone(),
        host_ports: host_ports(view),
        ..LocalNetworks::default()
    };
    for network in present {
        if network.label == GATEWAY_LABEL_VALUE {
            local.gateway_engine_name.clone_from(&network.name);
            continue;
        }
        let key = ItemKey::Network(NetworkId::from_text(&network.label));
        if let Some(Item::Network(item)) = view.get(&key) {
            local.networks.push(LocalNetwork {
                id: item.id.clone(),
                name: item.name.clone(),
                internal: item.internal,
                attachable: item.attachable,
                subnet: item.subnet.subnet,
                gateway: item.subnet.gateway,
                vni: item.vni.get(),
                engine_id: network.id.clone(),
                engine_name: network.name.clone(),
            });
        }
    }
    local
}

/// Returns the host-mode ports by task. A port is withdrawn as soon as its task should end.
fn host_ports(view: &NodeView) -> BTreeMap<TaskId, Vec<PublishedPort>> {
    let wanted = tasks(view).filter(|assigned| !assigned.task.desired_state.is_terminal());
    let ports = wanted.map(|assigned| {
        let ports = assigned.task.host_ports().cloned().collect::<Vec<_>>();
        (assigned.task.id.clone(), ports)
    });
    ports.filter(|(_, ports)| !ports.is_empty()).collect()
}
