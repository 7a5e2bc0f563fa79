//! What daemons cost that have nothing to do: CPU and memory of our manager and agent in a swarm of
//! three nodes without a service, against the engine beside each of them, and against the manager of a
//! Docker swarm of three nodes, which is its engine. Further swarms compare this version with the last release.
//!
//! CPU is what the threads of the process have run, by the scheduler's nanoseconds, and what programs
//! have used that it has started and waited for; memory is without file pages. An engine's
//! containerd is not counted.

use std::array::from_fn;
use std::fs;
use std::time::Duration;

use swarmnet_tests::harness::lab::{HOSTS, Lab, SLEEPER};

use crate::figures::Samples;
use crate::own_lab::{OwnLab, PREVIOUS, versions};
use crate::peers::DockerSwarm;
use crate::report::{Row, Unit};

const MANAGER: &str = "master";
const WORKER: &str = "node01";
const ROUNDS: usize = 3;
/// Swarms of each version. A daemon keeps its memory from round to round, but the next daemon needs a tenth
/// more or less.
const SWARMS: usize = 6;
const CONTAINERS: usize = 100;
/// As long as the pause between two readings of all maps.
const ROUND: Duration = Duration::from_secs(60);
/// What forming the swarms has begun is done by then.
const SETTLE: Duration = Duration::from_secs(20);

/// Length of a tick of `/proc/PID/stat`: the kernel shows 100 per second.
const TICK_NS: u64 = 10_000_000;

/// What a process has used in each round.
#[derive(Clone, Default)]
struct Process {
    cpu_percent: Samples,
    memory_mib: Samples,
}

/// Name of a row, our process, and its peer.
type Pair = (String, Process, Process);

pub(crate) fn measure(lab: &Lab) -> Vec<Row> {
    let versions = against_last_release();
    let pairs: Vec<Pair> = against_engines(lab).into_iter().chain(versions).collect();
    let cpu = pairs.iter().map(|(name, ours, peer)| {
        row("CPU", name, Unit::Percent, &ours.cpu_percent, &peer.cpu_percent)
    });
    let memory = pairs.iter().map(|(name, ours, peer)| {
        row("memory", name, Unit::Mebibytes, &ours.memory_mib, &peer.memory_mib)
    });
    cpu.chain(memory).collect()
}

fn against_engines(lab: &Lab) -> [Pair; 4] {
    let docker = DockerSwarm::form(&HOSTS);
    let pids = [
        lab.daemon_pid(MANAGER),
        lab.daemon_pid(WORKER),
        lab.engine_pid(MANAGER),
        lab.engine_pid(WORKER),
        docker.lab.engine_pid(MANAGER),
    ];
    let [manager, agent, beside_manager, beside_agent, swarm] = watch(pids, ROUNDS);
    lab.docker("network create --driver overlay idle");
    let place = format!("--network idle --constraint node.hostname=={WORKER}");
    lab.create(&format!("--name idle --replicas {CONTAINERS} {place} {SLEEPER}"));
    let [full, beside_full] = watch([lab.daemon_pid(WORKER), lab.engine_pid(WORKER)], 1);
    [
        ("manager, the engine beside it".to_owned(), manager.clone(), beside_manager),
        ("agent, the engine beside it".to_owned(), agent, beside_agent),
        (format!("agent with {CONTAINERS} containers, the engine beside it"), full, beside_full),
        ("manager, Docker Swarm's manager".to_owned(), manager, swarm),
    ]
}

/// Returns the daemons of both versions, with one sample for each swarm.
fn against_last_release() -> [Pair; 2] {
    let programs = versions();
    let start = |at: usize| OwnLab::swarm_of(&format!("bench-idle{at}"), &programs[at % 2], &[]);
    let labs: [OwnLab; 2 * SWARMS] = from_fn(start);
    let pids: [u32; 4 * SWARMS] = from_fn(|at| labs[at / 2].daemon_pid([MANAGER, WORKER][at % 2]));
    let processes = watch(pids, ROUNDS);
    let kind = |first| Process::medians(processes.iter().skip(first).step_by(4));
    [
        (format!("manager, that of {PREVIOUS}"), kind(0), kind(2)),
        (format!("agent, that of {PREVIOUS}"), kind(1), kind(3)),
    ]
}

fn watch<const N: usize>(pids: [u32; N], rounds: usize) -> [Process; N] {
    let mut processes = pids.map(|_| Process::default());
    std::thread::sleep(SETTLE);
    for _ in 0..rounds {
        let before = pids.map(cpu_ns);
        std::thread::sleep(ROUND);
        for (at, process) in processes.iter_mut().enumerate() {
            process.note(pids[at], before[at]);
        }
    }
    processes
}

fn row(what: &str, name: &str, unit: Unit, ours: &Samples, peer: &Samples) -> Row {
    let conditions = vec![format!("3 nodes; {} s a round", ROUND.as_secs())];
    let name = format!("idle {what}: {name}");
    Row { name, unit, ours: ours.clone(), peer: peer.clone(), conditions }
}

impl Process {
    /// Returns the median round of each process as the rounds of one.
    fn medians<'a>(processes: impl Iterator<Item = &'a Self> + Clone) -> Self {
        Self {
            cpu_percent: processes.clone().map(|one| one.cpu_percent.median()).collect(),
            memory_mib: processes.map(|one| one.memory_mib.median()).collect(),
        }
    }

    /// Notes what has been used since.
    fn note(&mut self, pid: u32, before: u64) {
        let used = Duration::from_nanos(cpu_ns(pid).saturating_sub(before));
        self.cpu_percent.push(used.as_secs_f64() / ROUND.as_secs_f64() * 100.0);
        self.memory_mib.push(memory_mib(pid));
    }
}

/// Returns how long the threads that a process has now have run, and the programs it has started.
fn cpu_ns(pid: u32) -> u64 {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).unwrap();
    let of_thread = |thread: std::io::Result<fs::DirEntry>| {
        // A thread that ends meanwhile has no file any more.
        let text = fs::read_to_string(thread.ok()?.path().join("schedstat")).ok()?;
        text.split(' ').next()?.parse::<u64>().ok()
    };
    threads.filter_map(of_thread).sum::<u64>() + started_ns(pid)
}

/// Returns the CPU time of the programs that a process has started and that have ended.
fn started_ns(pid: u32) -> u64 {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
    let fields: Vec<&str> = stat.rsplit(')').next().unwrap().split_whitespace().collect();
    // cutime and cstime, 16 and 17 of all; the first two are cut off.
    [13, 14].map(|at: usize| fields[at].parse::<u64>().unwrap() * TICK_NS).iter().sum()
}

fn memory_mib(pid: u32) -> f64 {
    let text = fs::read_to_string(format!("/proc/{pid}/smaps_rollup")).unwrap();
    let line = text.lines().find_map(|line| line.strip_prefix("Anonymous:")).unwrap();
    let kib: u32 = line.trim().trim_end_matches(" kB").parse().unwrap();
    f64::from(kib) / 1024.0
}
