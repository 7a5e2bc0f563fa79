//! Pure: inputs of one pass of the data plane, with the questions that its planners ask.
//!
//! Owns: the data that several planners read: this node's rules for ports, the numbers in the maps, and the
//! placements of backends. Does not own: collecting and storing this data (`reconcile`).

pub mod node_rules;
pub mod numbers;
pub mod placements;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::sync::Arc;

use ipnetwork::Ipv4Network;
use swarmnet_ebpf::abi;
use swarmnet_ebpf::alias::node_alias;
use swarmnet_model::network::encryption::EncryptionScope;
use swarmnet_model::rules::node_encryption::{PairEncryption, encrypts_nodes};
use swarmnet_model::view::{
    AssignedTask, NetworkItem, Peer, ServiceItem, assigned, data_path_port, encryption_scope,
    network, networks, node_addr, peer, peers, service, services, tasks,
};
use swarmnet_model::{NetworkId, NodeId, NodeView, Protocol, PublishedPort, ServiceId, TaskId};

use self::node_rules::NodeRules;
use self::numbers::Numbers;
use crate::endpoint_journal::{Endpoint, EndpointJournal, device_names};
use crate::host_ports::port_owners::PortId;
use crate::netlink::ipv6::Route6;
use crate::netlink::link::Link;
use crate::netlink::route::ResolvedRoute;
use crate::netlink::snapshot::Snapshot;

/// Inputs of one pass: the managers' view, the engine's calls, and the state of the host.
#[derive(Clone, Debug)]
pub struct Inputs {
    pub node_id: NodeId,
    pub view: Arc<NodeView>,
    pub journal: Arc<EndpointJournal>,
    pub pool: Ipv4Network,
    pub node_rules: Arc<NodeRules>,
    /// Name of the device that leads to the resolver's namespace.
    pub resolver: String,
    pub snapshot: Arc<Snapshot>,
    /// Namespace cookies, by sandbox path; a path is missing until the engine has made the sandbox.
    pub cookies: Arc<BTreeMap<PathBuf, u64>>,
    pub host_cookie: u64,
    pub numbers: Arc<Numbers>,
    /// True if there is a cgroup2 for socket load balancing.
    pub has_cgroup2: bool,
    /// Routes to the other nodes, by their address; also the route to this node's own address if no
    /// device has that address.
    pub ways: Arc<BTreeMap<IpAddr, ResolvedRoute>>,
    /// Devices of these routes that have no tunnel offload; empty unless direct routing has the mode `auto`.
    pub without_tunnel_offload: Arc<BTreeSet<u32>>,
    /// IPv6 routes of the host; `None` if they are not needed, or not known.
    pub routes6: Option<Arc<[Route6]>>,
}

impl Inputs {
    pub fn peers(&self) -> impl Iterator<Item = &Peer> {
        peers(&self.view)
    }

    pub fn other_nodes(&self) -> BTreeSet<NodeId> {
        let others = self.peers().filter(|peer| peer.node_id != self.node_id);
        others.map(|peer| peer.node_id.clone()).collect()
    }

    pub fn networks(&self) -> impl Iterator<Item = &NetworkItem> {
        networks(&self.view)
    }

    pub fn services(&self) -> impl Iterator<Item = &ServiceItem> {
        services(&self.view)
    }

    pub fn tasks(&self) -> impl Iterator<Item = &AssignedTask> {
        tasks(&self.view)
    }

    /// Returns the tasks with host-mode ports.
    pub fn host_tasks(&self) -> impl Iterator<Item = &AssignedTask> {
        self.tasks().filter(|task| task.task.host_ports().next().is_some())
    }

    pub fn network(&self, id: &NetworkId) -> Option<&NetworkItem> {
        network(&self.view, id)
    }

    pub fn service(&self, id: &ServiceId) -> Option<&ServiceItem> {
        service(&self.view, id)
    }

    /// True if a service has ports that every node serves.
    pub fn publishes(&self, id: &ServiceId) -> bool {
        self.service(id).is_some_and(|service| !service.ports.is_empty())
    }

    pub fn task(&self, id: &TaskId) -> Option<&AssignedTask> {
        assigned(&self.view, id)
    }

    /// Returns the address at which other nodes reach this node; `None` until the view contains this
    /// node's peer item.
    pub fn underlay_addr(&self) -> Option<IpAddr> {
        node_addr(&self.view, &self.node_id)
    }

    /// Returns the address of this node in the maps: for an IPv6 address, its alias.
    pub fn node_addr(&self) -> Option<Ipv4Addr> {
        self.underlay_addr().map(node_alias)
    }

    /// True if the nodes reach each other by IPv6.
    pub fn has_ipv6_underlay(&self) -> bool {
        self.underlay_addr().is_some_and(|addr| addr.is_ipv6())
    }

    /// Returns the IPv4 address of this host that stands for the node: the advertised address or its
    /// alias, if a device holds it. Otherwise (elastic addresses, 1:1 NAT) it is the source of packets
    /// that leave towards the advertised address, or towards another node.
    pub fn host_addr(&self) -> Option<Ipv4Addr> {
        let own = self.node_addr()?;
        // No packet from a loopback address may leave by another interface.
        if own.is_loopback() {
            let others = self.snapshot.addresses.iter().filter(|it| !it.addr.is_loopback());
            return others.min_by_key(|it| it.ifindex).map(|it| it.addr);
        }
        let held = self.snapshot.holder_of(own).map(|_| own);
        held.or_else(|| self.ways.get(&own.into()).or_else(|| self.ways.values().next())?.source)
    }

