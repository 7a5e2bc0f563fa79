//! Pure: the nft rules that lead the clients of published ports through netfilter into the routing mesh.
//!
//! They apply to every client that the BPF programs leave to the host's stack: all clients on a host with
//! foreign rules, and elsewhere those out of IPsec. `ebpf/bpf/lib/netfilter.h` has the other half.
//!
//! Conntrack translates a destination only once. If a rule of the operator has redirected a client to a published
//! port, further rules therefore change each packet's address without conntrack.

use std::collections::BTreeSet;
use std::net::IpAddr;

use swarmnet_ebpf::abi::{
    DNAT_ADDR, GATEWAYS6, GATEWAYS6_PREFIX, MESH_SELF, REDIRECTED_MARK, gateway6,
};
use swarmnet_model::Protocol;

use super::nft_input::INPUT_RULES_FIRST;
use super::nft_table::{Chain, PortSet, port_values, set_of};
use crate::netlink::family::Family;

const PROTOCOLS: [Protocol; 3] = [Protocol::Tcp, Protocol::Udp, Protocol::Sctp];
/// Chain that exists while the operator's rules may redirect clients.
pub const REDIRECTS_CHAIN: &str = "redirects";

/// Published port at an address of this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ServedPort {
    pub protocol: Protocol,
    pub port: u16,
    /// `None` for all addresses of the host that have no entry of their own.
    pub address: Option<IpAddr>,
    /// Port after the DNAT. As in Docker, it is the target port only in host mode.
    pub translated: u16,
    pub has_allow_list: bool,
    /// True if a program of the host has the port at this address.
    pub is_of_host: bool,
}

/// Inputs of the rules for one IP version.
#[derive(Clone, Copy)]
pub(super) struct PortRules<'a> {
    pub(super) family: Family,
    pub(super) ports: &'a BTreeSet<ServedPort>,
    /// True if all new clients pass netfilter.
    pub(super) is_filtered: bool,
    /// True if new clients pass the input rules first.
    pub(super) checks_input: bool,
    /// True if the operator's rules may redirect clients, or have done so.
    pub(super) has_redirects: bool,
    /// True if the host has IPsec policies; a kernel without IPsec refuses the match.
    pub(super) has_ipsec: bool,
}

/// Returns the destination of clients in the forward hook.
pub fn dnat_address(family: Family) -> IpAddr {
    family.pick(DNAT_ADDR.into(), gateway6(DNAT_ADDR).into())
}

