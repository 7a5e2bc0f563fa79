//! Typed access to every map of the data plane, behind a trait.
//!
//! [`Maps`] is a cheap handle; a type parameter names the map: `maps.set::<Eps>(&key, &value)`.
//! Behind it is a [`MapBackend`]: the kernel's maps ([`crate::program::Dataplane::maps`]), or
//! [`crate::memory::MemoryMaps`] for unit tests, which can fail on demand. The table at the end of
//! this file is the only place where map names occur in Rust.
//!
//! Write order of a service (adding): `eps`, `backends` → [`Maps::write_slots`] into a free range →
//! [`Maps::store_sel`] / [`Maps::store_mg`] → `ports`; removal in the reverse order.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use thiserror::Error;

use crate::abi::{
    Aliased, AllowKey, Asked, Backend, Be32, Be128, Budget, ConfValue, Counter, CtKey, CtValue,
    DnsClient, EgressKey, Ep, EpKey, EpPolicy, Floating, FlowKey, FlowName, FlowStat, FragKey,
    FragValue, Iface, IntoBytes as _, Ipv6Client, Listener, MeshKey, MeshTarget, NetnsValue, Node,
    NodeProbes, Peer, Plain, PolicyCtKey, PolicyCtValue, PolicyOpenValue, Port, PortKey,
    Prefix6Key, Probe, Resolved, ResolvedKey, RuleKey, Service, SlotRange, SockKey, SockValue,
    SvcStat, Traffic, TrafficKey, VniValue,
};

/// Failed access to a map.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum MapError {
    /// The map has no room for another element.
    #[error("map {map} is full")]
    Full {
        /// Name of the map.
        map: &'static str,
    },
    /// The key lies outside the array.
    #[error("map {map} has no element {index}")]
    OutOfRange {
        /// Name of the map.
        map: &'static str,
        /// Index of the element.
        index: u32,
    },
    /// The kernel refused.
    #[error("{call} on map {map}")]
    Kernel {
        /// Name of the map.
        map: &'static str,
        /// Name of the failed call.
        call: &'static str,
        /// Error of the kernel.
        source: io::Error,
    },
    /// The bytes do not have the expected length; another program has made the map.
    #[error("map {map} holds elements of another layout")]
    Layout {
        /// Name of the map.
        map: &'static str,
    },
    /// Failure that a test has asked for.
    #[error("injected failure on map {map}")]
    Injected {
        /// Name of the map.
        map: &'static str,
    },
}

/// Kernel map types in use; the discriminants are the kernel's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u32)]
pub enum MapType {
    /// BPF_MAP_TYPE_HASH.
    Hash = 1,
    /// BPF_MAP_TYPE_ARRAY.
    Array = 2,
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

/// Elements of a map as bytes: all keys one after the other, and all values in the same order.
#[derive(Debug, Default)]
pub struct Elements {
    /// Keys, each with the map's key size.
    pub keys: Vec<u8>,
    /// Values, each with the map's value size.
    pub values: Vec<u8>,
}

/// Byte-level access to all maps; object safe, with one implementation for the kernel and one in
/// memory.
///
/// Array elements always exist: within the map's size, `lookup` never returns `None`, and `delete`
/// is an error. Per-CPU maps return the values of all CPUs one after the other.
pub trait MapBackend: Send + Sync {
    /// Returns the value of `key`.
    fn lookup(&self, map: MapId, key: &[u8]) -> Result<Option<Vec<u8>>, MapError>;
    /// Creates or replaces elements, in order; after an error, the elements before it are written.
    fn update(&self, map: MapId, keys: &[u8], values: &[u8]) -> Result<(), MapError>;
    /// Removes `key`; returns false if the map had no such element.
    fn delete(&self, map: MapId, key: &[u8]) -> Result<bool, MapError>;
    /// Passes all elements to `take`, about `chunk` at a time, and yields the CPU in between.
    fn dump(&self, map: MapId, chunk: u32, take: &mut dyn FnMut(Elements)) -> Result<(), MapError>;
    /// Stores one aligned word of an array element; BPF programs see all earlier writes before it.
    fn store_word(&self, map: MapId, index: u32, offset: u32, word: u64) -> Result<(), MapError>;
    /// Writes consecutive elements of an array.
    fn write_range(&self, map: MapId, first: u32, bytes: &[u8]) -> Result<(), MapError>;
    /// Returns `count` consecutive elements of an array.
    fn read_range(&self, map: MapId, first: u32, count: u32) -> Result<Vec<u8>, MapError>;
    /// Returns the highest number of elements in the map.
    fn capacity(&self, map: MapId) -> u32;
}

/// Number of elements that [`Maps::entries`] reads at a time.
const DUMP_CHUNK: u32 = 4096;

/// Handle to all maps of one data plane.
#[derive(Clone)]
pub struct Maps(Arc<dyn MapBackend>);

impl std::fmt::Debug for Maps {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Maps")
    }
}

