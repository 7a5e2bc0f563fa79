//! Tests of the predictions about input rules, with the rules of ufw 0.36, ufw-docker and firewalld.

use std::net::IpAddr;

use serde_json::{Value, json};
use swarmnet_model::node::firewall::opening_commands;
use swarmnet_model::{NodePort, Protocol};

use super::evaluate::Verdict;
use super::foreign::FirewallMode;
use super::paths::{Incoming, public_address};
use super::ruleset::Ruleset;
use super::{from_iptables, from_nft};
use crate::netlink::family::Family;

/// Rules of an enabled ufw that are the same for both IP versions, without most of those for ICMP and output.
const UFW: &str = r#"*filter
:INPUT DROP [0:0]
:FORWARD DROP [0:0]
:OUTPUT ACCEPT [0:0]
:DOCKER-USER - [0:0]
:ufw-after-input - [0:0]
:ufw-after-logging-input - [0:0]
:ufw-before-input - [0:0]
:ufw-before-output - [0:0]
:ufw-docker-logging-deny - [0:0]
:ufw-logging-deny - [0:0]
:ufw-not-local - [0:0]
:ufw-skip-to-policy-input - [0:0]
:ufw-user-forward - [0:0]
:ufw-user-input - [0:0]
-A INPUT -j ufw-before-input
-A INPUT -j ufw-after-input
-A INPUT -j ufw-after-logging-input
-A FORWARD -j DOCKER-USER
-A OUTPUT -j ufw-before-output
-A ufw-after-input -p udp -m udp --dport 137 -j ufw-skip-to-policy-input
-A ufw-after-input -p tcp -m tcp --dport 445 -j ufw-skip-to-policy-input
-A ufw-after-logging-input -m limit --limit 3/min --limit-burst 10 -j LOG --log-prefix "[UFW BLOCK] "
-A ufw-before-input -i lo -j ACCEPT
-A ufw-before-input -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A ufw-before-input -m conntrack --ctstate INVALID -j ufw-logging-deny
-A ufw-before-input -m conntrack --ctstate INVALID -j DROP
-A ufw-before-output -o lo -j ACCEPT
-A ufw-logging-deny -m conntrack --ctstate INVALID -m limit --limit 3/min --limit-burst 10 -j RETURN
-A ufw-logging-deny -m limit --limit 3/min --limit-burst 10 -j LOG --log-prefix "[UFW BLOCK] "
-A ufw-skip-to-policy-input -j DROP
"#;
const UFW_IPV4: &str =
    "-A ufw-after-input -m addrtype --dst-type BROADCAST -j ufw-skip-to-policy-input
-A ufw-before-input -p icmp -m icmp --icmp-type 8 -j ACCEPT
-A ufw-before-input -p udp -m udp --sport 67 --dport 68 -j ACCEPT
-A ufw-before-input -j ufw-not-local
-A ufw-before-input -d 224.0.0.251/32 -p udp -m udp --dport 5353 -j ACCEPT
-A ufw-before-input -j ufw-user-input
-A ufw-not-local -m addrtype --dst-type LOCAL -j RETURN
-A ufw-not-local -m limit --limit 3/min --limit-burst 10 -j ufw-logging-deny
-A ufw-not-local -j DROP
";
const UFW_IPV6: &str = "-A ufw-before-input -m rt --rt-type 0 -j DROP
-A ufw-before-input -p ipv6-icmp -m icmp6 --icmpv6-type 135 -m hl --hl-eq 255 -j ACCEPT
-A ufw-before-input -s fe80::/10 -d fe80::/10 -p udp -m udp --sport 547 --dport 546 -j ACCEPT
-A ufw-before-input -j ufw-user-input
";
/// Additions of ufw-docker, for IPv4.
pub(crate) const UFW_DOCKER: &str = r#"-A DOCKER-USER -j ufw-user-forward
-A DOCKER-USER -s 10.0.0.0/8 -j RETURN
-A DOCKER-USER -s 172.16.0.0/12 -j RETURN
-A DOCKER-USER -s 192.168.0.0/16 -j RETURN
-A DOCKER-USER -p udp -m udp --sport 53 --dport 1024:65535 -j RETURN
-A DOCKER-USER -d 192.168.0.0/16 -p tcp -m tcp --tcp-flags FIN,SYN,RST,ACK SYN -j ufw-docker-logging-deny
-A DOCKER-USER -d 10.0.0.0/8 -p tcp -m tcp --tcp-flags FIN,SYN,RST,ACK SYN -j ufw-docker-logging-deny
-A DOCKER-USER -d 172.16.0.0/12 -p tcp -m tcp --tcp-flags FIN,SYN,RST,ACK SYN -j ufw-docker-logging-deny
-A DOCKER-USER -d 172.16.0.0/12 -p udp -m udp --dport 0:32767 -j ufw-docker-logging-deny
-A DOCKER-USER -j RETURN
-A ufw-docker-logging-deny -m limit --limit 3/min --limit-burst 10 -j LOG --log-prefix "[UFW DOCKER BLOCK] "
-A ufw-docker-logging-deny -j DROP"#;

