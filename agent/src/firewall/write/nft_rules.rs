//! Pure: the rules of swarmnet's nft tables.
//!
//! A filter chain at a hook of the host's own traffic costs each small request about 1 %. So such chains exist
//! only in the states that need them; a nat chain sees only the first packet of a connection.
//!
//! Together with `sn_from_gw`, the chain `forward` ensures that a task reaches other tasks only through overlays and
//! published ports, and a local container only through its published ports.
//!
//! No tunnel frame is accepted from a bridge that leads to no node. `decap.h` and `from_uplink.h` enforce this, and so
//! does the chain `input` from the moment a bridge has its first port.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::net::{IpAddr, Ipv4Addr};

use ipnetwork::Ipv4Network;
use swarmnet_ebpf::abi::{GATEWAYS6, GATEWAYS6_PREFIX, NEXT_HOP};

use super::nft_input::InputRules;
use super::nft_ports::{PortRules, ServedPort, dnat_address};
use super::nft_sources::{self, Translations};
use super::nft_table::{Chain, Table, port_values, set_of};
use crate::netlink::family::Family;
use crate::netlink::protocol::{port_texts, protocol_name};

/// Name of our table; rules in other tables are never touched.
pub const TABLE: &str = "swarmnet";
/// Most ports that a rule compares one by one. The kernel does that in line, but calls functions for a set.
const COMPARISONS_MAX: usize = 8;

/// Inputs of the table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableSpec {
    /// Gateway addresses of this node's tasks.
    pub pool: Ipv4Network,
    /// Address of the host that tasks reach at their default gateway.
    pub host: Option<Ipv4Addr>,
    pub vxlan_port: u16,
    /// Published ports, with the addresses at which this node serves them.
    pub published: BTreeSet<ServedPort>,
    /// IP versions whose new clients all pass netfilter.
    pub filtered: Vec<Family>,
    /// IP versions whose new clients pass the input rules.
    pub input_families: Vec<Family>,
    /// Addresses of the host that the input rules see in place of a floating address, with their interfaces.
    pub stand_ins_for_floating: Vec<(IpAddr, String)>,
    /// True if NAT rules of the operator may change the destination of clients, or have done so.
    pub has_foreign_dnat: bool,
    /// Bridges that lead to other machines; the remaining bridges connect only containers of this
    /// host.
    pub outer_bridges: BTreeSet<String>,
    /// Bridges of guests that are no containers of the engine.
    pub guest_bridges: BTreeSet<String>,
    /// Bridges by which this node reaches other nodes.
    pub node_bridges: BTreeSet<String>,
    /// True if a bridge of the host has a port.
    pub has_bridge_ports: bool,
    /// True if the kernel's conntrack may soon have no room for the flows of the tunnel.
    pub is_conntrack_busy: bool,
    /// True if the host has IPsec policies for incoming packets.
    pub protected: bool,
    /// True if the host forwards IPv6 for tasks or for clients.
    pub forwards_ipv6: bool,
    /// True if the node has containers on swarm networks. The first one brings a check at once: after a
    /// boot, the engine has made its chains only a moment before.
    pub has_endpoints: bool,
    /// True if the nodes reach each other by IPv6.
    pub ipv6_underlay: bool,
    /// Containers with a source address of their own.
    pub sources: Translations,
}

/// Port of this host: protocol number, address and port number; 0.0.0.0 stands for all addresses
/// without an entry of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PortAddress {
    pub protocol: u8,
    pub port: u16,
    pub address: Ipv4Addr,
}

impl Display for PortAddress {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if !self.address.is_unspecified() {
            write!(f, "{}:", self.address)?;
        }
        write!(f, "{}/{}", self.port, protocol_name(self.protocol))
    }
}

impl TableSpec {
    /// Returns the families that need a table.
    pub fn families(&self) -> impl Iterator<Item = Family> + use<> {
        let has_ipv6 = self.has_ipv6_ports() || self.ipv6_underlay;
        std::iter::once(Family::Ipv4).chain(has_ipv6.then_some(Family::Ipv6))
    }

    fn has_ipv6_ports(&self) -> bool {
        self.forwards_ipv6 || self.input_families.contains(&Family::Ipv6)
    }

