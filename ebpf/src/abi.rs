//! Pure: the Rust mirror of `bpf/abi.h`: keys, values, enums and limits, in kernel layout.
//!
//! `abi.h` is the definition, this file follows; `tests/layout.rs` compares both through BTF. Byte
//! order is part of the type name: [`Be32`] and [`Be16`] are network order, plain integers are host
//! order. `node` is always an index into the map `nodes`, 0 is this node.

pub use crate::abi_enums::*;
pub use crate::fixed::{
    ASKERS, ASKERS_PREFIX, ETH_FLOOD, ETH_PROBE, GATEWAYS6, GATEWAYS6_PREFIX, MAX_DROPS,
    MAX_SUBNETS, MESH_SELF, NEXT_HOP, RESOLVER, STAND_IN, VMAC, asker, gateway6, task_mac,
};
pub use crate::plain::{Be16, Be32, Be128, EnumLayout, Field, Layout, Plain, SlotRange};
use crate::plain::{abi_structs, field_sum};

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
        /// Zero.
        pad: u32,
        /// Key for the aliases of IPv6 visitors; the same on all nodes.
        alias_key: [u64; 2],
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
        lidx: u32,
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
        lidx: u32,
        /// Node index; 0 is this node.
        node: u32,
        /// Host side device (local).
        ifindex: u32,
        /// Service index (VIP).
        svc: u32,
        /// Equal to the key's address.
        addr: Be32,
        /// MAC of the task side (local).
        mac: [u8; 6],
        /// Zero.
        pad: u16,
        /// Generation that wrote the entry.
        generation: u32,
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
    /// Value of map `svc`; the key is the service index.
    Service = "svc" {
        /// VIP slots, see [`SlotRange`].
        sel: u64,
        /// Maglev table of the mesh, see [`SlotRange`].
        mg: u64,
        /// Maglev table of this node's own backends, see [`SlotRange`].
        mgl: u64,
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
    Backend = "be" {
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
        svc: u32,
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
    }
    /// Value of map `askers`; the key is an lidx.
    Asker = "asker" {
        /// Host side of the overlay attachment.
        ifindex: u32,
        /// Address of the task on this attachment.
        addr: Be32,
        /// MAC of the task side.
        mac: [u8; 6],
        /// Zero.
        pad: u16,
    }
    /// Key of map `allow_src` (longest prefix match).
    AllowKey = "allow_key" {
        /// 32 (the service) + prefix length of the address.
        prefixlen: u32,
        /// Service index.
        svc: u32,
        /// Client network.
        addr: Be32,
    }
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
    Visitor = "visitor" {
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
    /// Value of map `aliases`: the last visitor with an alias.
    Aliased = "aliased" {
        /// Address of the visitor.
        addr: Be128,
        /// Start of the last connection, in seconds of `CLOCK_MONOTONIC_COARSE`.
        time: u32,
    }
    /// Key of map `ct`.
    CtKey = "ct_key" {
        /// Network, 0 for the mesh.
        vni: u32,
        /// Node index: backend node for `CT_ENTRY_REV`, entry node for `CT_BACK_FWD`, else 0.
        node: u32,
        /// Source address.
        src: Be32,
        /// Destination address.
        dst: Be32,
        /// Source port, or ICMP echo identifier.
        sport: Be16,
        /// Destination port, or ICMP echo identifier.
        dport: Be16,
        /// IP protocol number.
        proto: u8,
        /// `CT_VIP_FWD` … `CT_BACK_REV`.
        dir: u8,
        /// 1 if the flow is IPv6 on an overlay; the addresses are then the IPv4 twins.
        is_ipv6: u16,
    }
    /// Value of map `ct`; the meaning of x and c per direction is in `abi.h`.
    CtValue = "ct_val" {
        /// Backend id.
        be: u32,
        /// Service index.
        svc: u32,
        /// Address the packet is rewritten to or from.
        xaddr: Be32,
        /// Client address.
        caddr: Be32,
        /// Port the packet is rewritten to or from.
        xport: Be16,
        /// Client port.
        cport: Be16,
        /// Node index.
        node: u32,
        /// Device towards the client.
        ifindex: u32,
        /// Next hop towards the client.
        mac: [u8; 6],
        /// `CT_SEEN_REPLY` …
        flags: u16,
        /// Seconds of `CLOCK_MONOTONIC_COARSE`.
        expires: u32,
        /// Seconds of `CLOCK_MONOTONIC_COARSE`.
        created: u32,
    }
    /// Key of map `frags`.
    FragKey = "frag_key" {
        /// Network, 0 for host and gateway side.
        vni: u32,
        /// Source address.
        src: Be32,
        /// Destination address.
        dst: Be32,
        /// IP identification.
        id: Be16,
        /// IP protocol number.
        proto: u8,
        /// As in [`CtKey`].
        is_ipv6: u8,
    }
    /// Value of map `frags`.
    FragValue = "frag_val" {
        /// Source port of the first fragment.
        sport: Be16,
        /// Destination port of the first fragment.
        dport: Be16,
        /// Seconds of `CLOCK_MONOTONIC_COARSE`.
        time: u32,
    }
    /// Key of map `sock_rev`.
    SockKey = "sock_key" {
        /// Socket cookie.
        cookie: u64,
        /// Address of the backend.
        addr: Be32,
        /// Port of the backend.
        port: Be16,
        /// IP protocol number.
        proto: u8,
        /// Zero.
        pad: u8,
    }
    /// Value of map `sock_rev`: destination that the process has asked for.
    SockValue = "sock_val" {
        /// Original address.
        addr: Be32,
        /// Original port.
        port: Be16,
        /// Zero.
        pad: u16,
        /// Service index.
        svc: u32,
    }
    /// Subnet of one attachment of a sandbox.
    Subnet = "subnet" {
        /// Network address.
        addr: Be32,
        /// Netmask.
        mask: Be32,
        /// Network.
        vni: u32,
    }
    /// Value of map `netns`; the key is a network namespace cookie.
    NetnsValue = "netns" {
        /// Number of used entries of `subnet`.
        n: u32,
        /// Attached subnets.
        subnet: [Subnet; MAX_SUBNETS],
        /// Zero.
        flags: u32,
    }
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
