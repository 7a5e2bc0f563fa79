//! Pure: view and host → this node's part in the floating addresses.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipnetwork::IpNetwork;
use swarmnet_model::NodeView;
use swarmnet_model::limits::ADDRESSES_PER_NODE_MAX;
use swarmnet_model::node::host_network::is_host_in;
use swarmnet_model::view::{Peer, peer, peers};

use super::ipv6::alias_key;
use super::uplinks::uplinks;
use crate::dataplane::inputs::Inputs;
use crate::dataplane::overlay;
use crate::floating::desired::{Candidacy, Desired, Interface, NodeKey, Tunnel, node_key};
use crate::host_ports::port_owners::PortId;
use crate::netlink::link::{Framing, Link, LinkKind};
use crate::netlink::snapshot::Snapshot;

/// Name prefixes of the engine's bridges, whose subnets exist once on every node.
const ENGINE_BRIDGES: [&str; 2] = ["docker", "br-"];
/// Nodes that take part in the election for an address, as long as it has fewer standbys.
const MEMBERS_MIN: usize = 5;

/// Returns the desired state; `None` until the node has its address and its tunnel.
pub fn desired(inputs: &Inputs, is_complete: bool) -> Option<Desired> {
    let own = inputs.underlay_addr()?;
    let uplink =
        inputs.snapshot.holder_of(own).or_else(|| inputs.snapshot.holder_of(inputs.host_addr()?));
    let tunnel = Tunnel {
        own,
        ifindex: inputs.snapshot.links.get(overlay::DEVICE)?.index,
        uplink: uplink.map_or(0, |link| link.index),
    };
    let subnets = LazyCell::new(|| subnets(&inputs.snapshot));
    let mut addresses = BTreeMap::new();
    for service in inputs.services() {
        for address in &service.publish.floating {
            let candidacy =
                addresses.entry(*address).or_insert_with(|| candidacy(inputs, &subnets, *address));
            let tasks =
                inputs.host_tasks().filter(|assigned| assigned.task.service_id == service.id);
            let ports =
                service.ports.iter().chain(tasks.flat_map(|assigned| assigned.task.host_ports()));
            let ports = ports.filter(|port| service.publish.floating_of(port).contains(address));
            let ports = ports.map(|port| (port.protocol.number(), port.published_port));
            let ports = Vec::from_iter(ports);
            candidacy.may_hold &= !ports.iter().any(|port| inputs.node_rules.is_closed(*port));
            candidacy.first_ports.extend(ports.first());
        }
    }
    let nodes = if addresses.is_empty() { BTreeMap::new() } else { nodes(&inputs.view) };
    Some(Desired {
        addresses,
        tunnel,
        nodes,
        hook: inputs.node_rules.floating_hook.clone(),
        anchor: inputs.node_rules.floating_anchor,
        allowed_clients: fingerprint(&inputs.node_rules.allow),
        ping_token: ping_token(&inputs.view),
        is_complete,
    })
}

/// Returns the destinations with which the clients of floating addresses arrive at a port.
pub fn destinations(inputs: &Inputs, floating: &BTreeSet<IpAddr>, port: PortId) -> Vec<IpAddr> {
    let rules = &inputs.node_rules;
    let is_free = |candidate: &IpAddr| {
        rules.floating_hook.is_some() || inputs.snapshot.holder_of(*candidate).is_none()
    };
    let anchor = rules.floating_anchor.filter(|_| floating.iter().any(IpAddr::is_ipv4));
    let all = floating.iter().copied().filter(is_free).chain(anchor.map(IpAddr::V4));
    all.filter(|address| !host_keeps(inputs, *address, port)).collect()
}

/// True if sshd, the swarm or another program keeps a port at an address. An address on an interface may be the
/// node's own: only the option `floating-anchor` says that it is not, never a label.
fn host_keeps(inputs: &Inputs, address: IpAddr, port: PortId) -> bool {
    let rules = &inputs.node_rules;
    let may_be_own = inputs.host_addr().is_some_and(|own| own == address)
        || inputs.snapshot.holder_of(address).is_some()
            && rules.floating_anchor.is_none_or(|anchor| anchor != address);
    may_be_own
        && (inputs.closes(port)
            || matches!(address, IpAddr::V4(ipv4) if rules.is_owned(port, ipv4)))
}

