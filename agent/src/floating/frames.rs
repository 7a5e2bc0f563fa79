//! Pure: the frames that a node sends for a floating address: probes (RFC 5227, RFC 4862),
//! announcements, and the segment that leads a task's replies to a new holder.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddrV4};

use crate::netlink::diag_message::TCP;
use crate::netlink::link::Mac;

const ICMPV6: u8 = 58;
const ALL_NODES: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1);

/// Returns a frame that asks who has the address, and changes no neighbour's cache.
pub(super) fn probe(mac: Mac, address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => arp_request(mac, Ipv4Addr::UNSPECIFIED, address),
        IpAddr::V6(address) => {
            let solicitation = [&[135, 0, 0, 0, 0, 0, 0, 0][..], &address.octets()].concat();
            icmpv6(mac, Ipv6Addr::UNSPECIFIED, solicited_node(address), solicitation)
        }
    }
}

/// Returns a gratuitous ARP, or an unsolicited neighbour advertisement with the flag "override".
pub(super) fn announcement(mac: Mac, address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => arp_request(mac, address, address),
        IpAddr::V6(address) => {
            let advertisement =
                [&[136, 0, 0, 0, 0x20, 0, 0, 0][..], &address.octets(), &[2, 1], &mac].concat();
            icmpv6(mac, address, ALL_NODES, advertisement)
        }
    }
}

/// Returns the multicast group to which neighbours send solicitations for an address.
pub(super) fn solicited_node(address: Ipv6Addr) -> Ipv6Addr {
    let [.., high, low] = address.segments();
    Ipv6Addr::new(0xff02, 0, 0, 0, 0, 1, 0xff00 | high, low)
}

/// Returns an IPv4 packet with an empty TCP acknowledgement. Its numbers are outside the window, so
/// the receiver only repeats its last acknowledgement.
pub(super) fn empty_ack(from: SocketAddrV4, to: SocketAddrV4) -> Vec<u8> {
    let ends = [from.ip().octets(), to.ip().octets()].concat();
    let mut ip = [&[0x45, 0, 0, 40, 0, 0, 0x40, 0, 64, TCP, 0, 0][..], &ends].concat();
    let ports = [from.port().to_be_bytes(), to.port().to_be_bytes()].concat();
    let mut tcp = [&ports[..], &[0; 8], &[0x50, 0x10, 0xff, 0xff, 0, 0, 0, 0]].concat();
    set_checksum(&mut ip, 10, &[]);
    set_checksum(&mut tcp, 16, &[&ends[..], &[0, TCP, 0, 20]].concat());
    [ip, tcp].concat()
}

fn arp_request(mac: Mac, sender: Ipv4Addr, target: Ipv4Addr) -> Vec<u8> {
    let header = [0x08, 0x06, 0, 1, 0x08, 0, 6, 4, 0, 1];
    [&[0xff; 6][..], &mac, &header, &mac, &sender.octets(), &[0; 6], &target.octets()].concat()
}

fn icmpv6(mac: Mac, from: Ipv6Addr, group: Ipv6Addr, mut message: Vec<u8>) -> Vec<u8> {
    let (ends, [.., length]) =
        ([from.octets(), group.octets()].concat(), message.len().to_be_bytes());
    set_checksum(&mut message, 2, &[&ends[..], &[0, length, 0, ICMPV6]].concat());
    let header = [0x86, 0xdd, 0x60, 0, 0, 0, 0, length, ICMPV6, 255];
    [&[0x33, 0x33][..], &group.octets()[12..], &mac, &header, &ends, &message].concat()
}

/// Writes the internet checksum of a message and its pseudo header; both have an even length.
fn set_checksum(message: &mut [u8], at: usize, pseudo_header: &[u8]) {
    let words = message.chunks_exact(2).chain(pseudo_header.chunks_exact(2));
    let sum = words.fold(0_u16, |sum, word| {
        let (sum, carry) = sum.overflowing_add(u16::from_be_bytes([word[0], word[1]]));
        sum + u16::from(carry)
    });
    message[at..at + 2].copy_from_slice(&(!sum).to_be_bytes());
}
