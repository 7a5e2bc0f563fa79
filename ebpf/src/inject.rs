//! Sends IP packets of the agent into tasks, and into this node's tunnel program (`inject.h`).

use std::io;
use std::net::IpAddr;
use std::os::fd::{AsFd as _, OwnedFd};

use nix::sys::socket::{setsockopt, sockopt};

use crate::abi::{Be32, ETH_PROBE, INJECT_MAC, INJECT_SAMPLE, VMAC, VNI_MESH_RET, VNI_PROBE};
use crate::alias::node_alias;
use crate::map::{Conf, Maps, Peers, Unanswered};
use crate::packet_socket;

/// Send buffer. Packets count against it while they wait for ARP, or in the queue of an interface.
const BUFFER_BYTES: usize = 16 << 20;
/// Protocol number of IPv4 in an Ethernet header.
pub const ETH_IPV4: u16 = 0x0800;
const ETH_IPV6: u16 = 0x86dd;

/// Socket for injected packets. Each call fails if its interface is gone, or a map cannot be read.
#[derive(Debug)]
pub struct Injector(OwnedFd);

impl Injector {
    /// Opens the socket in the calling thread's network namespace.
    ///
    /// # Errors
    /// The process may not open packet sockets.
    pub fn open() -> io::Result<Self> {
        let socket = packet_socket::open(0, 0)?;
        setsockopt(&socket, sockopt::SndBufForce, &BUFFER_BYTES)?;
        Ok(Self(socket))
    }

    /// Sends a packet to the task behind a host-side veth.
    ///
    /// # Errors
    /// See [`Injector`].
    pub fn to_task(&self, ifindex: u32, mac: [u8; 6], packet: &[u8]) -> io::Result<()> {
        self.send(ifindex, &[mac, VMAC].concat(), ethertype_of(packet), packet)
    }

    /// Sends a packet to the client of a published port, as the reply of a backend on `node`.
    ///
    /// # Errors
    /// See [`Injector`].
    pub fn as_reply(&self, maps: &Maps, node: u32, packet: &[u8]) -> io::Result<()> {
        self.to_node(maps, node, VNI_MESH_RET, packet)
    }

    /// Sends a packet to another node in the network `vni`, past this node's network policy.
    ///
    /// # Errors
    /// See [`Injector`].
    pub fn to_node(&self, maps: &Maps, node: u32, vni: u32, packet: &[u8]) -> io::Result<()> {
        self.inject(maps, node, vni, ethertype_of(packet), packet)
    }

    /// Sends a message, which begins with a `ProbeHeader`, through the tunnel to the node with this address.
    ///
    /// # Errors
    /// See [`Injector`]; `NotFound` for an unknown node.
    pub fn send_message(&self, maps: &Maps, addr: IpAddr, message: &[u8]) -> io::Result<()> {
        let peer = maps.get::<Peers>(&Be32::new(node_alias(addr))).map_err(io::Error::other)?;
        let node = peer.ok_or(io::ErrorKind::NotFound)?.node;
        self.inject(maps, node, VNI_PROBE, ETH_PROBE, message)
    }

    /// Starts a probe of the direct path that this packet would take to `node`. The packet reaches
    /// no task; the result appears in map `direct_paths`.
    ///
    /// # Errors
    /// See [`Injector`].
    pub fn probe_direct(&self, maps: &Maps, node: u32, vni: u32, sample: &[u8]) -> io::Result<()> {
        self.to_node(maps, node, vni | INJECT_SAMPLE, sample)
    }

    /// Probes the node with this address; returns true if earlier probes show that it is silent.
    ///
    /// # Errors
    /// See [`Injector`].
    pub fn probe(&self, maps: &Maps, addr: IpAddr) -> io::Result<bool> {
        let peer = maps.get::<Peers>(&Be32::new(node_alias(addr))).map_err(io::Error::other)?;
        let Some(peer) = peer else { return Ok(false) };
        let probes =
            maps.get::<Unanswered>(&peer.node).map_err(io::Error::other)?.unwrap_or_default();
        if probes.is_due() {
            self.send_probe(maps, peer.node)?;
        }
        Ok(probes.is_silent())
    }

    /// Sends a probe through the tunnel to the node with this index.
    ///
    /// # Errors
    /// See [`Injector`].
    pub fn send_probe(&self, maps: &Maps, node: u32) -> io::Result<()> {
        // The program replaces the content.
        self.to_node(maps, node, VNI_PROBE, &[0; 20])
    }

    fn inject(
        &self,
        maps: &Maps,
        node: u32,
        vni: u32,
        ethertype: u16,
        packet: &[u8],
    ) -> io::Result<()> {
        let conf = maps.get::<Conf>(&0).map_err(io::Error::other)?.unwrap_or_default();
        let node = u16::try_from(node).map_err(io::Error::other)?;
        let header = [&INJECT_MAC[..], &node.to_ne_bytes(), &vni.to_ne_bytes()].concat();
        self.send(conf.host_if, &header, ethertype, packet)
    }

    fn send(&self, ifindex: u32, macs: &[u8], ethertype: u16, packet: &[u8]) -> io::Result<()> {
        let frame = [macs, &ethertype.to_be_bytes(), packet].concat();
        packet_socket::send_on(self.0.as_fd(), ifindex, &frame)
    }
}

fn ethertype_of(packet: &[u8]) -> u16 {
    let is_ipv6 = packet.first().is_some_and(|first| first >> 4 == 6);
    if is_ipv6 { ETH_IPV6 } else { ETH_IPV4 }
}