    fn port_rules(&self, family: Family) -> PortRules<'_> {
        let is_filtered = self.filtered.contains(&family);
        let has_redirects = self.has_foreign_dnat;
        PortRules {
            family,
            ports: &self.published,
            is_filtered,
            checks_input: self.input_families.contains(&family),
            has_redirects,
            has_ipsec: self.protected,
        }
    }

    fn chains6(&self) -> Vec<Chain> {
        let mut chains = Vec::new();
        if self.forwards_ipv6 {
            let outside = format!("ip6 saddr {GATEWAYS6}/{GATEWAYS6_PREFIX} iifname \"swn-host\"");
            chains.extend([masquerading(&[outside]), self.isolation(Family::Ipv6)]);
        }
        if self.has_ipv6_ports() {
            chains.extend(self.port_rules(Family::Ipv6).chains(&self.engine_bridges("iif")));
            chains.extend(self.port_rules(Family::Ipv6).chains_of_redirects());
        }
        if self.ipv6_underlay {
            // No BPF program knows VXLAN frames of IPv6 on bridges.
            chains.push(self.input(Vec::new()));
            chains.extend(self.raw_chains(true));
        }
        chains
    }

    fn chains4(&self) -> Vec<Chain> {
        let Self { pool, vxlan_port, .. } = self;
        let ports = self.port_rules(Family::Ipv4);
        let mut chains = vec![
            masquerading(&[
                format!("ip saddr {pool} oifname != \"swg*\""),
                format!("ip saddr {}", dnat_address(Family::Ipv4)),
            ]),
            self.isolation(Family::Ipv4),
        ];
        let [mut published, clients, mut addresses, restoration] =
            ports.chains(&self.engine_bridges("iif"));
        let has_raw_chains = ports.has_clients() || self.is_conntrack_busy;
        let has_input = has_raw_chains || self.has_bridge_ports || ports.checks_input;
        published.rules.splice(..0, self.before_clients(has_input));
        addresses.rules.insert(0, self.return_of_others());
        // Other nodes know a VXLAN frame by its source: masquerading must neither change that of this
        // node, nor give its address to the frames of a container.
        addresses.rules.push(format!("ip protocol udp udp dport {vxlan_port} snat to ip saddr"));
        chains.extend([published, clients, addresses, restoration]);
        chains.extend(ports.chains_of_redirects());
        chains.extend(has_input.then(|| self.input(ports.input())));
        if has_raw_chains {
            chains.extend(self.raw_chains(self.protected));
        }
        chains
    }

    /// Returns the first rules of the nat chain `published`.
    fn before_clients(&self, has_input: bool) -> impl Iterator<Item = String> {
        let to_host =
            self.host.map(|host| format!("ip daddr {NEXT_HOP} iifname \"swg*\" dnat to {host}"));

        // This rule stands in for `input` until the daemon has seen the first port of a bridge.
        let guard = format!("{} fib daddr type != unicast drop", self.foreign_vxlan_frames());
        [to_host, Some(self.return_of_others()), (!has_input).then_some(guard)]
            .into_iter()
            .flatten()
    }

    /// Returns the rule by which the host's own connections leave a nat chain.
    fn return_of_others(&self) -> String {
        let ports = self.published.iter().flat_map(|it| [it.port, it.translated]);
        let ports = ports.chain([self.vxlan_port]).collect();
        let ranges = port_texts(&ports);
        let values = if ranges.len() > COMPARISONS_MAX { port_values(&ports) } else { ranges };
        format!("th dport != {} return", values.join(" th dport != "))
    }

    /// Returns the chain for packets to the host, with further rules.
    fn input(&self, rules: Vec<String>) -> Chain {
        let rules = [vec![self.foreign_vxlan_input()], rules].concat();
        Chain { name: "input", hook: "type filter hook input priority filter", rules }
    }

    /// Returns the chains that keep VXLAN frames out of conntrack. `forwarded`: no BPF program
    /// drops the frames that containers send to other hosts with the address of a node.
    fn raw_chains(&self, forwarded: bool) -> [Chain; 2] {
        let notrack = vec![format!("udp dport {} notrack", self.vxlan_port)];
        let frames = self.foreign_vxlan_frames();
        let forged = forwarded.then(|| format!("{frames} fib saddr . iif oif missing drop"));
        [
            Chain {
                name: "prerouting",
                hook: "type filter hook prerouting priority raw",
                rules: forged.into_iter().chain(notrack.clone()).collect(),
            },
            Chain { name: "output", hook: "type filter hook output priority raw", rules: notrack },
        ]
    }

    /// Returns the rule against VXLAN frames from containers and machines of this host, which are
    /// no nodes. The BPF programs on the bridges drop and count these frames, except for those with
    /// a broadcast MAC address. While a bridge is new, or if the host has IPsec policies, the
    /// programs know no VXLAN port and drop no frames.
    fn foreign_vxlan_input(&self) -> String {
        format!("{} drop", self.foreign_vxlan_frames())
    }

    /// Returns the match for VXLAN frames from bridges by which no node is reached.
    fn foreign_vxlan_frames(&self) -> String {
        let but = all_but("iifname", &self.node_bridges);
        format!("meta iifkind \"bridge\"{but} udp dport {}", self.vxlan_port)
    }

    /// Returns the rules that isolate tasks from the engine's containers, as Docker isolates its networks
    /// from each other, even if another table accepts the packets. Only DNAT leads through: to a
    /// published port, or by a rule of the operator.
    fn isolation(&self, family: Family) -> Chain {
        let tasks = family.pick("swg*", "swn-host");
        let mut rules = vec![
            self.port_rules(family).reset_of_removed(),
            "ct state { established, related } accept".to_owned(),
            "ct status dnat accept".to_owned(),
            "oifname \"swg*\" drop".to_owned(),
            "oifname \"swn-host\" drop".to_owned(),
            // A client would reset a segment that conntrack does not translate back.
            format!("{} saddr {} meta l4proto != udp drop", family.name(), dnat_address(family)),
            format!("iifname \"{tasks}\" {} drop", self.engine_bridges("oif")),
        ];
        if family == Family::Ipv4 {
            // Masquerading skips such a packet, so another node could take it for a task's direct frame.
            rules.push(format!("ct state invalid ip saddr {} iifname != \"swg*\" drop", self.pool));
        }
        Chain { name: "forward", hook: "type filter hook forward priority filter", rules }
    }

    /// Returns the match for the engine's bridges as `iif` or `oif`. A new bridge counts as the engine's.
    fn engine_bridges(&self, side: &str) -> String {
        let but = all_but(&format!("{side}name"), &(&self.outer_bridges | &self.guest_bridges));
        format!("meta {side}kind \"bridge\"{but}")
    }

    pub(super) fn table(&self, family: Family) -> Table {
        let mut chains = if family == Family::Ipv4 { self.chains4() } else { self.chains6() };
        let ports = self.port_rules(family);
        if ports.checks_input {
            let of_containers = &self.engine_bridges("iif");
            let stand_ins = &self.stand_ins_for_floating;
            chains.extend(InputRules { ports, of_containers, stand_ins }.chains());
        }
        chains.extend(nft_sources::chains(&self.sources, family, self.vxlan_port));
        Table { family, name: TABLE, sets: ports.sets(), chains }
    }
}

