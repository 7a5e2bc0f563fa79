//! Pure: the Rust mirror of `bpf/abi/counters.h`: drop reasons, counters and rate limits.

use crate::plain::{Be32, EnumLayout, Layout, abi_enums, abi_structs};

abi_enums! {
    "drop_reason" as u32 {
        DROP_NO_IFACE = 1, DROP_MALFORMED = 2, DROP_ETHERTYPE = 3, DROP_VLAN = 4,
        DROP_IPV6_OFF = 5, DROP_MCAST_BCAST = 6, DROP_SPOOF_MAC = 7, DROP_SPOOF_IP = 8,
        DROP_SPOOF_ARP = 9, DROP_ARP_UNKNOWN = 10, DROP_NO_ENDPOINT = 11,
        DROP_ENDPOINT_GONE = 12, DROP_VIP_NO_BACKEND = 13, DROP_PORT_NO_BACKEND = 14,
        DROP_CT_FULL = 15, DROP_CT_COLLISION = 16, DROP_CT_INVALID = 17,
        DROP_FRAG_NO_FIRST = 18, DROP_VTEP_NO_KEY = 19, DROP_VTEP_PEER = 20,
        DROP_VTEP_VNI = 21, DROP_VTEP_SRC = 22, DROP_VTEP_DST = 23,
        DROP_MESH_NOT_PUBLISHED = 24, DROP_MESH_CLIENT = 25, DROP_GW_ISOLATION = 26,
        DROP_TTL_EXPIRED = 27, DROP_TOO_BIG = 28, DROP_HELPER_FAILED = 29,
        DROP_ICMP_BAD_INNER = 30, DROP_NOT_ALLOWED = 31, DROP_ENCRYPT_REQUIRED = 32,
        DROP_LOOPBACK_SRC = 33, DROP_RESOLVER_ONLY = 35,
        DROP_ASKER_GONE = 36, DROP_PROBE = 37, COUNT_OUTER_FRAG = 38, DROP_ASKER_FLOOD = 39,
        DROP_NOT_FOR_IPV6 = 40, DROP_POLICY = 41, DROP_NO_ROUTER = 42, DROP_BANNED = 43,
        DROP_HOST_PROBE = 44, DROP_PRIVATE_PORT = 45,
    }
}

abi_structs! {
    /// Value of map `drops`, per CPU.
    Counter = "counter" {
        /// Packets.
        packets: u64,
        /// Bytes.
        bytes: u64,
    }
    /// Value of map `svc_stats`, per CPU; the key is a service index.
    SvcStat = "svc_stat" {
        /// Client to backend.
        packets: u64,
        /// Client to backend.
        bytes: u64,
        /// Flows created.
        flows: u64,
        /// Packets that were refused because there was no backend.
        refused: u64,
    }
    /// Key of map `traffic`: source and destination.
    TrafficKey = "traffic_key" {
        /// Network; `VNI_HOST`: through the task's gateway.
        vni: u32,
        /// Address of the task on this network.
        src: Be32,
        /// Destination; 0: any address outside; `MESH_SELF`: clients of published ports.
        dst: Be32,
    }
    /// Value of map `traffic`.
    Traffic = "traffic" {
        /// Estimated.
        packets: u64,
        /// Estimated.
        bytes: u64,
        /// TCP connections that the task has opened.
        flows: u64,
        /// Packets.
        dropped: u64,
        /// Reason (`DROP_*`) of the last dropped packet.
        reason: u32,
        /// Connections that were refused: those of the task, or those of its published ports' clients.
        refusals: u32,
        /// Second of the last refusal, `CLOCK_MONOTONIC_COARSE`.
        refused_at: u32,
        /// Zero.
        pad: u32,
    }
    /// Value of map `budget`, per CPU: use of the rate limits in this second.
    Budget = "budget" {
        /// The second, `CLOCK_MONOTONIC_COARSE`.
        second: u32,
        /// Generated RST and ICMP packets.
        replies: u32,
        /// Frames of the connectivity test that were sent back.
        probes: u32,
        /// Frames of broadcasts and multicasts that went to tasks.
        copies: u32,
        /// Probes of unproven direct paths that have begun.
        new_paths: u32,
        /// Other steps of the probes of direct paths.
        path_steps: u32,
        /// State of the generator for samples.
        random: u64,
    }
}
