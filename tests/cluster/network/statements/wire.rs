//! Packets between containers on two servers, as the network between the servers sees them.

use std::net::Ipv4Addr;

use super::{create_all, docker, remove_networks};
use crate::lab::{Lab, address, assert_contains, wait_for};
use crate::support::vip_client::{Client, Line};

const NETWORK: &str =
    "network create -d overlay -o com.docker.network.driver.overlay.vxlanid_list=";
const VNI: &str = "7801";
/// Longest pause of a connection, in milliseconds, while something happens to a third server.
const PAUSE_MAX: u64 = 1_000;

pub(crate) fn frames_between_nodes(lab: &Lab) {
    lab.form();
    let info = lab.docker("info");
    assert_contains(&info, "Default Address Pool: 10.0.0.0/8");
    assert_contains(&info, "SubnetSize: 24");
    let again = format!("docker {NETWORK}{VNI} wire && docker network rm wire");
    assert!(lab.sh("master", &format!("for i in $(seq 10); do {again} || exit 1; done")).ok());
    lab.docker(&format!("{NETWORK}{VNI} wire"));
    assert_contains(&lab.refused("master", &format!("{NETWORK}{VNI} x")), "is already in use by");
    let long = lab.refused("master", &format!("{NETWORK}7802,7803 x"));
    assert_contains(&long, "invalid VXLAN identifier");

    // The first statements are about the VXLAN header.
    lab.with_direct_routing(false, || {
        create_all(lab, &["--name ends --mode global --network wire whoami"]);
        full_packets_fit_the_network(lab);
    });
    a_cut_ends_and_the_nodes_stay_peers(lab);
    a_third_server_does_not_matter(lab);
    lab.docker("service rm ends");
    remove_networks(lab, "wire");
}

/// Sends a datagram from the task on node01; returns what its receiver answers.
fn answer(lab: &Lab, to: Ipv4Addr, size: usize) -> String {
    let receive = "timeout 3 dd bs=2000 count=1 status=none <&3";
    let line = format!("exec 3<>/dev/udp/{to}/80; printf %0{size}d 0 >&3; {receive}");
    lab.beside("node01", "ends", &["bash", "-c", &line]).stdout
}

/// The MTU of the container is that of the network between the servers, less the head of VXLAN.
fn full_packets_fit_the_network(lab: &Lab) {
    let [own, peer] = ["node01", "node02"].map(address);
    let to = lab.address_in("node02", "ends", "eth0");
    // Behind the head of UDP: eight bytes of VXLAN with the VNI, then an Ethernet frame with an IPv4 packet.
    let frame = format!("@th,96,24 {VNI} @th,224,16 0x0800 @th,368,32 {:#x}", u32::from(to));
    let whole = "ip length 1500 ip frag-off & 0x3fff == 0";
    let rules = format!(
        "ip saddr {own} ip daddr {peer} udp dport 4789 {whole} {frame} counter comment \"whole\"; \
         ip saddr != {own} udp dport 4789 counter comment \"other\";"
    );
    let chain =
        format!("chain out {{ type filter hook ingress device node01 priority filter; {rules} }};");
    lab.switch_nft(&format!("table netdev watch {{ {chain} }}"));
    let packets = |of: &str| {
        let text = lab.switch_nft("list table netdev watch");
        let line = text.lines().find(|line| line.contains(&format!("comment \"{of}\""))).unwrap();
        let number = line.split("packets ").nth(1).unwrap().split(' ').next().unwrap();
        number.parse::<u32>().unwrap()
    };
    assert_contains(&answer(lab, to, 1_422), "Hostname");
    assert_eq!(packets("whole"), 1, "one packet of 1500 bytes");
    // Another source address for the way to the other server.
    let ip = |line: &str| {
        lab.ok("node01", &std::iter::once("ip").chain(line.split(' ')).collect::<Vec<_>>())
    };
    ip("addr add 10.20.20.219/24 dev eth0");
    ip(&format!("route add {peer}/32 dev eth0 src 10.20.20.219"));
    assert_contains(&answer(lab, to, 1_422), "Hostname");
    assert_eq!((packets("whole"), packets("other")), (2, 0), "from the address of the server");
    ip(&format!("route del {peer}/32"));
    ip("addr del 10.20.20.219/24 dev eth0");
    lab.switch_nft("delete table netdev watch");
    let entries = lab.ok("node01", &["bridge", "fdb", "show", "dev", "swn-vx"]);
    assert!(!entries.contains("02:42:"), "the device knows containers: {entries}");
}

fn a_cut_ends_and_the_nodes_stay_peers(lab: &Lab) {
    let to = lab.address_in("node02", "ends", "eth0");
    lab.lab_ok(&["cut", "node01", "node02"]);
    assert_eq!(answer(lab, to, 1), "");
    let shown = docker(lab, "node01", "network inspect wire --format {{.Peers}}");
    lab.lab_ok(&["heal"]);
    assert!(["node01", "node02"].iter().all(|host| shown.contains(address(host))), "{shown}");
    wait_for("an answer after the cut", || !answer(lab, to, 1).is_empty());
}

/// The third one is the only manager: it is killed, started and cut off.
fn a_third_server_does_not_matter(lab: &Lab) {
    let to = lab.address_in("node01", "ends", "eth0");
    let mut rounds = 0..;
    // A busy machine pauses, too, but not each time.
    wait_for("a connection that never pauses", || {
        let name = format!("third{}", rounds.next().unwrap());
        let options = format!("--every 50 {to} 80");
        let client = Client::in_task(lab, ("node02", "ends"), &name, &options);
        wait_for("an answer", || !client.lines(lab).is_empty());
        lab.lab_ok(&["kill", "master", "daemon"]);
        lab.lab_ok(&["start", "master", "daemon"]);
        for host in ["node01", "node02"] {
            lab.lab_ok(&["cut", "master", host]);
        }
        lab.lab_ok(&["heal"]);
        wait_for("three ready nodes", || lab.ready_nodes() == 3);
        let lines = client.finish(lab);
        assert!(lines.iter().all(Line::is_answer), "the connection has ended: {lines:?}");
        let pauses = lines.windows(2).map(|pair| pair[1].at - pair[0].at);
        pauses.max().unwrap_or(u64::MAX) < PAUSE_MAX
    });
}