impl Maps {
    /// Returns a handle to `backing`.
    #[must_use]
    pub fn new(backing: Arc<dyn MapBackend>) -> Self {
        Self(backing)
    }

    /// Returns the value of `key`; array maps always have one.
    ///
    /// # Errors
    /// The kernel refused, or a test asked for a failure; this holds for every method here.
    pub fn get<M: TypedMap>(&self, key: &M::Key) -> Result<Option<M::Value>, MapError> {
        match self.0.lookup(M::ID, key.as_bytes())? {
            Some(bytes) => Ok(Some(value::<M>(&bytes)?)),
            None => Ok(None),
        }
    }

    /// Creates or replaces one element.
    ///
    /// # Errors
    /// `Full` if there is no room.
    pub fn set<M: TypedMap>(&self, key: &M::Key, value: &M::Value) -> Result<(), MapError> {
        self.0.update(M::ID, key.as_bytes(), value.as_bytes())
    }

    /// Creates or replaces many elements, with batch calls if the kernel has them.
    ///
    /// # Errors
    /// `Full` if there is no room; the elements before the error are written.
    pub fn set_many<M: TypedMap>(
        &self,
        elements: impl IntoIterator<Item = (M::Key, M::Value)>,
    ) -> Result<(), MapError> {
        let mut bytes = Elements::default();
        for (key, value) in elements {
            bytes.keys.extend_from_slice(key.as_bytes());
            bytes.values.extend_from_slice(value.as_bytes());
        }
        self.0.update(M::ID, &bytes.keys, &bytes.values)
    }

    /// Removes an element; returns false if the map had no such element.
    ///
    /// # Errors
    /// `Kernel` for array maps, whose elements cannot be removed.
    pub fn delete<M: TypedMap>(&self, key: &M::Key) -> Result<bool, MapError> {
        self.0.delete(M::ID, key.as_bytes())
    }

    /// Returns all elements by key. Changes that are made meanwhile may or may not be included.
    ///
    /// # Errors
    /// `Layout` if key or value sizes differ from this program's.
    pub fn entries<M: TypedMap>(&self) -> Result<BTreeMap<M::Key, M::Value>, MapError> {
        self.select::<M>(|_, _| true)
    }

    /// Returns the elements for which `wanted` is true; the others take no memory.
    ///
    /// # Errors
    /// As of [`Self::entries`].
    pub fn select<M: TypedMap>(
        &self,
        mut wanted: impl FnMut(&M::Key, &M::Value) -> bool,
    ) -> Result<BTreeMap<M::Key, M::Value>, MapError> {
        let mut found = Vec::new();
        self.scan::<M>(|key, value| found.extend(wanted(&key, &value).then_some((key, value))))?;
        Ok(found.into_iter().collect())
    }

    /// Calls `visit` for each element.
    ///
    /// # Errors
    /// As of [`Self::entries`].
    pub fn scan<M: TypedMap>(
        &self,
        mut visit: impl FnMut(M::Key, M::Value),
    ) -> Result<(), MapError> {
        let mut fits = true;
        self.0.dump(M::ID, DUMP_CHUNK, &mut |Elements { keys, values }| {
            let keys = keys.chunks(size_of::<M::Key>()).map(M::Key::from_bytes);
            let values = values.chunks(size_of::<M::Value>()).map(M::Value::from_bytes);
            fits &= keys.len() == values.len();
            for element in keys.zip(values) {
                match element {
                    (Some(key), Some(value)) if fits => visit(key, value),
                    _ => fits = false,
                }
            }
        })?;
        fits.then_some(()).ok_or(MapError::Layout { map: M::ID.name() })
    }

    /// Returns one element of a per-CPU map: one value per CPU.
    ///
    /// # Errors
    /// `OutOfRange` beyond the map's size.
    pub fn per_cpu<M: TypedMap>(&self, key: &M::Key) -> Result<Vec<M::Value>, MapError> {
        let bytes = self.0.lookup(M::ID, key.as_bytes())?.unwrap_or_default();
        bytes.chunks(size_of::<M::Value>()).map(value::<M>).collect()
    }

    /// Returns the highest number of elements in a map.
    #[must_use]
    pub fn capacity<M: TypedMap>(&self) -> u32 {
        self.0.capacity(M::ID)
    }

    /// Switches a service's VIP to a slot range: one atomic release store.
    ///
    /// # Errors
    /// `OutOfRange` beyond the map's size.
    pub fn store_sel(&self, svc: u32, range: SlotRange) -> Result<(), MapError> {
        self.0.store_word(MapId::Svc, svc, 0, range.pack())
    }

