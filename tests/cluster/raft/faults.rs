//! Managers that are killed, frozen, cut off or without a disk while clients write: what is acknowledged stays, what
//! is read is current, and those that are left go on.

use std::collections::BTreeMap;
use std::thread::sleep;
use std::time::Duration;

use swarmnet_tests::harness::engine::Engine;
use swarmnet_tests::harness::history::{Call, Did, contradiction};

use crate::lab::{HOSTS, Lab, wait_for};
use crate::support::faults_client;

/// The time of the load during a fault, and after the fault.
const DURING: Duration = Duration::from_secs(3);
const AFTER: Duration = Duration::from_millis(1_500);
/// Lowest rate of calls before a fault. Every second call is a write.
const CALLS_PER_SECOND: usize = 100;
/// Where managers keep their log.
const LOG: &str = "/var/lib/swarmnet/raft";

/// What happens to a manager, and how that ends.
struct Fault {
    name: &'static str,
    begin: fn(&Lab, &str),
    end: fn(&Lab, &str),
}

const FAULTS: &[Fault] = &[
    // First: a log that has been large before has room in its own file.
    Fault {
        name: "without room on its disk",
        begin: |lab, host| drop(lab.sh(host, &format!("cat /dev/zero > {LOG}/full"))),
        end: |lab, host| drop(lab.ok(host, &["rm", &format!("{LOG}/full")])),
    },
    Fault {
        name: "killed",
        begin: |lab, host| drop(lab.lab_ok(&["kill", host, "daemon"])),
        end: |lab, host| drop(lab.lab_ok(&["start", host, "daemon"])),
    },
    Fault {
        name: "frozen",
        begin: |lab, host| drop(lab.lab_ok(&["pause", host, "daemon"])),
        end: |lab, host| drop(lab.lab_ok(&["resume", host, "daemon"])),
    },
    Fault {
        name: "cut off",
        begin: |lab, host| others(host).for_each(|other| drop(lab.lab_ok(&["cut", host, other]))),
        end: heal,
    },
    Fault {
        name: "not heard",
        begin: |lab, host| {
            others(host).for_each(|other| drop(lab.lab_ok(&["cut", host, other, "--one-way"])));
        },
        end: heal,
    },
    Fault {
        name: "deaf",
        begin: |lab, host| {
            others(host).for_each(|other| drop(lab.lab_ok(&["cut", other, host, "--one-way"])));
        },
        end: heal,
    },
    Fault {
        name: "cut off from one other",
        begin: |lab, host| drop(lab.lab_ok(&["cut", host, others(host).next().unwrap()])),
        end: heal,
    },
    Fault {
        name: "losing packets",
        begin: |lab, host| {
            others(host).for_each(|other| drop(lab.lab_ok(&["loss", host, other, "20"])))
        },
        end: heal,
    },
    Fault {
        name: "waiting for its disk",
        begin: |lab, host| drop(lab.ok(host, &["fsfreeze", "-f", LOG])),
        end: |lab, host| drop(lab.ok(host, &["fsfreeze", "-u", LOG])),
    },
];

pub(crate) fn others(host: &str) -> impl Iterator<Item = &'static str> {
    HOSTS.into_iter().filter(move |other| *other != host)
}

fn heal(lab: &Lab, _: &str) {
    lab.lab_ok(&["heal"]);
}

/// A lab of its own, with three managers whose logs are on small disks.
pub(crate) fn lose_no_write(engine: Engine) {
    let lab = Lab::on_engine(engine, "faults", &[]);
    for host in HOSTS {
        let disk = format!(
            "truncate -s 64M {LOG}.disk && mkfs.ext4 -q {LOG}.disk && mkdir -m 700 {LOG} && \
             mount -o loop {LOG}.disk {LOG}"
        );
        lab.ok(host, &["sh", "-c", &disk]);
    }
    lab.lab_ok(&["up", "--swarm", "--managers", "3"]);
    let rounds = FAULTS.iter().flat_map(|fault| [(fault, true), (fault, false)]);
    for (round, (fault, leads)) in rounds.enumerate() {
        let leader = await_managers(&lab);
        let follower = others(leader).next().unwrap();
        let (role, host) = if leads { ("leader", leader) } else { ("follower", follower) };
        judge(&format!("the {role} is {}", fault.name), calls_around(&lab, fault, host, round));
    }
    lab.stop();
}

/// Waits until all managers answer; returns the leader's host.
fn await_managers(lab: &Lab) -> &'static str {
    let mut leader = None;
    wait_for("three managers that answer", || {
        leader = lab.leader_at("master");
        leader.is_some() && lab.followers_at("master") == HOSTS.len() - 1
    });
    leader.unwrap()
}

/// Returns what clients on all hosts did, with the times at which the fault began and was taken away.
fn calls_around(
    lab: &Lab,
    fault: &Fault,
    host: &str,
    round: usize,
) -> (Vec<(String, Call)>, [u64; 2]) {
    let clients = HOSTS.map(|on| faults_client::start(lab, on, round));
    let mut clients = clients.map(faults_client::await_load);
    let began = faults_client::micros();
    (fault.begin)(lab, host);
    sleep(DURING);
    let ended = faults_client::micros();
    // A slow end, such as a daemon's start, must not give the swarm more time for its next write.
    std::thread::scope(|scope| {
        scope.spawn(|| (fault.end)(lab, host));
        sleep(AFTER);
        clients.iter_mut().for_each(|client| drop(client.stdin.take()));
    });
    let mut calls = Vec::new();
    for client in clients {
        let output = client.wait_with_output().unwrap();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "a client ended: {errors}");
        calls.extend(String::from_utf8_lossy(&output.stdout).lines().map(faults_client::parse));
    }
    (calls, [began, ended])
}

fn judge(at: &str, (calls, [began, ended]): (Vec<(String, Call)>, [u64; 2])) {
    let first = calls.iter().map(|(_, call)| call.began).min().expect("there are calls");
    let before = calls.iter().filter(|(_, call)| call.ended < began).count();
    let rate = before * 1_000_000 / usize::try_from(began - first).unwrap().max(1);
    let mut written: Vec<u64> = calls.iter().filter_map(|(_, call)| acknowledged(call)).collect();
    written.sort_unstable();
    let pause = written.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or(u64::MAX);
    println!("{at}: {rate} calls/s before, longest time without a write {} ms", pause / 1_000);
    assert!(rate >= CALLS_PER_SECOND, "{at}: only {rate} calls a second before it");
    let last = written.last().expect("there are writes");
    assert!(*last > ended, "{at}: nothing was written after it");
    let during = written.iter().filter(|time| (began..ended).contains(*time));
    assert!(during.count() > 0, "{at}: the others wrote nothing");
    let mut sets: BTreeMap<String, Vec<Call>> = BTreeMap::new();
    for (set, call) in calls {
        sets.entry(set).or_default().push(call);
    }
    for calls in sets.values() {
        assert_eq!(contradiction(calls), None, "{at}");
    }
}

fn acknowledged(call: &Call) -> Option<u64> {
    matches!(call.did, Did::Add { acknowledged: true, .. }).then_some(call.ended)
}