/// Returns the addresses of a host, first that of IPv4.
pub(crate) fn addresses() -> [(IpAddr, String); 2] {
    ["10.0.0.1", "2001:db8::1"].map(|address| (address.parse().unwrap(), "eth0".to_owned()))
}

/// Returns the rules of ufw, with additions for both IP versions, and for IPv4.
pub(crate) fn ufw(both: &str, ipv4: &str) -> Ruleset {
    let listing = format!("{UFW}{UFW_IPV4}{both}\n{ipv4}");
    let mut tables = from_iptables::tables("iptables", Family::Ipv4, &listing);
    let listing = format!("{UFW}{UFW_IPV6}{both}").replace("ufw-", "ufw6-");
    tables.extend(from_iptables::tables("ip6tables", Family::Ipv6, &listing));
    Ruleset { tables, ..Ruleset::default() }
}

fn comparison(left: &Value, right: Value) -> Value {
    json!({"match": {"op": "==", "left": left, "right": right}})
}

/// Returns the rules of firewalld 1, or of version 2. The zone of eth0 accepts port 22, and a rich rule drops port 23.
fn firewalld(version: u8) -> Ruleset {
    let eth0 = comparison(&json!({"meta": {"key": "iifname"}}), json!("eth0"));
    let port = |number: u16| {
        comparison(&json!({"payload": {"protocol": "tcp", "field": "dport"}}), json!(number))
    };
    let ipv6 = comparison(&json!({"meta": {"key": "nfproto"}}), json!("ipv6"));
    let route = json!({"fib": {"result": "oif", "flags": ["saddr", "mark", "iif"]}});
    let status = json!({"match": {"op": "in", "left": {"ct": {"key": "status"}}, "right": "dnat"}});
    let jump = |target: &str| json!({"jump": {"target": target}});
    let goto = |target: &str| json!({"goto": {"target": target}});
    let reject = json!({"reject": {"type": "icmpx", "expr": "admin-prohibited"}});
    let mut rules = vec![
        ("filter_PREROUTING", json!([ipv6, comparison(&route, json!(false)), {"drop": null}])),
        ("filter_INPUT", json!([status, {"accept": null}])),
        ("filter_IN_external", json!([jump("filter_IN_external_deny")])),
        ("filter_IN_external", json!([jump("filter_IN_external_allow")])),
        ("filter_IN_external_deny", json!([port(23), {"drop": null}])),
        ("filter_IN_external_allow", json!([port(22), {"accept": null}])),
        ("filter_IN_policy_allow-host-ipv6", json!([{"counter": null}])),
        ("filter_IN_public", json!([reject])),
    ];
    rules.extend(match version {
        1 => vec![
            ("filter_INPUT", json!([jump("filter_INPUT_ZONES")])),
            ("filter_INPUT_ZONES", json!([eth0, goto("filter_IN_external")])),
            ("filter_INPUT_ZONES", json!([goto("filter_IN_public")])),
            ("filter_IN_external", json!([reject])),
        ],
        _ => vec![
            ("filter_INPUT", json!([jump("filter_INPUT_POLICIES")])),
            ("filter_INPUT_POLICIES", json!([eth0, jump("filter_IN_policy_allow-host-ipv6")])),
            ("filter_INPUT_POLICIES", json!([eth0, jump("filter_IN_external")])),
            ("filter_INPUT_POLICIES", json!([eth0, reject])),
            ("filter_INPUT_POLICIES", json!([jump("filter_IN_public")])),
        ],
    });
    let chains = [("filter_PREROUTING", "prerouting"), ("filter_INPUT", "input")].map(|(name, hook)| {
        json!({"chain": {"family": "inet", "table": "firewalld", "name": name, "hook": hook}})
    });
    let rules = rules.into_iter().map(|(chain, statements)| {
        json!({"rule": {"family": "inet", "table": "firewalld", "chain": chain, "expr": statements}})
    });
    let items: Vec<Value> = chains.into_iter().chain(rules).collect();
    Ruleset { tables: from_nft::tables(&json!({"nftables": items})), ..Ruleset::default() }
}

