//! Sends keepalives on the TCP connections of one attachment of a container.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};

use ipnetwork::Ipv6Network;
use nix::net::if_::if_nametoindex;
use swarmnet_ebpf::abi::{self, Be16, Be32, EpKey, Identity, MeshKey, RuleKey};
use swarmnet_ebpf::inject::Injector;
use swarmnet_ebpf::map::{
    EpPolicies, Eps, Maps, MeshLocal, PolicyOpen, PolicyRules, TypedMap, Vnis,
};
use swarmnet_model::network::dual_stack::DualStack;

use super::causes::Causes;
use crate::endpoint_journal::{Endpoint, device_names};
use crate::netlink::diag_message::{TCP, TcpConnection};
use crate::netlink::sock_diag::{SockDiag, in_sandbox};
use crate::probe::segment::empty_ack;

/// Joined endpoint of this node, with the engine's id for it.
pub(super) struct Attachment<'a> {
    pub(super) maps: &'a Maps,
    pub(super) injector: &'a Injector,
    pub(super) id: &'a str,
    pub(super) endpoint: &'a Endpoint,
}

impl Attachment<'_> {
    /// Checks the connections with the addresses of `causes`; returns those that have some.
    pub(super) fn check_peers(&self, causes: &Causes) -> io::Result<BTreeSet<EpKey>> {
        let subnets = self.subnets()?;
        let peer = |it: &TcpConnection| {
            self.key(subnets, it.peer).filter(|key| causes.addresses.contains_key(key))
        };
        let mut connections = self.sockets(subnets, SockDiag::tcp_connections)?;
        connections.retain(|it| peer(it).is_some());
        self.send_keepalives(&connections)?;
        Ok(connections.iter().filter_map(peer).collect())
    }

    /// Checks both ends of the connections that the policy may deny. Returns the own address if containers of
    /// this node are among the callers.
    pub(super) fn check_permissions(&self) -> io::Result<BTreeSet<EpKey>> {
        let (subnets, mut own) = (self.subnets()?, BTreeSet::new());
        // A caller that has closed its direction still waits for the answer.
        let mut connections = self.sockets(subnets, SockDiag::open_tcp_connections)?;
        if self.endpoint.is_gateway() {
            connections.retain(|it| !self.is_published(it.local.port()));
            return self.send_keepalives(&connections).map(|()| own);
        }
        connections.extend(self.callers(subnets)?);
        let mut doubtful = BTreeSet::new();
        for connection @ TcpConnection { local, peer } in connections {
            let Some(key) = self.key(subnets, peer) else { continue };
            let Some(caller) = self.get::<Eps>(&key)? else { continue };
            let is_remote = caller.kind == abi::EP_REMOTE;
            let identity = if is_remote {
                caller.identity
            } else {
                self.get::<EpPolicies>(&caller.endpoint_index)?.unwrap_or_default().identity
            };
            if self.allows(identity, local.port())? {
                continue;
            }
            doubtful.insert(connection);
            if is_remote {
                self.injector.to_node(self.maps, caller.node, key.vni, &empty_ack(local, peer))?;
            } else {
                own.extend(self.key(subnets, local));
            }
        }
        self.send_keepalives(&doubtful).map(|()| own)
    }

    /// Returns the connections of the container's sockets on this attachment; none if the sandbox is gone,
    /// or not made yet.
    fn sockets(
        &self,
        subnets: DualStack,
        list: fn(&SockDiag) -> io::Result<Vec<TcpConnection>>,
    ) -> io::Result<BTreeSet<TcpConnection>> {
        let all = in_sandbox(self.endpoint.sandbox.as_deref(), list)?;
        let own = self.endpoint.address.ip();
        let own6 =
            if self.endpoint.is_gateway() { abi::gateway6(own) } else { subnets.ipv6_of(own) };
        Ok(all.into_iter().filter(|it| it.local.ip() == own || it.local.ip() == own6).collect())
    }

    /// Returns the connections to the container that the programs know. If the container has sent first, it has
    /// got its reset and has no socket any more, while its caller still waits.
    fn callers(&self, subnets: DualStack) -> io::Result<Vec<TcpConnection>> {
        let called = self.maps.select::<PolicyOpen>(|key, open| {
            u32::from(key.endpoint_index) == self.endpoint.endpoint_index
                && key.proto == TCP
                && open.side == u32::from(abi::FLOW_CALLEE)
        });
        let connections = called.map_err(io::Error::other)?.into_keys().map(|key| {
            let end = |addr, port: Be16| match key.is_ipv6 {
                0 => SocketAddr::from((addr, port.port())),
                _ => SocketAddr::from((subnets.ipv6_of(addr), port.port())),
            };
            TcpConnection {
                local: end(self.endpoint.address.ip(), key.port),
                peer: end(key.peer.addr(), key.peer_port),
            }
        });
        Ok(connections.collect())
    }

    fn send_keepalives(&self, connections: &BTreeSet<TcpConnection>) -> io::Result<()> {
        let Ok(ifindex) = if_nametoindex(device_names(self.id, self.endpoint).0.as_str()) else {
            return Ok(());
        };
        connections.iter().try_for_each(|it| {
            self.injector.to_task(ifindex, self.endpoint.mac, &empty_ack(it.peer, it.local))
        })
    }

    /// True if a rule lets a caller reach the port, as in `allows_caller` of the programs.
    fn allows(&self, caller: Identity, port: u16) -> io::Result<bool> {
        let policy =
            self.get::<EpPolicies>(&self.endpoint.endpoint_index)?.unwrap_or_default().policy;
        let peers = [caller.name, caller.stack, abi::PEER_ANYBODY].into_iter();
        for key in peers.flat_map(|peer| RuleKey::for_port(policy, peer, TCP, port)) {
            if self.get::<PolicyRules>(&key)?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn is_published(&self, port: u16) -> bool {
        let key = MeshKey {
            gw_addr: Be32::new(self.endpoint.address.ip()),
            port: Be16::new(port),
            proto: TCP,
            pad: 0,
        };
        matches!(self.maps.get::<MeshLocal>(&key), Ok(Some(_)))
    }

    /// Returns the subnets of the network; without IPv6, the second one contains no real address.
    fn subnets(&self) -> io::Result<DualStack> {
        let prefix = self.get::<Vnis>(&self.endpoint.vni)?.unwrap_or_default().prefix;
        Ok(DualStack { ipv4: self.endpoint.address, ipv6: Ipv6Network::from(prefix.addr()) })
    }

    fn key(&self, subnets: DualStack, end: SocketAddr) -> Option<EpKey> {
        let addr = match end.ip() {
            IpAddr::V4(addr) => addr,
            IpAddr::V6(addr) => subnets.ipv4_of(addr)?,
        };
        Some(EpKey { vni: self.endpoint.vni, addr: Be32::new(addr) })
    }

    fn get<M: TypedMap>(&self, key: &M::Key) -> io::Result<Option<M::Value>> {
        self.maps.get::<M>(key).map_err(io::Error::other)
    }
}
