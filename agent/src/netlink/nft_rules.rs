//! Pure: the rules of swarmnet's nft tables.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::net::Ipv4Addr;
use std::ops::RangeInclusive;

use ipnetwork::Ipv4Network;
use swarmnet_ebpf::abi::{GATEWAYS6, GATEWAYS6_PREFIX, MESH_SELF, NEXT_HOP};

use super::masquerade::MasqueradedNetworks;
use super::nft_table::{Chain, Family, Table};
use super::protocol::protocol_name;

/// Name of our table; rules in other tables are never touched.
pub const TABLE: &str = "swarmnet";

/// Source ports for masqueraded connections of tasks: Linux's default range.
const MASQUERADE_PORTS: RangeInclusive<u16> = 32_768..=60_999;

/// Inputs of the table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableSpec {
    /// Gateway addresses of this node's tasks.
    pub pool: Ipv4Network,
    /// Address of the host that tasks reach at their default gateway.
    pub host: Option<Ipv4Addr>,
    pub vxlan_port: u16,
    /// Published ports, with the addresses at which this node serves them.
    pub published: BTreeSet<PortAddress>,
    /// Published ports that a program of this host has, with its addresses.
    pub of_host: BTreeSet<PortAddress>,
    /// Bridges that lead to other machines; the remaining bridges connect only containers of this
    /// host.
    pub outer_bridges: BTreeSet<String>,
    /// Bridges by which this node reaches other nodes.
    pub node_bridges: BTreeSet<String>,
    /// True if the host has IPsec policies for incoming packets.
    pub protected: bool,
    /// True if tasks have a way out by IPv6.
    pub ipv6_egress: bool,
    /// True if the node has containers on swarm networks. The first one brings a check at once: after a
    /// boot, the engine has made its chains only a moment before.
    pub has_endpoints: bool,
    /// True if the nodes reach each other by IPv6.
    pub ipv6_underlay: bool,
    /// Networks that other programs masquerade; read from the kernel when the table is written.
    pub masqueraded: MasqueradedNetworks,
}

