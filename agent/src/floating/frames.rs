//! Pure: the frames that a node sends for a floating address: probes (RFC 5227, RFC 4862),
//! announcements, and beacons to other nodes.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use swarmnet_ebpf::abi::ETH_PROBE;

use super::desired::NodeKey;
use crate::netlink::link::Mac;
use crate::probe::segment::set_checksum;

pub(super) const ETHERNET_BYTES: usize = 14;
const BROADCAST: Mac = [0xff; 6];
const UNKNOWN_MAC: Mac = [0; 6];
/// Ethertype, hardware and protocol types, their address lengths, and the operation.
const ARP_REQUEST_HEADER: [u8; 10] = [0x08, 0x06, 0, 1, 0x08, 0, 6, 4, 0, 1];
/// The MAC of an IPv6 group is this prefix, and the group's address from the offset on.
const MULTICAST_MAC_PREFIX: [u8; 2] = [0x33, 0x33];
const GROUP_ID_OFFSET: usize = 12;
/// Ethertype, version, traffic class and flow label.
const IPV6_START: [u8; 6] = [0x86, 0xdd, 0x60, 0, 0, 0];
const NDP_HOP_LIMIT: u8 = 255;
const ICMPV6: u8 = 58;
const ICMPV6_CHECKSUM_OFFSET: usize = 2;
/// Type, code, checksum and flags. The advertisement has the flag "override".
const SOLICITATION_HEADER: [u8; 8] = [135, 0, 0, 0, 0, 0, 0, 0];
const ADVERTISEMENT_HEADER: [u8; 8] = [136, 0, 0, 0, 0x20, 0, 0, 0];
/// Type of the option, and its length in units of eight bytes.
const TARGET_MAC_OPTION: [u8; 2] = [2, 1];
const ALL_NODES: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1);
/// Start of a beacon's payload; the ethertype is one for local experiments, which others may use, too.
const BEACON: &[u8] = b"swarmnet";
/// Length of the shortest Ethernet frame.
pub(super) const BEACON_BYTES: usize = 60;

/// Returns a frame that shows a node that this link works, and whether its own beacons arrive.
pub(super) fn beacon(from: Mac, to: Mac, node: NodeKey, confirms: bool) -> Vec<u8> {
    let header = [&to[..], &from, &ETH_PROBE.to_be_bytes()].concat();
    let mut frame = [&header, BEACON, &node.addr().octets(), &[confirms.into()]].concat();
    frame.resize(BEACON_BYTES, 0);
    frame
}

/// Returns the sender of a beacon, and whether it confirms.
pub(super) fn read_beacon(frame: &[u8]) -> Option<(NodeKey, bool)> {
    let &[node @ .., confirms] =
        frame.get(ETHERNET_BYTES..)?.strip_prefix(BEACON)?.first_chunk::<5>()?;
    Some((NodeKey::new(node.into()), confirms != 0))
}

/// Returns a frame that asks who has the address, and changes no neighbour's cache.
pub(super) fn probe(mac: Mac, address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => arp_request(mac, Ipv4Addr::UNSPECIFIED, address),
        IpAddr::V6(address) => {
            let solicitation = [&SOLICITATION_HEADER[..], &address.octets()].concat();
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
                [&ADVERTISEMENT_HEADER[..], &address.octets(), &TARGET_MAC_OPTION, &mac].concat();
            icmpv6(mac, address, ALL_NODES, advertisement)
        }
    }
}

/// Returns the multicast group to which neighbours send solicitations for an address.
pub(super) fn solicited_node(address: Ipv6Addr) -> Ipv6Addr {
    let [.., high, low] = address.segments();
    Ipv6Addr::new(0xff02, 0, 0, 0, 0, 1, 0xff00 | high, low)
}

fn arp_request(mac: Mac, sender: Ipv4Addr, target: Ipv4Addr) -> Vec<u8> {
    [
        &BROADCAST[..],
        &mac,
        &ARP_REQUEST_HEADER,
        &mac,
        &sender.octets(),
        &UNKNOWN_MAC,
        &target.octets(),
    ]
    .concat()
}

fn icmpv6(mac: Mac, from: Ipv6Addr, group: Ipv6Addr, mut message: Vec<u8>) -> Vec<u8> {
    let ends = [from.octets(), group.octets()].concat();
    let [.., length] = message.len().to_be_bytes();
    set_checksum(
        &mut message,
        ICMPV6_CHECKSUM_OFFSET,
        &[&ends[..], &[0, length, 0, ICMPV6]].concat(),
    );
    let header = [&IPV6_START[..], &[0, length, ICMPV6, NDP_HOP_LIMIT]].concat();
    [&MULTICAST_MAC_PREFIX[..], &group.octets()[GROUP_ID_OFFSET..], &mac, &header, &ends, &message]
        .concat()
}
