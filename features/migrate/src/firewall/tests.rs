use std::collections::BTreeSet;

use serde_json::{from_value, json};
use swarmnet_agent::firewall::read::from_iptables::tables;
use swarmnet_agent::firewall::read::from_nft;
use swarmnet_agent::netlink::diag_message::Listener;
use swarmnet_agent::netlink::family::Family;
use swarmnet_model::Protocol::{Sctp, Tcp, Udp};

use super::*;

/// Rules of an engine up to 29.7 for the mesh port 443.
const ENGINE_28: &str = "*nat
-A DOCKER-INGRESS -p tcp -m tcp --dport 443 -j DNAT --to-destination 172.18.0.2:443
-A POSTROUTING -s 172.18.0.0/16 ! -o docker_gwbridge -j MASQUERADE
*filter
:FORWARD DROP [0:0]
:DOCKER-USER - [0:0]
-A FORWARD -j DOCKER-USER
-A FORWARD -i docker_gwbridge ! -o docker_gwbridge -j ACCEPT
";
/// From 29.8 on, the port is among those of containers.
const ENGINE_29_8: &str = "*nat
:DOCKER - [0:0]
-A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER
-A POSTROUTING -s 172.18.0.0/16 ! -o docker_gwbridge -j MASQUERADE
-A DOCKER ! -i docker_gwbridge -p tcp -m tcp --dport 443 -j DNAT --to-destination 172.18.0.2:443
*filter
:FORWARD ACCEPT [0:0]
:DOCKER - [0:0]
:DOCKER-BRIDGE - [0:0]
:DOCKER-FORWARD - [0:0]
:DOCKER-USER - [0:0]
-A FORWARD -j DOCKER-USER
-A FORWARD -j DOCKER-FORWARD
-A DOCKER -d 172.18.0.2/32 ! -i docker_gwbridge -o docker_gwbridge -p tcp -m tcp --dport 443 -j ACCEPT
-A DOCKER ! -i docker_gwbridge -o docker_gwbridge -j DROP
-A DOCKER-BRIDGE -o docker_gwbridge -j DOCKER
-A DOCKER-FORWARD -j DOCKER-BRIDGE
";
/// With its backend for nftables, the engine has no rule in iptables, and the operator calls the chain.
const ENGINE_WITH_NFTABLES: &str =
    "*filter\n:FORWARD ACCEPT [0:0]\n:DOCKER-USER - [0:0]\n-A FORWARD -j DOCKER-USER\n";
const BLOCK_LIST: &str = "-m set --match-set blocked src -j DROP";

/// A node with the mesh port 443, and the host-mode port 5432 for port 80.
fn node_with(engine: &str, user_rules: &[&str]) -> NodeFirewall {
    let user: String = user_rules.iter().map(|rule| format!("-A DOCKER-USER {rule}\n")).collect();
    let listing = format!("{engine}{user}");
    let rules =
        Ruleset { tables: tables("iptables", Family::Ipv4, &listing), ..Ruleset::default() };
    let bridge = json!({"Containers": {"db": {"IPv4Address": "172.18.0.3/16"}}});
    let task = json!({"Id": "db", "State": "running", "Labels": {}, "Mounts": [], "Ports": [
        {"IP": "0.0.0.0", "PublicPort": 5432, "PrivatePort": 80, "Type": "tcp"},
        {"IP": "::", "PublicPort": 5432, "PrivatePort": 80, "Type": "tcp"},
    ]});
    let mesh_address = "172.18.0.2".parse().ok();
    let mut ports = vec![DockerPort::in_mesh((443, Tcp), mesh_address)];
    ports.extend(ports::of_tasks(&[from_value(task).unwrap()], &from_value(bridge).unwrap()));
    NodeFirewall {
        ports,
        rules: rules.of_operator(),
        mode: FirewallMode::Auto,
        addresses: vec![([10, 0, 0, 1].into(), "eth0".to_owned())],
        subnet: "172.18.0.0/16".parse().ok(),
        mesh_address,
        pool: "172.31.240.0/20".parse().unwrap(),
    }
}

fn node(user_rules: &[&str]) -> NodeFirewall {
    node_with(ENGINE_28, user_rules)
}

fn problems(node: &NodeFirewall) -> String {
    node.blockers().iter().map(|blocker| format!("{}\n", blocker.problem)).collect()
}

/// Returns rules that ban so many clients, one by one.
fn bans(count: u16) -> Vec<String> {
    let ban = |number: u16| format!("-s 11.{}.{}.1/32 -j DROP", number / 256, number % 256);
    (0..count).map(ban).collect()
}

#[test]
fn rules_for_private_ranges_hold_unless_the_firewall_is_bypassed() {
    let node = node(&["-s 10.0.0.0/8 -j RETURN", "-d 172.16.0.0/12 -p tcp -j DROP"]);
    assert_eq!((node.notes(), problems(&node)), (vec![], String::new()));
    assert_eq!(NodeFirewall { mode: FirewallMode::Bypass, ..node }.blockers().len(), 2);
}

