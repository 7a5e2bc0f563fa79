use swarmnet_agent::firewall::read::from_iptables::tables;
use swarmnet_agent::netlink::family::Family;
use swarmnet_model::network::private_ports::PrivatePort;
use swarmnet_model::{Item, Protocol, testing};

use super::*;

/// Like ufw with its default policies, after `ufw allow 443/tcp`.
const UFW: &str = "*filter
:INPUT DROP [0:0]
:FORWARD DROP [0:0]
:DOCKER-USER - [0:0]
-A INPUT -i lo -j ACCEPT
-A INPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A INPUT -p tcp -m tcp --dport 443 -j ACCEPT
-A FORWARD -j DOCKER-USER
-A FORWARD -i docker_gwbridge ! -o docker_gwbridge -j ACCEPT
";

/// Returns a node with the mesh ports 443 and 5432.
fn node(listing: &str) -> Restrictions {
    let port = |number| ServicePort {
        service: "app".to_owned(),
        port: PortSpec {
            name: String::new(),
            protocol: Protocol::Tcp,
            target_port: number,
            published_port: number,
            mode: PublishMode::Ingress,
        },
        rules: PublishRules::default(),
        is_served_here: true,
    };
    let rules = Ruleset { tables: tables("iptables", Family::Ipv4, listing), ..Ruleset::default() };
    Restrictions {
        ports: vec![port(443), port(5432)],
        firewall: rules.of_operator(),
        addresses: vec![([10, 0, 0, 1].into(), "eth0".to_owned())],
        ..Restrictions::default()
    }
}

fn problems(node: &Restrictions) -> Vec<String> {
    node.blockers().into_iter().map(|blocker| blocker.problem).collect()
}

fn list(text: &str) -> Vec<IpNetwork> {
    text.split(',').map(|prefix| prefix.parse().unwrap()).collect()
}

#[test]
fn each_restriction_is_named_with_its_port() {
    let mut node = node("");
    node.ports[0].rules.allow = list("0.0.0.0/0,::/0");
    assert_eq!(problems(&node), [""; 0]);

    node.ports[0].rules.allow = list("192.0.2.0/24");
    node.ports[0].rules.deny = list("192.0.2.7");
    node.ports[0].rules.addresses = list("10.0.0.1");
    node.ports[1].rules.private_ports = [PrivatePort::of(&node.ports[1].port)].into();
    node.node_rules.closed = NodeRules::read_ports("5432").unwrap();
    node.earlier_ports = [("443/tcp", "app"), ("443/udp", "app"), ("8080/tcp", "old")]
        .map(|(port, service)| (port.parse().unwrap(), service.to_owned()))
        .into();
    let expected = [
        "Docker Swarm would open port 443/tcp of service app: it ignores the label swarmnet.publish.allow, \
         and the label swarmnet.publish.deny, and the label swarmnet.publish.address",
        "Docker Swarm would open port 5432/tcp of service app: it ignores the limit of a database to private \
         clients, and the option closed-ports",
        "Docker Swarm would open port 443/udp of service app: it was published at the migration",
        "Docker Swarm would open port 8080/tcp of service old: it was published at the migration",
    ];
    assert_eq!(problems(&node), expected);
}

#[test]
fn the_restrictions_of_a_node_concern_only_the_ports_that_it_serves() {
    let mut node = Restrictions { has_bans: true, ..node(UFW) };
    node.node_rules.allow = list("10.0.0.0/8");
    node.ports[1].is_served_here = false;
    let expected = "Docker Swarm would open port 443/tcp of service app: it ignores the option allowed-clients, \
                    and the bans of this node";
    assert_eq!(problems(&node), [expected]);
}

#[test]
fn input_rules_block_only_for_the_ports_that_they_close() {
    for (rule, ending) in [
        ("", "which closes the port"),
        (
            "-A INPUT -s 192.0.2.0/24 -p tcp -m tcp --dport 5432 -j ACCEPT\n",
            "which may drop some clients",
        ),
    ] {
        let found = problems(&node(&format!("{UFW}{rule}")));
        let [problem] = found.as_slice() else { panic!("{found:?}") };
        assert!(problem.contains("port 5432/tcp") && problem.ends_with(ending), "{problem}");
    }
    let closed_for_docker = format!("{UFW}-A DOCKER-USER -p tcp -m tcp --dport 5432 -j DROP\n");
    assert_eq!(problems(&node(&closed_for_docker)), [""; 0]);
    let mut like_docker = node(UFW);
    like_docker.node_rules.firewall = FirewallMode::Forward;
    assert_eq!(problems(&like_docker), [""; 0]);
}

#[test]
fn the_remedy_closes_both_ip_versions() {
    let remedy = opening("53/udp".parse().unwrap(), "dns", "").remedy;
    let expected = "close it to unwanted clients, and save the rules so that they survive a boot, as in: \
                    iptables -I DOCKER-USER -p udp -m conntrack --ctorigdstport 53 --ctstate DNAT \
                    --ctdir ORIGINAL -j DROP; ip6tables -I INPUT -p udp --dport 53 -j DROP";
    assert_eq!(remedy, expected);
}

#[test]
fn only_enforced_policies_are_named() {
    let policy = |service: &str, callers, egress| ServicePolicy {
        service: service.to_owned(),
        callers,
        egress,
        why: Vec::new(),
    };
    let policies = vec![
        policy("db", Protection::Enforced, Protection::Open),
        policy("mail", Protection::Open, Protection::Enforced),
        policy("web", Protection::Audited, Protection::Open),
    ];
    assert_eq!(
        problems(&Restrictions { policies, ..node("") }),
        ["Docker Swarm would not enforce the network policy of db, mail"]
    );
}

#[test]
fn without_managers_a_node_names_the_policies_of_its_tasks() {
    let task = |id: &str, service: &str, labels: &[(&str, &str)]| {
        let mut assigned = testing::assigned(testing::task(id, service));
        assigned.policy = testing::labels(labels);
        Item::Task(Box::new(assigned))
    };
    let egress = [("swarmnet.policy.egress", "203.0.113.0/24")];
    let tasks = [task("a", "mail", &egress), task("b", "mail", &egress), task("c", "web", &[])];
    let policies = observe::policies_of_own_tasks(&testing::view(tasks));
    assert_eq!(
        problems(&Restrictions { policies, ..node("") }),
        ["Docker Swarm would not enforce the network policy of mail"]
    );
}
