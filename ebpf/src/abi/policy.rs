//! Pure: the Rust mirror of `bpf/abi/policy.h`: network policy and flow counters.

use std::net::IpAddr;

use zerocopy::IntoBytes as _;

use crate::plain::{Be16, Be32, Be128, EnumLayout, Layout, Plain, abi_enums, abi_structs};

abi_enums! {
    "policy_bit" as u64 { POLICY_AUDIT = 1, }
    "policy_mark" as u32 { POLICY_HAS_STATE = 1 << 15, POLICY_HAS_TIMEOUT = 1 << 30, }
    "policy_peer" as u64 { PEER_INTERNET = 1, PEER_ANYBODY = 2, }
    "policy_limit" as u8 { POLICY_OF_NODES = 1, PORT_SHIFT_STEP = 4, RESOLVED_PEERS = 8, }
    "flow_side" as u8 {
        FLOW_CALLEE = 0, FLOW_CALLER = 1, FLOW_EGRESS = 2, FLOW_CLIENT = 3, FLOW_ALL_CLIENTS = 4,
    }
    "flow_verdict" as u32 { FLOW_ALLOWED = 0, FLOW_AUDITED = 1, FLOW_DENIED = 2, FLOW_UNKNOWN = 3, }
    "flow_total" as u32 { TOTAL_UNCOUNTED = 3, TOTAL_EVICTED = 4, }
    "flow_limit" as u32 { FLOW_SHARE = 2048, FLOW_CLIENT_SHARE = 256, FLOW_CLIENTS_MAX = 4096, }
}

abi_structs! {
    /// Identity of an endpoint, as hashes that are the same on all nodes.
    Identity = "identity" {
        /// Service or standalone container.
        name: u64,
        /// Stack; 0: none.
        stack: u64,
        /// Task.
        task: u32,
        /// Network; 0 for a gateway.
        vni: u32,
    }
    /// Value of map `ep_policies`: an endpoint of this node; the key is its endpoint index.
    EpPolicy = "ep_policy" {
        /// Identity of the endpoint.
        identity: Identity,
        /// Hash of the rules for callers, or for a gateway's egress, with the bit `POLICY_AUDIT`; 0: none.
        policy: u64,
        /// 1 if multicasts to other nodes name the task.
        tags: u32,
        /// Zero.
        pad: u32,
    }
    /// Key of map `policy_rules`.
    RuleKey = "rule_key" {
        /// Id of the policy.
        policy: u64,
        /// Name, stack or `PEER_INTERNET`.
        peer: u64,
        /// Port; 0 for ICMP and for all protocols.
        port: Be16,
        /// Protocol; 0: all.
        proto: u8,
        /// Low bits of the port that do not count.
        shift: u8,
        /// Zero.
        pad: [u8; 4],
    }
    /// Key of map `egress_rules`.
    EgressKey = "egress_key" {
        /// 96 and the length of the prefix in `addr`.
        prefixlen: u32,
        /// As in [`RuleKey`].
        port: Be16,
        /// As in [`RuleKey`].
        proto: u8,
        /// 1 for IPv6, plus [`RuleKey::shift`].
        is_ipv6: u8,
        /// Id of the policy.
        policy: u64,
        /// Prefix; IPv4 as `::ffff:a.b.c.d`.
        addr: Be128,
    }
    /// Key of map `resolved`: an outside address that a service has looked up.
    ResolvedKey = "resolved_key" {
        /// Name of the service.
        caller: u64,
        /// As in [`EgressKey`].
        addr: Be128,
    }
    /// Value of map `resolved`.
    Resolved = "resolved" {
        /// Name of the last look-up, for the flow counters.
        name: u64,
        /// Names and wildcards that lead to the address; 0 ends the list.
        peers: [u64; RESOLVED_PEERS as usize],
        /// Second of the last look-up or packet.
        used: u32,
        /// Zero.
        pad: u32,
    }
    /// Key of map `policy_ct`: a connection as an endpoint of this node sees it.
    PolicyCtKey = "policy_ct_key" {
        /// Own task.
        task: u32,
        /// Task of the peer.
        peer_task: u32,
        /// Address of the peer.
        peer: Be32,
        /// Own port.
        port: Be16,
        /// Port of the peer.
        peer_port: Be16,
        /// Protocol.
        proto: u8,
        /// 1 for IPv6.
        is_ipv6: u8,
        /// Own endpoint.
        endpoint_index: u16,
    }
    /// Value of map `policy_ct`.
    PolicyCtValue = "policy_ct" {
        /// Policy and caller at the last successful look-up of the rules.
        allowed_by: u64,
        /// `FLOW_CALLEE` or `FLOW_CALLER`.
        side: u32,
        /// Second of the end. For TCP, the programs keep the state of the connection here.
        expires: u32,
    }
    /// Value of map `policy_open`.
    PolicyOpenValue = "policy_open" {
        /// `FLOW_CALLEE` or `FLOW_CALLER`.
        side: u32,
        /// Second of the end; for TCP, with `POLICY_HAS_TIMEOUT`.
        expires: u32,
        /// Index in map `policy_shares`.
        share: u32,
    }
    /// Key of map `flow_stats`.
    FlowKey = "flow_key" {
        /// Name of the caller; for clients, that of the called service, whose share they use.
        caller: u64,
        /// Name of the callee; for egress, the DNS name or 0; for clients, 0.
        callee: u64,
        /// Destination of egress, or address of a client, as in [`EgressKey`].
        addr: Be128,
        /// Called port.
        port: Be16,
        /// Protocol.
        proto: u8,
        /// `FLOW_CALLEE`, `FLOW_CALLER`, `FLOW_EGRESS`, `FLOW_CLIENT` or `FLOW_ALL_CLIENTS`.
        side: u8,
        /// Zero.
        pad: u32,
    }
    /// Counters of one verdict.
    FlowCount = "flow_count" {
        /// Connections, or attempts.
        connections: u64,
        /// Estimated bytes.
        bytes: u64,
        /// Second of the last count, `CLOCK_MONOTONIC_COARSE`; 0: none.
        seen: u32,
        /// Connections to a closed TCP port.
        refused: u32,
    }
    /// Value of map `flow_stats`.
    FlowStat = "flow_stat" {
        /// Counters by verdict.
        of: [FlowCount; 3],
    }
    /// Value of map `flow_names`.
    FlowName = "flow_name" {
        /// Bytes of the name, padded with zeros.
        text: [u64; 16],
    }
}

