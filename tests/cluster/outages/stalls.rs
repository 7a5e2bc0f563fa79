//! Parts of a worker and of the leader stand still for seconds, in swarmnet and in Docker Swarm at the same time.

use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;
use swarmnet_docker_client::objects::{Node, Task};
use swarmnet_tests::harness::clients::Client;
use swarmnet_tests::harness::engine::Engine;

use super::{metric, status};
use crate::lab::{HOSTS, Lab, Socket, address, assert_contains, wait_for};
use crate::raft::faults::others;

const PARTS: [&str; 5] = ["link", "daemon", "engine", "disk", "host"];
/// Time after a stall in which late consequences show, and heartbeats get their usual deadline again.
const AFTERMATH: Duration = Duration::from_secs(2);

/// Swarm whose nodes have their state on disks that can be frozen.
struct Swarm {
    lab: Lab,
    is_ours: bool,
}

/// What a stall has done to a swarm.
struct Outcome {
    /// From before the command that began the stall until after the one that ended it. On a busy machine, this is
    /// longer than planned.
    lasted: Duration,
    new_tasks: usize,
}

pub(crate) fn restart_no_task(engine: Engine) {
    let [docker, ours] = [false, true].map(|is_ours| Swarm::start(engine, is_ours));
    stall_each_part(&docker, &ours, "worker");
    assert_contains(&status(&ours.lab), "is flapping");
    for swarm in [&docker, &ours] {
        swarm.docker("node promote node01 node02");
        wait_for("three managers", || {
            let statuses = swarm.list::<Node>("/nodes").into_iter().map(|node| node.manager_status);
            statuses.filter(|status| status.reachability == "reachable").count() == HOSTS.len()
        });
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
            let theirs = scope.spawn(|| docker.outcome_of(role, part, seconds));
            let own = ours.outcome_of(role, part, seconds);
            (theirs.join().unwrap(), own)
        });
        let summary = format!(
            "{part} of the {role}, planned for {seconds} s: {} new tasks after {:.1?}, in Docker Swarm {} after {:.1?}",
            own.new_tasks, own.lasted, theirs.new_tasks, theirs.lasted
        );
        println!("  {summary}");
        assert_eq!(
            own.new_tasks,
            0,
            "{summary}\n{}",
            ours.lab.docker("service ps --no-trunc spread")
        );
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

    /// Stalls a part of a node under load.
    fn outcome_of(&self, role: &str, part: &str, seconds: u64) -> Outcome {
        let lab = &self.lab;
        let host = if role == "leader" { self.await_nodes() } else { "node01" };
        let before: Vec<Task> = self.list("/tasks");
        let entry = address(others(host).next().unwrap());
        let only_there = (!["link", "host"].contains(&part)).then(|| port_of(host));
        let ports = [8080].into_iter().chain(only_there).filter(|_| self.is_ours);
        let loads = Vec::from_iter(
            ports.map(|port| Client::outside(lab, &format!("{entry}:{port}")).load()),
        );
        let began = Instant::now();
        self.stall(host, part, Duration::from_secs(seconds));
        let lasted = began.elapsed();
        self.await_nodes();
        std::thread::sleep(AFTERMATH);
        let during = format!("{part} of the {role}, for {lasted:.1?}");
        loads.into_iter().for_each(|load| load.assert_no_failure(&during));
        let is_new = |task: &&Task| before.iter().all(|known| known.id != task.id);
        Outcome { lasted, new_tasks: self.list("/tasks").iter().filter(is_new).count() }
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
            let nodes: Vec<Node> = self.list("/nodes");
            let leads = nodes.iter().find(|node| node.manager_status.leader).map(Node::hostname);
            leader = HOSTS.into_iter().find(|host| leads == Some(*host));
            leader.is_some()
                && nodes.iter().filter(|node| node.is_ready()).count() == HOSTS.len()
                && nodes.iter().all(|node| node.manager_status.reachability != "unreachable")
        });
        leader.unwrap()
    }

    /// Reads a list once the managers answer.
    fn list<T: DeserializeOwned>(&self, path: &str) -> Vec<T> {
        let socket = if self.is_ours { Socket::Daemon } else { Socket::Engine };
        let mut list = None;
        wait_for(path, || {
            list = self.lab.get("master", socket, path).ok();
            list.is_some()
        });
        list.unwrap()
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
