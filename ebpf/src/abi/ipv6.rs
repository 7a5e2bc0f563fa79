//! Pure: the Rust mirror of `bpf/abi/ipv6.h`: IPv6 clients of published ports.

use std::net::IpAddr;

use super::lb::LIST_IPV4;
use crate::plain::{Be128, Layout, abi_structs};

abi_structs! {
    /// Key of the maps `allow_src6` and `routes6` (longest prefix match).
    Prefix6Key = "prefix6_key" {
        /// 32 (the owner) + prefix length of the address.
        prefixlen: u32,
        /// Service index; in `routes6` a device, or 0 for all devices.
        owner: u32,
        /// Network.
        addr: Be128,
    }
    /// Value of map `visitors`: the real addresses in the key of a flow entry. The entry is
    /// `CT_ENTRY_FWD`, or `CT_BACK_REV` of a task that gets the flow as IPv6.
    Ipv6Client = "client6" {
        /// Source.
        src: Be128,
        /// Destination.
        dst: Be128,
    }
    /// Value of map `listeners6`; the key is the gateway address of a task.
    Listener = "listener" {
        /// Id of the task's network namespace in that of the host.
        netns: u32,
        /// 1 if the task can answer by UDP, too.
        udp: u32,
    }
    /// Value of map `aliases`: the last client with an alias.
    Aliased = "aliased" {
        /// Address of the client.
        addr: Be128,
        /// Start of the last connection, in seconds of `CLOCK_MONOTONIC_COARSE`.
        time: u32,
    }
}

impl Prefix6Key {
    /// Returns the key of banned or denied clients.
    #[must_use]
    pub fn of_clients(owner: u32, address: IpAddr, bits: u8) -> Self {
        let (family, addr) = match address {
            IpAddr::V4(ipv4) => (LIST_IPV4, (u128::from(ipv4.to_bits()) << 96).into()),
            IpAddr::V6(ipv6) => (0, ipv6),
        };
        Self {
            prefixlen: u32::BITS + u32::from(bits),
            owner: owner | family,
            addr: Be128::new(addr),
        }
    }
}
