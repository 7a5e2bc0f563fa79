//! Three managers, against those of Docker Swarm or of the last release: writes through the Docker API, and the
//! time from a crash of the leader until another manager acknowledges a write.

use std::time::Instant;

use swarmnet_tests::harness::lab::{HOSTS, Lab, Ran, wait_for};
use swarmnet_tests::harness::probe::Probe;

use crate::figures::Samples;
use crate::many::{API_SOCKET, ENGINE_SOCKET};
use crate::own_lab::{OwnLab, PREVIOUS, versions};
use crate::peers::DockerSwarm;
use crate::report::{Row, Unit};

/// Rounds against Docker Swarm, whose failover is long.
const DOCKER_ROUNDS: usize = 6;
/// Two versions differ less, and need more rounds.
const VERSION_ROUNDS: usize = 20;
/// Clients that write at once, so that their writes share a flush of the log.
const MANY_CLIENTS: usize = 64;

struct Managers<'a> {
    lab: &'a Lab,
    socket: &'static str,
    /// The lab's name for the process that runs a manager.
    process: &'static str,
}

/// Our managers, and those that they are compared with.
struct Comparison<'a> {
    ours: Managers<'a>,
    peer: Managers<'a>,
    peer_name: &'static str,
    rounds: usize,
}

pub(crate) fn measure() -> Vec<Row> {
    let lab = OwnLab(Lab::start("bench-failover", &["--swarm"]));
    let docker = DockerSwarm::form(&HOSTS);
    let comparison = Comparison {
        ours: Managers::of_swarmnet(&lab),
        peer: Managers::of_docker(&docker),
        peer_name: "Docker Swarm",
        rounds: DOCKER_ROUNDS,
    };
    vec![comparison.failover(), comparison.writes("writes by the API", 1)]
}

pub(crate) fn compare_versions() -> Vec<Row> {
    let [program, previous] = versions();
    let lab = OwnLab::swarm_of("bench-failover", &program);
    let previous_lab = OwnLab::swarm_of("bench-previous", &previous);
    let comparison = Comparison {
        ours: Managers::of_swarmnet(&lab),
        peer: Managers::of_swarmnet(&previous_lab),
        peer_name: PREVIOUS,
        rounds: VERSION_ROUNDS,
    };
    // Failover comes first, because a manager restarts more slowly with the configs of all writes.
    vec![
        comparison.failover(),
        comparison.writes("writes by one client", 1),
        comparison.writes(&format!("writes by {MANY_CLIENTS} clients"), MANY_CLIENTS),
    ]
}

impl Comparison<'_> {
    fn failover(&self) -> Row {
        self.in_turns("leader killed", Unit::Milliseconds, |managers, round| {
            managers.failover_ms(round)
        })
    }

    fn writes(&self, name: &str, clients: usize) -> Row {
        self.in_turns(name, Unit::PerSecond, |managers, round| managers.write_rate(round, clients))
    }

    fn in_turns(
        &self,
        name: &str,
        unit: Unit,
        sample: impl Fn(&Managers<'_>, usize) -> f64,
    ) -> Row {
        let name = format!("{name} / {}", self.peer_name);
        let mut row = Row::new(name, unit, Samples::new(), Samples::new());
        for round in 0..self.rounds {
            row.ours.push(sample(&self.ours, round));
            row.peer.push(sample(&self.peer, round));
        }
        row
    }
}

impl<'a> Managers<'a> {
    fn of_swarmnet(lab: &'a Lab) -> Self {
        Self { lab, socket: API_SOCKET, process: "daemon" }.promote_workers()
    }

    fn of_docker(swarm: &'a DockerSwarm) -> Self {
        Self { lab: &swarm.lab, socket: ENGINE_SOCKET, process: "engine" }.promote_workers()
    }

    fn sh(&self, host: &str, line: &str) -> Ran {
        self.lab.sh(host, &format!("export DOCKER_HOST=unix://{}; {line}", self.socket))
    }

    fn promote_workers(self) -> Self {
        let promote = format!("docker node promote {}", HOSTS[1..].join(" "));
        wait_for("a promotion", || self.sh(HOSTS[0], &promote).ok());
        self
    }

    /// Waits until each manager sees all three; returns the leader.
    fn leader(&self) -> &'static str {
        let list = "docker node ls --format '{{.Hostname}} {{.ManagerStatus}}'";
        let leader_seen_by = |host: &str| {
            let nodes = self.sh(host, list).stdout;
            let leader = HOSTS.into_iter().find(|host| nodes.contains(&format!("{host} Leader")));
            leader.filter(|_| nodes.matches(" Reachable").count() == HOSTS.len() - 1)
        };
        wait_for("three managers", || HOSTS.iter().all(|host| leader_seen_by(host).is_some()));
        leader_seen_by(HOSTS[0]).unwrap()
    }

    fn write_rate(&self, round: usize, clients: usize) -> f64 {
        let prefix = format!("round{round}-clients{clients}");
        let words = ["configs", self.socket, &prefix, &clients.to_string()];
        let mut client = Probe::start(self.lab, self.leader(), &words);
        client.go();
        client.finding().0.parse().unwrap()
    }

    fn failover_ms(&self, round: usize) -> f64 {
        let leader = self.leader();
        let asked = HOSTS.into_iter().find(|host| *host != leader).unwrap();
        self.lab.lab_ok(&["kill", leader, self.process]);
        let began = Instant::now();
        // A command that waits for the dead leader must not hide the new one.
        let create = format!("echo data | timeout 2 docker config create killed{round}-$$ -");
        wait_for("a write", || self.sh(asked, &create).ok());
        let took = began.elapsed();
        self.lab.lab_ok(&["start", leader, self.process]);
        self.leader();
        took.as_secs_f64() * 1e3
    }
}