/// Returns the table that drops forwarded packets unless they concern containers. Other tables, such
/// as the engine's, still judge the accepted packets.
pub(super) fn no_routing_table(family: Family, outer_bridges: &BTreeSet<String>) -> Table {
    let mut rules = vec![
        "ct state { established, related } accept".to_owned(),
        "ct status dnat accept".to_owned(),
        "iifname \"swg*\" accept".to_owned(),
        "iifname \"swn-host\" accept".to_owned(),
        format!("meta iifkind \"bridge\"{} accept", all_but("iifname", outer_bridges)),
        "oifname \"docker0\" accept".to_owned(),
        format!("oifname \"br-*\"{} accept", all_but("oifname", outer_bridges)),
    ];
    // With br_netfilter, frames between the ports of a bridge pass this hook.
    rules
        .extend(outer_bridges.iter().map(|it| format!("iifname \"{it}\" oifname \"{it}\" accept")));
    rules.push("counter drop".to_owned());
    let chain = Chain { name: "forward", hook: "type filter hook forward priority filter", rules };
    Table { family, name: "swarmnet-no-routing", sets: Vec::new(), chains: vec![chain] }
}

/// Returns the chain that masquerades the packets with these matches, unless the operator's SNAT has
/// translated them.
fn masquerading(matches: &[String]) -> Chain {
    let rules = matches.iter().map(|it| format!("{it} masquerade")).collect();
    Chain { name: "postrouting", hook: "type nat hook postrouting priority srcnat + 10", rules }
}

