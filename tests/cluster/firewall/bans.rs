//! The switch between the fast path and netfilter, at the first rule of a node and after its last.

use std::time::Duration;

use swarmnet_tests::harness::clients::{Client, Connection};

use super::{BANNED, WHO, await_filtered, reaches, run};
use crate::lab::{CLIENT, Lab, wait_for, within};
use crate::mesh::ipv6::{CLIENT6, change_addresses};

/// A remote task, a local task, and a port in host mode.
const PORTS: [&str; 3] = ["10.20.20.110:8080", "10.20.20.120:8080", "10.20.20.120:8081"];
const PORTS6: [&str; 3] = ["[fd20::110]:8080", "[fd20::120]:8080", "[fd20::120]:8081"];
const NODES: [&str; 2] = ["node01", "node02"];
/// Commands that ban a client and lift the ban, and the seconds within which the ban holds.
const BANS: [(&str, &str, u64); 6] = [
    ("iptables -I DOCKER-USER -s $ip -j REJECT", "iptables -F DOCKER-USER", 1),
    ("iptables -t raw -I PREROUTING -s $ip -j DROP", "iptables -t raw -D PREROUTING 1", 1),
    ("iptables -t mangle -I FORWARD -s $ip -j DROP", "iptables -t mangle -F", 1),
    (
        "nft \"table inet own { set bans { type ipv4_addr; elements = { $ip }; }; \
         chain f { type filter hook forward priority -10; ip saddr @bans drop; }; }\"",
        "nft delete table inet own",
        1,
    ),
    ("ip route add blackhole $ip", "ip route del blackhole $ip", 1),
    ("iptables-legacy -I FORWARD -s $ip -j DROP", "iptables-legacy -F", 5),
];

pub(crate) fn keep_open_connections(lab: &Lab) {
    lab.create(WHO);
    run(lab, "client", &format!("ip addr add {BANNED}/24 dev eth0"));
    lab.create("--name bridged --constraint node.hostname==node01 whoami");
    let on_bridge = Client::in_task(lab, "node01", "bridged", PORTS[0]);
    let mut open = on_bridge.connect(1);
    run(lab, "node01", &format!("iptables -I DOCKER-USER -s {BANNED} -j DROP"));
    await_filtered(lab, "node01", true);
    open.extend(on_bridge.connect(1));
    run(lab, "node01", "iptables -F DOCKER-USER");
    await_filtered(lab, "node01", false);
    switch_under_load(lab, "iptables", [CLIENT, BANNED], PORTS);
    request_on(&mut open);
    run(lab, "client", &format!("ip addr del {BANNED}/24 dev eth0"));
}

pub(crate) fn keep_open_ipv6_connections(lab: &Lab) {
    lab.create(WHO);
    change_addresses(lab, "add");
    run(lab, "client", "ip addr add fd20::51/64 dev eth0 nodad preferred_lft 0");
    switch_under_load(lab, "ip6tables", [CLIENT6, "fd20::51"], PORTS6);
}

fn switch_under_load(lab: &Lab, iptables: &str, [allowed, banned]: [&str; 2], ports: [&str; 3]) {
    let on_nodes = |rule: &str| NODES.map(|host| run(lab, host, &format!("{iptables} {rule}")));
    let await_ban =
        |holds| wait_for("the ban", || ports.iter().all(|to| reaches(lab, banned, to) != holds));
    await_ban(false);
    let clients = ports.map(|to| Client::outside(lab, to));
    let connect = || clients.iter().flat_map(|client| client.connect(3));
    let (mut open, loads) = (Vec::from_iter(connect()), clients.each_ref().map(Client::load));
    // These tasks speak first after the switch.
    let mut waiting = Vec::from_iter(connect());
    waiting.iter_mut().for_each(|it| it.send(Duration::from_secs(4)).unwrap());

    on_nodes(&format!("-I DOCKER-USER -s {banned} -j DROP"));
    on_nodes("-I DOCKER-USER -m conntrack --ctstate INVALID -j DROP");
    await_ban(true);
    assert!(ports.iter().all(|to| reaches(lab, allowed, to)));
    waiting.iter_mut().for_each(|it| _ = it.receive().unwrap());
    open.extend(connect());
    request_on(&mut open);

    on_nodes("-F DOCKER-USER");
    await_ban(false);
    NODES.iter().for_each(|host| await_filtered(lab, host, false));
    request_on(&mut open);
    loads.into_iter().for_each(|load| load.assert_no_failure("both switches"));

    let mut of_banned = clients[0].connect(1);
    on_nodes(&format!("-I DOCKER-USER -s {allowed} -p tcp -j REJECT --reject-with tcp-reset"));
    wait_for("the end of a banned client's open connection", || of_banned[0].request().is_err());
    on_nodes("-F DOCKER-USER");
    NODES.iter().for_each(|host| await_filtered(lab, host, false));
}

fn request_on(connections: &mut [Connection]) {
    connections.iter_mut().for_each(|it| _ = it.request().unwrap());
}

pub(crate) fn hold_within_a_second(lab: &Lab) {
    lab.create(WHO);
    run(lab, "client", &format!("ip addr add {BANNED}/24 dev eth0"));
    for (ban, lift, seconds) in BANS {
        await_filtered(lab, "node01", false);
        wait_for("the client before its ban", || reaches(lab, BANNED, PORTS[0]));
        run(lab, "node01", &format!("ip={BANNED}; {ban}; sleep {seconds}"));
        assert!(!reaches(lab, BANNED, PORTS[0]), "{ban}");
        assert!(reaches(lab, CLIENT, PORTS[0]), "{ban}");
        run(lab, "node01", &format!("ip={BANNED}; {lift}"));
    }
}

/// `nft` that cannot list the rules while a file has lines, and takes one line for each failure.
const FAILING_NFT: &str = r#"cp "$(command -v nft)" /run/nft.real
cat >/run/nft.failing <<'END'
#!/bin/sh
case "$*" in *"list ruleset") [ ! -s /run/nft.failures ] || { sed -i 1d /run/nft.failures; exit 1; } ;; esac
exec /run/nft.real "$@"
END
chmod +x /run/nft.failing
mount --bind /run/nft.failing "$(command -v nft)""#;

pub(crate) fn are_assumed_only_while_rules_stay_unreadable(lab: &Lab) {
    lab.create(WHO);
    change_addresses(lab, "add");
    await_filtered(lab, "node01", false);
    run(lab, "node01", FAILING_NFT);
    let fail = |times: u32| {
        run(lab, "node01", &format!("seq {times} >/run/nft.failures; nft add table ip t{times}"))
    };
    fail(1);
    wait_for("a failed listing", || run(lab, "node01", "cat /run/nft.failures").is_empty());
    let forwards_ipv6 =
        || run(lab, "node01", "cat /proc/sys/net/ipv6/conf/all/forwarding").trim() == "1";
    assert!(!within(Duration::from_secs(4), forwards_ipv6));
    fail(1_000);
    await_filtered(lab, "node01", true);
    fail(0);
    await_filtered(lab, "node01", false);
}