/// Returns a number that all nodes know, and no client. It shows a quarter of the key of the aliases.
fn ping_token(view: &NodeView) -> [u8; 4] {
    let [_, _, _, _, token @ ..] = alias_key(view)[1].to_be_bytes();
    token
}

/// Returns a number by which nodes compare their option `allowed-clients`.
fn fingerprint(allowed: &[IpNetwork]) -> u32 {
    let text = |prefix: &IpNetwork| prefix.to_string().into_bytes();
    let sorted = BTreeSet::from_iter(allowed.iter().map(text));
    sorted
        .iter()
        .flatten()
        .fold(0_u32, |sum, byte| sum.wrapping_mul(31).wrapping_add((*byte).into()))
}

/// Returns address and host name of all nodes.
pub fn nodes(view: &NodeView) -> BTreeMap<NodeKey, (IpAddr, String)> {
    peers(view).map(|peer| (node_key(peer.addr), (peer.addr, peer.hostname.clone()))).collect()
}

fn candidacy(inputs: &Inputs, subnets: &[(IpNetwork, &Link)], address: IpAddr) -> Candidacy {
    let own = peer(&inputs.view, &inputs.node_id).and_then(|own| own.floating.get(&address));
    let (standbys, others): (Vec<_>, Vec<_>) =
        inputs.peers().partition(|peer| peer.floating.get(&address) == Some(&true));
    let witnesses = &others[..MEMBERS_MIN.saturating_sub(standbys.len()).min(others.len())];
    let keys = |peers: &[&Peer]| {
        let others = peers.iter().filter(|peer| peer.node_id != inputs.node_id);
        others.map(|peer| node_key(peer.addr)).collect()
    };
    let link = subnets.iter().rfind(|(subnet, _)| is_host_in(*subnet, address));
    Candidacy {
        may_hold: own.is_some(),
        is_standby: own == Some(&true),
        is_witness: witnesses.iter().any(|peer| peer.node_id == inputs.node_id),
        standbys: keys(&standbys),
        witnesses: keys(witnesses),
        interface: link.map(|(_, link)| Interface { index: link.index, mac: link.mac }),
        is_on_interface: inputs.snapshot.holder_of(address).is_some(),
        first_ports: Vec::new(),
    }
}

/// Returns the addresses for the node's description.
pub fn host_addresses(snapshot: &Snapshot) -> Vec<IpNetwork> {
    subnets(snapshot).into_iter().map(|(subnet, _)| subnet).collect()
}

/// Returns the addresses of the uplinks, the widest subnets first. An interface without ARP has no subnet.
fn subnets(snapshot: &Snapshot) -> Vec<(IpNetwork, &Link)> {
    let outer = snapshot.outer_bridges(None);
    let is_of_engine = |link: &Link| {
        link.kind == LinkKind::Bridge
            && !outer.contains(&link.name)
            && ENGINE_BRIDGES.iter().any(|prefix| link.name.starts_with(prefix))
    };
    let links: BTreeMap<_, _> = uplinks(snapshot)
        .filter(|(link, _)| !is_of_engine(link))
        .map(|(link, _)| (link.index, link))
        .collect();
    let ipv4 = snapshot
        .addresses
        .iter()
        .map(|address| (IpAddr::V4(address.addr), Some(address.prefix), address.ifindex));
    let ipv6 = snapshot.ipv6.addresses.iter().take(ADDRESSES_PER_NODE_MAX);
    let ipv6 = ipv6.map(|(address, ifindex)| {
        (IpAddr::V6(*address), snapshot.ipv6.prefixes.get(address).copied(), *ifindex)
    });
    let subnet = |(address, prefix, ifindex): (IpAddr, Option<u8>, u32)| {
        let link = *links.get(&ifindex)?;
        Some((subnet_on(link, address, prefix)?, link))
    };
    let mut all: Vec<_> = ipv4.chain(ipv6).filter_map(subnet).collect();
    all.sort_by_key(|(subnet, link)| {
        (subnet.network() == subnet.broadcast(), subnet.prefix(), std::cmp::Reverse(link.index))
    });
    all.truncate(ADDRESSES_PER_NODE_MAX);
    all
}

/// Returns the subnet in which neighbours can ask for an address; only the address itself without Ethernet.
fn subnet_on(link: &Link, address: IpAddr, prefix: Option<u8>) -> Option<IpNetwork> {
    match prefix {
        Some(prefix) if link.framing == Framing::Ethernet => IpNetwork::new(address, prefix).ok(),
        _ => Some(address.into()),
    }
}