    pub fn data_path_port(&self) -> u16 {
        data_path_port(&self.view)
    }

    /// True if this node serves the port at none of its addresses.
    pub fn closes(&self, id: PortId) -> bool {
        let is_udp = |port| id == (Protocol::Udp.number(), port);
        self.node_rules.closes(id)
            || is_udp(self.data_path_port())
            || is_udp(self.node_rules.encryption_port()) && self.encrypts()
    }

    /// True if the swarm asks for encryption, for a network or for all traffic with a node.
    pub fn wants_encryption(&self) -> bool {
        encryption_scope(&self.view) != EncryptionScope::Nothing || encrypts_nodes(&self.view)
    }

    /// True if this node opens the encrypted tunnel. This needs the whole view, not the part of a round.
    pub fn encrypts(&self) -> bool {
        self.wants_encryption() && self.service_instead_of_tunnel().is_none()
    }

    /// Returns the service that publishes the port of the encrypted tunnel. It keeps the port unless traffic already
    /// depends on the tunnel, so that neither an upgrade nor a public address closes it.
    pub fn service_instead_of_tunnel(&self) -> Option<&str> {
        let own = peer(&self.view, &self.node_id)?;
        let is_encrypted = |other| PairEncryption::between(&self.view, own, other).is_encrypted();
        if !encrypts_nodes(&self.view)
            || encryption_scope(&self.view) != EncryptionScope::Nothing
            || self.peers().any(is_encrypted)
        {
            return None;
        }
        let tunnel_port = (Protocol::Udp, self.node_rules.encryption_port());
        let is_tunnel_port =
            |port: &PublishedPort| (port.protocol, port.published_port) == tunnel_port;
        let in_mesh = self.services().find(|service| service.ports.iter().any(is_tunnel_port));
        let on_host = || self.tasks().find(|task| task.task.host_ports().any(is_tunnel_port));
        in_mesh.map(|service| service.name.as_str()).or_else(|| Some(&on_host()?.task.service_name))
    }

    /// True while new or running containers have a way out by IPv6.
    pub fn has_ipv6_egress(&self) -> bool {
        self.node_rules.ipv6_egress || self.journal.joined().any(|(_, it)| it.ipv6_egress)
    }

    /// True if the other nodes know a key of this node.
    pub fn has_tunnel_key(&self) -> bool {
        peer(&self.view, &self.node_id).is_some_and(|own| own.tunnel_key.is_some())
    }

    /// Returns a node's index in the maps, for the clear or the encrypted tunnel: 0 for this node.
    pub fn node_index(&self, node: &NodeId, encrypted: bool) -> Option<u32> {
        if *node == self.node_id {
            return Some(0);
        }
        let index = *self.numbers.nodes.get(node)?;
        Some(if encrypted { index | abi::NODE_ENCRYPTED } else { index })
    }

    /// Returns the joined endpoints with their devices; endpoints without a device are left out.
    pub fn local_endpoints(&self) -> impl Iterator<Item = (&Endpoint, &Link)> {
        self.journal.joined().filter_map(|(id, endpoint)| self.with_device(id, endpoint))
    }

    /// Returns the joined endpoints of a task with their devices; endpoints without a device are
    /// left out.
    pub fn endpoints_of(&self, task: &TaskId) -> impl Iterator<Item = (&Endpoint, &Link)> {
        let own = self.journal.joined().filter(move |(_, endpoint)| endpoint.task == *task);
        own.filter_map(|(id, endpoint)| self.with_device(id, endpoint))
    }

    fn with_device<'a>(
        &'a self,
        id: &str,
        endpoint: &'a Endpoint,
    ) -> Option<(&'a Endpoint, &'a Link)> {
        Some((endpoint, self.device_of(id, endpoint)?))
    }

    /// Returns the host side of an endpoint, if it exists.
    pub fn device_of(&self, id: &str, endpoint: &Endpoint) -> Option<&Link> {
        self.snapshot.links.get(&device_names(id, endpoint).0)
    }

    /// Returns the gateway endpoint of a task of this node, with its device.
    pub fn gateway_of(&self, task: &TaskId) -> Option<(&Endpoint, &Link)> {
        self.endpoints_of(task).find(|(e, _)| e.is_gateway())
    }
}

#[cfg(test)]
impl Inputs {
    /// Returns the inputs of a node that has received nothing.
    pub(crate) fn empty() -> Self {
        Self {
            node_id: NodeId::from_text("node"),
            view: Arc::default(),
            journal: Arc::default(),
            pool: "172.31.240.0/20".parse().expect("a prefix"),
            node_rules: Arc::default(),
            resolver: String::new(),
            snapshot: Arc::default(),
            cookies: Arc::default(),
            host_cookie: 1,
            numbers: Arc::default(),
            has_cgroup2: true,
            ways: Arc::default(),
            without_tunnel_offload: Arc::default(),
            routes6: None,
        }
    }
}