/// Returns a match for all devices except the named ones.
fn all_but(device: &str, names: &BTreeSet<String>) -> String {
    let quoted = names.iter().map(|name| format!("\"{name}\""));
    if names.is_empty() { String::new() } else { format!(" {device} != {}", set_of(quoted)) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::firewall::write::nft_table::{Fingerprint, fingerprint_of};
    use expect_test::expect;

    fn tcp(port: u16) -> ServedPort {
        let protocol = swarmnet_model::Protocol::Tcp;
        ServedPort {
            protocol,
            port,
            address: None,
            translated: port,
            has_allow_list: false,
            is_of_host: false,
        }
    }

    fn spec(published: &[u16]) -> TableSpec {
        TableSpec {
            pool: "172.31.240.0/20".parse().unwrap(),
            host: Some([10, 20, 20, 100].into()),
            vxlan_port: 4789,
            published: published.iter().map(|port| tcp(*port)).collect(),
            filtered: Vec::new(),
            input_families: Vec::new(),
            stand_ins_for_floating: Vec::new(),
            outer_bridges: BTreeSet::new(),
            node_bridges: BTreeSet::new(),
            has_bridge_ports: false,
            is_conntrack_busy: false,
            has_foreign_dnat: false,
            protected: false,
            guest_bridges: BTreeSet::new(),
            forwards_ipv6: false,
            ipv6_underlay: false,
            has_endpoints: true,
            sources: Translations::new(),
        }
    }

    #[test]
    fn the_table_is_replaced_in_one_transaction() {
        expect![[r#"
            add table ip swarmnet
            delete table ip swarmnet
            table ip swarmnet {
              set tcp_ports { type inet_service; }
              chain postrouting {
                type nat hook postrouting priority srcnat + 10; policy accept;
                ip saddr 172.31.240.0/20 oifname != "swg*" masquerade comment "swarmnet dc1619a03e3d51b1"
                ip saddr 172.31.240.0 masquerade comment "swarmnet 4c1d873e20c4d896"
              }
              chain forward {
                type filter hook forward priority filter; policy accept;
                ct reply ip saddr 172.31.240.0 ip daddr 172.31.240.0 tcp dport != 0 ct original proto-dst != @tcp_ports reject with tcp reset comment "swarmnet c250643fa1d7f5d8"
                ct state { established, related } accept comment "swarmnet 1b1c58bf6a7ed188"
                ct status dnat accept comment "swarmnet 2f8203e34bf0c625"
                oifname "swg*" drop comment "swarmnet a7e28ed1837c7bb0"
                oifname "swn-host" drop comment "swarmnet 77b9024f2316f6c2"
                ip saddr 172.31.240.0 meta l4proto != udp drop comment "swarmnet 43b5adbb0baa12f1"
                iifname "swg*" meta oifkind "bridge" drop comment "swarmnet 8a7cdcb85fcd3a92"
                ct state invalid ip saddr 172.31.240.0/20 iifname != "swg*" drop comment "swarmnet d1812a89140c521f"
              }
              chain published {
                type nat hook prerouting priority dstnat + 10; policy accept;
                ip daddr 169.254.1.1 iifname "swg*" dnat to 10.20.20.100 comment "swarmnet c0e016d72d3095d4"
                th dport != 4789 return comment "swarmnet c6c5f2dfcf5caf98"
                meta iifkind "bridge" udp dport 4789 fib daddr type != unicast drop comment "swarmnet 966fd5fb10c87965"
                iifname "swg*" return comment "swarmnet cd7ca9a235ac1115"
                iifname "swn-host" return comment "swarmnet 7ab432548630f37f"
                ip daddr 127.0.0.0/8 return comment "swarmnet 077617087f1cabb8"
                meta iifkind "bridge" return comment "swarmnet 20a787f806b0c789"
              }
              chain clients {
                dnat to 172.31.240.0 comment "swarmnet 8be0e0b81ccd7703"
              }
              chain client_addresses {
                type nat hook postrouting priority -190; policy accept;
                th dport != 4789 return comment "swarmnet c6c5f2dfcf5caf98"
                oifname "lo" snat to ip saddr comment "swarmnet 2860bd64803582eb"
                ct reply ip saddr 172.31.240.0 meta iifkind "bridge" masquerade comment "swarmnet 8a19956537bb745b"
                ct reply ip saddr 172.31.240.0 snat to ip saddr comment "swarmnet 5ece733c6b4384bf"
                ip protocol udp udp dport 4789 snat to ip saddr comment "swarmnet 97ce556f3e3ef66d"
              }
              chain original_destination {
                type filter hook forward priority 1000; policy accept;
                ip daddr != 172.31.240.0 accept comment "swarmnet cf974c375a2f2709"
                meta l4proto tcp tcp dport set ct original proto-dst ip daddr set ct original ip daddr accept comment "swarmnet d832317cbc1e5fb7"
                meta l4proto udp ct direction reply ip daddr set ct reply ip daddr accept comment "swarmnet 05c4cb6a1c889972"
                udp checksum 0 udp dport set ct original proto-dst udp checksum set 0 ip daddr set ct original ip daddr accept comment "swarmnet 1b01adf1d76f644d"
                meta l4proto udp udp dport set ct original proto-dst ip daddr set ct original ip daddr accept comment "swarmnet a8f851da2397eb77"
                meta l4proto sctp ip daddr set ct original ip daddr accept comment "swarmnet c44f7cf744e25fe6"
              }
            }
        "#]]
        .assert_eq(&spec(&[]).table(Family::Ipv4).script());
    }

    #[test]
    fn the_hosts_packets_pass_a_filter_chain_only_in_states_that_need_it() {
        let hooks = |spec: TableSpec| {
            let chains = spec.table(Family::Ipv4).chains.into_iter();
            let hooks = chains
                .filter_map(|it| it.hook.strip_prefix("type filter hook ")?.split(' ').next());
            Vec::from_iter(hooks.filter(|hook| *hook != "forward")).join(" ")
        };
        assert_eq!(hooks(spec(&[80])), "");
        assert_eq!(hooks(TableSpec { has_bridge_ports: true, ..spec(&[80]) }), "input");
        assert_eq!(
            hooks(TableSpec { is_conntrack_busy: true, ..spec(&[80]) }),
            "input prerouting output"
        );
        let all = "postrouting input prerouting output";
        assert_eq!(hooks(TableSpec { filtered: vec![Family::Ipv4], ..spec(&[80]) }), all);
        assert_eq!(hooks(TableSpec { protected: true, ..spec(&[80]) }), all);
        assert_eq!(hooks(TableSpec { has_foreign_dnat: true, ..spec(&[80]) }), "prerouting");
    }

    #[test]
    fn tasks_reach_bridges_that_lead_to_other_machines() {
        let outer_bridges = ["br0".to_owned(), "br1".to_owned()].into();
        let script = TableSpec { outer_bridges, ..spec(&[]) }.table(Family::Ipv4).script();
        let rule = r#"meta oifkind "bridge" oifname != { "br0", "br1" } drop"#;
        assert!(script.contains(rule), "{script}");
    }

    #[test]
    fn other_nodes_come_by_their_bridges_alone() {
        let node_bridges = ["br0".to_owned()].into();
        let script = TableSpec { node_bridges, has_bridge_ports: true, ..spec(&[]) }
            .table(Family::Ipv4)
            .script();
        let rule = r#"meta iifkind "bridge" iifname != { "br0" } udp dport 4789 drop"#;
        assert!(script.contains(rule), "{script}");
    }

    #[test]
    fn the_host_does_not_answer_for_published_ports() {
        let at = |last, port| ServedPort { address: Some([10, 0, 0, last].into()), ..tcp(port) };
        let published =
            [tcp(80), tcp(443), at(1, 53), ServedPort { is_of_host: true, ..at(2, 443) }].into();
        let script = TableSpec { published, has_bridge_ports: true, ..spec(&[]) }
            .table(Family::Ipv4)
            .script();
        let script = script.split_once("chain input").unwrap().1;
        let rules = [
            "ip daddr . tcp dport { 10.0.0.2 . 443 } return",
            "ip daddr . tcp dport { 10.0.0.1 . 53 } drop",
            "tcp dport { 80, 443 } fib daddr type local drop",
        ];
        let places = rules.map(|rule| script.find(rule).unwrap_or_else(|| panic!("{script}")));
        assert!(places.is_sorted(), "the host's own ports come first: {script}");
    }

    #[test]
    fn clients_out_of_ipsec_reach_the_mesh_by_the_hosts_stack() {
        let script = TableSpec { protected: true, ..spec(&[80]) }.table(Family::Ipv4).script();
        let rule = r#"meta iifkind "bridge" meta ipsec missing return"#;
        assert!(script.contains(rule), "{script}");
        assert!(script.contains("udp dport 4789 fib saddr . iif oif missing drop"), "{script}");
        assert!(
            !spec(&[80]).table(Family::Ipv4).script().contains("ipsec"),
            "kernels without it refuse the match"
        );
    }

    #[test]
    fn a_changed_rule_changes_the_fingerprint() {
        assert_ne!(
            spec(&[]).table(Family::Ipv4).fingerprint(),
            spec(&[50_000]).table(Family::Ipv4).fingerprint()
        );
        let listing = serde_json::json!({"nftables": [
            {"metainfo": {}}, {"table": {"name": "swarmnet"}},
            {"set": {"name": "tcp_ports", "elem": [22, 80, 81, 82]}},
            {"rule": {"chain": "output", "comment": "swarmnet 1"}}, {"rule": {"chain": "x"}},
        ]});
        let want = [("output", "swarmnet 1"), ("x", "")];
        let rules = want.map(|(a, b)| (a.to_owned(), b.to_owned())).into();
        let sets = vec![("tcp_ports".to_owned(), [22, 80, 81, 82].into())];
        assert_eq!(fingerprint_of(&listing), Fingerprint { sets, rules });
    }
}
