//! A path between two network namespaces of a lab, and how it is loaded.

use std::fs::File;
use std::time::Duration;

use nix::sched::{CloneFlags, CpuSet, sched_setaffinity, setns};
use nix::unistd::Pid;
use swarmnet_tests::harness::lab::{Lab, address};
use swarmnet_tests::harness::place::Place;
use swarmnet_tests::harness::probe::Probe;

use crate::figures::Samples;
use crate::machine::cpus;
use crate::report::{Row, Unit};
use crate::sockets;

const PORT: &str = "7000";
/// Length of one measurement.
const LENGTH: Duration = Duration::from_secs(1);
/// Length of a turn in [`alternate`], and the turns of a path in a round.
const SLICE: Duration = Duration::from_millis(10);
const SLICES: usize = 50;

/// What is counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Load {
    /// Answers on one connection, a byte each.
    Requests,
    /// Connections one after the other, a byte each way.
    Connections,
    /// Bytes of one stream.
    Bulk,
}

impl Load {
    fn word(self) -> &'static str {
        match self {
            Self::Requests => "requests",
            Self::Connections => "connections",
            Self::Bulk => "bulk",
        }
    }

    fn unit(self) -> Unit {
        match self {
            Self::Requests | Self::Connections => Unit::PerSecond,
            Self::Bulk => Unit::GigabitPerSecond,
        }
    }

    /// Returns the rate and the CPU time in the finding of a client.
    fn figures(self, finding: &str) -> (f64, f64) {
        let numbers: Vec<f64> = finding.split(' ').map(|word| word.parse().unwrap()).collect();
        let [count, us, busy_us] = numbers[..] else { panic!("three numbers: {finding}") };
        match self {
            Self::Requests | Self::Connections => (count / us * 1e6, busy_us / count),
            // Bits per microsecond are megabits per second.
            Self::Bulk => (count * 8.0 / us / 1e3, busy_us / count * 1e6),
        }
    }

    /// CPUs of client and server. Latency is measured on one CPU: on two it depends on how fast the
    /// hypervisor wakes the other one. Bulk gets a CPU for each side.
    fn cpus(self) -> [String; 2] {
        let server = if self == Self::Bulk { cpus() - 1 } else { 0 };
        ["0".to_owned(), server.to_string()]
    }
}

/// One way from a client to a server, with what it showed.
pub(crate) struct Path<'a> {
    pub(crate) name: &'static str,
    pub(crate) client: Place<'a>,
    pub(crate) server: Place<'a>,
    /// What the client connects to.
    pub(crate) address: String,
    rates: Samples,
    cpu_us: Samples,
}

impl<'a> Path<'a> {
    pub(crate) fn new(
        name: &'static str,
        client: Place<'a>,
        server: Place<'a>,
        address: String,
    ) -> Self {
        // Ports of closed connections rest for a minute: there must be enough of them.
        client.sh("sysctl -q -w net.ipv4.ip_local_port_range='1024 65535'");
        Self { name, client, server, address, rates: Samples::new(), cpu_us: Samples::new() }
    }

    /// Returns the path from the host node01 to the host node02.
    pub(crate) fn between_hosts(name: &'static str, lab: &'a Lab) -> Self {
        let [client, server] = ["node01", "node02"].map(|host| Place::host(lab, host));
        Self::new(name, client, server, address("node02").to_owned())
    }

    /// Returns a row of this path beside a peer.
    pub(crate) fn row(&self, load: Load, peer: &Self) -> Row {
        let cpu = format!(
            "CPU of the whole machine: ours {:.1}, peer {:.1} us per {}",
            self.cpu_us.median(),
            peer.cpu_us.median(),
            if load == Load::Bulk { "megabyte" } else { "transaction" }
        );
        Row {
            name: format!("{}, {} / {}", load.word(), self.name, peer.name),
            unit: load.unit(),
            ours: self.rates.clone(),
            peer: peer.rates.clone(),
            conditions: vec![cpu],
        }
    }