/// Port of this host: protocol number, address and port number; 0.0.0.0 stands for all addresses
/// without an entry of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PortAddress {
    pub protocol: u8,
    pub address: Ipv4Addr,
    pub port: u16,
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
        let has_ipv6 = self.ipv6_egress || self.ipv6_underlay;
        std::iter::once(Family::Ipv4).chain(has_ipv6.then_some(Family::Ipv6))
    }

    fn chains(&self, family: Family) -> Vec<Chain> {
        if family == Family::Ipv4 {
            return self.chains4();
        }
        let outside = format!("ip6 saddr {GATEWAYS6}/{GATEWAYS6_PREFIX} iifname \"swn-host\"");
        let egress =
            [masquerading(&outside, &self.free_source_ports()), self.isolation("swn-host")];
        // No BPF program knows VXLAN frames of IPv6 on bridges.
        let tunnel = self.tunnel_chains(Vec::new(), true);
        let egress = egress.into_iter().filter(|_| self.ipv6_egress);
        egress.chain(tunnel.into_iter().filter(|_| self.ipv6_underlay)).collect()
    }

    /// Returns source ports for masqueraded connections that are not published: otherwise their
    /// replies would be taken for requests to the mesh.
    fn free_source_ports(&self) -> RangeInclusive<u16> {
        largest_gap(&self.published.iter().map(|at| at.port).collect())
    }

    fn chains4(&self) -> Vec<Chain> {
        let Self { pool, host, .. } = self;
        let gap = self.free_source_ports();
        let to_host = |host| format!("iifname \"swg*\" ip daddr {NEXT_HOP} dnat to {host}");
        let mut chains = vec![
            Chain {
                // nft has no quoted names, and each version reserves other words, such as `gateway`.
                name: "nat_prerouting",
                hook: "type nat hook prerouting priority dstnat",
                rules: host.iter().map(to_host).chain(self.ipsec_clients()).collect(),
            },
            Chain {
                name: "neighbours",
                // This chain runs before those of Docker and libvirt, which would keep the source
                // port.
                hook: "type nat hook postrouting priority srcnat - 1",
                rules: self.neighbour_source_ports(&gap),
            },
            masquerading(&format!("ip saddr {pool} oifname != \"swg*\""), &gap),
            self.isolation("swg*"),
        ];
        chains.extend(self.tunnel_chains(self.drop_before_attach(), self.protected));
        chains
    }

    /// Returns the chains for VXLAN frames, with further rules for `input`. `forwarded`: no BPF program
    /// drops the frames that containers send to other hosts with the address of a node.
    fn tunnel_chains(&self, input: Vec<String>, forwarded: bool) -> [Chain; 3] {
        let notrack = vec![format!("udp dport {} notrack", self.vxlan_port)];
        let frames = self.foreign_vxlan_frames();
        let forged = forwarded.then(|| format!("{frames} fib saddr . iif oif missing drop"));
        [
            Chain {
                name: "input",
                hook: "type filter hook input priority filter",
                rules: [vec![self.foreign_vxlan_input()], input].concat(),
            },
            Chain {
                name: "prerouting",
                hook: "type filter hook prerouting priority raw",
                rules: forged.into_iter().chain(notrack.clone()).collect(),
            },
            Chain { name: "output", hook: "type filter hook output priority raw", rules: notrack },
        ]
    }

    /// Returns rules for clients whose packets came out of IPsec. The BPF programs leave these
    /// packets to the host's stack, because it must encrypt the answers. A kernel without IPsec has
    /// no policies, and refuses the match.
    fn ipsec_clients(&self) -> Vec<String> {
        let rule = |(number, name): (u8, &str)| {
            let served = self.published.iter().filter(|at| at.protocol == number);
            let all = served.filter(|at| at.address.is_unspecified()).map(|at| at.port);
            let ports: Vec<_> = all.collect();
            let to = format!("{name} dport {} dnat to {MESH_SELF}", set_of(&ports));
            let is_wanted = self.protected && !ports.is_empty();
            is_wanted.then(|| format!("meta ipsec exists fib daddr type local {to}"))
        };
        PROTOCOLS.into_iter().filter_map(rule).collect()
    }

    /// Returns rules for connections of plain containers and virtual machines to the outside whose
    /// source port is published. Such connections get another source port. Otherwise the replies
    /// would be taken for requests to the mesh, as for tasks.
    fn neighbour_source_ports(&self, free: &RangeInclusive<u16>) -> Vec<String> {
        let MasqueradedNetworks { sources, spared } = &self.masqueraded;
        if sources.is_empty() {
            return Vec::new();
        }
        let (from, but) = (set_of(sources), set_of(sources.union(spared)));
        let rule = |(number, name): (u8, &str)| {
            let ports = self.published.iter().filter(|at| at.protocol == number).map(|at| at.port);
            let ports = ports.collect::<BTreeSet<_>>();
            let to = format!("masquerade to :{}-{}", free.start(), free.end());
            let addresses = format!("ip saddr {from} ip daddr != {but}");
            (!ports.is_empty()).then(|| format!("{addresses} {name} sport {} {to}", set_of(&ports)))
        };
        PROTOCOLS.into_iter().filter_map(rule).collect()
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

    /// Returns the rules for packets to published ports that reach the host's stack. This happens
    /// only for a moment, when a device exists and has no BPF program yet. The host's stack would
    /// reset connections that have moved to this device, and refuse new ones. If the packets are
    /// dropped, the clients try again.
    fn drop_before_attach(&self) -> Vec<String> {
        // Replies to the host's own connections are accepted, also for connections that are older
        // than the published port.
        let own = (!self.published.is_empty()).then(|| "ct state established accept".to_owned());
        let of_host = PROTOCOLS.map(|protocol| at_addresses(&self.of_host, protocol, "accept"));
        let some = PROTOCOLS.map(|protocol| at_addresses(&self.published, protocol, "drop"));
        let all = PROTOCOLS.map(|protocol| at_all(&self.published, protocol));
        [own].into_iter().chain(of_host).chain(some).chain(all).flatten().collect()
    }

    /// Returns the rules that isolate tasks from local containers, as Docker isolates its networks
    /// from each other, even if another table accepts the packets. No task reaches a container
    /// behind a local bridge. Packets that are routed through this host reach a task only by an
    /// address translation of the operator; published ports do not pass here.
    fn isolation(&self, tasks: &str) -> Chain {
        let but = all_but("oifname", &self.outer_bridges);
        let rules = vec![
            format!(
                "oifname \"{tasks}\" ct state != {{ established, related }} ct status & dnat == 0 drop"
            ),
            format!("iifname \"{tasks}\" meta oifkind \"bridge\"{but} drop"),
        ];
        Chain { name: "forward", hook: "type filter hook forward priority filter", rules }
    }

    pub(super) fn table(&self, family: Family) -> Table {
        Table { family, name: TABLE, chains: self.chains(family) }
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
    Table { family, name: "swarmnet-no-routing", chains: vec![chain] }
}

/// Returns the chain that masquerades the packets with the match `outside`.
fn masquerading(outside: &str, ports: &RangeInclusive<u16>) -> Chain {
    let (first, last) = (ports.start(), ports.end());
    let rules = vec![
        format!("{outside} meta l4proto {{ tcp, udp }} masquerade to :{first}-{last}"),
        format!("{outside} masquerade"),
    ];
    Chain { name: "postrouting", hook: "type nat hook postrouting priority srcnat", rules }
}

/// Protocols with published ports: number and name.
const PROTOCOLS: [(u8, &str); 2] = [(6, "tcp"), (17, "udp")];

fn set_of<T: Display>(elements: impl IntoIterator<Item = T>) -> String {
    let elements: Vec<_> = elements.into_iter().map(|element| element.to_string()).collect();
    format!("{{ {} }}", elements.join(", "))
}

/// Returns a match for all devices except the named ones.
fn all_but(device: &str, names: &BTreeSet<String>) -> String {
    let quoted = names.iter().map(|name| format!("\"{name}\""));
    if names.is_empty() { String::new() } else { format!(" {device} != {}", set_of(quoted)) }
}

/// Match for packets from outside to this host.
const FROM_OUTSIDE: &str = "iifname != \"lo\" meta pkttype host";

fn at_addresses(
    served: &BTreeSet<PortAddress>,
    (number, name): (u8, &str),
    verdict: &str,
) -> Option<String> {
    let one = served.iter().filter(|at| at.protocol == number && !at.address.is_unspecified());
    let set: Vec<_> = one.map(|at| format!("{} . {}", at.address, at.port)).collect();
    let set = (!set.is_empty()).then(|| set.join(", "))?;
    Some(format!("{FROM_OUTSIDE} ip daddr . {name} dport {{ {set} }} {verdict}"))
}

fn at_all(served: &BTreeSet<PortAddress>, (number, name): (u8, &str)) -> Option<String> {
    let all = served.iter().filter(|at| at.protocol == number && at.address.is_unspecified());
    let ports: Vec<_> = all.map(|at| at.port.to_string()).collect();
    let ports = (!ports.is_empty()).then(|| ports.join(", "))?;
    Some(format!("{FROM_OUTSIDE} {name} dport {{ {ports} }} drop"))
}

/// Returns the longest range of source ports without a published port.
fn largest_gap(published: &BTreeSet<u16>) -> RangeInclusive<u16> {
    let mut best = MASQUERADE_PORTS;
    let (mut first, mut found) = (*MASQUERADE_PORTS.start(), false);
    let inside = published.range(MASQUERADE_PORTS).copied();
    for port in inside.map(Some).chain([None]) {
        let last = port.map_or(*MASQUERADE_PORTS.end(), |port| port.saturating_sub(1));
        let longer = !found || last.saturating_sub(first) > best.end() - best.start();
        if first <= last && longer {
            (best, found) = (first..=last, true);
        }
        first = port.map_or(first, |port| port.saturating_add(1));
    }
    best
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::netlink::nft_table::{Fingerprint, fingerprint_of};
    use expect_test::expect;

    fn at(protocol: u8, address: impl Into<Ipv4Addr>, port: u16) -> PortAddress {
        PortAddress { protocol, address: address.into(), port }
    }

    fn spec(published: &[u16]) -> TableSpec {
        TableSpec {
            pool: "172.31.240.0/20".parse().unwrap(),
            host: Some([10, 20, 20, 100].into()),
            vxlan_port: 4789,
            published: published.iter().map(|port| at(6, Ipv4Addr::UNSPECIFIED, *port)).collect(),
            of_host: BTreeSet::new(),
            outer_bridges: BTreeSet::new(),
            node_bridges: BTreeSet::new(),
            protected: false,
            masqueraded: MasqueradedNetworks::default(),
            ipv6_egress: false,
            ipv6_underlay: false,
            has_endpoints: true,
        }
    }

    #[test]
    fn the_table_is_replaced_in_one_transaction() {
        expect![[r#"
            add table ip swarmnet
            delete table ip swarmnet
            table ip swarmnet {
              chain nat_prerouting {
                type nat hook prerouting priority dstnat; policy accept;
                iifname "swg*" ip daddr 169.254.1.1 dnat to 10.20.20.100 comment "swarmnet fdae83d39a3faa06"
              }
              chain neighbours {
                type nat hook postrouting priority srcnat - 1; policy accept;
              }
              chain postrouting {
                type nat hook postrouting priority srcnat; policy accept;
                ip saddr 172.31.240.0/20 oifname != "swg*" meta l4proto { tcp, udp } masquerade to :32768-60999 comment "swarmnet 5b4d41b07967a09f"
                ip saddr 172.31.240.0/20 oifname != "swg*" masquerade comment "swarmnet dc1619a03e3d51b1"
              }
              chain forward {
                type filter hook forward priority filter; policy accept;
                oifname "swg*" ct state != { established, related } ct status & dnat == 0 drop comment "swarmnet 7b7932cea7e2c90b"
                iifname "swg*" meta oifkind "bridge" drop comment "swarmnet 8a7cdcb85fcd3a92"
              }
              chain input {
                type filter hook input priority filter; policy accept;
                meta iifkind "bridge" udp dport 4789 drop comment "swarmnet 89d1ae6bbd9824c6"
              }
              chain prerouting {
                type filter hook prerouting priority raw; policy accept;
                udp dport 4789 notrack comment "swarmnet f1072edcac34525d"
              }
              chain output {
                type filter hook output priority raw; policy accept;
                udp dport 4789 notrack comment "swarmnet f1072edcac34525d"
              }
            }
        "#]]
        .assert_eq(&spec(&[]).table(Family::Ipv4).script());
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
        let script = TableSpec { node_bridges, ..spec(&[]) }.table(Family::Ipv4).script();
        let rule = r#"meta iifkind "bridge" iifname != { "br0" } udp dport 4789 drop"#;
        assert!(script.contains(rule), "{script}");
    }

    #[test]
    fn the_host_does_not_answer_for_published_ports() {
        let all = Ipv4Addr::UNSPECIFIED;
        let published = [at(6, all, 80), at(6, all, 443), at(17, [10, 0, 0, 1], 53)].into();
        let of_host = [at(6, [10, 0, 0, 2], 443)].into();
        let script = TableSpec { published, of_host, ..spec(&[]) }.table(Family::Ipv4).script();
        let rules = [
            "ip daddr . tcp dport { 10.0.0.2 . 443 } accept",
            "ip daddr . udp dport { 10.0.0.1 . 53 } drop",
            "tcp dport { 80, 443 } drop",
        ];
        let places = rules.map(|rule| script.find(rule).unwrap_or_else(|| panic!("{script}")));
        assert!(places.is_sorted(), "the host's own ports come first: {script}");
    }

    #[test]
    fn clients_out_of_ipsec_reach_the_mesh_by_the_hosts_stack() {
        let script = TableSpec { protected: true, ..spec(&[80]) }.table(Family::Ipv4).script();
        let rule = "meta ipsec exists fib daddr type local tcp dport { 80 } dnat to 169.254.87.1";
        assert!(script.contains(rule), "{script}");
        assert!(script.contains("udp dport 4789 fib saddr . iif oif missing drop"), "{script}");
        assert!(
            !spec(&[80]).table(Family::Ipv4).script().contains("ipsec"),
            "kernels without it refuse the match"
        );
    }

    #[test]
    fn masqueraded_neighbours_avoid_published_ports_and_others_keep_theirs() {
        let network = |name: &str| [name.parse().unwrap()].into();
        let masqueraded = MasqueradedNetworks {
            sources: network("172.17.0.0/16"),
            spared: network("10.0.0.0/8"),
        };
        let script = TableSpec { masqueraded, ..spec(&[40_000]) }.table(Family::Ipv4).script();
        let rule = "ip saddr { 172.17.0.0/16 } ip daddr != { 10.0.0.0/8, 172.17.0.0/16 } \
                    tcp sport { 40000 } masquerade to :40001-60999";
        assert!(script.contains(rule), "{script}");
        assert!(!script.contains("udp sport"), "{script}");
        assert!(
            !spec(&[40_000]).table(Family::Ipv4).script().contains("sport"),
            "nobody else is masqueraded"
        );
    }

    #[test]
    fn outgoing_connections_avoid_published_ports() {
        assert_eq!(largest_gap(&[30_000].into()), 32_768..=60_999);
        assert_eq!(largest_gap(&[40_000, 32_768].into()), 40_001..=60_999);
        assert_eq!(largest_gap(&[60_999].into()), 32_768..=60_998);
        assert_eq!(largest_gap(&[33_000, 60_000].into()), 33_001..=59_999);
    }

    #[test]
    fn a_changed_rule_changes_the_fingerprint() {
        assert_ne!(
            spec(&[]).table(Family::Ipv4).fingerprint(),
            spec(&[50_000]).table(Family::Ipv4).fingerprint()
        );
        let listing = serde_json::json!({"nftables": [
            {"metainfo": {}}, {"table": {"name": "swarmnet"}},
            {"rule": {"chain": "output", "comment": "swarmnet 1"}}, {"rule": {"chain": "x"}},
        ]});
        let want = [("output", "swarmnet 1"), ("x", "")];
        let want: Fingerprint = want.map(|(a, b)| (a.to_owned(), b.to_owned())).into();
        assert_eq!(fingerprint_of(&listing), want);
    }
}
