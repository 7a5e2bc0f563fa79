//! Pure: the Rust mirror of `bpf/abi/outcomes.h`: outcomes of connections, ejections and the counters of ports.

use crate::plain::{Be16, Be32, EnumLayout, Layout, abi_enums, abi_structs};

abi_enums! {
    "outcome_kind" as u16 {
        OUTCOME_SERVED = 0, OUTCOME_REFUSED = 1, OUTCOME_RESET = 2, OUTCOME_IGNORED = 3,
    }
    "outcome_limit" as u32 {
        WATCH_SECONDS = 30, RESPONSE_PERIOD = 15, RESPONSE_BUCKETS = 16, RESPONSE_FIRST_US = 250,
    }
}

abi_structs! {
    /// Record of the ring `outcomes`: a connection that a task or a client of this node has opened.
    Outcome = "outcome" {
        /// `CLOCK_MONOTONIC_COARSE`.
        time_ns: u64,
        /// Backend in the routing mesh; 0 on an overlay.
        backend_id: u32,
        /// Network.
        vni: u32,
        /// Address of the called task.
        addr: Be32,
        /// Number that differs between the callers' addresses and IP versions.
        caller: u32,
        /// Port of the called task.
        port: Be16,
        /// `OUTCOME_*`.
        kind: u16,
        /// Zero.
        pad: u32,
    }
    /// Key of map `ejections`.
    EjectionKey = "ejection_key" {
        /// Key of map `backends`.
        backend_id: u32,
        /// TCP port of the task.
        port: Be16,
        /// Zero.
        pad: u16,
    }
    /// Value of map `ejections`. Times are seconds of `CLOCK_MONOTONIC_COARSE`.
    Ejection = "ejection" {
        /// Beginning.
        since: u32,
        /// End, unless the agent extends it.
        until: u32,
        /// Time from which the backend may get one connection; the programs then advance it.
        next_trial: u32,
        /// Seconds between two trials.
        pause: u16,
        /// `OUTCOME_*` of the last failure.
        reason: u16,
    }
    /// Key of map `port_stats`.
    PortStatKey = "port_stat_key" {
        /// Tag of the task, as in its identity.
        task: u32,
        /// TCP port.
        port: Be16,
        /// Zero.
        pad: u16,
    }
    /// Sampled times from the last segment of a request to the first of its answer.
    ResponseHistogram = "response_histogram" {
        /// Sum of all samples.
        sum_us: u64,
        /// For recent samples: their second divided by `RESPONSE_PERIOD`.
        period: u32,
        /// Zero.
        pad: u32,
        /// Samples up to `RESPONSE_FIRST_US`, up to twice that, and so on; the last has all others.
        buckets: [u32; RESPONSE_BUCKETS as usize],
    }
    /// Value of map `port_stats`.
    PortStat = "port_stat" {
        /// Connections that the task has accepted.
        accepted: u64,
        /// Connections that it has refused.
        refused: u64,
        /// Accepted connections that it has reset before sending any data.
        reset: u64,
        /// Second of the last served connection, `CLOCK_MONOTONIC_COARSE`; 0: never.
        served_at: u32,
        /// The same for the last refusal or reset.
        failed_at: u32,
        /// Refusals and resets since the last served connection.
        failures_in_row: u32,
        /// Zero.
        pad: u32,
        /// All samples.
        total: ResponseHistogram,
        /// Samples of the last even and the last odd period.
        recent: [ResponseHistogram; 2],
    }
}
