//! Pure: the Rust mirror of `bpf/abi/lb.h`: services, backends and published ports.

use crate::fixed::MAX_SUBNETS;
use crate::plain::{Be16, Be32, EnumLayout, Layout, abi_enums, abi_structs};

abi_enums! {
    "be_state" as u8 { BE_ACTIVE = 1, BE_DRAINING = 2, BE_DOWN = 3, }
    "be_kind" as u8 { BE_VIP = 1, BE_MESH = 2, }
    "svc_flag" as u32 { SVC_USED = 1, }
    "slot_limit" as u32 { SLOT_SEED = 0x4000_0000, SLOT_PAIRS_MAX = 1024, }
    "ban_cache" as u32 { UNBANNED_BITS = 12, BANS_VERSION = 1 << 12, }
    "client_list" as u32 {
        LIST_PRIVATE = 0x0800_0000, LIST_ALIASES = 0x1000_0000, LIST_IPV4 = 1 << 29, LIST_DENY = 1 << 30,
    }
    "port_flag" as u16 {
        PORT_LOCAL_PREF = 1, PORT_ALLOWLIST = 2, PORT_OF_HOST = 4, PORT_STICKY = 8,
        PORT_FLOATING = 16, PORT_HOST_MODE = 32,
        PORT_DENYLIST = 64, PORT_PRIVATE = 128,
    }
}

abi_structs! {
    /// Value of map `svc`; the key is the service index.
    Service = "service" {
        /// VIP slots, see [`super::SlotRange`].
        vip_slots: u64,
        /// Slots of the mesh, see [`super::SlotRange`].
        mesh_slots: u64,
        /// Slots of the backends on this node or in its zone, see [`super::SlotRange`].
        near_slots: u64,
        /// Network of the VIP.
        vni: u32,
        /// The VIP, zero if the service has none.
        vip: Be32,
        /// `SVC_*`.
        flags: u32,
        /// Zero.
        pad: [u32; 7],
    }
    /// Value of map `backends`; the key is a backend id, never reused.
    Backend = "backend" {
        /// Network; 0 for `BE_MESH`.
        vni: u32,
        /// Overlay address, or gateway address for `BE_MESH`.
        addr: Be32,
        /// Node index.
        node: u32,
        /// Host side device (local).
        ifindex: u32,
        /// MAC of the task side (local).
        mac: [u8; 6],
        /// `BE_ACTIVE`, `BE_DRAINING`, `BE_DOWN`.
        state: u8,
        /// `BE_VIP`, `BE_MESH`.
        kind: u8,
        /// Generation that wrote the entry.
        generation: u32,
        /// Index of the endpoint (local).
        endpoint_index: u32,
        /// 1 if the endpoint limits its callers (remote).
        has_policy: u32,
    }
    /// Key of map `ports`.
    PortKey = "port_key" {
        /// Address, zero for any address of the node.
        addr: Be32,
        /// Published port.
        port: Be16,
        /// IP protocol number.
        proto: u8,
        /// Zero.
        pad: u8,
    }
    /// Value of map `ports`.
    Port = "port" {
        /// Service index.
        service_index: u32,
        /// Port inside the task.
        target_port: Be16,
        /// `PORT_*`.
        flags: u16,
    }
    /// Key of map `mesh_local`.
    MeshKey = "mesh_key" {
        /// Gateway address of the task.
        gw_addr: Be32,
        /// Target port.
        port: Be16,
        /// IP protocol number.
        proto: u8,
        /// Zero.
        pad: u8,
    }
    /// Subnet of one of a task's own networks.
    Net = "net" {
        /// Network address.
        addr: Be32,
        /// Netmask.
        mask: Be32,
    }
    /// Value of map `mesh_local`: a published task of this node.
    MeshTarget = "mesh_target" {
        /// Host side of the gateway attachment.
        ifindex: u32,
        /// MAC of `gw0`.
        mac: [u8; 6],
        /// Number of used entries of `net`.
        nets: u8,
        /// 1 if other nodes reach the task only through the encrypted tunnel.
        encrypted: u8,
        /// Overlay subnets of the task. A client with an address in them gets a stand-in address,
        /// because the task would look for it in its overlay.
        net: [Net; MAX_SUBNETS],
        /// Index of the task's service in the mesh.
        service_index: u32,
    }
    /// Key of map `allow_src` (longest prefix match).
    AllowKey = "allow_key" {
        /// 32 (the service) + prefix length of the address.
        prefixlen: u32,
        /// Service index.
        service_index: u32,
        /// Client network.
        addr: Be32,
    }
}
