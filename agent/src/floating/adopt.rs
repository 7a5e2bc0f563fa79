//! Makes flows of the connections of the previous holder, and leads the tasks' replies to this node.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};

use swarmnet_ebpf::abi::{self, Be32, Be128, CtKey, CtValue, Ipv6Client, PortKey, SlotRange};
use swarmnet_ebpf::conntrack::{self, is_open, now_s, pair_of};
use swarmnet_ebpf::map::{
    Backends, Ct, CtNew, FloatingFlows, Ipv6Clients, LocalAddrs, MapError, Maps, Peers, Ports, Svc,
};

use super::channel::Sender;
use super::connection::{Ends, Route};
use super::copier::node_keys;
use super::desired::{Desired, NodeKey, address_key, node_key};
use crate::netlink::diag_message::TCP;
use crate::probe::segment::empty_ack;

/// Address that only a default route leads to (RFC 5737).
const OUTSIDE: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);

/// Writes the entries for the clients' packets. With `replaces`, flows from an earlier time as holder go.
pub(super) fn write_flows(
    maps: &Maps,
    desired: &Desired,
    address: IpAddr,
    connections: Vec<(Ends, Route)>,
    previous: Option<NodeKey>,
    replaces: bool,
) -> Result<Vec<CtKey>, MapError> {
    let interface = desired.addresses.get(&address).and_then(|candidacy| candidacy.interface);
    let ifindex =
        interface.map(|interface| interface.index).or_else(|| public_interface(maps, address));
    let ifindex = ifindex.unwrap_or(desired.tunnel.uplink);
    let mut by_port = BTreeMap::new();
    let mut adopted = Vec::new();
    for (ends, route) in connections {
        let backends = match by_port.entry(ends.port) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(backends(maps, node_key(desired.tunnel.own), ends)?),
        };
        let Some(flow) = backends.get(&(route.node, route.gateway)) else { continue };
        let key = Ends { floating: desired.destination(address), ..ends }.key();
        if !replaces && (maps.get::<Ct>(&key)?.is_some() || maps.get::<CtNew>(&key)?.is_some()) {
            continue;
        }
        let mut flow = CtValue {
            new_client_addr: route.source,
            new_client_port: route.source_port,
            mac: route.next_hop,
            ifindex,
            ..*flow
        };
        if let Some(served) = served_here(maps, previous, &flow)? {
            flow.new_client_addr = served.new_client_addr;
            flow.new_client_port = served.new_client_port;
        }
        if let IpAddr::V6(address) = address {
            flow.flags |= abi::CT_SAME_HOP;
            maps.set::<Ipv6Clients>(
                &key,
                &Ipv6Client { src: route.client6, dst: Be128::new(address) },
            )?;
        }
        conntrack::add(maps, &key, &flow)?;
        // If this map is full, the copier reads all flows.
        let _is_full = maps.set::<FloatingFlows>(&key, &flow.service_index);
        adopted.push(key);
    }
    Ok(adopted)
}

/// Returns the interface by which this node would reach an address of a cloud, and so its clients.
fn public_interface(maps: &Maps, address: IpAddr) -> Option<u32> {
    let to = if address.is_ipv4() { address } else { OUTSIDE.into() };
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).ok()?;
    // The connect sends nothing, and chooses a source address. No service publishes port 0.
    socket.connect((to, 0)).ok()?;
    let own = maps.get::<LocalAddrs>(&address_key(socket.local_addr().ok()?.ip())).ok()?;
    own.filter(|ifindex| *ifindex != 0)
}

/// Returns the flow by which a task of this node has served a connection of the previous holder. It has
/// the client as the task sees it, which only this node knows.
fn served_here(
    maps: &Maps,
    previous: Option<NodeKey>,
    flow: &CtValue,
) -> Result<Option<CtValue>, MapError> {
    let Some(previous) = previous.filter(|_| flow.node == 0) else { return Ok(None) };
    let Some(peer) = maps.get::<Peers>(&previous)? else { return Ok(None) };
    let CtValue {
        new_client_addr: src,
        new_client_port: sport,
        new_server_addr: dst,
        new_server_port: dport,
        ..
    } = *flow;
    let key =
        CtKey { src, dst, sport, dport, proto: TCP, dir: abi::CT_BACK_FWD, ..CtKey::default() };
    let through = |node| maps.get::<Ct>(&CtKey { node, ..key });
    Ok(through(peer.node)?.or(through(peer.node | abi::NODE_ENCRYPTED)?))
}

/// Returns a flow without a client for each backend that a port's connections may have, by node and
/// gateway address. No copy can lead a client to an active task of another service.
fn backends(
    maps: &Maps,
    own: NodeKey,
    ends: Ends,
) -> Result<BTreeMap<(NodeKey, Be32), CtValue>, MapError> {
    let key = PortKey { addr: ends.floating, port: ends.port, proto: TCP, pad: 0 };
    let Some(port) = maps.get::<Ports>(&key)? else { return Ok(BTreeMap::new()) };
    let range =
        SlotRange::unpack(maps.get::<Svc>(&port.service_index)?.unwrap_or_default().mesh_slots);
    let active = BTreeSet::from_iter(maps.slots(range.base, range.count.into())?);
    let nodes = node_keys(maps, own)?;
    let now = now_s();
    let mut all = maps.entries::<Backends>()?;
    all.retain(|id, backend| {
        backend.kind == abi::BE_MESH && (active.contains(id) || backend.state != abi::BE_ACTIVE)
    });
    let mut flows = BTreeMap::new();
    for (backend_id, backend) in all {
        let Some(node) = nodes.get(&(backend.node & !abi::NODE_ENCRYPTED)) else { continue };
        let flow = CtValue {
            backend_id,
            service_index: port.service_index,
            new_server_addr: backend.addr,
            new_server_port: port.target_port,
            node: backend.node,
            flags: abi::CT_SEEN_REPLY | if backend.node == 0 { abi::CT_LOCAL_ENTRY } else { 0 },
            // The client's first packet changes this time, and so makes the entry for replies.
            expires: now + abi::CT_TCP_ESTABLISHED - 1,
            ..CtValue::default()
        };
        flows.insert((*node, backend.addr), flow);
    }
    Ok(flows)
}

/// Does what the next packet of each client would do, for clients that only wait for their task:
/// writes the entry for replies, and shows the backend's node the new entry node.
pub(super) fn lead_replies(
    maps: &Maps,
    sender: &Sender,
    adopted: Vec<CtKey>,
) -> Result<(), MapError> {
    for key in adopted {
        let Some(flow) = maps.get::<Ct>(&key)?.filter(|flow| is_open(flow, now_s())) else {
            continue;
        };
        let Some(reply) = pair_of(&key, &flow) else { continue };
        maps.set::<Ct>(
            &reply,
            &CtValue {
                new_server_addr: key.dst,
                new_server_port: key.dport,
                new_client_addr: key.src,
                new_client_port: key.sport,
                ..flow
            },
        )?;
        let [client, task] = [
            (flow.new_client_addr, flow.new_client_port),
            (flow.new_server_addr, flow.new_server_port),
        ]
        .map(|(addr, port)| SocketAddr::from((addr.addr(), port.port())));
        if flow.node != 0 {
            sender.send_to_backend(flow.node, &empty_ack(client, task));
        }
    }
    Ok(())
}
