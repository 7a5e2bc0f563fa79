//! Pure: the Rust mirror of `bpf/abi/floating.h`: floating addresses.

use crate::plain::{Be32, Be128, EnumLayout, Layout, abi_enums, abi_structs};

abi_enums! {
    "floating_role" as u8 {
        ROLE_STANDBY = 0, ROLE_CLAIMING = 1, ROLE_TAKING = 2, ROLE_HOLDING = 3, ROLE_LEAVING = 4,
        ROLE_YIELDED = 5,
    }
}

abi_structs! {
    /// Value of map `floating`; the key is the address or its alias. Nodes exchange it, so the layout is fixed.
    Floating = "floating" {
        /// The address; IPv4 as `::ffff:a.b.c.d`.
        addr: Be128,
        /// Time of the last takeover, in nanoseconds since 1970.
        since: u64,
        /// Number that grows with each takeover.
        term: u32,
        /// Address of the node that holds it; zero if none is known.
        holder: Be32,
        /// Holder before the last takeover.
        previous: Be32,
        /// Interface of this node in the subnet; zero for none.
        ifindex: u32,
        /// MAC of that interface.
        mac: [u8; 6],
        /// `ROLE_*`.
        role: u8,
        /// 1 if the previous holder still answered.
        is_handover: u8,
    }
}