    /// Switches a service's mesh table to a slot range: one atomic release store.
    ///
    /// # Errors
    /// `OutOfRange` beyond the map's size.
    pub fn store_mg(&self, svc: u32, range: SlotRange) -> Result<(), MapError> {
        self.0.store_word(MapId::Svc, svc, 8, range.pack())
    }

    /// Switches a service's table of local backends: one atomic release store.
    ///
    /// # Errors
    /// `OutOfRange` beyond the map's size.
    pub fn store_mgl(&self, svc: u32, range: SlotRange) -> Result<(), MapError> {
        self.0.store_word(MapId::Svc, svc, 16, range.pack())
    }

    /// Stores a counter that the programs change at the same time: one atomic store.
    pub(crate) fn store_count<M: TypedMap>(&self, index: u32, count: i64) -> Result<(), MapError> {
        self.0.store_word(M::ID, index, 0, count.cast_unsigned())
    }

    /// Writes backend ids into a range of slots, which no service may use yet.
    ///
    /// # Errors
    /// `OutOfRange` if the range does not fit.
    pub fn write_slots(&self, base: u32, backends: &[u32]) -> Result<(), MapError> {
        let bytes: Vec<u8> = backends.iter().flat_map(|id| id.to_ne_bytes()).collect();
        self.0.write_range(MapId::Slots, base, &bytes)
    }

    /// Returns the backend ids in a range of slots.
    ///
    /// # Errors
    /// `OutOfRange` if the range does not fit.
    pub fn slots(&self, base: u32, count: u32) -> Result<Vec<u32>, MapError> {
        let bytes = self.0.read_range(MapId::Slots, base, count)?;
        Ok(bytes.chunks_exact(4).filter_map(u32::from_bytes).collect())
    }

    /// Returns the counters of a service, summed over all CPUs.
    ///
    /// # Errors
    /// `OutOfRange` beyond the map's size.
    pub fn svc_stat(&self, svc: u32) -> Result<SvcStat, MapError> {
        Ok(self.per_cpu::<SvcStats>(&svc)?.iter().fold(SvcStat::default(), |a, b| SvcStat {
            packets: a.packets + b.packets,
            bytes: a.bytes + b.bytes,
            flows: a.flows + b.flows,
            refused: a.refused + b.refused,
        }))
    }
}

fn value<M: TypedMap>(bytes: &[u8]) -> Result<M::Value, MapError> {
    M::Value::from_bytes(bytes).ok_or(MapError::Layout { map: M::ID.name() })
}

