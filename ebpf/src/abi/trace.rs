//! Pure: the Rust mirror of `bpf/abi/trace.h`: the connectivity test, packet traces and packet tests.

use crate::plain::{Be32, EnumLayout, Layout, abi_enums, abi_structs};

abi_enums! {
    "probe_kind" as u8 {
        PROBE_REQUEST = 1, PROBE_WHOLE = 2, PROBE_REPLY = 3, PROBE_CALL = 4, PROBE_HEARTBEAT = 5,
        PROBE_QUERY = 6, PROBE_ANSWER = 7, PROBE_FLOWS = 8,
    }
    "probe_time" as u32 { PROBE_EVERY_MS = 80, PROBE_SILENT_MS = 400, PROBE_VALID_MS = 60000, }
    "injected" as u32 { INJECT_SAMPLE = 0x100_0000, INJECT_DIRECT_PROBE = 0x200_0000, INJECT_FOR_AGENT = 0x400_0000, }
    "run_mode" as u32 { RUN_REAL = 0, RUN_TEST = 1, RUN_TRACE = 2, }
    "test_action" as u32 {
        ACT_NONE = 0, ACT_PEER = 1, ACT_EGRESS = 2, ACT_INGRESS = 3, ACT_NEIGH = 4,
        ACT_TUNNEL = 5,
    }
}

abi_structs! {
    /// Value of map `unanswered`: the probes since a node's last packet.
    NodeProbes = "node_probes" {
        /// Time of the first probe, by `CLOCK_MONOTONIC_COARSE`; 0: none.
        first_ns: u64,
        /// Time of the last probe.
        last_ns: u64,
        /// Number of probes.
        count: u32,
        /// Only in element 0: a node that needs a probe, although it gets no clients.
        skipped: u32,
    }
    /// Header of a frame of the connectivity test, after the Ethernet header.
    ProbeHeader = "probe_header" {
        /// `PROBE_*`.
        kind: u8,
        /// Zero.
        pad: [u8; 7],
        /// Number of the frame; only the sender reads it.
        nonce: u64,
        /// Number of the test; in `PROBE_CALL`, the address and port of the manager.
        test: u64,
    }
    /// Value of map `probes`: a frame of the connectivity test whose answer this node waits for.
    Probe = "probe" {
        /// Node that the frame was sent to.
        node: u32,
        /// Zero.
        pad: u32,
        /// Time of the answer in nanoseconds of `CLOCK_MONOTONIC`; 0 until it comes.
        answered_ns: u64,
    }
    /// Test builds and packet traces only: metadata of a frame, in place of the kernel's.
    TestIn = "test_in" {
        /// Device on which the frame arrived.
        ifindex: u32,
        /// 1 if the frame has tunnel metadata.
        has_key: u32,
        /// VNI of the tunnel metadata.
        vni: u32,
        /// Outer source of the tunnel metadata.
        remote: Be32,
    }
    /// Test builds and packet traces only: action of a program on the frame.
    TestOut = "test_out" {
        /// Bit n: the frame was counted under drop reason n.
        reasons: u64,
        /// `ACT_*`.
        action: u32,
        /// Device.
        ifindex: u32,
        /// VNI of the tunnel key.
        vni: u32,
        /// Remote of the tunnel key.
        remote: Be32,
    }
}
