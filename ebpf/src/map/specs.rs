//! Pure: name, type and size of every map.

use zerocopy::{FromBytes, Immutable, IntoBytes};

use crate::abi::{
    Aliased, AllowKey, Asked, Backend, Be32, Be128, Budget, ConfValue, Counter, CtKey, CtValue,
    DirectKey, DirectPath, DirectPause, DirectSender, DirectSenderKey, DnsClient, EgressKey,
    Ejection, EjectionKey, Ep, EpKey, EpPolicy, Floating, FlowKey, FlowName, FlowStat, FragKey,
    FragValue, Iface, Ipv6Client, Listener, MeshKey, MeshTarget, NetnsValue, Node, NodeProbes,
    Origin, OriginKey, Peer, Plain, PolicyCtKey, PolicyCtValue, PolicyOpenValue, Port, PortKey,
    PortStat, PortStatKey, Prefix6Key, Probe, Queues, Resolved, ResolvedKey, RuleKey, Service,
    SockKey, SockValue, SvcStat, Traffic, TrafficKey, VniValue,
};

/// Kernel map types in use; the discriminants are the kernel's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u32)]
pub enum MapType {
    /// BPF_MAP_TYPE_HASH.
    Hash = 1,
    /// BPF_MAP_TYPE_ARRAY.
    Array = 2,
    /// BPF_MAP_TYPE_PERCPU_HASH.
    PercpuHash = 5,
    /// BPF_MAP_TYPE_PERCPU_ARRAY.
    PercpuArray = 6,
    /// BPF_MAP_TYPE_LRU_HASH.
    LruHash = 9,
    /// BPF_MAP_TYPE_LPM_TRIE.
    LpmTrie = 11,
}

/// Creation flag BPF_F_NO_PREALLOC.
pub const NO_PREALLOC: u32 = 1;
/// Creation flag BPF_F_MMAPABLE.
pub const MMAPABLE: u32 = 1 << 10;
/// Creation flag BPF_F_INNER_MAP: an array of another size may replace this one.
pub const INNER_MAP: u32 = 1 << 12;

/// Specification of a map: name, type, sizes and flags.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MapSpec {
    /// Id of the map.
    pub id: MapId,
    /// Name in the object and under `maps/`.
    pub name: &'static str,
    /// Kernel type.
    pub kind: MapType,
    /// Creation flags.
    pub flags: u32,
    /// Key size in bytes.
    pub key_size: u32,
    /// Value size in bytes.
    pub value_size: u32,
    /// Default number of elements.
    pub max_entries: u32,
    /// `None` for a map that has its full size from the start.
    pub growth: Option<Growth>,
}

/// Rule for a table that starts small.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Growth {
    /// Least number of elements at the start.
    pub initial: u32,
    /// Event at which the table gets its full size.
    pub trigger: Trigger,
}

/// Event at which a table grows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trigger {
    /// A write of the agent needs more room; programs only read the table.
    BeforeWrite,
    /// The programs have filled a part of the table.
    WhenFilled,
    /// The programs insert so often that they would evict recent entries. Such a table keeps old
    /// entries until their places are needed, so its fill says nothing.
    WhenBusy,
}

/// Type that stands for one map, with the types of its keys and values.
pub trait TypedMap {
    /// Id of the map.
    const ID: MapId;
    /// Key in kernel layout.
    type Key: Plain + Ord;
    /// Value in kernel layout; for per-CPU maps the value of one CPU.
    type Value: Plain;
}

/// Value of the map `held`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, FromBytes, IntoBytes, Immutable)]
#[repr(C)]
pub struct HeldFrame {
    time: u32,
    length: u32,
    /// 2,048 bytes, in parts because longer arrays have no default.
    frame: [[u64; 16]; 16],
}

