//! Sockets on the interface in the subnet of a floating address.

use std::io::{self, Read as _};
use std::net::IpAddr;
use std::os::fd::AsFd as _;

use socket2::{Domain, Socket, Type};
use swarmnet_ebpf::abi::ETH_PROBE;
use swarmnet_ebpf::packet_socket;

use super::desired::{Interface, NodeKey};
use super::frames;

/// Beacons that are read in a tick.
const BEACONS_MAX: usize = 1_024;

pub(super) struct Link {
    pub(super) interface: Interface,
    frames: Socket,
    /// Membership for which switches and the NIC pass neighbour solicitations.
    _group: Option<Socket>,
}

impl Link {
    pub(super) fn open(interface: Interface, address: IpAddr) -> io::Result<Self> {
        let group = match address {
            IpAddr::V4(_) => None,
            IpAddr::V6(address) => {
                let socket = Socket::new(Domain::IPV6, Type::DGRAM, None)?;
                socket.join_multicast_v6(&frames::solicited_node(address), interface.index)?;
                Some(socket)
            }
        };
        Ok(Self {
            interface,
            frames: packet_socket::open(interface.index, 0)?.into(),
            _group: group,
        })
    }

    pub(super) fn has_carrier(&self) -> bool {
        packet_socket::is_running(self.frames.as_fd(), self.interface.index)
    }

    /// Sends a frame. Probes and announcements are repeated, so a failure is only logged.
    pub(super) fn send(&self, frame: &[u8]) {
        if let Err(error) = self.frames.send(frame) {
            tracing::debug!(%error, "sending a frame for a floating address");
        }
    }
}

/// Socket for the beacons on an interface, which all its addresses share.
pub(super) struct Beacons(Socket);

impl Beacons {
    pub(super) fn open(ifindex: u32) -> io::Result<Self> {
        Ok(Self(packet_socket::open(ifindex, ETH_PROBE)?.into()))
    }

    /// Sends a beacon. A failure counts as a loss on the way.
    pub(super) fn send(&self, frame: &[u8]) {
        let _lost = self.0.send(frame);
    }

    /// Returns the senders of the waiting beacons, each with whether it confirms.
    pub(super) fn drain(&self) -> Vec<(NodeKey, bool)> {
        let mut frame = [0; frames::BEACON_BYTES];
        let next =
            |_| (&self.0).read(&mut frame).ok().map(|length| frames::read_beacon(&frame[..length]));
        (0..BEACONS_MAX).map_while(next).flatten().collect()
    }
}
