//! Pure: the Rust mirror of `bpf/abi/direct.h`: direct routing. Times are `CLOCK_MONOTONIC_COARSE`.

use crate::plain::{Be16, Be32, Be128, EnumLayout, Layout, abi_enums, abi_structs};

abi_enums! {
    "direct_time" as u32 {
        DIRECT_RETRY_MS = 50, DIRECT_RETRY_MAX_MS = 3200, DIRECT_RENEW_MS = 400,
        DIRECT_VALID_MS = 1200, DIRECT_EXPECT_MS = 3000, DIRECT_PAUSE_MAX_MS = 3_600_000,
    }
    "direct_limit" as u16 { DIRECT_HIGH_PORTS = 32768, }
    "direct_step" as u8 {
        DIRECT_ASK = 1, DIRECT_OFFER = 2, DIRECT_CONFIRM = 3, DIRECT_DONE = 4, DIRECT_REFUSE = 5,
        DIRECT_OFFER_FIN = 6, DIRECT_CONFIRM_FIN = 7,
    }
    "direct_result" as u8 {
        DIRECT_NOT_RECEIVED = 0, DIRECT_NOT_DELIVERED = 1, DIRECT_PROVEN = 2, DIRECT_OFF = 3,
        DIRECT_OTHER_SEGMENT = 4, DIRECT_NO_NEIGHBOR = 5, DIRECT_GATEWAY = 6, DIRECT_AMBIGUOUS = 7,
        DIRECT_NO_TASK = 8, DIRECT_FULL = 9, DIRECT_REWRITTEN = 10, DIRECT_PUBLIC = 11,
    }
    "direct_obstacle" as u32 {
        OBSTACLE_SETTING = 0, OBSTACLE_IPV6 = 2, OBSTACLE_NAT = 3,
        OBSTACLE_NO_ETHERNET = 4, OBSTACLE_IPSEC = 5, OBSTACLE_KERNEL_ENCAPSULATION = 6,
        OBSTACLE_BOND = 7, OBSTACLE_ENCRYPTED = 8, OBSTACLE_PUBLIC_NODE = 9,
        OBSTACLE_TUNNEL_OFFLOAD = 10,
    }
}

abi_structs! {
    /// Key of map `direct_paths`: the packets that one probe stands for.
    DirectKey = "direct_key" {
        /// Address of the task: the source in `VNI_MESH_RET`, else the destination. IPv4 is in the
        /// last four bytes.
        addr: Be128,
        /// Network.
        vni: u32,
        /// Clients of a published port: their private /24, 240.0.0.0 for aliases of IPv6 clients,
        /// else zero.
        clients: Be32,
        /// Index of the other node.
        node: u16,
        /// Port of the server; zero from `DIRECT_HIGH_PORTS` on.
        port: Be16,
        /// IP protocol: TCP.
        proto: u8,
        /// 1 for IPv6.
        is_ipv6: u8,
        /// Zero.
        pad: u16,
    }
    /// Value of map `direct_paths`.
    DirectPath = "direct_path" {
        /// Time until which packets take the path.
        valid_until_ns: u64,
        /// Time from which bulk data starts the next probe.
        next_probe_ns: u64,
        /// Destination and source MAC of the frames.
        macs: [u8; 12],
        /// Device through which the frames leave.
        ifindex: u32,
        /// Random number that the answers to this node's probes repeat.
        nonce: u32,
        /// Pause after the next probe if it gets no answer.
        retry_ms: u16,
        /// Result of the last probe, such as `DIRECT_PROVEN`.
        result: u8,
        /// 1 if the other node has found that result.
        is_remote_result: u8,
    }
    /// Value of map `direct_pauses`: the pause between the probes of all invalid paths to a node.
    DirectPause = "direct_pause" {
        /// Time from which the next probe may take the turn; zero if no probe has it.
        until_ns: u64,
        /// Address of the node. The programs reset the entry if its index passes to another node.
        addr: Be32,
        /// Low half of the nonce of the path that has the turn.
        nonce: u16,
        /// Probes since the last proof, including the one that has the turn.
        failures: u16,
    }
    /// Key of map `direct_senders`: the frames of a neighbour that have a task's address.
    DirectSenderKey = "direct_sender_key" {
        /// Address of the task, as in [`DirectKey`].
        addr: Be128,
        /// Device on which the frames arrive.
        ifindex: u32,
        /// Source MAC of the frames.
        mac: [u8; 6],
        /// 1 for IPv6.
        is_ipv6: u8,
        /// 1 if `addr` is the source, as in the replies of a published port.
        is_source: u8,
    }
    /// Value of map `direct_senders`: what the VXLAN header would say about these frames.
    DirectSender = "direct_sender" {
        /// Time until which probes are accepted.
        probes_until_ns: u64,
        /// Time until which other packets are accepted.
        packets_until_ns: u64,
        /// Network.
        vni: u32,
        /// Index of the sending node.
        node: u32,
    }
    /// Payload of a probe of a direct path, 24 bytes after the IP header.
    DirectProbe = "direct_probe" {
        /// Time of `DIRECT_ASK`, by the clock of its sender.
        asked_ns: u64,
        /// Time of `DIRECT_OFFER`, by the clock of its sender.
        offered_ns: u64,
        /// Destination and source MAC of the sender's direct frames.
        macs: [u8; 12],
        /// Network of the sender's packets.
        vni: u32,
        /// Nonce of the path on the node that has asked.
        nonce: u32,
        /// `ETH_PROBE`.
        magic: u16,
        /// Step, such as `DIRECT_ASK`.
        step: u8,
        /// Reason for `DIRECT_REFUSE`.
        result: u8,
        /// Sum of the addresses and ports with which the probe was sent.
        headers: u32,
        /// Zero.
        pad: u32,
    }
}
