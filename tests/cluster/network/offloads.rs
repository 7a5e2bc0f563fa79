//! Bulk transfers on every packet path, through network cards that really segment and checksum.

use swarmnet_tests::harness::engine::Engine;

use crate::lab::{HOSTS, Lab, SLEEPER, wait_for};

const BYTES: &str = "5000000";
/// Server at port 80 that sends back what it gets, so that each transfer is bulk in both directions.
const ECHO: &str = "busybox busybox nc -ll -p 80 -e cat";
/// Client for `bash -c`, with bytes, address and port; prints the number of bytes that came back.
const TRANSFER: &str = "exec 3<>/dev/tcp/$1/$2; head -c $0 /dev/zero >&3 & head -c $0 <&3 | wc -c";

pub(crate) fn bulk_passes_on_every_path(engine: Engine) {
    let lab = Lab::on_engine(engine, "offloads", &["--swarm", "--nics", "tap"]);
    for (host, last) in [("client", 50), ("master", 100), ("node01", 110), ("node02", 120)] {
        lab.ok(host, &["ip", "addr", "add", &format!("fd20::{last}/64"), "dev", "eth0", "nodad"]);
    }
    lab.set_options("node02", "ipv6-egress = true");
    lab.docker("network create -d overlay --ipv6 --subnet 10.77.0.0/24 --subnet fd77::/64 net");
    let on = |host: &str| format!("--network net --constraint node.hostname=={host}");
    let ports = "-p 8080:80 -p mode=host,published=8081,target=80";
    lab.create(&format!("--name echo {} {ports} --stop-signal KILL {ECHO}", on("node01")));
    lab.create(&format!("--name caller {} {SLEEPER}", on("node02")));
    let mut outside = lab.spawn("client", &["busybox", "nc", "-ll", "-p", "9000", "-e", "cat"]);
    // The task forwards port 9000 to the outside, as a VPN gateway or a NAT router does.
    let nat = "sysctl net.ipv4.ip_forward=1; iptables -t nat -A POSTROUTING -o gw0 -p tcp --dport 9000 -j MASQUERADE; \
               iptables -t nat -A PREROUTING -p tcp --dport 9000 -j DNAT --to 10.20.20.50";
    assert!(lab.beside("node01", "echo", &["sh", "-ec", nat]).ok());

    every_path(&lab);
    HOSTS.iter().for_each(|host| lab.set_options(host, "encapsulation = \"kernel\""));
    every_path(&lab);
    outside.kill().unwrap();
    outside.wait().unwrap();
    lab.stop();
}

fn every_path(lab: &Lab) {
    let task = lab.address_in("node01", "echo", "eth0");
    let (task6, task, vip) =
        (format!("fd77::{:x}", task.octets()[3]), task.to_string(), vip_on_overlay(lab));
    let mut failed = Vec::new();
    for (path, from, address, port) in [
        ("routing mesh, local task", "client", "10.20.20.110", "8080"),
        ("routing mesh, remote task", "client", "10.20.20.120", "8080"),
        ("routing mesh by IPv6, local task", "client", "fd20::110", "8080"),
        ("routing mesh by IPv6, remote task", "client", "fd20::120", "8080"),
        ("routing mesh from the host", "master", "127.0.0.1", "8080"),
        ("routing mesh from a task", "task", "10.20.20.100", "8080"),
        ("host-mode port", "client", "10.20.20.110", "8081"),
        ("overlay", "task", &task, "80"),
        ("overlay by IPv6", "task", &task6, "80"),
        ("VIP", "task", &vip, "80"),
        ("egress", "task", "10.20.20.50", "9000"),
        ("egress by IPv6", "task", "fd20::50", "9000"),
        ("egress through another task", "task", &task, "9000"),
    ] {
        let passes = |bytes: &str| {
            let line = ["timeout", "20", "bash", "-c", TRANSFER, bytes, address, port];
            let ran = if from == "task" {
                lab.beside("node02", "caller", &line)
            } else {
                lab.on(from, &line)
            };
            ran.stdout.trim() == bytes
        };
        wait_for(path, || passes("1"));
        let before = refused_frames(lab);
        let (has_passed, refused) = (passes(BYTES), refused_frames(lab) - before);
        if !has_passed || refused > 0 {
            failed.push(format!("{path}: complete {has_passed}, {refused} frames refused"));
        }
    }
    assert!(failed.is_empty(), "{}", failed.join("\n"));
}

fn vip_on_overlay(lab: &Lab) -> String {
    let shown = lab.docker("service inspect echo --format {{.Endpoint.VirtualIPs}}");
    shown.split([' ', '/']).find(|word| word.starts_with("10.77.")).unwrap().to_owned()
}

fn refused_frames(lab: &Lab) -> usize {
    HOSTS
        .iter()
        .map(|host| lab.lab_ok(&["logs", host, "supervisor"]).matches("refused frame").count())
        .sum()
}
