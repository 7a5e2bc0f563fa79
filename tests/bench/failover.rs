//! Three managers, against those of Docker Swarm: writes through the Docker API, and the time from a crash
//! of the leader until another manager acknowledges a write.

use std::time::Instant;

use swarmnet_tests::harness::lab::{HOSTS, Lab, Ran, wait_for};
use swarmnet_tests::harness::probe::Probe;

use crate::figures::Samples;
use crate::many::{API_SOCKET, ENGINE_SOCKET};
use crate::own_lab::OwnLab;
use crate::peers::DockerSwarm;
use crate::report::{Row, Unit};

const ROUNDS: usize = 6;

struct Managers<'a> {
    lab: &'a Lab,
    socket: &'static str,
    /// The lab's name for the process that runs a manager.
    process: &'static str,
}

pub(crate) fn measure() -> Vec<Row> {
    let ours = OwnLab(Lab::start("bench-failover", &["--swarm"]));
    let docker = DockerSwarm::form(&HOSTS);
    let both = [
        Managers { lab: &ours, socket: API_SOCKET, process: "daemon" },
        Managers { lab: &docker.lab, socket: ENGINE_SOCKET, process: "engine" },
    ];
    both.iter().for_each(Managers::promote);
    let in_turns = |name: &str, unit, sample: &dyn Fn(&Managers<'_>, usize) -> f64| {
        let (mut ours, mut peer) = (Samples::new(), Samples::new());
        for round in 0..ROUNDS {
            ours.push(sample(&both[0], round));
            peer.push(sample(&both[1], round));
        }
        Row::new(format!("{name} / Docker Swarm"), unit, ours, peer)
    };
    vec![
        in_turns("leader killed", Unit::Milliseconds, &|it, round| it.failover_ms(round)),
        in_turns("writes by the API", Unit::PerSecond, &|it, round| it.write_rate(round)),
    ]
}

impl Managers<'_> {
    fn sh(&self, host: &str, line: &str) -> Ran {
        self.lab.sh(host, &format!("export DOCKER_HOST=unix://{}; {line}", self.socket))
    }

    fn promote(&self) {
        let promote = format!("docker node promote {}", HOSTS[1..].join(" "));
        wait_for("a promotion", || self.sh(HOSTS[0], &promote).ok());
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

    fn write_rate(&self, round: usize) -> f64 {
        let words = ["configs", self.socket, &format!("round{round}")];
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
