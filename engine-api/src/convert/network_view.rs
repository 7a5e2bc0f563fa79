//! Pure: nodes, services and containers on a network, from the view that this node has received.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};
use swarmnet_model::view::{Backend, BackendState, NetworkItem, Peer, ServiceItem};
use swarmnet_model::{Item, ItemKey, NetworkId, NodeId, NodeView};

/// Length of a node's name in lists: the first characters of the node id.
const SHORT_ID: usize = 12;

/// Returns the ingress network, which carries the routing mesh.
pub(crate) fn ingress(view: &NodeView) -> Option<&NetworkItem> {
    match view.get(&ItemKey::Settings) {
        Some(Item::Settings(settings)) => settings.ingress.as_ref(),
        _ => None,
    }
}

/// Returns a network on which this node has a task or a standalone container.
pub(crate) fn network<'a>(view: &'a NodeView, id: &NetworkId) -> Option<&'a NetworkItem> {
    match view.get(&ItemKey::Network(id.clone())) {
        Some(Item::Network(network)) => Some(network),
        _ => None,
    }
}

/// Renders the nodes with a task or container on the network; every node is on the ingress network.
pub(crate) fn peers(view: &NodeView, id: &NetworkId) -> Value {
    let everywhere = ingress(view).is_some_and(|network| network.id == *id);
    let there: BTreeSet<&NodeId> =
        backends(view).filter(|backend| on(backend, id)).map(|backend| &backend.node_id).collect();
    let peers = view
        .values()
        .filter_map(|item| if let Item::Peer(peer) = item { Some(peer) } else { None });
    let on_network = |peer: &&Peer| everywhere || there.contains(&peer.node_id);
    let shown = |peer: &Peer| {
        let name: String = peer.node_id.as_str().chars().take(SHORT_ID).collect();
        json!({"Name": name, "IP": peer.addr.to_string()})
    };
    peers.filter(on_network).map(shown).collect()
}

/// Renders the services of a network and their tasks on all nodes.
pub(crate) fn services(view: &NodeView, id: &NetworkId) -> Value {
    let mut all = Map::new();
    for item in view.values() {
        let Item::Service(service) = item else { continue };
        let vip = service.vips.iter().find(|vip| vip.network_id == *id);
        if vip.is_some() || service.networks.iter().any(|network| network.network_id == *id) {
            let vip = vip.map(|vip| vip.address.ip().to_string()).unwrap_or_default();
            all.insert(service.name.clone(), service_shown(vip, tasks(view, service, id)));
        }
    }
    let standalone = backends(view).filter(|backend| backend.service_id.is_none());
    let containers = standalone.filter_map(|backend| shown(view, backend, &backend.task_name, id));
    add_standalone(&mut all, containers.collect());
    Value::Object(all)
}

/// Adds the standalone containers under an empty service name, as Docker does.
pub(crate) fn add_standalone(services: &mut Map<String, Value>, containers: Vec<Value>) {
    if !containers.is_empty() {
        services.insert(String::new(), service_shown(String::new(), containers));
    }
}

/// Renders a service of a network.
pub(crate) fn service_shown(vip: String, tasks: Vec<Value>) -> Value {
    json!({"VIP": vip, "Ports": [], "LocalLBIndex": 0, "Tasks": tasks})
}

/// Renders a task of a service on a network.
pub(crate) fn task_shown(name: &str, address: String, host: String) -> Value {
    json!({"Name": name, "EndpointID": "", "EndpointIP": address, "Info": {"Host IP": host}})
}

fn tasks(view: &NodeView, service: &ServiceItem, id: &NetworkId) -> Vec<Value> {
    let of_service =
        backends(view).filter(|backend| backend.service_id.as_ref() == Some(&service.id));
    let named = |backend: &Backend| {
        shown(view, backend, &format!("{}.{}", backend.task_name, backend.task_id), id)
    };
    of_service.filter_map(named).collect()
}

