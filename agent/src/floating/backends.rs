//! Pure: view → the nodes of which the holder of an address must reach one, for each service.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use swarmnet_model::NodeView;
use swarmnet_model::view::{BackendState, backends, node_addr, services};

use super::desired::{NodeKey, node_key};

/// Nodes with the backends of a service's ports. Only the own node counts for ports in host mode.
pub(super) type BackendNodes = Vec<NodeKey>;

/// Returns the backends by address. A service without a backend is left out: no holder could serve it.
pub(super) fn by_address(view: &NodeView, own: NodeKey) -> BTreeMap<IpAddr, Vec<BackendNodes>> {
    let floating = || services(view).filter(|service| !service.publish.floating.is_empty());
    let mut nodes: BTreeMap<_, [BTreeSet<_>; 2]> =
        floating().map(|service| (&service.id, Default::default())).collect();
    for backend in backends(view) {
        let known = backend.service_id.as_ref().and_then(|id| nodes.get_mut(id));
        let Some([active, down]) = known else { continue };
        let node = node_addr(view, &backend.node_id).map(node_key);
        match backend.state {
            BackendState::Active => active.extend(node),
            BackendState::Down => down.extend(node),
            BackendState::Placed | BackendState::Draining => {}
        }
    }
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for service in floating() {
        // As in the balancer, backends on lost nodes count only if they are the last.
        let Some(nodes) = nodes[&service.id].iter().find(|nodes| !nodes.is_empty()) else {
            continue;
        };
        let ingress = (!service.ports.is_empty()).then(|| Vec::from_iter(nodes.iter().copied()));
        let host = service.floats_host_ports.then(|| Vec::from_iter(nodes.get(&own).copied()));
        for address in &service.publish.floating {
            all.entry(*address).or_default().extend(ingress.iter().chain(&host).cloned());
        }
    }
    all
}
