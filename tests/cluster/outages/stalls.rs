//! Parts of a worker and of the leader stand still for seconds, in swarmnet and in Docker Swarm at the same time.

use std::time::Duration;

use swarmnet_tests::harness::clients::Client;
use swarmnet_tests::harness::engine::Engine;

use super::{metric, status};
use crate::lab::{HOSTS, Lab, address, assert_contains, wait_for};
use crate::raft::faults::others;

const PARTS: [&str; 5] = ["link", "daemon", "engine", "disk", "host"];
/// Time after a stall in which late consequences show, and heartbeats get their usual deadline again.
const AFTERMATH: Duration = Duration::from_secs(2);

/// Swarm whose nodes have their state on disks that can be frozen.
struct Swarm {
    lab: Lab,
    is_ours: bool,
}

pub(crate) fn restart_no_task(engine: Engine) {
    let [docker, ours] = [false, true].map(|is_ours| Swarm::start(engine, is_ours));
    stall_each_part(&docker, &ours, "worker");
    assert_contains(&status(&ours.lab), "is flapping");
    for swarm in [&docker, &ours] {
        swarm.docker("node promote node01 node02");
        wait_for("three managers", || swarm.docker("node ls").matches("Reachable").count() == 2);
    }
    stall_each_part(&docker, &ours, "leader");
    assert!(metric(&ours.lab, "master", "swarmnet_lost_sessions_total") >= 6.0);
    assert!(metric(&ours.lab, "master", "swarmnet_raft_elections_total") >= 6.0);
    [docker, ours].iter().for_each(|swarm| swarm.lab.stop());
}

fn stall_each_part(docker: &Swarm, ours: &Swarm, role: &str) {
    for (part, seconds) in
        PARTS.into_iter().flat_map(|part| [1, 5, 10].map(|seconds| (part, seconds)))
    {
        let (theirs, own) = std::thread::scope(|scope| {
            let theirs = scope.spawn(|| docker.new_tasks_after(role, part, seconds));
            let own = ours.new_tasks_after(role, part, seconds);
            (theirs.join().unwrap(), own)
        });
        println!("  {part} of the {role}, {seconds} s: {own} new tasks, {theirs} in Docker Swarm");
        assert_eq!(own, 0, "{}", ours.lab.docker("service ps --no-trunc spread"));
    }
}

impl Swarm {
    fn start(engine: Engine, is_ours: bool) -> Self {
        let (name, kind) =
            if is_ours { ("stall-s", "--swarm") } else { ("stall-d", "--docker-swarm") };
        let swarm = Self { lab: Lab::on_engine(engine, name, &[kind]), is_ours };
        let lab = &swarm.lab;
        for host in HOSTS {
            let state = swarm.state_dir(host);
            let to_disk = format!(
                "truncate -s 512M /tmp/{name}.{host} && mkfs.ext4 -q -d {state} /tmp/{name}.{host} && \
                 mount -o loop /tmp/{name}.{host} {state} && chmod 700 {state} && rm /tmp/{name}.{host}"
            );
            lab.lab_ok(&["stop", host, swarm.process("daemon")]);
            lab.ok(host, &["sh", "-c", &to_disk]);
            lab.lab_ok(&["start", host, swarm.process("daemon")]);
        }
        swarm.await_nodes();
        // Docker's routing mesh needs IPVS, which the lab's kernel may lack.
        let ports = if is_ours { "-p 8080:80" } else { "--no-resolve-image" };
        swarm.docker(&format!("service create -q --name spread --replicas 3 {ports} whoami"));
        for host in HOSTS.into_iter().filter(|_| is_ours) {
            lab.create(&format!(
                "--name on-{host} --constraint node.hostname=={host} -p {}:80 whoami",
                port_of(host)
            ));
        }
        swarm
    }

    /// Stalls a part of a node under load; returns the number of tasks that the managers have created for it.
    fn new_tasks_after(&self, role: &str, part: &str, seconds: u64) -> usize {
        let lab = &self.lab;
        let host = if role == "leader" { self.await_nodes() } else { "node01" };
        let before = self.tasks();
        let entry = address(others(host).next().unwrap());
        let only_there = (!["link", "host"].contains(&part)).then(|| port_of(host));
        let ports = [8080].into_iter().chain(only_there).filter(|_| self.is_ours);
        let loads = Vec::from_iter(
            ports.map(|port| Client::outside(lab, &format!("{entry}:{port}")).load()),
        );
        self.stall(host, part, Duration::from_secs(seconds));
        self.await_nodes();
        std::thread::sleep(AFTERMATH);
        loads.into_iter().for_each(|load| load.assert_no_failure(part));
        self.tasks().lines().filter(|task| !before.contains(task)).count()
    }

    fn stall(&self, host: &str, part: &str, time: Duration) {
        let (lab, state) = (&self.lab, self.state_dir(host));
        match part {
            "link" => others(host).for_each(|other| drop(lab.lab_ok(&["cut", host, other]))),
            "disk" => drop(lab.ok(host, &["fsfreeze", "-f", &state])),
            _ => drop(lab.lab_ok(&["pause", host, self.process(part)])),
        }
        std::thread::sleep(time);
        match part {
            "link" => lab.lab_ok(&["heal"]),
            "disk" => lab.ok(host, &["fsfreeze", "-u", &state]),
            _ => lab.lab_ok(&["resume", host, self.process(part)]),
        };
    }

    /// Runs a docker command once the managers answer.
    fn docker(&self, line: &str) -> String {
        let cli: &[&str] = if self.is_ours {
            &["exec", "master", "--", "docker"]
        } else {
            &["engine", "master", "--"]
        };
        let (words, mut printed) =
            (Vec::from_iter(cli.iter().copied().chain(line.split_whitespace())), None);
        wait_for(line, || {
            printed = Some(self.lab.lab(&words)).filter(|ran| ran.ok());
            printed.is_some()
        });
        printed.unwrap().stdout
    }

    /// Waits until all nodes are ready; returns the leader.
    fn await_nodes(&self) -> &'static str {
        let mut leader = None;
        wait_for("three ready nodes", || {
            let nodes =
                self.docker("node ls --format {{.Hostname}}:{{.ManagerStatus}}:{{.Status}}");
            leader = HOSTS.into_iter().find(|host| nodes.contains(&format!("{host}:Leader")));
            leader.is_some()
                && nodes.matches("Ready").count() == 3
                && !nodes.contains("Unreachable")
        });
        leader.unwrap()
    }

    /// Returns the ids of all tasks.
    fn tasks(&self) -> String {
        self.docker(&format!("service ps -q {}", self.docker("service ls -q")))
    }

    /// Returns the lab's name for a part: Docker Swarm runs inside the engine.
    fn process<'a>(&self, part: &'a str) -> &'a str {
        if part == "daemon" && !self.is_ours { "engine" } else { part }
    }

    fn state_dir(&self, host: &str) -> String {
        match self.is_ours {
            true => "/var/lib/swarmnet".to_owned(),
            false => self
                .lab
                .ok(host, &["docker", "info", "-f", "{{.DockerRootDir}}/swarm"])
                .trim()
                .to_owned(),
        }
    }
}

/// Returns the published port of the service whose only task is on this host.
fn port_of(host: &str) -> usize {
    8081 + HOSTS.iter().position(|it| *it == host).unwrap()
}