/// Renders a backend on the network; `None` for a draining backend, on a lost node, or without an address on the
/// network.
fn shown(view: &NodeView, backend: &Backend, name: &str, id: &NetworkId) -> Option<Value> {
    if matches!(backend.state, BackendState::Draining | BackendState::Down) {
        return None;
    }
    let attachment = backend.attachments.iter().find(|held| held.network_id == *id)?;
    let host = match view.get(&ItemKey::Peer(backend.node_id.clone())) {
        Some(Item::Peer(peer)) => peer.addr.to_string(),
        _ => String::new(),
    };
    Some(task_shown(name, attachment.address.ip().to_string(), host))
}

fn backends(view: &NodeView) -> impl Iterator<Item = &Backend> {
    view.values()
        .filter_map(|item| if let Item::Backend(backend) = item { Some(backend) } else { None })
}

fn on(backend: &Backend, id: &NetworkId) -> bool {
    backend.attachments.iter().any(|held| held.network_id == *id)
}

#[cfg(test)]
mod tests {
    use swarmnet_model::view::Settings;
    use swarmnet_model::{ServiceId, Vip, testing};

    use super::*;

    fn backend(id: &str, node: &str, last: u8, state: BackendState) -> Backend {
        Backend {
            task_name: "web.1".to_owned(),
            service_id: Some(ServiceId::from_text("svc")),
            state,
            attachments: vec![testing::attachment("net", &format!("10.0.1.{last}/24"))],
            ..testing::backend(id, node)
        }
    }

    fn view() -> NodeView {
        let ingress = Some(testing::network("mesh", 0));
        let address = "10.0.1.2/24".parse().unwrap();
        let service = ServiceItem {
            name: "web".to_owned(),
            vips: vec![Vip { network_id: NetworkId::from_text("net"), address }],
            ..testing::service("svc")
        };
        testing::view([
            Settings { ingress, ..testing::settings() }.into(),
            testing::peer("node1aaaaaaaaaaaaa", 1).into(),
            testing::peer("node2bbbbbbbbbbbbb", 2).into(),
            testing::network("net", 1).into(),
            service.into(),
            backend("t1", "node1aaaaaaaaaaaaa", 3, BackendState::Active).into(),
            backend("t2", "node1aaaaaaaaaaaaa", 4, BackendState::Draining).into(),
        ])
    }

    #[test]
    fn peers_are_the_nodes_with_tasks_and_all_nodes_for_the_mesh() {
        let peers = |id: &str| peers(&view(), &NetworkId::from_text(id));
        assert_eq!(peers("net"), json!([{"Name": "node1aaaaaaa", "IP": "10.20.20.1"}]));
        assert_eq!(peers("mesh").as_array().unwrap().len(), 2);
        assert_eq!(peers("other"), json!([]));
    }

    #[test]
    fn services_are_shown_with_their_living_tasks_and_plain_containers_under_no_name() {
        let net = NetworkId::from_text("net");
        assert_eq!(
            services(&view(), &net),
            json!({"web": {
                "VIP": "10.0.1.2",
                "Ports": [],
                "LocalLBIndex": 0,
                "Tasks": [{
                    "Name": "web.1.t1",
                    "EndpointID": "",
                    "EndpointIP": "10.0.1.3",
                    "Info": {"Host IP": "10.20.20.1"},
                }],
            }})
        );
        assert_eq!(services(&view(), &NetworkId::from_text("other")), json!({}));
        let mut view = view();
        let standalone = Backend {
            service_id: None,
            task_name: "cache".to_owned(),
            ..backend("t3", "node2bbbbbbbbbbbbb", 5, BackendState::Active)
        };
        view.extend([testing::keyed(standalone)]);
        let all = services(&view, &net);
        assert_eq!(all["web"]["Tasks"].as_array().unwrap().len(), 1);
        let standalone = &all[""]["Tasks"][0];
        assert_eq!(
            (&standalone["Name"], &standalone["EndpointIP"]),
            (&json!("cache"), &json!("10.0.1.5"))
        );
        assert_eq!(standalone["Info"]["Host IP"], "10.20.20.2");
        assert_eq!(network(&view, &net).map(|found| found.name.as_str()), Some("net"));
    }
}
