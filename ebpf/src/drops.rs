//! Drop reasons in words: cause and remedy. The numbers are those of `bpf/abi`.

use crate::abi::Counter;
use crate::map::{Drops, MapError, Maps};

/// Drop reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reason {
    /// Number in map `drops`.
    pub number: u32,
    /// Name without prefix, as in `bpf/abi`.
    pub name: &'static str,
    /// Cause of the drop.
    pub cause: &'static str,
    /// Remedy.
    pub fix: &'static str,
    /// True for normal noise, which health checks do not report.
    pub quiet: bool,
}

/// Number of packets that were dropped for one reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DropCount {
    /// The reason.
    pub reason: Reason,
    /// Sum over all CPUs.
    pub count: Counter,
}

/// All reasons in order of their numbers, from 1.
pub const REASONS: &[Reason] = &[
    reason(
        1,
        "NO_IFACE",
        "a frame came in on a device the maps do not know",
        "the agent has not written `ifaces` yet; a rising count means a leftover device",
    ),
    reason(
        2,
        "MALFORMED",
        "a header is cut off or inconsistent",
        "capture on the task's interface; look for a broken raw-socket program or NIC offload",
    ),
    reason(3, "ETHERTYPE", "neither IPv4 nor ARP", "other protocols are not carried by overlays"),
    reason(
        4,
        "VLAN",
        "a tagged frame on an overlay or gateway interface",
        "remove the VLAN interface inside the task",
    ),
    noise(
        5,
        "IPV6_OFF",
        "IPv6 on an IPv4-only network",
        "normal neighbour discovery noise; disable IPv6 in the image to avoid it",
    ),
    noise(
        6,
        "MCAST_BCAST",
        "multicast or broadcast that no other container on this node gets",
        "if containers miss it: send it through the interface of their network, such as eth0",
    ),
    reason(
        7,
        "SPOOF_MAC",
        "a task sent with a foreign MAC",
        "the task changed its MAC or bridges for others; macvlan inside tasks does not work",
    ),
    reason(
        8,
        "SPOOF_IP",
        "a task sent with a foreign source address",
        "the task routes for others or uses an address it was not given",
    ),
    reason(
        9,
        "SPOOF_ARP",
        "an ARP frame that is not a plain request by its owner",
        "something in the task announces addresses (keepalived, arping)",
    ),
    noise(
        10,
        "ARP_UNKNOWN",
        "an ARP request for an address outside the network, or a probe for a free one",
        "stale address in a client; names resolve to running tasks",
    ),
    reason(
        11,
        "NO_ENDPOINT",
        "a packet for an address that is not in the network",
        "stale address in a client, or placement has not reached this node: `swarmnet debug overlay`",
    ),
    reason(
        12,
        "ENDPOINT_GONE",
        "a packet for a task that has ended, or for an unassigned address",
        "clients should reconnect; the sender got an RST or ICMP error",
    ),
    reason(
        13,
        "VIP_NO_BACKEND",
        "a VIP has no running, healthy task",
        "`docker service ps` shows why no task runs",
    ),
    reason(
        14,
        "PORT_NO_BACKEND",
        "a published port has no running, healthy task of a version that publishes it",
        "`docker service ps` shows why no such task runs",
    ),
    reason(15, "CT_FULL", "the flow table refused an entry", "raise the size of map `ct_open`"),
    reason(
        16,
        "CT_COLLISION",
        "no free client port towards the same backend",
        "a client opens more than 64,000 flows to one backend, or mixes VIP and direct connections with one port",
    ),
    reason(
        17,
        "CT_INVALID",
        "a reply of a published port without a flow, or an impossible port change",
        "an entry was evicted, and comes back with the client's next packet; or a node is out of date",
    ),
    reason(
        18,
        "FRAG_NO_FIRST",
        "a later fragment without its first one",
        "fragments are reordered or lost on the way; lower the sender's datagram size",
    ),
    reason(
        19,
        "VTEP_NO_KEY",
        "a frame on the VXLAN device without tunnel data",
        "the device was changed; restart the daemon to re-create it",
    ),
    reason(
        20,
        "VTEP_PEER",
        "VXLAN from an address that is not a node",
        "foreign sender on the data path port, or a node announces another address: `docker node ls`",
    ),
    reason(
        21,
        "VTEP_VNI",
        "VXLAN for a network that is not used here",
        "a node has outdated placement; if the count keeps rising: `swarmnet debug overlay` on both nodes",
    ),
    reason(
        22,
        "VTEP_SRC",
        "VXLAN whose inner source is not placed on the sending node",
        "spoofing, or placement is old on this node: `swarmnet debug overlay`",
    ),
    reason(
        23,
        "VTEP_DST",
        "VXLAN for an inner address that is not on this node",
        "placement is old on the sending node",
    ),
    reason(
        24,
        "MESH_NOT_PUBLISHED",
        "mesh traffic for a task port that is not published here",
        "the task ended or the sending node works with an old set",
    ),
    reason(
        25,
        "MESH_CLIENT",
        "mesh traffic with an impossible client address",
        "spoofing, or gateway pool overlaps the clients' network: choose another pool",
    ),
    reason(
        26,
        "GW_ISOLATION",
        "a task tried to reach another task's gateway or an internal network tried to leave",
        "attach both tasks to one overlay network",
    ),
    reason(27, "TTL_EXPIRED", "the packet had no hops left", "traceroute, or a routing loop"),
    reason(
        28,
        "TOO_BIG",
        "the packet does not fit the tunnel and must not be fragmented, or not the device of a client",
        "lower the MTU of the sender, raise it in the underlay",
    ),
    reason(
        29,
        "HELPER_FAILED",
        "the kernel refused a rewrite or redirect",
        "report it with `swarmnet debug` output; a device may have vanished",
    ),
    reason(
        30,
        "ICMP_BAD_INNER",
        "an ICMP error refers to an unknown flow",
        "usually late errors of ended flows",
    ),
    reason(
        31,
        "NOT_ALLOWED",
        "the client is not on the port's allow list, or came by a device by which no route leads to its address",
        "extend the allow list of the service; compare `ip route get CLIENT` with the device",
    ),
    reason(
        32,
        "ENCRYPT_REQUIRED",
        "a packet that must be encrypted has no encrypted tunnel, or came without encryption",
        "`swarmnet status` lists nodes that cannot encrypt; otherwise a machine is impersonating a node",
    ),
    reason(
        33,
        "LOOPBACK_SRC",
        "a host process bound to 127.0.0.1 called a floating address",
        "do not bind the client to 127.0.0.1",
    ),
    noise(
        35,
        "RESOLVER_ONLY",
        "traffic to or from the resolver 169.254.77.53 that is not a task's DNS",
        "query over UDP or TCP on port 53, unfragmented; late responses are also counted here",
    ),
    noise(
        36,
        "ASKER_GONE",
        "the resolver answered a task that has ended",
        "normal when tasks end; if the count keeps rising: `swarmnet debug overlay`",
    ),
    reason(
        37,
        "PROBE",
        "an unexpected connectivity test frame, or too many of them",
        "late answers count here; else find the peer that sends them",
    ),
    noise(
        38,
        "OUTER_FRAG",
        "not dropped: a packet longer than the tunnel carries travelled as two outer fragments",
        "raise the MTU between the nodes by 50 above that of the clients",
    ),
    reason(
        39,
        "ASKER_FLOOD",
        "a task exceeded its limit of pending DNS queries",
        "find the task that sends queries without waiting for responses",
    ),
    reason(
        40,
        "NOT_FOR_IPV6",
        "an answer to an IPv6 client cannot be sent as IPv6",
        "let the program send UDP with checksums, and without IP options",
    ),
    noise(
        41,
        "POLICY",
        "denied by network policy",
        "`swarmnet flows --denied` shows caller, callee and port",
    ),
    reason(
        42,
        "NO_ROUTER",
        "a route leads through a container that may not forward packets",
        "give that container the capability NET_ADMIN",
    ),
    reason(
        43,
        "BANNED",
        "the client is banned on this node, or is in the label swarmnet.publish.deny",
        "to allow the client, check swarmnet ban ls on this node, and the label",
    ),
    noise(
        44,
        "HOST_PROBE",
        "a host process called a published port with a TTL of 1, and got a reset",
        "`swarmnet status` checks the path from the host in this way",
    ),
    noise(
        45,
        "PRIVATE_PORT",
        "a database port of a stack admits only private clients and the swarm's nodes, within the node's `allowed-clients`",
        "list the clients of the service in the label swarmnet.publish.allow",
    ),
];

