//! Pure: the Rust mirror of `bpf/abi`: keys, values, enums and limits, in kernel layout.
//!
//! The headers are the definition, this folder follows; `tests/layout.rs` compares both through BTF. Byte
//! order is part of the type name: [`Be32`] and [`Be16`] are network order, plain integers are host
//! order. `node` is always an index into the map `nodes`, 0 is this node.

mod bandwidth;
mod conntrack;
mod counters;
mod direct;
mod dns;
mod floating;
mod ipv6;
mod lb;
mod outcomes;
mod overlay;
mod policy;
mod trace;

pub use self::bandwidth::*;
pub use self::conntrack::*;
pub use self::counters::*;
pub use self::direct::*;
pub use self::dns::*;
pub use self::floating::*;
pub use self::ipv6::*;
pub use self::lb::*;
pub use self::outcomes::*;
pub use self::overlay::*;
pub use self::policy::*;
pub use self::trace::*;
pub use zerocopy::IntoBytes;

pub use crate::fixed::{
    DNAT_ADDR, DNS_CLIENTS, DNS_CLIENTS_PREFIX, DNS_ON_LINK, ETH_FLOOD, ETH_PROBE, GATEWAYS6,
    GATEWAYS6_PREFIX, INJECT_MAC, MAX_DROPS, MAX_SUBNETS, MESH_SELF, NEXT_HOP, PASSED_INPUT_MARK,
    PLACEHOLDER_MARK, REDIRECTED_MARK, RESOLVER, SOURCE_MARK, STAND_IN, VMAC, dns_client, gateway6,
    task_mac,
};
pub use crate::plain::{Be16, Be32, Be128, EnumLayout, Field, Layout, Plain, SlotRange};

/// Returns every struct shared with C. The hashes in `pin.rs` depend on the order.
#[expect(unused_qualifications, reason = "each file has a list of this name")]
pub fn structs() -> impl Iterator<Item = &'static Layout> {
    [
        overlay::STRUCTS,
        lb::STRUCTS,
        conntrack::STRUCTS,
        dns::STRUCTS,
        ipv6::STRUCTS,
        counters::STRUCTS,
        trace::STRUCTS,
        policy::STRUCTS,
        floating::STRUCTS,
        direct::STRUCTS,
        bandwidth::STRUCTS,
        outcomes::STRUCTS,
    ]
    .into_iter()
    .flatten()
}

/// Returns every enum shared with C. The hashes in `pin.rs` depend on the order.
#[expect(unused_qualifications, reason = "each file has a list of this name")]
pub fn enums() -> impl Iterator<Item = &'static EnumLayout> {
    [
        overlay::ENUMS,
        lb::ENUMS,
        conntrack::ENUMS,
        counters::ENUMS,
        trace::ENUMS,
        policy::ENUMS,
        floating::ENUMS,
        direct::ENUMS,
        bandwidth::ENUMS,
        outcomes::ENUMS,
    ]
    .into_iter()
    .flatten()
}