/// Returns the command line for a TCP port that the node reports as closed.
fn line(rules: &Ruleset, port: u16) -> Option<String> {
    let port = NodePort { port, protocol: Protocol::Tcp };
    let ranges = rules.closed_ranges(FirewallMode::Auto, &addresses());
    let range = ranges.iter().find(|range| range.contains(port))?;
    Some(opening_commands([(port, &range.accept_rules)]))
}

fn assert_accepts(rules: &Ruleset, port: u16) {
    for (own, interface) in &addresses() {
        let client = Some(public_address(Family::of(*own)));
        let call = Incoming { interface, client, protocol: Protocol::Tcp, to: (*own, port).into() };
        assert_eq!(call.at_input(rules), Verdict::Accept, "{own}");
    }
}

#[test]
fn ufw_closes_the_ports_that_no_client_may_call() {
    let ssh = "-A ufw-user-input -p tcp -m tcp --dport 22 -j ACCEPT";
    let nodes = "-A ufw-user-input -s 10.0.0.0/24 -p udp -m udp --dport 4789 -j ACCEPT";
    let rules = ufw(ssh, nodes);
    assert_accepts(&rules, 22);
    let ranges = rules.closed_ranges(FirewallMode::Auto, &addresses());
    let ranges = ranges.iter().map(|range| (range.protocol.as_str(), range.first, range.last));
    assert_eq!(
        Vec::from_iter(ranges),
        [("tcp", 1, 21), ("tcp", 23, 65_535), ("udp", 1, 4788), ("udp", 4790, 65_535)]
    );
    assert_eq!(rules.closed_ranges(FirewallMode::Forward, &addresses()), []);
}

#[test]
fn the_line_for_ufw_comes_before_the_rule_that_drops() {
    let drop = |chain: &str| format!("-A {chain} -p tcp -m tcp --dport 80 -j DROP");
    let manual = "ip6tables -I INPUT -p tcp --dport 80 -j ACCEPT && \
                  iptables -I INPUT -p tcp --dport 80 -j ACCEPT";
    for (rule, expected) in [
        (String::new(), "ufw allow 80/tcp"),
        (drop("ufw-user-input"), "ufw delete deny 80 && ufw allow 80/tcp"),
        (drop("INPUT"), manual),
    ] {
        assert_eq!(line(&ufw(&rule, ""), 80).unwrap(), expected);
    }
    let ban = "-A ufw-user-input -s 198.51.100.7/32 -j DROP";
    assert_eq!(line(&ufw("", ban), 80).unwrap(), "ufw allow 80/tcp", "the ban stays first");
}

#[test]
fn the_line_for_firewalld_has_the_zone_of_the_interface() {
    for rules in [1, 2].map(firewalld) {
        assert_accepts(&rules, 22);
        assert_eq!(line(&rules, 22), None);
        assert_eq!(
            line(&rules, 80).unwrap(),
            "firewall-cmd --zone=external --add-port=80/tcp && \
             firewall-cmd --permanent --zone=external --add-port=80/tcp"
        );
        assert!(line(&rules, 23).unwrap().contains("rule priority=-1 port port=23"));
    }
}

#[test]
fn a_port_is_closed_only_if_both_ip_versions_drop() {
    let rules = |family: &str| {
        let chain = json!({"family": family, "table": "own", "name": "incoming", "hook": "input", "policy": "drop"});
        let tables = from_nft::tables(&json!({"nftables": [{"chain": chain}]}));
        Ruleset { tables, ..Ruleset::default() }
    };
    assert_eq!(line(&rules("ip"), 80), None);
    assert_eq!(
        line(&rules("inet"), 80).unwrap(),
        "nft insert rule inet own incoming tcp dport 80 accept"
    );
}
