//! Pings floating addresses that are in no subnet of this node. The requests take the way of clients.

use std::io::{self, Read as _};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use socket2::{Domain, Protocol, Socket, Type};
use swarmnet_ebpf::abi::Be32;

use super::desired::address_key;
use crate::probe::segment::set_checksum;

/// Start of the payload, which the swarm's token and the key of the address follow.
const MARK: &[u8] = b"swarmnet";
const ICMP_BYTES: usize = 8;
const IPV4_BYTES: usize = 20;
/// Types of request and reply, for IPv4 and for IPv6.
const ECHO: [u8; 2] = [8, 0];
const ECHO6: [u8; 2] = [128, 129];
/// Packets that are read in a tick; the sockets get all ICMP packets of the host.
const READS_MAX: usize = 1_024;

/// Packet about the address with this key.
#[derive(Clone, Copy)]
pub(super) enum Echo {
    Reply(Be32),
    /// Request that has reached the host's stack, with its destination.
    Request(Be32, Ipv4Addr),
}

/// Raw sockets for IPv4 and IPv6, opened at their first use.
#[derive(Default)]
pub(super) struct Pinger([Option<Socket>; 2]);

impl Pinger {
    /// Sends a request. A failure counts as a loss on the way.
    pub(super) fn send(&mut self, address: IpAddr, token: [u8; 4]) {
        if let Err(error) = self.try_send(address, token) {
            tracing::trace!(%error, %address, "pinging a floating address");
        }
    }

    fn try_send(&mut self, address: IpAddr, token: [u8; 4]) -> io::Result<usize> {
        let (slot, domain, protocol, [request, _]) = match address {
            IpAddr::V4(_) => (&mut self.0[0], Domain::IPV4, Protocol::ICMPV4, ECHO),
            IpAddr::V6(_) => (&mut self.0[1], Domain::IPV6, Protocol::ICMPV6, ECHO6),
        };
        let socket = match slot {
            Some(socket) => socket,
            None => slot.insert(Socket::new(domain, Type::RAW.nonblocking(), Some(protocol))?),
        };
        let key = address_key(address).addr().octets();
        let mut message =
            [&[request, 0, 0, 0][..], &key[2..], &[0, 0], MARK, &token, &key].concat();
        // For IPv6, the kernel writes the checksum anew.
        set_checksum(&mut message, 2, &[]);
        socket.send_to(&message, &SocketAddr::new(address, 0).into())
    }

    /// Returns the waiting packets that belong to the pings of any node.
    pub(super) fn drain(&self, token: [u8; 4]) -> Vec<Echo> {
        let mut packet = [0; 64];
        let mut echoes = Vec::new();
        for (socket, is_ipv6) in self.0.iter().zip([false, true]) {
            let Some(mut socket) = socket.as_ref() else { continue };
            let next = |_| {
                socket.read(&mut packet).ok().map(|length| parse(&packet[..length], is_ipv6, token))
            };
            echoes.extend((0..READS_MAX).map_while(next).flatten());
        }
        echoes
    }
}

fn parse(packet: &[u8], is_ipv6: bool, token: [u8; 4]) -> Option<Echo> {
    // Only IPv4 packets come with their header.
    let (header, message) = packet.split_at_checked(if is_ipv6 { 0 } else { IPV4_BYTES })?;
    let key: [u8; 4] =
        message.get(ICMP_BYTES..)?.strip_prefix(MARK)?.strip_prefix(&token)?.try_into().ok()?;
    let key = Be32::new(key.into());
    let [request, reply] = if is_ipv6 { ECHO6 } else { ECHO };
    match message[0] {
        kind if kind == reply => Some(Echo::Reply(key)),
        kind if kind == request => Some(Echo::Request(key, (*header.last_chunk::<4>()?).into())),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ping_without_the_token_of_the_swarm_counts_for_nothing() {
        let reply = [&[0; IPV4_BYTES + ICMP_BYTES][..], MARK, b"ours", &[192, 0, 2, 7]].concat();
        assert!(matches!(parse(&reply, false, *b"ours"), Some(Echo::Reply(_))));
        assert!(parse(&reply, false, *b"else").is_none());
    }
}