impl EgressKey {
    /// Returns the key of a prefix, for all ports and without a policy.
    #[must_use]
    pub fn of_prefix(address: IpAddr, bits: u8) -> Self {
        let (addr, before) = match address {
            IpAddr::V4(ipv4) => (ipv4.to_ipv6_mapped(), 192),
            IpAddr::V6(ipv6) => (ipv6, 96),
        };
        Self {
            prefixlen: before + u32::from(bits),
            is_ipv6: address.is_ipv6().into(),
            addr: Be128::new(addr),
            ..Self::default()
        }
    }
}

impl RuleKey {
    /// Returns the keys of all rules that allow a port.
    pub fn for_port(policy: u64, peer: u64, proto: u8, port: u16) -> impl Iterator<Item = Self> {
        let all = Self { policy, peer, ..Self::default() };
        let block =
            move |shift: u8| Self { port: (port >> shift << shift).into(), proto, shift, ..all };
        port_shifts().map(block).chain([all])
    }
}

fn port_shifts() -> impl Iterator<Item = u8> {
    (0..16).step_by(PORT_SHIFT_STEP.into())
}

/// Returns the blocks that make up a range of ports, each as its first port and its shift; at most 104.
pub fn port_blocks(first: u16, last: u16) -> impl Iterator<Item = (u16, u8)> {
    let mut next = Some(first);
    std::iter::from_fn(move || {
        let port = next.filter(|it| *it <= last)?;
        let fits = |shift: &u8| port.is_multiple_of(1 << shift) && last - port >= (1 << shift) - 1;
        let shift = port_shifts().filter(fits).last()?;
        next = port.checked_add(1 << shift);
        Some((port, shift))
    })
}

impl FlowName {
    /// Returns a name, cut off if it is too long.
    #[must_use]
    pub fn new(name: &str) -> Self {
        let mut bytes = name.as_bytes().to_vec();
        bytes.resize(size_of::<Self>(), 0);
        Self::from_bytes(&bytes).unwrap_or_default()
    }

    /// Returns the text without padding.
    #[must_use]
    pub fn name(&self) -> String {
        String::from_utf8_lossy(self.as_bytes()).trim_end_matches('\0').to_owned()
    }
}
