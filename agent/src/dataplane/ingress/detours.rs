//! Pure: decides which traffic leaves the fast path, so that the rules and filters of the operator apply to it.

use swarmnet_ebpf::foreign::Obstacle;
use swarmnet_ebpf::program::Hook;

use super::uplinks::uplinks;
use crate::dataplane::inputs::node_rules::NodeRules;
use crate::firewall::read::foreign::FirewallMode;
use crate::netlink::family::Family;
use crate::netlink::link::Link;
use crate::netlink::snapshot::Snapshot;

/// True if the clients of published ports pass the host's stack and netfilter.
pub fn filters_clients(rules: &NodeRules, host: &Snapshot, family: Family) -> bool {
    let needs_stack = |(link, _): (&Link, Hook)| {
        let lacks_program = match rules.obstacles.get(&link.index) {
            None => false,
            Some(Obstacle::SharedIngress) => true,
            // Without the egress program, only conntrack tells a client from a reply to a container
            // behind NAT. No container is behind IPv6 NAT on a host that does not forward IPv6.
            Some(Obstacle::IngressQdisc | Obstacle::SharedEgress) => {
                family == Family::Ipv4 || host.forwards_ipv6
            }
        };
        lacks_program || rules.tc_filters.contains(&(link.index, family))
    };
    let has_other_tools = !rules.tc_filters.is_empty() || !rules.obstacles.is_empty();
    let has_rules = rules.foreign_rules.contains(&family);
    rules.firewall.filters(has_rules || has_other_tools && uplinks(host).any(needs_stack))
}

/// True if VXLAN packets must pass the host's stack, because an uplink that would decapsulate them has
/// filters. `is_local` is true for the bridges that lead to no node.
pub fn filters_tunnel(
    rules: &NodeRules,
    host: &Snapshot,
    is_local: impl Fn(&Link) -> bool,
) -> bool {
    // The programs decapsulate only IPv4 packets, and only on devices with Ethernet.
    let is_affected = |(link, hook): (&Link, Hook)| {
        rules.tc_filters.contains(&(link.index, Family::Ipv4))
            && hook == Hook::Uplink
            && !is_local(link)
    };
    rules.firewall != FirewallMode::Bypass
        && !rules.tc_filters.is_empty()
        && uplinks(host).any(is_affected)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::netlink::link::{Framing, LinkKind};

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

    /// Names the traffic that passes the host's stack.
    fn detours(rules: &NodeRules, host: &Snapshot) -> String {
        let families = Family::BOTH.into_iter();
        let clients = families.filter(|family| filters_clients(rules, host, *family));
        let mut names: Vec<String> = clients.map(|family| family.to_string()).collect();
        if filters_tunnel(rules, host, |link| link.index == DOCKER0) {
            names.push("tunnel".to_owned());
        }
        names.join(" ")
    }

    fn with_filter(ifindex: u32, family: Family) -> NodeRules {
        NodeRules { tc_filters: [(ifindex, family)].into(), ..NodeRules::default() }
    }

    #[test]
    fn a_filter_diverts_only_the_traffic_that_could_skip_it() {
        assert_eq!(detours(&NodeRules::default(), &host()), "");
        for (ifindex, family, expected) in [
            (ETH0, Family::Ipv4, "IPv4 tunnel"),
            (ETH0, Family::Ipv6, "IPv6"),
            (DOCKER0, Family::Ipv4, "IPv4"),
            (WG0, Family::Ipv4, "IPv4"),
            (BRIDGE_PORT, Family::Ipv4, ""),
        ] {
            assert_eq!(detours(&with_filter(ifindex, family), &host()), expected, "{ifindex}");
        }
    }

    #[test]
    fn the_option_firewall_applies_to_filters() {
        let filtered = with_filter(ETH0, Family::Ipv4);
        for (firewall, rules, expected) in [
            (FirewallMode::Bypass, &filtered, ""),
            (FirewallMode::Always, &filtered, "IPv4 IPv6 tunnel"),
            (FirewallMode::Always, &NodeRules::default(), "IPv4 IPv6"),
        ] {
            assert_eq!(detours(&NodeRules { firewall, ..rules.clone() }, &host()), expected);
        }
    }

    #[test]
    fn netfilter_replaces_a_program_that_cannot_be_attached() {
        for (obstacle, forwards_ipv6, expected) in [
            (Obstacle::IngressQdisc, false, "IPv4"),
            (Obstacle::IngressQdisc, true, "IPv4 IPv6"),
            (Obstacle::SharedEgress, false, "IPv4"),
            (Obstacle::SharedIngress, false, "IPv4 IPv6"),
        ] {
            let rules = NodeRules { obstacles: [(ETH0, obstacle)].into(), ..NodeRules::default() };
            assert_eq!(detours(&rules, &Snapshot { forwards_ipv6, ..host() }), expected);
        }
    }
}
