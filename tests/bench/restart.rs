//! The entry node's daemon is killed and started again while a client asks every two milliseconds:
//! the longest time without an answer, against the same client when nothing happens. `bystanders`
//! is the same for faults of a third server.

use std::time::{Duration, Instant};

use swarmnet_tests::harness::lab::{Lab, wait_for};
use swarmnet_tests::harness::probe::Probe;

use crate::figures::Samples;
use crate::report::{Row, Unit};

const ROUNDS: usize = 6;
/// How long a client asks. A daemon that is killed is back in less.
const WINDOW: Duration = Duration::from_secs(6);
/// The daemon is killed this long after the client began.
const BEFORE: Duration = Duration::from_millis(500);
/// Server that neither the client nor the task uses: the manager.
const THIRD: &str = "master";
const THIRD_ROUNDS: usize = 2;
/// Length of a cut: longer than managers wait for a silent node.
const CUT: Duration = Duration::from_secs(3);
const CREATE: &str = "--name who --constraint node.hostname==node02 --publish 8080:80 whoami";

/// What a client saw on new connections and on one that it kept.
#[derive(Default)]
struct Seen {
    new_ms: Samples,
    kept_ms: Samples,
    requests: u64,
    failed: u64,
}

fn create(lab: &Lab) {
    lab.create(CREATE);
    wait_for("an answer", || lab.curl("client", "http://node01:8080/").contains("Hostname"));
}

pub(crate) fn bystanders(lab: &Lab) -> Vec<Row> {
    create(lab);
    let row = |name: &str, fault: fn(&Lab)| {
        let mut seen = Seen::default();
        for _ in 0..THIRD_ROUNDS {
            round(lab, &mut seen, fault);
            wait_for("three ready nodes", || lab.ready_nodes() == 3);
        }
        Row {
            name: format!("longest gap while a third node is {name}"),
            unit: Unit::Milliseconds,
            ours: Samples::of(seen.new_ms.spread().1.max(seen.kept_ms.spread().1)),
            peer: Samples::new(),
            conditions: vec![format!("{} requests, {} failed", seen.requests, seen.failed)],
        }
    };
    vec![
        row("killed", |lab| restart(lab, THIRD, "kill")),
        row("restarted", |lab| restart(lab, THIRD, "stop")),
        row("upgraded", upgrade_third),
        row("cut off", cut_off_third),
    ]
}

pub(crate) fn measure(lab: &Lab) -> Vec<Row> {
    create(lab);
    let (mut ours, mut peer, mut away) = (Seen::default(), Seen::default(), Samples::default());
    for _ in 0..ROUNDS {
        away.push(round(lab, &mut ours, |lab| restart(lab, "node01", "kill")));
        round(lab, &mut peer, |_| ());
    }
    let conditions = vec![
        format!("docker service create {CREATE}; client -> node01:8080, a request every 2 ms"),
        format!(
            "ours: swarmnet-lab kill node01 daemon (SIGKILL), then start: back after {:.0} ms; \
             {} requests, {} failed",
            away.median(),
            ours.requests,
            ours.failed
        ),
        format!("peer: nothing happens; {} requests, {} failed", peer.requests, peer.failed),
    ];
    let row = |name: &str, ours, peer, conditions| Row {
        name: format!("longest gap at a daemon restart, {name}"),
        unit: Unit::Milliseconds,
        ours,
        peer,
        conditions,
    };
    vec![
        row(
            "new",
            ours.new_ms,
            peer.new_ms,
            vec!["every request a connection of its own".to_owned()],
        ),
        row("kept", ours.kept_ms, peer.kept_ms, conditions),
    ]
}

/// Runs one window and what happens in it; returns how long that took, in milliseconds.
fn round(lab: &Lab, seen: &mut Seen, happens: impl FnOnce(&Lab)) -> f64 {
    let window = WINDOW.as_millis().to_string();
    let mut probe = Probe::start(lab, "client", &["gaps", "node01:8080", &window]);
    probe.go();
    let began = Instant::now();
    std::thread::sleep(BEFORE);
    happens(lab);
    let took = began.elapsed() - BEFORE;
    assert!(began.elapsed() < WINDOW, "the daemon came back after the client had gone");
    let (finding, _) = probe.finding();
    let numbers: Vec<u32> = finding.split(' ').map(|word| word.parse().unwrap()).collect();
    let [new_us, new, new_failed, kept_us, kept, kept_failed] = numbers[..] else {
        panic!("six numbers: {finding}")
    };
    seen.new_ms.push(f64::from(new_us) / 1e3);
    seen.kept_ms.push(f64::from(kept_us) / 1e3);
    seen.requests += u64::from(new + kept);
    seen.failed += u64::from(new_failed + kept_failed);
    took.as_secs_f64() * 1e3
}

/// Ends the daemon of a host by `kill` or `stop`, and starts it again.
fn restart(lab: &Lab, host: &str, end: &str) {
    lab.lab_ok(&[end, host, "daemon"]);
    lab.lab_ok(&["start", host, "daemon"]);
}

/// The next daemon finds pins of a version with other layouts.
fn upgrade_third(lab: &Lab) {
    lab.lab_ok(&["stop", THIRD, "daemon"]);
    lab.ok(THIRD, &["sh", "-c", "cd /sys/fs/bpf/swarmnet && mv * 0123456789abcdef"]);
    lab.lab_ok(&["start", THIRD, "daemon"]);
}

fn cut_off_third(lab: &Lab) {
    for host in ["node01", "node02"] {
        lab.lab_ok(&["cut", THIRD, host]);
    }
    std::thread::sleep(CUT);
    lab.lab_ok(&["heal"]);
}
