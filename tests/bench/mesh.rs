//! HTTP requests of several connections through the mesh, against a port that iptables translates on
//! the task's node.
//!
//! The one task runs on node02. The client asks node01 (the frames cross the tunnel), node02 (the backend
//! is local), and the peer's port of node02, in which the mesh has no part. Each path has a client address of
//! its own: together, they open more connections in a minute than one address has ports.

use swarmnet_tests::harness::lab::{Lab, address, assert_contains};
use swarmnet_tests::harness::place::Place;

use crate::dnat::{Dnat, SOURCE};
use crate::figures::Samples;
use crate::machine::cpus;
use crate::report::{Row, Unit};

const ROUNDS: usize = 10;
pub(crate) const WRK: &str = "wrk -t1 -c8 -d1s";
/// Address of the client on the path through the task's own node.
const LOCAL_SOURCE: &str = "10.20.20.52";
const CREATE: &str = "--name who --constraint node.hostname==node02 --publish 8080:80 whoami";

pub(crate) fn measure(lab: &Lab) -> Vec<Row> {
    lab.create(CREATE);
    lab.await_page("client", "http://node01:8080/");
    let _rules = Dnat::to_task(lab, &Place::container(lab, "node02", "who").address("gw0"), 80);
    let peer = format!("node02:{}", Dnat::LOCAL_PORT);
    assert_contains(&lab.curl("client", &format!("http://{peer}/")), &format!("Remote: {SOURCE}:"));
    // Ports of closed connections rest for a minute: there must be enough of them.
    lab.ok("client", &["sysctl", "-q", "-w", "net.ipv4.ip_local_port_range=9000 65535"]);
    let (source, node02) = (format!("{LOCAL_SOURCE}/32"), address("node02"));
    lab.ok("client", &["ip", "addr", "add", &source, "dev", "eth0"]);
    lab.ok("client", &["ip", "route", "add", node02, "dev", "eth0", "src", LOCAL_SOURCE]);
    assert_contains(
        &lab.curl("client", "http://node02:8080/"),
        &format!("Remote: {LOCAL_SOURCE}:"),
    );
    pin_task(lab);
    let targets = ["node01:8080", "node02:8080", &peer, &peer];
    let of_kind = |(kind, options)| {
        let [remote, local, peer, again] = in_turns(lab, targets, options, ROUNDS);
        let row = |name: &str, ours: &Samples, peer: &Samples| {
            let name = format!("mesh, {name}, {kind} connections");
            Row::new(name, Unit::PerSecond, ours.clone(), peer.clone())
        };
        let control = row("peer / itself", &peer, &again).into_control();
        [row("remote task", &remote, &peer), row("local task", &local, &peer), control]
    };
    let kinds = [("kept", ""), ("new", "-H 'Connection: close'")];
    let mut rows: Vec<_> = kinds.into_iter().flat_map(of_kind).collect();
    // The route goes with its source address.
    lab.ok("client", &["ip", "addr", "del", &source, "dev", "eth0"]);
    rows[0].conditions.extend([
        format!("task: docker service create {CREATE}"),
        format!("{WRK}; wrk and the task each have a CPU of their own; no request failed"),
    ]);
    rows
}

/// Asks the targets in turn, another one first in every round; returns their requests per second.
/// The first round warms up and is not counted.
pub(crate) fn in_turns<const N: usize>(
    lab: &Lab,
    targets: [&str; N],
    options: &str,
    rounds: usize,
) -> [Samples; N] {
    let mut rates = [const { Samples::new() }; N];
    for round in 0..rounds {
        for at in (round..round + N).map(|step| step % N) {
            let rate = load(lab, targets[at], options);
            if round > 0 {
                rates[at].push(rate);
            }
        }
    }
    rates.iter().zip(targets).for_each(|(rates, target)| rates.assert_no_broken_round(target));
    rates
}

/// Puts the task on the last CPU; `wrk` runs on the first one.
pub(crate) fn pin_task(lab: &Lab) {
    let (cpu, pid) = ((cpus() - 1).to_string(), lab.pid_of("node02", "who").to_string());
    lab.ok("node02", &["taskset", "--all-tasks", "--cpu-list", "--pid", &cpu, &pid]);
}

/// Asks one target for a while; returns requests per second.
fn load(lab: &Lab, target: &str, options: &str) -> f64 {
    let line = format!("taskset --cpu-list 0 {WRK} {options} http://{target}/");
    let ran = lab.sh("client", &line);
    assert!(ran.ok(), "{line}: {}", ran.text());
    for fault in ["Socket errors", "Non-2xx"] {
        assert!(!ran.stdout.contains(fault), "{target}: a request has failed: {}", ran.stdout);
    }
    let rate = ran.stdout.lines().find_map(|line| line.strip_prefix("Requests/sec:"));
    rate.unwrap().trim().parse().unwrap()
}
