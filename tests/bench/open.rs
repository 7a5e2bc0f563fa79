//! New connections to a published port on two CPUs at once, while 100,000 other connections are open:
//! against a swarm with none open, and against iptables with as many in conntrack.
//!
//! The open connections wait in the accept queues of a task, so only their clients need descriptors.

use std::net::{SocketAddr, TcpListener, TcpStream};

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::socket::{Backlog, listen};
use swarmnet_tests::harness::lab::{Lab, address};
use swarmnet_tests::harness::place::Place;
use swarmnet_tests::harness::probe::Probe;

use crate::figures::Samples;
use crate::own_lab::OwnLab;
use crate::path::{PORT, Path, Round};
use crate::report::{Row, Unit};
use crate::sockets::Load;

const NODE: &str = "node01";
const CPUS: [&str; 2] = ["0", "1"];
/// Ports of the open connections, and the number at each.
const HELD_PORTS: std::ops::Range<u16> = PORT + 2..PORT + 12;
const HELD: usize = 10_000;
const ROUNDS: usize = 12;

pub(crate) fn measure() -> Vec<Row> {
    let ports = format!("--publish {PORT}-{0}:{PORT}-{0}", HELD_PORTS.end - 1);
    let start = |name, kind, command: &str| {
        let lab = OwnLab(Lab::start(name, &[kind, "--hosts", NODE]));
        lab.ok(
            NODE,
            &[
                "sh",
                "-c",
                &format!("unset DOCKER_HOST; docker {command} --name who {ports} whoami"),
            ],
        );
        lab
    };
    let swarm = |name| start(name, "--swarm", "service create --quiet --no-resolve-image");
    let labs = [
        swarm("open"),
        swarm("open-none"),
        start("open-dnat", "--no-daemon", "run --detach"),
        swarm("open-control"),
    ];
    let paths = labs.each_ref().map(|lab| {
        Path::new(
            "port",
            Place::host(lab, "client"),
            Place::container(lab, NODE, "who"),
            address(NODE),
        )
    });
    let held = [&paths[0], &paths[2]].map(hold_open);
    let mut rates = [const { Samples::new() }; 4];
    for _ in 0..ROUNDS {
        rates.iter_mut().zip(on_both_cpus(&paths)).for_each(|(all, rate)| all.push(rate));
    }
    held.into_iter().flatten().for_each(Probe::end);
    let row = |name: &str, ours: usize, peer: usize| {
        Row::new(
            format!("connections, {name}"),
            Unit::PerSecond,
            rates[ours].clone(),
            rates[peer].clone(),
        )
    };
    let control = row("none open / another swarm", 1, 3).into_control();
    vec![row("100,000 open / none", 0, 1), row("100,000 open / DNAT with as many", 0, 2), control]
}

/// Opens the idle connections of a path; they last as long as the probes.
fn hold_open(path: &Path<'_>) -> Vec<Probe> {
    path.server.sh(&format!("sysctl -q -w net.core.somaxconn={}", 2 * HELD));
    let start = |place: &Place<'_>, words: [&str; 2]| {
        let mut probe = place.probe_on(&CPUS.join(","), &words);
        probe.go();
        assert_eq!(probe.line(), "holding");
        probe
    };
    let at_port = |port: u16| {
        let target = SocketAddr::new(path.address, port).to_string();
        [start(&path.server, ["queue", &port.to_string()]), start(&path.client, ["hold", &target])]
    };
    let probes = HELD_PORTS.flat_map(at_port).collect();
    let open = path.server.sh("ss -Htn state established | wc -l");
    assert_eq!(open.trim().parse(), Ok(HELD * HELD_PORTS.len()));
    probes
}

/// Measures a round with a client and a server on each CPU; returns the sum of their rates for each path.
fn on_both_cpus(paths: &[Path<'_>; 4]) -> [f64; 4] {
    let mut rounds = [(CPUS[0], PORT), (CPUS[1], PORT + 1)].map(|(cpu, port)| {
        Round::start_on(
            cpu,
            port,
            &paths.clone().map(|path| Path { port, ..path }),
            Load::Connections,
        )
    });
    let mut rates = [const { Samples::new() }; 4];
    for path in rounds[0].order() {
        rounds.iter_mut().for_each(|round| round.begin_turn(path));
        rates[path].push(
            rounds.iter_mut().map(|round| Load::Connections.rate(round.end_turn(path))).sum(),
        );
    }
    rounds.into_iter().for_each(|round| drop(round.end()));
    rates.map(|rates| rates.median())
}

/// Listens without accepting, until standard input ends.
pub(crate) fn queue(port: u16) -> std::io::Result<String> {
    let listener = TcpListener::bind(("0.0.0.0", port))?;
    listen(&listener, Backlog::MAXALLOWABLE)?;
    until_input_ends()
}

/// Keeps connections open until standard input ends.
pub(crate) fn hold(target: &str) -> std::io::Result<String> {
    let (_, most) = getrlimit(Resource::RLIMIT_NOFILE)?;
    setrlimit(Resource::RLIMIT_NOFILE, most, most)?;
    let _streams: Vec<_> =
        (0..HELD).map(|_| TcpStream::connect(target)).collect::<Result<_, _>>()?;
    until_input_ends()
}

fn until_input_ends() -> std::io::Result<String> {
    println!("holding");
    std::io::copy(&mut std::io::stdin(), &mut std::io::sink()).map(|_| "held".to_owned())
}
