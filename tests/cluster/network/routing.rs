//! swarmnet makes no host a router, and leaves a router as it is.

use crate::lab::{CLIENT, Lab, SLEEPER, binaries, wait_for};

/// Addresses of a machine in a private network behind node01.
const PRIVATE: [&str; 2] = ["10.31.0.2", "fd00:31::2"];

pub(crate) fn hosts_become_no_routers(lab: &Lab) {
    connect_private_network(lab);
    let routes = |address: &str| lab.on("client", &["ping", "-c", "2", "-W", "1", address]).ok();
    lab.set_options("node01", "ipv6-egress = true");
    wait_for("IPv6 forwarding", || is_on(lab, "net.ipv6.conf.all.forwarding"));
    assert!(!routes(PRIVATE[1]), "with ipv6-egress");

    boot(lab, "sysctl net.ipv4.ip_forward=0");
    assert!(!routes(PRIVATE[0]), "the daemon has started before the engine");
    assert!(routes(PRIVATE[1]), "the host has routed IPv6 before this start");

    let enable = format!("{} enable-forwarding", binaries().join("swarmnet").display());
    boot(lab, &format!("sysctl net.ipv4.ip_forward=0; {enable}"));
    assert!(is_on(lab, "net.ipv4.ip_forward") && !routes(PRIVATE[0]), "forwarding for the engine");
    lab.create(&format!("--name out -p 8080:80 --constraint node.hostname==node01 {SLEEPER}"));
    wait_for("egress of a task", || {
        lab.beside("node01", "out", &["ping", "-c", "1", "-W", "1", CLIENT]).ok()
    });
    lab.ok("node01", &["docker", "run", "--rm", "busybox", "ping", "-c", "1", CLIENT]);
    lab.ok("node01", &["nft", "flush", "ruleset"]);
    wait_for("the table is back after a flush", || !routes(PRIVATE[0]));

    boot(lab, &enable);
    assert!(routes(PRIVATE[0]), "the host has routed IPv4 before this start");
}

fn is_on(lab: &Lab, key: &str) -> bool {
    lab.ok("node01", &["sysctl", "-n", key]).trim() == "1"
}

/// Starts the daemon of node01, and then its engine, with an empty firewall and after a shell line.
fn boot(lab: &Lab, line: &str) {
    lab.lab_ok(&["stop", "node01", "engine"]);
    lab.lab_ok(&["stop", "node01", "daemon"]);
    lab.ok("node01", &["sh", "-ec", &format!("nft flush ruleset; {line}")]);
    lab.lab_ok(&["start", "node01", "daemon"]);
    wait_for("a pass of the daemon", || lab.sh("node01", "nft list table ip swarmnet").ok());
    lab.lab_ok(&["start", "node01", "engine"]);
}

/// Lets node02 play the private machine, and gives the client routes to it through node01.
fn connect_private_network(lab: &Lab) {
    let run = |host: &str, line: &str| lab.ok(host, &["sh", "-ec", line]);
    run(
        "node01",
        &format!(
            "ip link add private type veth peer name private netns {}",
            lab.engine_pid("node02")
        ),
    );
    for (host, last) in [("node01", 1), ("node02", 2)] {
        run(host, &format!("ip addr add 10.31.0.{last}/24 dev private; ip link set private up"));
        run(host, &format!("ip addr add fd00:31::{last}/64 dev private nodad"));
    }
    run("node01", "ip addr add fd00:77::3/64 dev eth0 nodad");
    // Both directions pass node01, as strict reverse path filtering demands.
    run(
        "node02",
        "ip rule add from 10.31.0.2 table 31; ip route add default via 10.31.0.1 table 31",
    );
    run("node02", "ip route add fd00:77::/64 via fd00:31::1");
    run(
        "client",
        "ip addr add fd00:77::1/64 dev eth0 nodad; ip route add fd00:31::/64 via fd00:77::3",
    );
    run("client", "ip route add 10.31.0.0/24 via 10.20.20.110");
    wait_for("the private network", || {
        PRIVATE.iter().all(|it| lab.on("node01", &["ping", "-c1", "-W1", it]).ok())
    });
}
