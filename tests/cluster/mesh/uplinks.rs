//! Published ports on every address and device of a node, however late it comes; and nodes whose
//! address no device holds.

use std::collections::BTreeSet;

use crate::lab::{HOSTS, Lab, address, assert_contains, wait_for};
use crate::operations::connectivity::is_good;
use crate::platforms::awkward::source_table;
use crate::support::vip_client::{Client, WHOAMI, container};

fn whoami_on(lab: &Lab, node: &str) {
    let place = format!("--constraint node.hostname=={node}");
    lab.create(&format!("--name who {place} --publish 8080:80 whoami"));
}

/// Runs `ip` on a host.
fn ip(lab: &Lab, host: &str, line: &str) {
    let words: Vec<&str> = std::iter::once("ip").chain(line.split(' ')).collect();
    lab.ok(host, &words);
}

pub(crate) fn a_second_card_answers(lab: &Lab) {
    lab.form();
    whoami_on(lab, "node02");
    ip(lab, "client", "addr add 192.168.7.50/24 dev eth0");
    for (host, addr) in [("node01", "192.168.7.110"), ("node02", "192.168.7.120")] {
        // A card of its own on the same wire.
        ip(lab, host, "link add card2 link eth0 type macvlan mode bridge");
        ip(lab, host, &format!("addr add {addr}/24 dev card2"));
        ip(lab, host, "link set card2 up");
        let url = format!("http://{addr}:8080/");
        // One request: nobody is refused while the device is new.
        let answer = lab.on("client", &["curl", "--silent", "--fail", "--max-time", "20", &url]);
        assert_contains(&answer.stdout, "192.168.7.50");
        ip(lab, host, "link del card2");
    }
    ip(lab, "client", "addr del 192.168.7.50/24 dev eth0");
}

pub(crate) fn local_containers_reach_published_ports(lab: &Lab) {
    lab.form();
    whoami_on(lab, "node02");
    for host in ["node01", "node02"] {
        let show = ["ip", "-4", "-o", "address", "show", "docker0"];
        let shown = lab.ok(host, &show);
        let bridge = shown.split_whitespace().find_map(|word| word.strip_suffix("/16")).unwrap();
        for target in [bridge, address(host)] {
            let run = ["engine", host, "--", "run", "--rm", "busybox", WHOAMI, "call"];
            let call = ["--count", "1", target, "8080"];
            let said = lab.lab_ok(&[&run[..], &call].concat());
            assert_contains(&said, &container(lab, "node02", "who"));
        }
    }
}

pub(crate) fn addresses_move_with_their_connections(lab: &Lab) {
    const ADDR: &str = "10.20.20.200";
    lab.form();
    whoami_on(lab, "node02");
    ip(lab, "node01", &format!("addr add {ADDR}/24 dev eth0"));
    let client = Client::on_host(lab, "client", "moved", &format!("--every 20 {ADDR} 8080"));
    wait_for("an answer", || !client.lines(lab).is_empty());
    for (from, to) in [("node01", "node02"), ("node02", "master"), ("master", "node01")] {
        ip(lab, from, &format!("addr del {ADDR}/24 dev eth0"));
        ip(lab, to, &format!("addr add {ADDR}/24 dev eth0"));
        // What keepalived does with a gratuitous ARP.
        ip(lab, "client", &format!("neigh flush to {ADDR}"));
        let before = client.lines(lab).len();
        wait_for("answers by the other node", || client.lines(lab).len() > before + 10);
    }
    let mut said: Vec<String> = client.finish(lab).into_iter().map(|line| line.said).collect();
    said.dedup();
    assert_eq!(said.len(), 1, "one connection to one task: {said:?}");
    ip(lab, "node01", &format!("addr del {ADDR}/24 dev eth0"));
}

/// Every host leaves its swarm, if it is in one; the manager last.
fn leave(lab: &Lab) {
    for host in HOSTS.iter().rev() {
        lab.on(host, &["docker", "swarm", "leave", "--force"]);
    }
}