#[test]
fn a_rule_for_the_bridge_is_a_blocker_until_it_has_its_replacement() {
    for (old, new) in
        [("-o docker_gwbridge", "-o swn-host"), ("-d 172.18.0.3/32", "-d 172.31.240.0/32")]
    {
        let [old, new] =
            [old, new].map(|to| format!("-s 192.0.2.0/24 {to} -p tcp -m tcp --dport 80 -j DROP"));
        assert!(
            problems(&node(&[&old])).starts_with("the migration would open port 5432/tcp"),
            "{old}"
        );
        assert!(node(&[&old]).notes()[0].contains(&old));
        assert_eq!(problems(&node(&[&old, &new])), "");
    }
}

#[test]
fn a_mesh_port_is_checked_whatever_rules_the_engine_writes() {
    for engine in [ENGINE_28, ENGINE_29_8, ENGINE_WITH_NFTABLES] {
        let closed = node_with(engine, &["-o docker_gwbridge -p tcp -m tcp --dport 443 -j DROP"]);
        assert!(problems(&closed).starts_with("the migration would open port 443/tcp"), "{engine}");
        assert_eq!(problems(&node_with(engine, &[])), "", "{engine}");
    }
}

#[test]
fn a_rule_that_drops_replies_closes_a_port_too() {
    let [old, new] =
        ["docker_gwbridge", "swn-host"].map(|from| format!("-d 10.0.0.50/32 -i {from} -j DROP"));
    assert!(problems(&node(&[&old])).starts_with("the migration would open port 443/tcp"));
    assert!(node(&[&old]).notes()[0].contains("swn-host for replies"));
    assert_eq!(problems(&node(&[&old, &new])), "");
}

#[test]
fn a_port_that_would_close_is_a_blocker() {
    let node = node(&["-d 172.18.0.2/32 -j ACCEPT", "-d 172.16.0.0/12 -j DROP"]);
    assert!(problems(&node).contains("would drop clients of port 443/tcp"));
}

#[test]
fn input_rules_that_would_close_a_port_are_a_blocker() {
    let with_ufw = |rule: &str| {
        let ufw = ":INPUT DROP [0:0]\n:ufw-user-input - [0:0]\n-A INPUT -j ufw-user-input";
        let listing = format!("{ENGINE_28}{ufw}\n-A ufw-user-input {rule} -j ACCEPT\n");
        node_with(&listing, &["-p tcp -m conntrack --ctorigdstport 5432 -j DROP"])
    };
    let closed = with_ufw("-s 10.0.0.0/24");
    assert_eq!(
        problems(&closed),
        "after the migration, the firewall would drop clients of port 443/tcp, in chain INPUT of iptables\n"
    );
    assert!(closed.blockers()[0].remedy.starts_with("ufw allow 443/tcp; or "));
    assert_eq!(problems(&NodeFirewall { mode: FirewallMode::Forward, ..closed }), "");
    assert_eq!(problems(&with_ufw("-p tcp -m tcp --dport 443")), "");
    let unknown = problems(&with_ufw("-m set --match-set office src"));
    assert!(unknown.starts_with("cannot tell whether the migration would close port 443/tcp"));
}

#[test]
fn input_rules_keep_a_port_closed_by_ipv6() {
    let mut node = node(&["-p tcp -m conntrack --ctorigdstport 443 -j DROP"]);
    node.addresses.push(("2001:db8::1".parse().unwrap(), "eth0".to_owned()));
    node.rules.tables.extend(tables("ip6tables", Family::Ipv6, "*filter\n:INPUT DROP [0:0]\n"));
    assert_eq!(problems(&node), "");
    assert_ne!(problems(&NodeFirewall { mode: FirewallMode::Forward, ..node }), "");
}

#[test]
fn a_closed_port_does_not_open_by_ipv6() {
    for (rule, problem) in [
        ("-j DROP", "after the migration, port 443/tcp would be open to IPv6 clients"),
        ("-m set ! --match-set office src -j DROP", "cannot tell whether the migration would open"),
    ] {
        let mut node = node(&[&format!("-p tcp -m conntrack --ctorigdstport 443 {rule}")]);
        node.addresses.push(("2001:db8::1".parse().unwrap(), "eth0".to_owned()));
        assert!(problems(&node).starts_with(problem), "{}", problems(&node));
        let remedy = node.blockers()[0].remedy.replace("ip6tables -I", "-A");
        let listing = format!("*filter\n:FORWARD ACCEPT [0:0]\n{remedy}\n");
        node.rules.tables.extend(tables("ip6tables", Family::Ipv6, &listing));
        assert_eq!(problems(&node), "");
    }
}