const fn reason(number: u32, name: &'static str, cause: &'static str, fix: &'static str) -> Reason {
    Reason { number, name, cause, fix, quiet: false }
}

const fn noise(number: u32, name: &'static str, cause: &'static str, fix: &'static str) -> Reason {
    Reason { number, name, cause, fix, quiet: true }
}

/// Returns the reason with a number.
#[must_use]
pub fn reason_of(number: u32) -> Option<&'static Reason> {
    REASONS.iter().find(|reason| reason.number == number)
}

/// Returns every reason with dropped packets, summed over all CPUs, by number.
///
/// # Errors
/// The map could not be read.
pub fn counts(maps: &Maps) -> Result<Vec<DropCount>, MapError> {
    let mut out = Vec::new();
    for reason in REASONS {
        let cpus = maps.per_cpu::<Drops>(&reason.number)?;
        let count = cpus.iter().fold(Counter::default(), |sum, cpu| Counter {
            packets: sum.packets + cpu.packets,
            bytes: sum.bytes + cpu.bytes,
        });
        if count.packets > 0 {
            out.push(DropCount { reason: *reason, count });
        }
    }
    Ok(out)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::abi::enums;
    use crate::map::Drops;
    use crate::memory::MemoryMaps;

    #[test]
    fn every_drop_reason_of_the_abi_has_its_words() {
        let c = enums().find(|layout| layout.name == "drop_reason").unwrap();
        let ours = REASONS.iter().map(|r| (r.name, r.number));
        let theirs = c.values.iter().map(|(name, value)| (name.split_once('_').unwrap().1, *value));
        assert!(ours.eq(theirs));
    }

    #[test]
    fn only_reasons_that_applied_are_listed() {
        let maps = MemoryMaps::new().maps();
        maps.set::<Drops>(&8, &Counter { packets: 3, bytes: 180 }).unwrap();
        let counts = counts(&maps).unwrap();
        assert_eq!(counts.len(), 1);
        assert_eq!((counts[0].reason.name, counts[0].count.packets), ("SPOOF_IP", 3));
    }
}
