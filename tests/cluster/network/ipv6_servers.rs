//! A swarm of servers that have only IPv6.

use swarmnet_tests::harness::lab::binaries;

use crate::lab::{HOSTS, Lab, assert_contains, wait_for};
use crate::mesh::ipv6::{
    ADDRESSES, CLIENT6, change_addresses, debug, large_transfers_outlive_the_daemon, seen,
};
use crate::platforms::awkward::uplinks;

pub(crate) fn form_a_swarm(lab: &Lab) {
    lab.form();
    change_addresses(lab, "add");
    for host in HOSTS.iter().rev() {
        lab.ok(host, &["docker", "swarm", "leave", "--force"]);
    }
    for host in ["master", "node02"] {
        for uplink in uplinks() {
            lab.ok(host, &["ip", "-4", "addr", "flush", "dev", uplink]);
        }
    }
    lab.docker("swarm init");
    lab.apply_variant_to_swarm();
    servers_join_by_ipv6(lab);
    lab.docker("network create -d overlay --ipv6 --subnet fd06::/64 net");
    let create = |name: &str, host: &str, options: &str| {
        let place = format!("--no-resolve-image --constraint node.ip=={host}");
        lab.create(&format!("--name {name} --network net {place} {options}"));
    };
    create("who", "fd20::120", "-p 8080:80 -p 8080:80/udp whoami --ipv6");
    create("caller", "fd20::100", "whoami");
    packets_travel_by_ipv6(lab);
    large_transfers_outlive_the_daemon(lab);
    a_tunnel_below_the_mtu_of_ipv6_carries_trains(lab);
    managers_elect_by_ipv6(lab);
}

fn servers_join_by_ipv6(lab: &Lab) {
    let token = lab.docker("swarm join-token -q worker");
    assert_contains(&lab.docker("swarm join-token worker"), "[fd20::100]:2377");
    let join = |options: &str| format!("swarm join --token {} {options}", token.trim());
    let by_ipv4 = lab.refused("node01", &join("--advertise-addr 10.20.20.110 [fd20::100]:2377"));
    assert_contains(&by_ipv4, "the nodes of this swarm communicate over IPv6");
    for (host, options) in
        [("node01", "--advertise-addr fd20::110 fd20::100"), ("node02", "[fd20::100]:2377")]
    {
        let joined = lab.sh(host, &format!("docker {}", join(options)));
        assert!(joined.ok(), "{}", joined.text());
    }
    wait_for("three ready nodes", || lab.ready_nodes() == HOSTS.len());
    for (host, address) in &ADDRESSES[1..] {
        assert_eq!(
            lab.docker(&format!("node inspect -f {{{{.Status.Addr}}}} {host}")).trim(),
            *address
        );
    }
}

fn packets_travel_by_ipv6(lab: &Lab) {
    let url = format!("http://{}/?size=5000000", lab.vip("who"));
    assert!(lab.beside("master", "caller", &["curl", "-sm", "20", &url]).stdout.len() >= 5_000_000);
    assert_contains(
        &lab.beside("master", "caller", &["ip", "link", "show", "eth0"]).stdout,
        "mtu 1430",
    );
    for (host, address) in &ADDRESSES[1..] {
        assert_eq!(seen(lab, "client", &format!("[{address}]:8080")).as_deref(), Ok(CLIENT6));
        assert!(seen(lab, host, "localhost:8080").is_ok(), "{host} calls itself");
    }
    assert_eq!(seen(lab, "client", "node01:8080").as_deref(), Ok("10.20.20.50"));
    // The longest datagrams need fragments of the outer packet.
    for (entry, bytes) in [("fd20::100", 1_440), ("10.20.20.110", 1_472), ("fd20::110", 9_000)] {
        let ask = format!(
            "exec 3<>/dev/udp/{entry}/8080; dd if=/dev/zero bs={bytes} count=1 >&3; timeout 1 cat <&3"
        );
        let answer = format!("Datagram: {bytes} bytes");
        wait_for(&answer, || lab.on("client", &["bash", "-c", &ask]).stdout.contains(&answer));
    }
    let swarmnet = binaries().join("swarmnet");
    for command in ["connectivity test", "status"] {
        let ran = lab.sh("master", &format!("{} {command}", swarmnet.display()));
        assert!(ran.ok(), "{}", ran.text());
    }
    assert_contains(&debug(lab, "master", "overlay"), "fd20::120 (alias 24");
}

fn a_tunnel_below_the_mtu_of_ipv6_carries_trains(lab: &Lab) {
    lab.ok("node02", &["ip", "route", "add", "fd20::100", "dev", "eth0", "mtu", "1340"]);
    let vip: std::net::Ipv4Addr = lab.vip("who").parse().unwrap();
    let url = format!("http://[fd06::{:x}]/?size=3000000", vip.octets()[3]);
    wait_for("a long answer in fragments", || {
        lab.beside("master", "caller", &["curl", "-gsm", "5", &url]).stdout.len() >= 3_000_000
    });
}

fn managers_elect_by_ipv6(lab: &Lab) {
    lab.docker("node promote node01 node02");
    wait_for("three managers", || lab.followers_at("node02") == 2);
    lab.lab_ok(&["kill", "master", "daemon"]);
    wait_for("a new leader", || lab.sh("node02", "docker service scale -d caller=0").ok());
}