impl PortRules<'_> {
    /// True if clients pass netfilter as a rule. Elsewhere, only those of a new interface do, and open connections.
    pub(super) fn has_clients(self) -> bool {
        self.is_filtered || self.has_ipsec
    }

    /// Returns the chains; `of_containers` matches the packets from bridges of the engine.
    pub(super) fn chains(self, of_containers: &str) -> [Chain; 4] {
        [
            Chain {
                name: "published",
                // The operator's DNAT and REDIRECT come first.
                hook: "type nat hook prerouting priority dstnat + 10",
                rules: self.selection(),
            },
            Chain { name: "clients", hook: "", rules: self.translation() },
            Chain {
                // The first SNAT decides, so no rule that masquerades a VPN or a bridge hides a client.
                // The kernel refuses a nat chain at -200 or below.
                name: "client_addresses",
                hook: "type nat hook postrouting priority -190",
                rules: self.client_addresses(of_containers),
            },
            Chain {
                name: "original_destination",
                // This comes after all rules of the operator. The host's own packets do not pass `forward`.
                hook: if self.has_clients() {
                    "type filter hook postrouting priority 1000"
                } else {
                    "type filter hook forward priority 1000"
                },
                rules: self.restoration(),
            },
        ]
    }

    /// Returns the chains for clients that the operator's DNAT or REDIRECT has sent to a published port.
    pub(super) fn chains_of_redirects(self) -> Vec<Chain> {
        if !self.has_redirects {
            return Vec::new();
        }
        let ip = self.family.name();
        let address = dnat_address(self.family);
        let to_mesh = format!("{ip} daddr set {address}");
        let other_sources =
            self.family.pick(MESH_SELF.to_string(), format!("{GATEWAYS6}/{GATEWAYS6_PREFIX}"));
        let mut selection = vec![
            // The kernel routes no packet from a published address. Conntrack writes the final source later.
            format!(
                "ct direction reply iifname \"swn-host\" {ip} saddr != {other_sources} {ip} saddr set {address}"
            ),
            "ct direction reply return".to_owned(),
            "iifname \"lo\" return".to_owned(),
            "iifname \"swn-host\" return".to_owned(),
        ];
        selection.extend(self.too_big_errors().map(|error| format!("{error} {to_mesh}")));
        selection.extend(self.for_clients("meta pkttype host", "goto redirected_clients"));
        let mut steering = self.admission();
        steering.push(to_mesh);
        vec![
            Chain {
                name: REDIRECTS_CHAIN,
                hook: "type filter hook prerouting priority dstnat + 20",
                rules: vec![format!(
                    "ct status dnat ct reply {ip} saddr != {address} goto redirected"
                )],
            },
            Chain { name: "redirected", hook: "", rules: selection },
            Chain { name: "redirected_clients", hook: "", rules: steering },
        ]
    }

    /// Returns the matches for ICMP errors about the TCP segments of served ports. A program of the host may have
    /// the same port at another address, and needs its own errors.
    fn too_big_errors(self) -> impl Iterator<Item = String> {
        let ip = self.family.name();
        let error =
            self.family.pick("icmp type destination-unreachable", "icmpv6 type packet-too-big");
        let served = self.of(Protocol::Tcp).filter(|port| !port.is_of_host);
        let addresses: BTreeSet<String> = served
            .filter_map(|port| port.address.filter(|address| Family::of(*address) == self.family))
            .map(|address| address.to_string())
            .collect();
        let at_addresses = (!addresses.is_empty()).then(|| {
            format!("{error} ct reply proto-src @tcp_ports {ip} daddr {}", set_of(addresses))
        });
        let everywhere = format!("{error} ct reply proto-src @open_tcp_ports fib daddr type local");
        std::iter::once(everywhere).chain(at_addresses)
    }

    /// Returns the rules that choose the source of clients before the operator's SNAT can.
    fn client_addresses(self, of_containers: &str) -> Vec<String> {
        let ip = self.family.name();
        let address = dnat_address(self.family);
        let mut rules = Vec::new();
        if self.family == Family::Ipv4 {
            // The engine would masquerade a host process that calls from the address of a bridge. Conntrack
            // then discards the route of the replies, without which `lo` refuses them.
            rules.push("oifname \"lo\" snat to ip saddr".to_owned());
        }
        let mut destinations = vec![format!("ct reply {ip} saddr {address}")];
        if self.has_redirects {
            // Conntrack does not know this address for redirected clients, which may also be tasks.
            destinations.push(format!("{ip} daddr {address}"));
            rules.push(format!("{ip} daddr {address} iifname \"swg*\" masquerade"));
        }
        for destination in destinations {
            // Engine 28 drops packets to a container's address from other interfaces, even replies.
            rules.push(format!("{destination} {of_containers} masquerade"));
            rules.push(format!("{destination} snat to {ip} saddr"));
        }
        rules
    }

    /// Returns the rules for packets to published ports that have got no DNAT, such as invalid ones.
    /// The host's stack would reset their connections.
    pub(super) fn input(self) -> Vec<String> {
        let drops = self.for_clients("iifname != \"lo\" meta pkttype host", "drop");
        // Connections of the host itself may be older than the published port.
        let states = if self.checks_input { "established,new" } else { "established" };
        let own = (!drops.is_empty()).then(|| format!("ct state {states} accept"));
        own.into_iter().chain(drops).collect()
    }

    /// Returns the rule that resets the connections of ports that are no longer published.
    pub(super) fn reset_of_removed(self) -> String {
        let (ip, address) = (self.family.name(), dnat_address(self.family));
        // In a listing, nft would leave out `meta l4proto tcp`, and then refuse to load the rule again.
        format!(
            "ct reply {ip} saddr {address} {ip} daddr {address} tcp dport != 0 \
             ct original proto-dst != @tcp_ports reject with tcp reset"
        )
    }

    /// Returns the sets of ports that rules compare with conntrack's. nft 1.0.6 would list anonymous ones with a
    /// syntax error.
    pub(super) fn sets(self) -> Vec<PortSet> {
        let numbers = |is_meant: fn(&ServedPort) -> bool| -> BTreeSet<u16> {
            self.of(Protocol::Tcp).filter(|port| is_meant(port)).map(|port| port.port).collect()
        };
        let mut sets = vec![("tcp_ports".to_owned(), numbers(|_| true))];
        if self.has_redirects {
            let open = &numbers(|port| port.address.is_none()) - &numbers(|port| port.is_of_host);
            sets.push(("open_tcp_ports".to_owned(), open));
        }
        sets
    }

    fn selection(self) -> Vec<String> {
        let mut rules = vec![
            "iifname \"swg*\" return".to_owned(),
            "iifname \"swn-host\" return".to_owned(),
            self.family
                .pick("ip daddr 127.0.0.0/8 return", "ip6 daddr fe80::/10 return")
                .to_owned(),
        ];
        if !self.is_filtered {
            // With br_netfilter, this hook runs before the program on the bridge.
            rules.push(format!("meta iifkind \"bridge\"{} return", self.without_ipsec()));
        }
        rules.extend(self.for_clients("meta pkttype host", "goto clients"));
        rules
    }

    /// Returns rules with a verdict for the packets to served ports that match `condition`.
    pub(super) fn for_clients(self, condition: &str, verdict: &str) -> Vec<String> {
        let mut rules = Vec::new();
        for protocol in PROTOCOLS {
            rules.extend(self.at_addresses(protocol, true).map(|it| format!("{it} return")));
            let everywhere = self.at_ports(protocol, |it| it.address.is_none());
            let everywhere = everywhere.iter().map(|ports| format!("{ports} fib daddr type local"));
            let served = self.at_addresses(protocol, false).into_iter().chain(everywhere);
            rules.extend(served.map(|it| format!("{condition} {it} {verdict}")));
        }
        rules
    }

    /// Returns the rules that keep a client of a served port from the mesh.
    fn admission(self) -> Vec<String> {
        let is_ipv6 = self.family == Family::Ipv6;
        // A program that listens by IPv6 had the port first, and keeps its clients.
        let listener =
            is_ipv6.then(|| "fib daddr type local socket transparent 0 return".to_owned());
        let mut rules = Vec::from_iter(self.checks_input.then(|| INPUT_RULES_FIRST.to_owned()));
        rules.extend(listener);
        for ports in PROTOCOLS.map(|it| self.at_ports(it, |it| it.has_allow_list)).iter().flatten()
        {
            // On the fast path, the host's stack refuses IPv6 clients that are not allowed.
            let is_refused = is_ipv6 && !self.is_filtered;
            let check = if is_refused { "return" } else { "fib saddr . iif oif missing drop" };
            rules.push(format!("{ports}{} {check}", self.without_ipsec()));
        }
        rules
    }

    fn translation(self) -> Vec<String> {
        let is_ipv6 = self.family == Family::Ipv6;
        let address = dnat_address(self.family);
        let mut rules = self.admission();
        let bracketed = if is_ipv6 { format!("[{address}]") } else { address.to_string() };
        for protocol in [Protocol::Tcp, Protocol::Udp] {
            let changed = self.of(protocol).filter(|it| it.translated != it.port);
            let map: BTreeSet<_> =
                changed.map(|it| format!("{} : {}", it.port, it.translated)).collect();
            rules.extend((!map.is_empty()).then(|| {
                let map = set_of(map);
                format!("meta l4proto {protocol} dnat to {bracketed} : {protocol} dport map {map}")
            }));
        }
        rules.push(format!("dnat to {address}"));
        rules
    }

    fn restoration(self) -> Vec<String> {
        let (ip, address) = (self.family.name(), dnat_address(self.family));
        let restore = format!("{ip} daddr set ct original {ip} daddr accept");
        let port = "dport set ct original proto-dst";
        let redirected = self.has_redirects.then(|| {
            format!(
                "ct direction original ct reply {ip} saddr != {address} \
                 {ip} daddr set ct reply {ip} saddr meta mark set {REDIRECTED_MARK:#x} accept"
            )
        });
        let mut rules = vec![format!("{ip} daddr != {address} accept")];
        rules.extend(redirected);
        rules.extend([
            format!("meta l4proto tcp tcp {port} {restore}"),
            // A task's datagram after conntrack's timeout has made a new entry, by masquerading.
            format!(
                "meta l4proto udp ct direction reply {ip} daddr set ct reply {ip} daddr accept"
            ),
            // Older versions of nft would adjust a missing checksum.
            format!("udp checksum 0 udp {port} udp checksum set 0 {restore}"),
            format!("meta l4proto udp udp {port} {restore}"),
            format!("meta l4proto sctp {restore}"),
        ]);
        rules
    }

    fn without_ipsec(self) -> &'static str {
        if self.has_ipsec { " meta ipsec missing" } else { "" }
    }

    fn of(&self, protocol: Protocol) -> impl Iterator<Item = &ServedPort> {
        self.ports.iter().filter(move |it| it.protocol == protocol)
    }

    /// Returns the match for the ports that have an entry for one address.
    fn at_addresses(self, protocol: Protocol, is_of_host: bool) -> Option<String> {
        let element = |it: &ServedPort| {
            let address = it.address.filter(|address| Family::of(*address) == self.family)?;
            (it.is_of_host == is_of_host).then(|| format!("{address} . {}", it.port))
        };
        let (ip, set) = (self.family.name(), Vec::from_iter(self.of(protocol).filter_map(element)));
        (!set.is_empty()).then(|| format!("{ip} daddr . {protocol} dport {}", set_of(set)))
    }

    /// Returns the matches for some port numbers, each of which needs a rule.
    fn at_ports(self, protocol: Protocol, is_meant: fn(&ServedPort) -> bool) -> Vec<String> {
        let ports: BTreeSet<u16> =
            self.of(protocol).filter(|it| is_meant(it)).map(|it| it.port).collect();
        port_values(&ports).iter().map(|value| format!("{protocol} dport {value}")).collect()
    }
}