/// The client host stands between the nodes and gives each another address, by which a node does not
/// reach itself.
const TRANSLATION: &str = "
table ip elastic {
  map inside { type ipv4_addr : ipv4_addr; elements = {
    203.0.113.100 : 10.20.20.100, 203.0.113.110 : 10.20.20.110, 203.0.113.120 : 10.20.20.120 } }
  map outside { type ipv4_addr : ipv4_addr; elements = {
    10.20.20.100 : 203.0.113.100, 10.20.20.110 : 203.0.113.110, 10.20.20.120 : 203.0.113.120 } }
  chain first {
    type filter hook prerouting priority raw;
    ip saddr . ip daddr { 10.20.20.100 . 203.0.113.100, 10.20.20.110 . 203.0.113.110,
      10.20.20.120 . 203.0.113.120 } drop
  }
  chain in { type nat hook prerouting priority dstnat; dnat to ip daddr map @inside; }
  chain own { type nat hook output priority -100; dnat to ip daddr map @inside; }
  chain out {
    type nat hook postrouting priority srcnat;
    ct original ip daddr 203.0.113.0/24 snat to ip saddr map @outside;
  }
}";

pub(crate) fn nodes_meet_by_addresses_that_no_device_holds(lab: &Lab) {
    leave(lab);
    let elastic = |host: &str| address(host).replace("10.20.20", "203.0.113");
    lab.ok("client", &["sysctl", "-qw", "net.ipv4.ip_forward=1"]);
    lab.ok("client", &["sysctl", "-qw", "net.ipv4.conf.all.send_redirects=0"]);
    lab.ok("client", &["sysctl", "-qw", "net.ipv4.conf.eth0.send_redirects=0"]);
    lab.ok("client", &["nft", TRANSLATION]);
    let change_routes = |verb: &str| {
        for table in BTreeSet::from(["main", source_table()]) {
            let line = format!("route {verb} 203.0.113.0/24 via 10.20.20.50 table {table}");
            HOSTS.iter().for_each(|host| ip(lab, host, &line));
        }
    };
    change_routes("add");
    let master = elastic("master");
    lab.docker(&format!("swarm init --advertise-addr {master}"));
    // These addresses are public, and the case is about plain VXLAN.
    lab.ok("master", &["swarmnet", "settings", "set", "network.encryption", "never"]);
    lab.apply_variant_to_swarm();
    let token = lab.docker("swarm join-token --quiet worker");
    for host in &HOSTS[1..] {
        let (own, manager) = (elastic(host), format!("{master}:2377"));
        let join = ["docker", "swarm", "join", "--token", token.trim(), "--advertise-addr", &own];
        lab.ok(host, &[&join[..], &[&manager]].concat());
    }
    wait_for("three ready nodes", || lab.ready_nodes() == 3);
    whoami_on(lab, "node02");
    for host in HOSTS {
        for target in [address(host), &elastic(host)] {
            let url = format!("http://{target}:8080/");
            wait_for("an answer", || lab.curl("client", &url).contains("Hostname"));
            assert_contains(&lab.curl(host, &url), "Hostname");
        }
    }
    wait_for("full frames between all nodes", || is_good(lab));
    leave(lab);
    change_routes("del");
    lab.ok("client", &["nft", "delete table ip elastic"]);
}

/// Addresses for packets between containers, beside those of the swarm.
const DATA_PATH: &str = "10.77.77";

/// The swarm of the other cases ends here.
pub(crate) fn packets_between_containers_take_the_data_path_address(lab: &Lab) {
    leave(lab);
    let data_path = |host: &str| address(host).replace("10.20.20", DATA_PATH);
    for host in HOSTS {
        ip(lab, host, &format!("addr add {}/24 dev eth0", data_path(host)));
    }
    let drop = "udp dport 4789 ip daddr 10.20.20.0/24 drop";
    let chain = format!("chain frames {{ type filter hook forward priority 0; {drop}; }}");
    lab.switch_nft(&format!("table bridge elsewhere {{ {chain}; }}"));
    let own = data_path("master");
    lab.docker(&format!("swarm init --advertise-addr 10.20.20.100 --data-path-addr {own}"));
    lab.apply_variant_to_swarm();
    let token = lab.docker("swarm join-token --quiet worker");
    for host in &HOSTS[1..] {
        let own = data_path(host);
        let join = ["docker", "swarm", "join", "--token", token.trim(), "--data-path-addr", &own];
        lab.ok(host, &[&join[..], &["10.20.20.100:2377"]].concat());
    }
    wait_for("three ready nodes", || lab.ready_nodes() == 3);
    whoami_on(lab, "node02");
    wait_for("an answer through another node", || {
        lab.curl("client", "http://10.20.20.110:8080/").contains("Hostname")
    });
    wait_for("full frames between all nodes", || is_good(lab));
    leave(lab);
    for host in HOSTS {
        ip(lab, host, &format!("addr del {}/24 dev eth0", data_path(host)));
    }
    lab.switch_nft("delete table bridge elsewhere");
}