    fn serve(&self, load: Load) -> Probe {
        let [_, server_cpu] = load.cpus();
        let mut server = self.server.probe_on(&server_cpu, &["serve", PORT]);
        server.go();
        assert_eq!(server.line(), "serving", "{}: the server begins", self.name);
        server
    }

    /// Loads the path for a [`SLICE`], from this thread.
    fn slice(&self, load: Load, netns: &File) -> (f64, f64) {
        setns(netns, CloneFlags::CLONE_NEWNET).unwrap();
        load.figures(
            &sockets::load(load.word(), &format!("{}:{PORT}", self.address), SLICE).unwrap(),
        )
    }

    fn measure(&self, load: Load) -> (f64, f64) {
        let (server, [client_cpu, _]) = (self.serve(load), load.cpus());
        let target = format!("{}:{PORT}", self.address);
        let length = LENGTH.as_millis().to_string();
        let mut client =
            self.client.probe_on(&client_cpu, &["load", load.word(), &target, &length]);
        client.go();
        let (finding, _) = client.finding();
        server.end();
        load.figures(&finding)
    }
}

/// Loads all paths in turn, another one first in every round. The first round warms up and is not
/// counted; what an earlier call found is forgotten.
pub(crate) fn interleave(paths: &mut [Path<'_>], load: Load, rounds: usize) {
    for path in paths.iter_mut() {
        (path.rates, path.cpu_us) = (Samples::new(), Samples::new());
    }
    for round in 0..=rounds {
        for step in 0..paths.len() {
            let at = (round + step) % paths.len();
            let (rate, cpu) = paths[at].measure(load);
            if round > 0 {
                paths[at].rates.push(rate);
                paths[at].cpu_us.push(cpu);
            }
        }
    }
}

/// Like [`interleave`], for differences of a percent: the machine's speed changes within a second, so the
/// paths take short turns, and a round has the median of its turns.
pub(crate) fn alternate(paths: &mut [Path<'_>], load: Load, rounds: usize) {
    let servers: Vec<_> = paths.iter().map(|path| path.serve(load)).collect();
    let open = |Place { lab, host, netns }: &Place<'_>| {
        File::open(format!("/proc/{}/root{netns}", lab.daemon_pid(host))).unwrap()
    };
    let clients: Vec<_> = paths.iter().map(|path| open(&path.client)).collect();
    let on_first_cpu = || {
        let mut cpus = CpuSet::new();
        cpus.set(0).and_then(|()| sched_setaffinity(Pid::from_raw(0), &cpus)).unwrap();
        let turn = |_| {
            Vec::from_iter(paths.iter().zip(&clients).map(|(path, netns)| path.slice(load, netns)))
        };
        Vec::from_iter((0..rounds * SLICES).map(turn))
    };
    let turns = std::thread::scope(|threads| threads.spawn(on_first_cpu).join().unwrap());
    servers.into_iter().for_each(Probe::end);
    for (at, path) in paths.iter_mut().enumerate() {
        (path.rates, path.cpu_us) = (Samples::new(), Samples::new());
        for round in turns.chunks(SLICES) {
            let mut rates = Samples::new();
            round.iter().for_each(|turn| rates.push(turn[at].0));
            path.rates.push(rates.median());
            path.cpu_us.push(round.iter().map(|turn| turn[at].1).sum::<f64>() / SLICES as f64);
        }
    }
}

/// Compares requests and new connections of the first path with each other path. The names of the
/// rows end in `condition`.
pub(crate) fn compare_first(
    paths: &mut [Path<'_>],
    take_turns: fn(&mut [Path<'_>], Load, usize),
    rounds: usize,
    condition: &str,
) -> Vec<Row> {
    let mut rows = Vec::new();
    for load in [Load::Requests, Load::Connections] {
        take_turns(paths, load, rounds);
        let named = |row: Row| Row { name: format!("{}, {condition}", row.name), ..row };
        rows.extend(paths[1..].iter().map(|peer| named(paths[0].row(load, peer))));
    }
    rows
}
