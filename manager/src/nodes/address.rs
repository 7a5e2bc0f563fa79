//! Pure: finds nodes that claim the underlay address of another node.
//!
//! Every node sends tunnel traffic to the address that a peer advertises, and accepts tunnel traffic from there. A node
//! that advertised another node's address would take over that node's traffic.

use std::net::IpAddr;

use swarmnet_model::{NodeId, NodeState, Tables};

/// Returns another node that has `addr`. Returns `None` if the claimant calls from that very address (`seen`), or if
/// the other node is down: a host may come back as a new node.
pub(crate) fn rival<'a>(
    tables: &'a Tables,
    claimant: Option<&NodeId>,
    addr: IpAddr,
    seen: Option<IpAddr>,
) -> Option<&'a NodeId> {
    if seen.is_some_and(|seen| seen.to_canonical() == addr) {
        return None;
    }
    let others = tables.nodes.values().filter(|node| Some(&node.id) != claimant);
    let mut holders = others
        .filter(|node| [node.status.addr, node.data_path_addr()].contains(&addr))
        .filter(|node| node.status.state != NodeState::Down)
        .map(|node| &node.id);
    holders.next()
}

/// Returns the refusal of an address whose IP version the other nodes do not use: a tunnel needs the
/// same version at both ends. Nodes that are down do not count: a backup may be restored anywhere.
pub(crate) fn other_version(
    tables: &Tables,
    claimant: Option<&NodeId>,
    addr: IpAddr,
) -> Option<String> {
    let others = tables.nodes.values().filter(|node| Some(&node.id) != claimant);
    let others = others.filter(|node| node.status.state != NodeState::Down);
    let mut known = others.map(|node| node.status.addr).filter(|other| !other.is_unspecified());
    let other = known.next().filter(|other| other.is_ipv4() != addr.is_ipv4())?;
    let version = if other.is_ipv4() { "IPv4" } else { "IPv6" };
    Some(format!(
        "the nodes of this swarm communicate over {version}, so {addr} cannot be used: give the node an {version} address"
    ))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::world::World;

    #[test]
    fn a_node_needs_the_ip_version_of_the_living_nodes() {
        let refusal = |nodes, addr: &str| {
            other_version(&World::given(nodes).tables, None, addr.parse().unwrap())
        };
        assert!(refusal("node n1", "fd20::1").unwrap().contains("communicate over IPv4"));
        assert_eq!(refusal("node n1", "10.9.9.9"), None);
        assert_eq!(refusal("node n1 down", "fd20::1"), None);
    }

    #[test]
    fn an_address_is_its_nodes_until_that_is_down_or_somebody_calls_from_there() {
        let mut tables = World::given("node n1\nnode n2\nnode n3 down").tables;
        let data_path = IpAddr::from([10, 77, 0, 2]);
        let n2 = Arc::make_mut(tables.nodes.get_mut(&NodeId::from_text("n2")).unwrap());
        n2.description.as_mut().unwrap().data_path_addr = Some(data_path);
        let addr_of = |id: &str| tables.nodes[&NodeId::from_text(id)].status.addr;
        let n1 = NodeId::from_text("n1");
        let rival =
            |addr, seen: Option<IpAddr>| rival(&tables, Some(&n1), addr, seen).map(NodeId::as_str);
        assert_eq!(rival(addr_of("n1"), None), None);
        assert_eq!(rival(addr_of("n2"), Some(addr_of("n1"))), Some("n2"));
        assert_eq!(rival(addr_of("n2"), Some(addr_of("n2"))), None);
        assert_eq!(rival(addr_of("n3"), Some(addr_of("n1"))), None);
        assert_eq!(rival(data_path, None), Some("n2"));
        assert_eq!(rival([192, 0, 2, 9].into(), Some(addr_of("n1"))), None);
    }
}
