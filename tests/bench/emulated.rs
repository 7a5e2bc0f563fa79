//! Instructions for a request and for a connection, against Docker Swarm with IPVS and IPsec.
//! Both swarms run on Debian's kernel in one emulated machine.
//!
//! QEMU advances that machine's clock by one nanosecond for each instruction, so the time of a turn without
//! its idle time is a count. It includes client, server and the lab's switch, and leaves out caches, the
//! mitigations of CPU bugs, and the different costs of instructions.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader};
use std::process::{Command, ExitCode, Stdio};

use swarmnet_tests::harness::lab::{Lab, address, wait_for};
use swarmnet_tests::harness::place::Place;

use crate::figures::Samples;
use crate::path::{PORT, Path, Round, TakeTurn};
use crate::report::{Row, Unit};
use crate::sockets::Load;

/// The word by which this program starts itself in the machine.
pub(crate) const GUEST: &str = "emulated-guest";
const RUN_ON: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../kernels/run-on.sh");
/// The published counts of instructions are for this processor.
const PROCESSOR: &str = "max";
/// Beginning of the guest's lines with a sample: name, then our value, then the peer's.
pub(crate) const SAMPLE: &str = "sample\t";
pub(crate) const ROUNDS: usize = 6;
/// Turns of a path in a round. Their median leaves out the turns in which a daemon has worked.
const TURNS: usize = 7;
const PUBLISHED: u16 = 7001;
/// Manager, then worker.
const NODES: [&str; 2] = ["node01", "node02"];

pub(crate) fn measure() -> Vec<Row> {
    run_machine(GUEST, PROCESSOR)
}

/// Starts this program with a word in the machine, on a processor of QEMU; returns the rows of its samples.
#[expect(clippy::disallowed_methods, reason = "the machine is a program")]
pub(crate) fn run_machine(guest: &str, processor: &str) -> Vec<Row> {
    let mut machine = Command::new(RUN_ON);
    machine.arg("trixie").arg(std::env::current_exe().unwrap()).arg(guest);
    let settings = [("HOST_FILES", "1"), ("ICOUNT", "1"), ("SECONDS_MAX", "3600")];
    machine.env("CPU_MODEL", processor);
    let mut machine = machine.envs(settings).stdout(Stdio::piped()).spawn().unwrap();
    let mut rows = BTreeMap::new();
    for line in BufReader::new(machine.stdout.take().unwrap()).lines().map(Result::unwrap) {
        let Some((name, values)) = line.strip_prefix(SAMPLE).and_then(|it| it.split_once('\t'))
        else {
            println!("    {line}");
            continue;
        };
        let new = || Row::new(name.to_owned(), Unit::Instructions, Samples::new(), Samples::new());
        let row = rows.entry(name.to_owned()).or_insert_with(new);
        for (samples, value) in [&mut row.ours, &mut row.peer].into_iter().zip(values.split('\t')) {
            samples.push(value.parse().unwrap());
        }
    }
    assert!(machine.wait().unwrap().success(), "the emulated machine has failed");
    rows.into_values()
        .map(|row| if row.name.ends_with("itself") { row.into_control() } else { row })
        .collect()
}

pub(crate) fn guest() -> ExitCode {
    let hosts = NODES.join(",");
    let labs = [
        Lab::start("counted", &["--swarm", "--hosts", &hosts]),
        Lab::start("counted-docker", &["--docker-swarm", "--no-daemon", "--hosts", &hosts]),
    ];
    let [ours, docker] = labs.each_ref().map(paths);
    let count = ours.len();
    let paths = [&ours[..], &docker, &docker[..1]].concat();
    for load in [Load::Requests, Load::Connections] {
        println!("counting {}", load.word());
        for _ in 0..ROUNDS {
            let found = instructions(&paths, load, &mut Round::turn);
            for (at, name) in
                ours.iter().map(|path| path.name).chain(["overlay / itself"]).enumerate()
            {
                println!("{SAMPLE}{}, {name}\t{}\t{}", load.word(), found[at], found[at + count]);
            }
        }
    }
    ExitCode::SUCCESS
}

/// Starts the same tasks in either swarm, and returns the paths between them.
fn paths(lab: &Lab) -> [Path<'_>; 6] {
    println!("starting the tasks of {}", lab.name());
    let docker =
        |line: &str| lab.ok(NODES[0], &["sh", "-c", &format!("unset DOCKER_HOST; docker {line}")]);
    docker("network create --driver overlay --subnet 10.77.1.0/24 clear");
    docker("network create --driver overlay --subnet 10.77.2.0/24 --opt encrypted secret");
    // swarmnet would encrypt the routing mesh towards a task on an encrypted network.
    let (both, port) = (
        "--network clear --network secret",
        format!("--publish 8080:80 --publish {PUBLISHED}:{PORT}"),
    );
    let services =
        [("left", NODES[0], both), ("right", NODES[1], both), ("public", NODES[1], &port)];
    for (name, host, options) in services {
        let place = format!("--name {name} --constraint node.hostname=={host}");
        docker(&format!("service create --detach --no-resolve-image {place} {options} whoami"));
    }
    wait_for("the tasks", || docker("service ls").matches("1/1").count() == services.len());
    NODES.iter().for_each(|node| lab.await_page("client", &format!("http://{node}:8080/")));
    let [left, right, public] = services.map(|(name, host, _)| Place::container(lab, host, name));
    let on = |subnet: &str, text: &str| {
        text.split([' ', '/', '"']).find(|word| word.starts_with(subnet)).unwrap().to_owned()
    };
    let (addresses, service) = (right.sh("ip -brief -4 address"), docker("service inspect right"));
    let [task, secret] = ["10.77.1.", "10.77.2."].map(|subnet| on(subnet, &addresses));
    let vip = on("10.77.1.", &service);
    for to in [&task, &secret, &vip] {
        wait_for(to, || left.sh(&format!("curl -s -m 2 {to} || true")).contains("Hostname"));
    }
    let overlay = Path::new("overlay", left, right, &task);
    let (vip, encrypted) = (overlay.to("VIP", &vip), overlay.to("encrypted overlay", &secret));
    let remote =
        Path::new("mesh, remote task", Place::host(lab, "client"), public, address(NODES[0]));
    let remote = Path { port: PUBLISHED, ..remote };
    let local = remote.to("mesh, local task", address(NODES[1]));
    [overlay, vip, encrypted, local, remote, Path::between_hosts("hosts", lab)]
}

/// Measures a round; returns the instructions of one transaction or byte on each path.
pub(crate) fn instructions(
    paths: &[Path<'_>],
    load: Load,
    take_turn: &mut TakeTurn<'_>,
) -> Vec<f64> {
    let mut round = Round::start(paths, load);
    let mut counts = vec![Samples::new(); paths.len()];
    for path in round.order().into_iter().take(TURNS * paths.len()) {
        let (idle, turn) = (idle_ns(), take_turn(&mut round, path));
        counts[path].push((turn.seconds * 1e9 - (idle_ns() - idle)) / turn.count);
    }
    round.end();
    counts.iter().map(Samples::median).collect()
}

/// Returns the time for which the machine's only CPU has slept.
fn idle_ns() -> f64 {
    let timers = std::fs::read_to_string("/proc/timer_list").unwrap();
    let line = timers.lines().find(|line| line.contains(".idle_sleeptime")).unwrap();
    line.split_whitespace().find_map(|word| word.parse().ok()).unwrap()
}
