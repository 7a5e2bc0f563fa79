//! A path between two network namespaces of a lab, and how it is loaded.
//!
//! The machine's speed changes within a second, so paths take short turns, and a round has the median of
//! its turns. Client and server share a CPU: on two, the result depends on how fast the hypervisor wakes
//! the other one. Each round has new processes, so that no lucky layout of memory decides all rounds.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use swarmnet_tests::harness::lab::{Lab, address};
use swarmnet_tests::harness::place::Place;
use swarmnet_tests::harness::probe::Probe;

use crate::figures::Samples;
use crate::report::{Row, Unit};
use crate::sockets::{Load, Turn};

/// Port of all servers.
pub(crate) const PORT: u16 = 7000;
const CPU: &str = "0";
const ROUNDS: usize = 12;

/// One way from a client to a server.
#[derive(Clone)]
pub(crate) struct Path<'a> {
    pub(crate) name: &'static str,
    pub(crate) client: Place<'a>,
    pub(crate) server: Place<'a>,
    /// What the client connects to.
    pub(crate) address: IpAddr,
    pub(crate) port: u16,
}

impl<'a> Path<'a> {
    pub(crate) fn new(
        name: &'static str,
        client: Place<'a>,
        server: Place<'a>,
        address: &str,
    ) -> Self {
        // Ports of closed connections rest for a minute: there must be enough of them.
        client.sh("sysctl -q -w net.ipv4.ip_local_port_range='9000 65535'");
        Self { name, client, server, address: address.parse().unwrap(), port: PORT }
    }

    /// Returns the path from the host node01 to the host node02.
    pub(crate) fn between_hosts(name: &'static str, lab: &'a Lab) -> Self {
        let [client, server] = ["node01", "node02"].map(|host| Place::host(lab, host));
        Self::new(name, client, server, address("node02"))
    }

    /// Returns the path between the same ends to another address.
    pub(crate) fn to(&self, name: &'static str, address: &str) -> Self {
        Self { name, address: address.parse().unwrap(), ..self.clone() }
    }

    /// Returns the same path again, for a control row.
    pub(crate) fn itself(&self) -> Self {
        Self { name: "itself", ..self.clone() }
    }

    fn serve(&self) -> Probe {
        let mut server = self.server.probe_on(CPU, &["serve", &PORT.to_string()]);
        server.go();
        assert_eq!(server.line(), "serving", "{}: the server begins", self.name);
        server
    }

    fn start_client(&self, load: Load) -> Probe {
        let target = SocketAddr::new(self.address, self.port).to_string();
        let mut client = self.client.probe_on(CPU, &["load", load.word(), &target]);
        client.go();
        client
    }
}

/// Servers and clients of one round.
pub(crate) struct Round {
    load: Load,
    servers: Vec<Probe>,
    clients: Vec<Probe>,
}

impl Round {
    /// Starts a client for each path, and a server in each namespace that needs one.
    pub(crate) fn start(paths: &[Path<'_>], load: Load) -> Self {
        let mut servers = BTreeMap::new();
        for path in paths {
            let Place { lab, host, netns } = &path.server;
            servers.entry((lab.name(), host, netns)).or_insert_with(|| path.serve());
        }
        let clients = paths.iter().map(|path| path.start_client(load)).collect();
        Self { load, servers: servers.into_values().collect(), clients }
    }

    /// Returns the indexes of the paths in the order of their turns: no path always follows the same one.
    pub(crate) fn order(&self) -> Vec<usize> {
        let count = self.clients.len();
        let of_cycle = |cycle: usize| {
            let step = move |step| if cycle.is_multiple_of(2) { step } else { count - step };
            (0..count).map(move |at| (cycle / 2 + step(at)) % count)
        };
        (0..self.load.turns()).flat_map(of_cycle).collect()
    }

    /// Loads one path for a turn.
    pub(crate) fn turn(&mut self, path: usize) -> Turn {
        self.clients[path].go();
        Turn::read(&self.clients[path].line())
    }

    /// Ends the processes; returns each path's 99th percentile of latency, in microseconds.
    pub(crate) fn end(self) -> Vec<f64> {
        let p99 = |mut client: Probe| {
            client.stop();
            client.finding().0.parse().unwrap()
        };
        let latencies = self.clients.into_iter().map(p99).collect();
        self.servers.into_iter().for_each(Probe::end);
        latencies
    }
}

/// Loads the path with an index for a turn, as [`Round::turn`] does. A table can watch its turns in this way.
pub(crate) type TakeTurn<'a> = dyn FnMut(&mut Round, usize) -> Turn + 'a;

/// What a path showed under one load, a sample for each round.
#[derive(Default)]
struct Series {
    /// Median of the turns.
    rates: Samples,
    /// Rate over all turns, which a pause of the path lowers.
    mean_rates: Samples,
    p99_us: Samples,
}

fn measure(paths: &[Path<'_>], load: Load, take_turn: &mut TakeTurn<'_>) -> Vec<Series> {
    let mut all: Vec<_> = paths.iter().map(|_| Series::default()).collect();
    for _ in 0..ROUNDS {
        let mut round = Round::start(paths, load);
        let mut turns = vec![Vec::new(); paths.len()];
        for path in round.order() {
            turns[path].push(take_turn(&mut round, path));
        }
        for ((series, turns), p99) in all.iter_mut().zip(turns).zip(round.end()) {
            series.rates.push(turns.iter().map(|it| load.rate(*it)).collect::<Samples>().median());
            series.mean_rates.push(load.rate(turns.into_iter().sum()));
            series.p99_us.push(p99);
        }
    }
    for (path, series) in paths.iter().zip(&all) {
        series.mean_rates.assert_no_broken_round(&format!("{}, {}", load.word(), path.name));
    }
    all
}

/// Measures the paths under each load, and returns a row for each pair of indexes: ours, peer. The last
/// pair is the control.
pub(crate) fn compare(paths: &[Path<'_>], pairs: &[(usize, usize)], loads: &[Load]) -> Vec<Row> {
    compare_turns(paths, pairs, loads, &mut Round::turn)
}

/// Like [`compare`], with the caller's way to take a turn.
pub(crate) fn compare_turns(
    paths: &[Path<'_>],
    pairs: &[(usize, usize)],
    loads: &[Load],
    take_turn: &mut TakeTurn<'_>,
) -> Vec<Row> {
    let mut rows = Vec::new();
    for load in loads {
        let all = measure(paths, *load, take_turn);
        let mut add = |what: &str, unit, samples: fn(&Series) -> &Samples| {
            let mut group: Vec<_> = (pairs.iter().copied())
                .map(|(ours, peer)| {
                    let name = format!("{what}, {} / {}", paths[ours].name, paths[peer].name);
                    Row::new(name, unit, samples(&all[ours]).clone(), samples(&all[peer]).clone())
                })
                .collect();
            let control = group.pop().map(Row::into_control);
            rows.extend(group.into_iter().chain(control));
        };
        let unit = if load.is_stream() { Unit::GigabitPerSecond } else { Unit::PerSecond };
        add(load.word(), unit, |series| &series.rates);
        if *load == Load::Requests {
            add("p99 latency", Unit::Microseconds, |series| &series.p99_us);
        }
    }
    rows
}