macro_rules! maps {
    ($($(#[$doc:meta])* $id:ident = $name:literal $kind:ident ($flags:expr) $max:literal
        $(from $initial:literal $trigger:ident)?,
        $key:ty => $value:ty;)*) => {
        /// Every map of the data plane.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum MapId { $($(#[$doc])* $id,)* }

        impl MapId {
            /// All maps.
            pub const ALL: &[Self] = &[$(Self::$id,)*];

            /// Returns type, sizes and name.
            #[must_use]
            #[expect(clippy::cast_possible_truncation, reason = "sizes of small structs")]
            pub const fn spec(self) -> MapSpec {
                match self {
                    $(Self::$id => MapSpec {
                        id: self,
                        name: $name,
                        kind: MapType::$kind,
                        flags: $flags,
                        key_size: size_of::<$key>() as u32,
                        value_size: size_of::<$value>() as u32,
                        max_entries: $max,
                        growth: [$(Some(Growth { initial: $initial, trigger: Trigger::$trigger }),)? None][0],
                    },)*
                }
            }

            /// Returns the name in the object and under `maps/`.
            #[must_use]
            pub const fn name(self) -> &'static str {
                self.spec().name
            }
        }

        $(
            $(#[$doc])*
            #[derive(Debug, Clone, Copy)]
            pub enum $id {}

            impl TypedMap for $id {
                const ID: MapId = MapId::$id;
                type Key = $key;
                type Value = $value;
            }
        )*
    };
}

maps! {
    /// Node-wide settings, element 0.
    Conf = "conf" Array (MMAPABLE) 1, u32 => ConfValue;
    /// Our devices and the uplinks, by interface index.
    Ifaces = "ifaces" Hash (NO_PREALLOC) 16_384 from 2_048 BeforeWrite, u32 => Iface;
    /// Overlay addresses, with their node or device.
    Eps = "eps" Hash (NO_PREALLOC) 262_144 from 4_096 BeforeWrite, EpKey => Ep;
    /// Outer addresses of the other nodes.
    Peers = "peers" Hash (NO_PREALLOC) 16_384 from 2_048 BeforeWrite, Be32 => Peer;
    /// Nodes by index; element 0 is this node.
    Nodes = "nodes" Array (0) 8_192, u32 => Node;
    /// Networks in use on this node.
    Vnis = "vnis" Hash (NO_PREALLOC) 16_384 from 1_024 BeforeWrite, u32 => VniValue;
    /// Services by index.
    Svc = "svc" Array (MMAPABLE) 16_384, u32 => Service;
    /// Backend ids; ranges belong to services.
    Slots = "slots" Array (MMAPABLE | INNER_MAP) 1_048_576 from 8_192 BeforeWrite, u32 => u32;
    /// Backends by id.
    Backends = "backends" Hash (NO_PREALLOC) 262_144 from 4_096 BeforeWrite, u32 => Backend;
    /// Published ports.
    Ports = "ports" Hash (NO_PREALLOC) 32_768 from 2_048 BeforeWrite, PortKey => Port;
    /// Port numbers that `ports` has had since the boot; each write to `ports` keeps them up to date.
    PortBitmap = "port_bitmap" Array (0) 1_024, u32 => u64;
    /// Addresses of this host and their interface index.
    LocalAddrs = "local_addrs" Hash (0) 1_024, Be32 => u32;
    /// Published tasks of this node, which entry nodes may send clients to.
    MeshLocal = "mesh_local" Hash (NO_PREALLOC) 65_536 from 2_048 BeforeWrite, MeshKey => MeshTarget;
    /// Frames of the connectivity test that wait for an answer, by nonce.
    Probes = "probes" Hash (NO_PREALLOC) 4_096, u64 => Probe;
    /// By node: number of the connectivity test that its last frame belonged to.
    Heard = "heard" Array (0) 8_192, u32 => u64;
    /// By node: the probes since the node's last packet.
    Unanswered = "unanswered" Array (0) 8_192, u32 => NodeProbes;
    /// Sizes to which the tables can grow, by [`MapId`].
    Capacities = "capacities" Array (0) 128, u32 => u32;
    /// Established flows.
    Ct = "ct_open" Hash (NO_PREALLOC) 131_072 from 65_536 WhenFilled, CtKey => CtValue;
    /// Flows that are not established yet, or have ended.
    CtNew = "ct_new" LruHash (0) 131_072 from 8_192 WhenBusy, CtKey => CtValue;
    /// Free entries of `ct_open`, then the used ones of each share.
    CtShares = "ct_shares" Array (MMAPABLE) 2_049, u32 => u64;
    /// Ports of fragmented datagrams.
    Frags = "frags" LruHash (0) 8_192 from 2_048 WhenBusy, FragKey => FragValue;
    /// Original destinations of sockets, before socket load balancing.
    SockRev = "sock_rev" LruHash (0) 131_072 from 4_096 WhenFilled, SockKey => SockValue;
    /// Published addresses of connections with recent long replies through netfilter.
    Origins = "origins" LruHash (0) 16_384 from 2_048 WhenFilled, OriginKey => Origin;
    /// Overlay attachments by endpoint index, for answers of the resolver.
    DnsClients = "askers" Hash (NO_PREALLOC) 8_192 from 2_048 BeforeWrite, u32 => DnsClient;
    /// Sandboxes by network namespace cookie.
    Netns = "netns" Hash (NO_PREALLOC) 16_384 from 1_024 BeforeWrite, u64 => NetnsValue;
    /// Flags (`ENDPOINT_HAS_VIP_FLOWS`) of overlay attachments, by endpoint index.
    Lflags = "lflags" Array (MMAPABLE) 8_192, u32 => u32;
    /// Clients allowed to use a port with an allow list.
    AllowSrc = "allow_src" LpmTrie (NO_PREALLOC) 131_072, AllowKey => u32;
    /// IPv6 addresses of this host, by alias.
    LocalAddrs6 = "local_addrs6" Hash (NO_PREALLOC) 1_024, Be32 => Be128;
    /// IPv6 clients allowed to use a port with an allow list.
    AllowSrc6 = "allow_src6" LpmTrie (NO_PREALLOC) 131_072, Prefix6Key => u32;
    /// IPv6 routes of the uplinks with the length of their prefix, for ports with an allow list.
    Routes6 = "routes6" LpmTrie (NO_PREALLOC) 16_384, Prefix6Key => u32;
    /// Tasks that can receive IPv6 clients with their real addresses.
    Listeners6 = "listeners6" Hash (NO_PREALLOC) 16_384 from 1_024 BeforeWrite, Be32 => Listener;
    /// IPv6 addresses of established flows.
    Ipv6Clients = "visitors" Hash (NO_PREALLOC) 131_072 from 8_192 WhenFilled, CtKey => Ipv6Client;
    /// IPv6 addresses of flows that are not established yet, or have ended.
    Ipv6ClientsNew = "visitors_new" LruHash (0) 16_384 from 2_048 WhenBusy, CtKey => Ipv6Client;
    /// Recent IPv6 clients, by alias.
    Aliases = "aliases" LruHash (0) 16_384 from 2_048 WhenFilled, Be32 => Aliased;
    /// Floating addresses, by address or alias.
    FloatingMap = "floating" Hash (NO_PREALLOC) 256, Be32 => Floating;
    /// MAC that has answered for a floating address, in the first six bytes.
    FloatingSeen = "floating_seen" Hash (NO_PREALLOC) 256, Be32 => u64;
    /// Connections to floating addresses that have begun or ended since the agent last copied them, with their service.
    FloatingFlows = "floating_flows" Hash (NO_PREALLOC) 8_192, CtKey => u32;
    /// Dropped packets by reason.
    Drops = "drops" PercpuArray (0) 64, u32 => Counter;
    /// Packets per service.
    SvcStats = "svc_stats" PercpuHash (NO_PREALLOC) 16_384, u32 => SvcStat;
    /// Traffic between the tasks of this node and other addresses.
    TrafficMap = "traffic" LruHash (0) 16_384 from 2_048 WhenFilled, TrafficKey => Traffic;
    /// Use of the rate limits in this second.
    BudgetMap = "budget" PercpuArray (0) 1, u32 => Budget;
    /// Queries that wait for the resolver, by endpoint index.
    AskedMap = "asked" Array (0) 8_192, u32 => Asked;
    /// Identities and policies of this node's endpoints, by endpoint index.
    EpPolicies = "ep_policies" Array (0) 8_192, u32 => EpPolicy;
    /// Outside addresses that services have looked up, with their names.
    ResolvedMap = "resolved" Hash (NO_PREALLOC) 65_536 from 256 BeforeWrite, ResolvedKey => Resolved;
    /// Texts of these names, by hash.
    DnsNames = "dns_names" Hash (NO_PREALLOC) 32_768 from 256 BeforeWrite, u64 => FlowName;
    /// Banned clients, each with the second at which its ban ends.
    Bans = "bans" LpmTrie (NO_PREALLOC) 1_048_576, Prefix6Key => u32;
    /// Cache of the IPv4 clients without a ban; a new number at `BANS_VERSION` empties it.
    Unbanned = "unbanned" Array (0) 4_097, u32 => u64;
    /// Allowed callers, by policy.
    PolicyRules = "policy_rules" Hash (NO_PREALLOC) 131_072 from 256 BeforeWrite, RuleKey => u32;
    /// Allowed destinations, by policy.
    EgressRules = "egress_rules" LpmTrie (NO_PREALLOC) 131_072, EgressKey => u32;
    /// Directions of connections on overlays.
    PolicyCt = "policy_ct" LruHash (0) 32_768 from 4_096 WhenBusy, PolicyCtKey => PolicyCtValue;
    /// The same for established connections of endpoints with a policy; evicts nothing.
    PolicyOpen = "policy_open" Hash (NO_PREALLOC) 131_072 from 8_192 WhenFilled, PolicyCtKey => PolicyOpenValue;
    /// Free entries of `policy_open`, then the used ones of each share.
    PolicyShares = "policy_shares" Array (MMAPABLE) 2_049, u32 => u64;
    /// Counters by caller, callee and port.
    FlowStats = "flow_stats" Hash (NO_PREALLOC) 32_768 from 4_096 WhenFilled, FlowKey => FlowStat;
    /// Number of entries in `flow_stats`, by the sum of caller and side.
    FlowShares = "flow_shares" Hash (NO_PREALLOC) 32_768 from 4_096 WhenFilled, u64 => u32;
    /// Connections by verdict, then `TOTAL_*`.
    FlowTotals = "flow_totals" Array (0) 5, u32 => u64;
    /// Names of present and former endpoints of this node, by hash.
    FlowNames = "flow_names" LruHash (0) 8_192 from 1_024 BeforeWrite, u64 => FlowName;
    /// Hashes of recent datagrams.
    Datagrams = "datagrams" Array (0) 4_096, u32 => u64;
    /// Fragments that wait for the first one of their datagram. The agent does not read them.
    Held = "held" LruHash (0) 512 from 8 BeforeWrite, [u32; 5] => HeldFrame;
    /// New TCP connections that are not in `policy_ct` and `policy_open` yet. The agent does not read them.
    PolicyRecent = "policy_recent" Array (0) 512, u32 => [u64; 6];
    /// Direct paths to other nodes, with the results of their probes.
    DirectPaths = "direct_paths" LruHash (0) 32_768 from 1_024 WhenFilled, DirectKey => DirectPath;
    /// Frames without a tunnel that this node expects from other nodes; evicts nothing.
    DirectSenders = "direct_senders" Hash (NO_PREALLOC) 65_536 from 1_024 WhenFilled, DirectSenderKey => DirectSender;
    /// Latest time in `direct_senders`, element 0.
    DirectUntil = "direct_until" Array (0) 1, u32 => u64;
    /// By node: the pause after failed probes of direct paths.
    DirectPauses = "direct_pauses" Array (0) 4_096, u32 => DirectPause;
    /// Queues of the tasks with a bandwidth limit, by the interface index of each host side.
    QueuesMap = "queues" Hash (NO_PREALLOC) 16_384 from 256 BeforeWrite, u32 => Queues;
    /// Interface indexes that `queues` has had since the boot; each write to `queues` keeps them up to date.
    QueueBitmap = "queue_bitmap" Array (0) 1_024, u32 => u64;
    /// By node: loss and round-trip time of the programs' probes.
    ProbeStatsMap = "probe_stats" Array (0) 8_192, u32 => crate::abi::ProbeStats;
    /// Backends that get no new connections at a TCP port.
    Ejections = "ejections" Hash (NO_PREALLOC) 1_024, EjectionKey => Ejection;
    /// Connections without an outcome, timed requests, failing ports and recent flows. The agent does not read them.
    Caches = "caches" Array (0) 1, u32 => [[[u64; 32]; 32]; 29];
    /// Connections, failures and response times of the TCP ports of this node's tasks.
    PortStats = "port_stats" Hash (NO_PREALLOC) 4_096, PortStatKey => PortStat;
}