macro_rules! maps {
    ($($(#[$doc:meta])* $id:ident = $name:literal $kind:ident ($flags:expr) $max:expr,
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
    Ifaces = "ifaces" Hash (NO_PREALLOC) 16_384, u32 => Iface;
    /// Overlay addresses, with their node or device.
    Eps = "eps" Hash (NO_PREALLOC) 262_144, EpKey => Ep;
    /// Outer addresses of the other nodes.
    Peers = "peers" Hash (0) 16_384, Be32 => Peer;
    /// Nodes by index; element 0 is this node.
    Nodes = "nodes" Array (0) 8_192, u32 => Node;
    /// Networks in use on this node.
    Vnis = "vnis" Hash (0) 16_384, u32 => VniValue;
    /// Services by index.
    Svc = "svc" Array (MMAPABLE) 16_384, u32 => Service;
    /// Backend ids; ranges belong to services.
    Slots = "slots" Array (MMAPABLE) 1_048_576, u32 => u32;
    /// Backends by id.
    Backends = "backends" Hash (NO_PREALLOC) 262_144, u32 => Backend;
    /// Published ports.
    Ports = "ports" Hash (0) 32_768, PortKey => Port;
    /// Addresses of this host and their interface index.
    LocalAddrs = "local_addrs" Hash (0) 1_024, Be32 => u32;
    /// Published tasks of this node, which entry nodes may send clients to.
    MeshLocal = "mesh_local" Hash (0) 65_536, MeshKey => MeshTarget;
    /// Frames of the connectivity test that wait for an answer, by nonce.
    Probes = "probes" Hash (NO_PREALLOC) 4_096, u64 => Probe;
    /// By node: number of the connectivity test that its last frame belonged to.
    Heard = "heard" Array (0) 8_192, u32 => u64;
    /// By node: the probes since the node's last packet.
    Unanswered = "unanswered" Array (0) 8_192, u32 => NodeProbes;
    /// Established flows.
    Ct = "ct" LruHash (0) 131_072, CtKey => CtValue;
    /// Flows that are not established yet, or have ended.
    CtNew = "ct_new" LruHash (0) 131_072, CtKey => CtValue;
    /// Free entries of `ct`, then the used ones of each share.
    CtShares = "ct_shares" Array (MMAPABLE) 2_049, u32 => u64;
    /// Ports of fragmented datagrams.
    Frags = "frags" LruHash (0) 8_192, FragKey => FragValue;
    /// Original destinations of sockets, before socket load balancing.
    SockRev = "sock_rev" LruHash (0) 131_072, SockKey => SockValue;
    /// Overlay attachments by lidx, for answers of the resolver.
    DnsClients = "askers" Hash (NO_PREALLOC) 8_192, u32 => DnsClient;
    /// Sandboxes by network namespace cookie.
    Netns = "netns" Hash (0) 16_384, u64 => NetnsValue;
    /// Flags (`LFLAG_*`) of overlay attachments, by lidx.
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
    Listeners6 = "listeners6" Hash (NO_PREALLOC) 16_384, Be32 => Listener;
    /// IPv6 addresses of established flows.
    Ipv6Clients = "visitors" Hash (NO_PREALLOC) 131_072, CtKey => Ipv6Client;
    /// IPv6 addresses of flows that are not established yet, or have ended.
    Ipv6ClientsNew = "visitors_new" LruHash (0) 16_384, CtKey => Ipv6Client;
    /// Recent IPv6 clients, by alias.
    Aliases = "aliases" LruHash (0) 16_384, Be32 => Aliased;
    /// Floating addresses, by address or alias.
    FloatingMap = "floating" Hash (NO_PREALLOC) 256, Be32 => Floating;
    /// MAC that has answered for a floating address, in the first six bytes.
    FloatingSeen = "floating_seen" Hash (NO_PREALLOC) 256, Be32 => u64;
    /// Connections to floating addresses that have begun or ended since the agent last copied them, with their service.
    FloatingFlows = "floating_flows" Hash (NO_PREALLOC) 8_192, CtKey => u32;
    /// Dropped packets by reason.
    Drops = "drops" PercpuArray (0) 64, u32 => Counter;
    /// Packets per service.
    SvcStats = "svc_stats" PercpuArray (0) 16_384, u32 => SvcStat;
    /// Traffic between the tasks of this node and other addresses.
    TrafficMap = "traffic" LruHash (0) 16_384, TrafficKey => Traffic;
    /// Use of the rate limits in this second.
    BudgetMap = "budget" PercpuArray (0) 1, u32 => Budget;
    /// Queries that wait for the resolver, by lidx.
    AskedMap = "asked" Array (0) 8_192, u32 => Asked;
    /// Identities and policies of this node's endpoints, by lidx.
    EpPolicies = "ep_policies" Array (0) 8_192, u32 => EpPolicy;
    /// Outside addresses that services have looked up, with their names.
    ResolvedMap = "resolved" Hash (NO_PREALLOC) 65_536, ResolvedKey => Resolved;
    /// Texts of these names, by hash.
    DnsNames = "dns_names" Hash (NO_PREALLOC) 32_768, u64 => FlowName;
    /// Banned clients, each with the second at which its ban ends.
    Bans = "bans" LpmTrie (NO_PREALLOC) 1_048_576, Prefix6Key => u32;
    /// Cache of the IPv4 clients without a ban; a new number at `BANS_VERSION` empties it.
    Unbanned = "unbanned" Array (0) 4_097, u32 => u64;
    /// Allowed callers, by policy.
    PolicyRules = "policy_rules" Hash (NO_PREALLOC) 131_072, RuleKey => u32;
    /// Allowed destinations, by policy.
    EgressRules = "egress_rules" LpmTrie (NO_PREALLOC) 131_072, EgressKey => u32;
    /// Directions of connections on overlays.
    PolicyCt = "policy_ct" LruHash (0) 32_768, PolicyCtKey => PolicyCtValue;
    /// The same for established connections of endpoints with a policy; evicts nothing.
    PolicyOpen = "policy_open" Hash (NO_PREALLOC) 131_072, PolicyCtKey => PolicyOpenValue;
    /// Free entries of `policy_open`, then the used ones of each share.
    PolicyShares = "policy_shares" Array (MMAPABLE) 2_049, u32 => u64;
    /// Counters by caller, callee and port.
    FlowStats = "flow_stats" Hash (NO_PREALLOC) 32_768, FlowKey => FlowStat;
    /// Number of entries in `flow_stats`, by the sum of caller and side.
    FlowShares = "flow_shares" Hash (NO_PREALLOC) 32_768, u64 => u32;
    /// Connections by verdict, then `TOTAL_*`.
    FlowTotals = "flow_totals" Array (0) 5, u32 => u64;
    /// Names of present and former endpoints of this node, by hash.
    FlowNames = "flow_names" LruHash (0) 8_192, u64 => FlowName;
    /// Hashes of recent datagrams.
    Datagrams = "datagrams" Array (0) 4_096, u32 => u64;
}
