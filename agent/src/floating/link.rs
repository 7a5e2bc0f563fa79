//! Sockets on the interface in the subnet of a floating address.

use std::io;
use std::net::IpAddr;
use std::os::fd::AsFd as _;

use socket2::{Domain, Socket, Type};
use swarmnet_ebpf::packet_socket;

use super::desired::Interface;
use super::frames;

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