#[test]
fn an_unknown_verdict_is_a_blocker_unless_the_same_rules_decide() {
    let old = "-o docker_gwbridge -m set ! --match-set office src -j DROP";
    let new = "-o swn-host -m set ! --match-set office src -j DROP";
    assert_eq!(problems(&node(&[BLOCK_LIST])), "");
    let unknown = problems(&node(&[BLOCK_LIST, old]));
    assert!(unknown.starts_with("cannot tell whether the migration would open port 443/tcp"));
    assert_eq!(problems(&node(&[BLOCK_LIST, old, new])), "");
}

#[test]
fn a_set_of_destinations_is_a_blocker() {
    let by_iptables = node(&["-m set --match-set containers dst -j DROP"]);
    assert!(
        problems(&by_iptables).starts_with("cannot tell whether the migration would open port 443")
    );

    let interface = json!({"meta": {"key": "oifname"}});
    let test = json!({"match": {"op": "==", "left": interface, "right": "@bridges"}});
    let verdict_map = json!({"vmap": {"key": interface, "data": "@verdicts"}});
    let incoming = json!({"meta": {"key": "iifname"}});
    let of_replies = json!({"match": {"op": "==", "left": incoming, "right": "@bridges"}});
    let client = json!({"payload": {"protocol": "ip", "field": "daddr"}});
    let to_client = json!({"match": {"op": "==", "left": client, "right": "10.0.0.50"}});
    let drop = json!({"drop": null});
    for statements in
        [json!([test, drop]), json!([verdict_map]), json!([of_replies, to_client, drop])]
    {
        let listing = json!({"nftables": [
            {"chain": {"family": "inet", "table": "own", "name": "forward", "hook": "forward"}},
            {"rule": {"family": "inet", "table": "own", "chain": "forward", "expr": statements}},
        ]});
        let mut by_nft = node(&[]);
        by_nft.rules.tables.extend(from_nft::tables(&listing));
        assert!(problems(&by_nft).starts_with("cannot tell whether"), "{statements}");
    }
}

#[test]
fn rules_that_cannot_be_read_are_a_blocker() {
    let mut node = node(&[]);
    node.rules.unread = Some("nft refused".to_owned());
    assert!(problems(&node).ends_with("the firewall cannot be read: nft refused\n"));
}

#[test]
fn a_port_that_the_node_does_not_see_is_checked_too() {
    let old = "-o docker_gwbridge -p udp -m udp --dport 9000:9100 -j DROP";
    let new = "-o swn-host -p udp -m udp --dport 9000:9100 -j DROP";
    let unlisted = problems(&node(&[old]));
    assert!(
        unlisted.starts_with("if a service publishes it, the migration would open port 9000/udp")
    );
    assert_eq!(problems(&node(&[old, new])), "");
}

#[test]
fn the_last_of_many_ports_is_checked() {
    let mut node = node(&["-o docker_gwbridge -p tcp -m tcp --dport 39999 -j DROP"]);
    let range = (10_000..40_000).map(|number| (number, Tcp));
    node.ports.extend(range.map(|port| DockerPort::in_mesh(port, node.mesh_address)));
    assert!(problems(&node).starts_with("the migration would open port 39999/tcp"));
}

#[test]
fn the_last_of_many_clients_is_checked() {
    let old = "-s 200.0.0.0/8 -o docker_gwbridge -j DROP";
    let new = "-s 200.0.0.0/8 -o swn-host -j DROP";
    for (count, problem) in [(40, "the migration would open"), (600, "cannot tell whether")] {
        let bans = bans(count);
        let mut rules: Vec<&str> = bans.iter().map(String::as_str).collect();
        rules.push(old);
        assert!(problems(&node(&rules)).starts_with(problem), "{count}");
        rules.push(new);
        assert_eq!(problems(&node(&rules)), "", "{count}");
    }
}

#[test]
fn a_manager_takes_the_mesh_ports_from_the_services() {
    let service = |protocol| {
        let ports = json!([
            {"Protocol": protocol, "PublishedPort": 53, "PublishMode": "ingress"},
            {"Protocol": "tcp", "PublishedPort": 80, "PublishMode": "host"},
        ]);
        from_value(json!({"ID": "s", "Spec": {"Name": "dns"}, "Endpoint": {"Ports": ports}}))
            .unwrap()
    };
    assert_eq!(ports::of_services(&[service("udp")]).unwrap(), BTreeSet::from([(53, Udp)]));
    assert!(ports::of_services(&[service("quic")]).is_err());
}

#[test]
fn a_worker_takes_them_from_the_ingress_network() {
    let ingress = |ports| from_value(json!({"Services": {"web": {"Ports": ports}}})).unwrap();
    let announced = ingress(json!([
        "Target: 80, Publish: 80",
        "Target: 1, Publish: 53",
        "Target: 2, Publish: 53"
    ]));
    let held = [80, 53].map(|port| Listener::unknown(Tcp.number(), port));
    let expected = BTreeSet::from([(53, Tcp), (53, Udp), (53, Sctp), (80, Tcp)]);
    assert_eq!(ports::of_ingress(&announced, &held).unwrap(), expected);
    assert!(ports::of_ingress(&ingress(json!(["80:80/tcp"])), &held).is_err());
}
