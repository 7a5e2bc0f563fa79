//! Pure: the Rust mirror of `bpf/abi/overlay.h`: nodes, networks and endpoints.

use super::policy::Identity;
use crate::plain::{Be16, Be32, Be128, EnumLayout, Layout, abi_enums, abi_structs};

abi_enums! {
    "reserved_vni" as u32 { VNI_HOST = 0, VNI_MESH_FWD = 1, VNI_MESH_RET = 2, VNI_PROBE = 3, }
    "node_flag" as u32 { NODE_ENCRYPTED = 4096, }
    "node_encryption" as u16 { ENCRYPTION_OFF = 0, ENCRYPTION_STARTED = 1, ENCRYPTION_REQUIRED = 2, }
    "tunnel_tos" as u32 { TOS_OF_CLEAR_TUNNEL = 0x20, }
    "iface_flag" as u16 {
        IFACE_GW = 1, IFACE_INTERNAL = 2, IFACE_PUBLISHES = 4, IFACE_UPLINK = 8,
        IFACE_ENCRYPTED = 16, IFACE_LOCAL = 32, IFACE_IPV6 = 64, IFACE_ROUTER = 128,
        IFACE_CONTAINERS = 8192, IFACE_SOURCE4 = 16384, IFACE_SOURCE6 = 32768,
    }
    "netns_flag" as u32 { NETNS_NET_ADMIN = 1, NETNS_KEEPS_VIPS = 2, }
    "ep_kind" as u8 { EP_LOCAL = 1, EP_REMOTE = 2, EP_VIP = 3, EP_GATEWAY = 4, }
    "netfilter_family" as u16 { NETFILTER_IPV4 = 1, NETFILTER_IPV6 = 2, INPUT_IPV4 = 4, INPUT_IPV6 = 8, }
    "vni_flag" as u32 { VNI_ENCRYPTED = 1, VNI_INTERNAL = 2, VNI_DIRECT = 4, }
}

abi_structs! {
    /// Node-wide settings; the only element of map `conf`.
    ConfValue = "conf" {
        /// Cookie of the host's network namespace.
        host_netns_cookie: u64,
        /// The node's own address.
        node_addr: Be32,
        /// Index of `swn-vx`.
        vx_if: u32,
        /// Index of `swn-host`.
        host_if: u32,
        /// Index of the device that leads to the resolver's namespace.
        resolver_if: u32,
        /// Network of the gateway addresses of this node.
        gw_pool: Be32,
        /// Mask of `gw_pool`.
        gw_mask: Be32,
        /// MAC address of `swn-host`.
        host_mac: [u8; 6],
        /// UDP port of VXLAN frames whose outer packet is removed on the uplink; 0: the device
        /// `swn-vx` removes it.
        vxlan_port: Be16,
        /// Index of `swn-wx`, the VXLAN device of the encrypted tunnel; 0: none.
        wx_if: u32,
        /// 1 if the swarm has a floating address.
        has_floating: u16,
        /// `NETFILTER_IPV4`, `NETFILTER_IPV6`: new clients of published ports pass the forward rules.
        /// `INPUT_IPV4`, `INPUT_IPV6`: their first packets pass the input rules.
        netfilter: u16,
        /// Key for the aliases of IPv6 clients; the same on all nodes.
        alias_key: [u64; 2],
        /// The data path port, also while `vxlan_port` is 0.
        tunnel_port: Be16,
        /// 1 if firewall rules must see the addresses that processes of this host call.
        filters_processes: u16,
        /// Address by which tasks see the processes of this host.
        host_addr: Be32,
    }
    /// Value of map `ifaces`: one of our devices or an uplink; the key is the interface index.
    Iface = "iface" {
        /// Network; 0 for gateways and uplinks.
        vni: u32,
        /// Address of the task on this attachment.
        addr: Be32,
        /// Netmask of the attachment.
        mask: Be32,
        /// MAC of the task side; for an uplink, MAC of the device itself.
        mac: [u8; 6],
        /// `IFACE_*`.
        flags: u16,
        /// Index for `lflags`.
        endpoint_index: u32,
        /// Next attachment of the same network on this node, in a ring; 0 if there is no other.
        next: u32,
    }
    /// Key of map `eps`.
    EpKey = "ep_key" {
        /// Network.
        vni: u32,
        /// Overlay address.
        addr: Be32,
    }
    /// Value of map `eps`: kind and place of an overlay address.
    Ep = "ep" {
        /// `EP_*`.
        kind: u8,
        /// Zero.
        state: u8,
        /// Zero.
        flags: u16,
        /// Index for `lflags` (local).
        endpoint_index: u32,
        /// Node index; 0 is this node.
        node: u32,
        /// Host side device (local).
        ifindex: u32,
        /// Service index (VIP).
        service_index: u32,
        /// Equal to the key's address.
        addr: Be32,
        /// MAC of the task side (local).
        mac: [u8; 6],
        /// Zero.
        pad: u16,
        /// Generation that wrote the entry.
        generation: u32,
        /// 1 if the endpoint limits its callers (remote).
        has_policy: u32,
        /// Identity of the endpoint (remote).
        identity: Identity,
    }
    /// Value of map `peers`; the key is an outer address.
    Peer = "peer" {
        /// Node index.
        node: u32,
        /// 1 if the key is the alias of an IPv6 address.
        ipv6: u32,
    }
    /// Value of map `nodes`; the key is the node index.
    Node = "node" {
        /// Outer address to send to.
        addr: Be32,
        /// Own outer source address; zero: the route decides.
        src: Be32,
        /// Device that may get outer packets from the programs; zero: all take the VXLAN device.
        uplink: u32,
        /// Longest IP packet that the tunnel to this node carries without fragments; zero if
        /// unknown.
        mtu: u32,
        /// Own outer address in a swarm by IPv6; zero: chosen by the route.
        src6: Be128,
        /// Outer address in a swarm by IPv6, where `addr` and `src` are aliases; else zero.
        addr6: Be128,
        /// Device on which the programs may try direct routing; zero: none.
        direct: u32,
        /// `OBSTACLE_*`: the reason why `direct` is zero.
        obstacle: u32,
        /// 1 if direct frames may have only private addresses.
        is_private_only: u16,
        /// `ENCRYPTION_*`: whether the clear tunnel to this node runs through WireGuard.
        encryption: u16,
    }
    /// Value of map `probe_stats`: the probes that the programs have sent to one node.
    ProbeStats = "probe_stats" {
        /// Probes that the node has answered.
        answered: u64,
        /// Probes without an answer, except for those of an outage.
        lost: u64,
        /// Sum of the round-trip times of the answered probes.
        round_trips_ns: u64,
        /// Sequence number of the last probe.
        last_sent: u32,
        /// Sequence number of the last answered probe.
        last_answered: u32,
    }
    /// Value of map `vnis`; the key is the VNI.
    VniValue = "vni" {
        /// `VNI_*` flags.
        flags: u32,
        /// Attachment of the network on this node where a broadcast begins its way round; 0 if there
        /// is none.
        first: u32,
        /// IPv4 subnet of a dual-stack network.
        addr: Be32,
        /// Mask of that subnet.
        mask: Be32,
        /// IPv6 subnet; zero if the network has none.
        prefix: Be128,
    }
}
