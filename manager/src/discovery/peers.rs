//! Pure: makes the peers of all views, with the facts that labels of services ask for.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use swarmnet_model::Constraint;
use swarmnet_model::labels::network_modes::DirectRoutingMode;
use swarmnet_model::limits::FLOATING_STANDBYS_MAX;
use swarmnet_model::view::Peer;
use swarmnet_model::{
    Availability, Item, ItemKey, Node, NodeId, NodeState, NodeView, Service, Tables, Timestamp,
};

/// Facts about nodes that services ask for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct WantedFacts {
    /// Names of node labels.
    zones: BTreeSet<String>,
    /// True if a service has an egress policy.
    own_addresses: bool,
    /// Floating addresses, each with the constraints of all its services.
    floating: BTreeMap<IpAddr, Vec<Constraint>>,
}

impl WantedFacts {
    pub(super) fn of<'s>(services: impl IntoIterator<Item = &'s Arc<Service>>) -> Self {
        let mut wanted = Self::default();
        for service in services.into_iter().filter(|service| !service.pending_delete) {
            let options = service.spec.options();
            wanted.own_addresses |= options.egress.is_some();
            wanted.zones.extend(options.zones().map(|(_, name)| name.to_owned()));
            for address in options.floating_addresses() {
                let constraints = options.floating_constraints.iter().flatten().cloned();
                wanted.floating.entry(address).or_default().extend(constraints);
            }
        }
        wanted
    }
}

/// Returns one peer per address. A host that left and joined again has two nodes until the old one
/// is removed; meanwhile, the address belongs to the node that uses it now.
pub(super) fn peers(tables: &Tables, wanted: &WantedFacts) -> NodeView {
    let mut by_addr: BTreeMap<_, &Node> = BTreeMap::new();
    for node in tables.nodes.values().filter(|n| !n.status.addr.is_unspecified()) {
        let holder = by_addr.entry(node.data_path_addr()).or_insert(node);
        if claim(node) > claim(holder) {
            *holder = node;
        }
    }
    let with_peer = |node| (node, peer(tables, node, wanted));
    let mut peers: Vec<_> = by_addr.into_values().map(with_peer).collect();
    // A node that is down may have lost only the managers, so it stays a standby while there is room.
    peers.sort_by_key(|(node, _)| node.status.state == NodeState::Down);
    for (address, constraints) in &wanted.floating {
        let candidates = peers.iter_mut().filter(|(node, _)| may_hold(node, *address, constraints));
        for (rank, (_, peer)) in candidates.enumerate() {
            peer.floating.insert(*address, rank < FLOATING_STANDBYS_MAX);
        }
    }
    peers
        .into_iter()
        .map(|(node, peer)| (ItemKey::Peer(node.id.clone()), Item::Peer(peer)))
        .collect()
}

fn may_hold(node: &Node, address: IpAddr, constraints: &[Constraint]) -> bool {
    node.spec.availability != Availability::Drain
        && node.host_network().is_some_and(|host| host.reaches(address) && !host.owns(address))
        && constraints.iter().all(|constraint| constraint.matches(node))
}

fn peer(tables: &Tables, node: &Node, wanted: &WantedFacts) -> Peer {
    let zone = |name: &String| Some((name.clone(), node.spec.labels.get(name)?.clone()));
    // Bans need only further addresses, so a plain node adds nothing to the views.
    let addresses = Some(node.own_addresses()).filter(|it| wanted.own_addresses || it.len() > 1);
    Peer {
        node_id: node.id.clone(),
        hostname: node.hostname().to_owned(),
        addr: node.data_path_addr(),
        tunnel_key: node.tunnel_key(),
        own_addresses: addresses.unwrap_or_default(),
        zones: wanted.zones.iter().filter_map(zone).collect(),
        floating: BTreeMap::new(),
        switch: tables.switch_of(node),
        routes_directly: tables.direct_routing() == DirectRoutingMode::On,
    }
}

/// Returns the sort key of a node's claim to an address: nodes that are not down win, then the
/// youngest.
fn claim(node: &Node) -> (bool, Timestamp, &NodeId) {
    (node.status.state != NodeState::Down, node.created_at, &node.id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::World;

    /// Returns the nodes that may hold an address; standbys have a star.
    fn candidates(given: &str) -> String {
        let tables = World::given(given).tables;
        let view = peers(&tables, &WantedFacts::of(tables.services.values()));
        let shown = |peer: &Peer| {
            Some(format!(
                "{}{} ",
                peer.hostname,
                if *peer.floating.values().next()? { "*" } else { "" }
            ))
        };
        swarmnet_model::view::peers(&view).filter_map(shown).collect()
    }

    #[test]
    fn candidates_reach_the_address_and_meet_the_constraints_of_all_its_services() {
        let given = "
            node a subnet=10.1.0.1/24
            node b subnet=10.1.0.2/24 drain
            node c subnet=10.2.0.3/24
            node d subnet=10.2.0.4/24 hook=true pause
            node e subnet=10.1.0.9/24
            node f subnet=10.1.0.6/24 manager
            node g
            node h subnet=10.1.0.9/32 hook=true
            service web swarmnet.publish.floating=10.1.0.9
            service git swarmnet.publish.floating=10.1.0.9 swarmnet.publish.floating.constraints=node.role==worker";
        assert_eq!(candidates(given), "a* d* h* ");
    }

    #[test]
    fn nodes_route_directly_only_with_the_setting() {
        let direct_nodes = |tables: &Tables| -> Vec<String> {
            let view = peers(tables, &WantedFacts::default());
            let direct = swarmnet_model::view::peers(&view).filter(|peer| peer.routes_directly);
            direct.map(|peer| peer.hostname.clone()).collect()
        };
        let mut tables = World::given("node a\nnode b").tables;
        assert!(direct_nodes(&tables).is_empty());
        let cluster = Arc::make_mut(tables.cluster.as_mut().unwrap());
        let setting = swarmnet_model::labels::DIRECT_ROUTING.name;
        cluster.spec.labels.extend([(setting.to_owned(), "true".to_owned())]);
        assert_eq!(direct_nodes(&tables), ["a", "b"]);
    }

    #[test]
    fn nodes_that_are_down_are_the_last_standbys() {
        let mut given =
            "service web swarmnet.publish.floating=10.1.0.9\nnode n0 hook=true down".to_owned();
        given.extend((1..10).map(|n| format!("\nnode n{n} hook=true")));
        assert_eq!(candidates(&given), "n0 n1* n2* n3* n4* n5* n6* n7* n8* n9 ");
    }
}
