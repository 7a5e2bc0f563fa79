//! Pure: decides whether clients leave the fast path, because of the operator's rules, filters or qdiscs.

use swarmnet_ebpf::foreign::Obstacle;

use super::uplinks::uplinks;
use crate::dataplane::inputs::node_rules::NodeRules;
use crate::netlink::family::Family;
use crate::netlink::snapshot::Snapshot;

/// True if the clients of published ports pass the host's stack and netfilter.
/// `has_datagram_ports` tells whether the node publishes a UDP or SCTP port.
pub fn filters_clients(
    rules: &NodeRules,
    host: &Snapshot,
    family: Family,
    has_datagram_ports: impl Fn() -> bool,
) -> bool {
    let has_obstacle = |wanted: Obstacle| {
        !rules.obstacles.is_empty()
            && uplinks(host).any(|(link, _)| rules.obstacles.get(&link.index) == Some(&wanted))
    };
    // Such an uplink has no program, so it has no fast path that `bypass` could choose.
    if has_obstacle(Obstacle::SharedIngress) {
        return true;
    }
    let has_filters = !rules.tc_filters.is_empty()
        && uplinks(host).any(|(link, _)| rules.tc_filters.contains(&(link.index, family)));
    // Without the egress program, only conntrack tells a client's datagram from a reply to a container
    // behind NAT. No container is behind IPv6 NAT on a host that does not forward IPv6.
    let lacks_egress = has_obstacle(Obstacle::IngressQdisc) || has_obstacle(Obstacle::SharedEgress);
    let may_have_nat = family == Family::Ipv4 || host.forwards_ipv6;
    let needs_conntrack = lacks_egress && may_have_nat && has_datagram_ports();
    let has_rules = rules.foreign_rules.families.contains(&family);
    rules.firewall.filters(has_rules || has_filters || needs_conntrack)
}

/// True if the first packet of a new client passes the host's input rules.
pub fn checks_input(rules: &NodeRules, family: Family) -> bool {
    rules.firewall.checks_input(rules.foreign_rules.input_families.contains(&family))
}

/// True if the host's processes reach published ports without the socket hook's shortcut, so that the
/// operator's rules see the address that was called.
pub fn filters_processes(rules: &NodeRules) -> bool {
    let foreign = &rules.foreign_rules;
    rules.firewall.filters(foreign.concern_processes || foreign.families.contains(&Family::Ipv4))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::firewall::read::foreign::FirewallMode;
    use crate::netlink::link::{Framing, Link, LinkKind};

    const ETH0: u32 = 2;
    const DOCKER0: u32 = 3;
    const WG0: u32 = 4;
    const BRIDGE_PORT: u32 = 5;

    fn host() -> Snapshot {
        let link = |index, name: &str, framing, master| {
            let name = name.to_owned();
            let kind = LinkKind::Other;
            (
                name.clone(),
                Link { index, name, mac: [0; 6], mtu: 1500, up: true, framing, kind, master },
            )
        };
        let links = [
            link(ETH0, "eth0", Framing::Ethernet, None),
            link(DOCKER0, "docker0", Framing::Ethernet, None),
            link(WG0, "wg0", Framing::Bare, None),
            link(BRIDGE_PORT, "vnet0", Framing::Ethernet, Some(DOCKER0)),
        ];
        Snapshot { links: links.into(), ..Snapshot::default() }
    }

    /// Names the IP versions whose clients pass the host's stack.
    fn detours(rules: &NodeRules, host: &Snapshot, has_datagram_ports: bool) -> String {
        let is_filtered =
            |family: &Family| filters_clients(rules, host, *family, || has_datagram_ports);
        let families = Family::BOTH.into_iter().filter(is_filtered);
        families.map(|family| family.to_string()).collect::<Vec<_>>().join(" ")
    }

    fn with_filter(ifindex: u32, family: Family) -> NodeRules {
        NodeRules { tc_filters: [(ifindex, family)].into(), ..NodeRules::default() }
    }

    fn with_obstacle(ifindex: u32, obstacle: Obstacle) -> NodeRules {
        NodeRules { obstacles: [(ifindex, obstacle)].into(), ..NodeRules::default() }
    }

    #[test]
    fn a_filter_diverts_only_the_traffic_that_could_skip_it() {
        assert_eq!(detours(&NodeRules::default(), &host(), true), "");
        for (ifindex, family, expected) in [
            (ETH0, Family::Ipv4, "IPv4"),
            (ETH0, Family::Ipv6, "IPv6"),
            (DOCKER0, Family::Ipv4, "IPv4"),
            (WG0, Family::Ipv4, "IPv4"),
            (BRIDGE_PORT, Family::Ipv4, ""),
        ] {
            let rules = with_filter(ifindex, family);
            assert_eq!(detours(&rules, &host(), false), expected, "{ifindex}");
        }
    }

    #[test]
    fn bypass_applies_unless_an_uplink_has_no_program() {
        for (firewall, rules, expected) in [
            (FirewallMode::Always, NodeRules::default(), "IPv4 IPv6"),
            (FirewallMode::Bypass, with_filter(ETH0, Family::Ipv4), ""),
            (FirewallMode::Bypass, with_obstacle(ETH0, Obstacle::IngressQdisc), ""),
            (FirewallMode::Bypass, with_obstacle(ETH0, Obstacle::SharedIngress), "IPv4 IPv6"),
            (FirewallMode::Bypass, with_obstacle(BRIDGE_PORT, Obstacle::SharedIngress), ""),
        ] {
            assert_eq!(detours(&NodeRules { firewall, ..rules }, &host(), true), expected);
        }
    }

    #[test]
    fn input_rules_decide_unless_the_mode_skips_them() {
        for (firewall, expected) in [
            (FirewallMode::Auto, [false, true]),
            (FirewallMode::Always, [true, true]),
            (FirewallMode::Forward, [false, false]),
            (FirewallMode::Bypass, [false, false]),
        ] {
            let mut rules = NodeRules { firewall, ..NodeRules::default() };
            rules.foreign_rules.input_families = vec![Family::Ipv6];
            assert_eq!(Family::BOTH.map(|family| checks_input(&rules, family)), expected);
        }
    }

    #[test]
    fn netfilter_replaces_a_missing_program_only_if_a_port_needs_it() {
        for (obstacle, forwards_ipv6, has_datagram_ports, expected) in [
            (Obstacle::IngressQdisc, true, false, ""),
            (Obstacle::IngressQdisc, false, true, "IPv4"),
            (Obstacle::IngressQdisc, true, true, "IPv4 IPv6"),
            (Obstacle::SharedEgress, true, false, ""),
            (Obstacle::SharedEgress, false, true, "IPv4"),
            (Obstacle::SharedIngress, false, false, "IPv4 IPv6"),
        ] {
            let host = Snapshot { forwards_ipv6, ..host() };
            let rules = with_obstacle(ETH0, obstacle);
            assert_eq!(detours(&rules, &host, has_datagram_ports), expected, "{obstacle}");
        }
    }
}
