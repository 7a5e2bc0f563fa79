//! Pure: the Rust mirror of `bpf/abi/dns.h`: DNS clients.

use crate::plain::{Be32, Layout, abi_structs};

abi_structs! {
    /// Value of map `askers`; the key is an endpoint index.
    DnsClient = "dns_client" {
        /// Host side of the overlay attachment.
        ifindex: u32,
        /// Address of the task on this attachment.
        addr: Be32,
        /// MAC of the task side.
        mac: [u8; 6],
        /// Zero.
        pad: u16,
    }
    /// Value of map `asked`: requests of an attachment to the agent in this second.
    Asked = "asked" {
        /// The second, `CLOCK_MONOTONIC_COARSE`.
        second: u32,
        /// UDP queries without an answer.
        waiting: u32,
        /// Broadcasts and multicasts for other nodes.
        floods: u32,
    }
}
