//! CPU and memory of idle nodes in a swarm of three. A node of ours is the daemon, its BPF maps and the
//! engine beside it; a node of Docker Swarm is its engine.
//!
//! CPU is what the threads of a process have run, by the scheduler's nanoseconds, and what programs
//! have used that it has started and waited for; memory is without file pages. An engine's
//! containerd is not counted.

use std::array::from_fn;
use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use swarmnet_tests::harness::lab::{HOSTS, Lab, SLEEPER};

use crate::figures::Samples;
use crate::peers::DockerSwarm;
use crate::report::{Row, Unit};

const MANAGER: &str = "master";
const WORKER: &str = "node01";
const ROUNDS: usize = 3;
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
    /// Includes the BPF maps.
    memory_mib: Samples,
}

/// Name of a row, our process, and its peer.
type Pair = (String, Process, Process);

pub(crate) fn measure(lab: &Lab) -> Vec<Row> {
    let docker = DockerSwarm::form(&HOSTS);
    let pids = |host| [lab.daemon_pid(host), lab.engine_pid(host), docker.lab.engine_pid(host)];
    let both = [pids(MANAGER), pids(WORKER)];
    let processes: [Process; 6] = watch(from_fn(|at| both[at / 3][at % 3]), ROUNDS);
    let maps = Samples::of(maps_mib(lab.daemon_pid(WORKER)));
    lab.docker("network create --driver overlay idle");
    let place = format!("--network idle --constraint node.hostname=={WORKER}");
    lab.create(&format!("--name idle --replicas {CONTAINERS} {place} {SLEEPER}"));
    let [full] = watch([lab.daemon_pid(WORKER)], 1);
    let of_role = |(role, node): (&str, &[Process])| {
        [
            (format!("{role} / Docker Swarm"), node[0].plus(&node[1]), node[2].clone()),
            (format!("daemon of a {role}"), node[0].clone(), Process::default()),
        ]
    };
    let roles = ["manager", "worker"].into_iter().zip(processes.chunks(3));
    let mut pairs: Vec<Pair> = roles.flat_map(of_role).collect();
    pairs.push((format!("daemon with {CONTAINERS} containers"), full, Process::default()));
    let mut rows = rows(&pairs);
    rows.push(row("memory", "BPF maps of a worker", Unit::Mebibytes, &maps, &Samples::new()));
    rows
}

fn rows(pairs: &[Pair]) -> Vec<Row> {
    let cpu = pairs.iter().map(|(name, ours, peer)| {
        row("CPU", name, Unit::Percent, &ours.cpu_percent, &peer.cpu_percent)
    });
    let memory = pairs.iter().map(|(name, ours, peer)| {
        row("memory", name, Unit::Mebibytes, &ours.memory_mib, &peer.memory_mib)
    });
    cpu.chain(memory).collect()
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
    /// Returns the sum of two processes, round by round.
    fn plus(&self, other: &Self) -> Self {
        let sum =
            |a: &Samples, b: &Samples| a.all().iter().zip(b.all()).map(|(a, b)| a + b).collect();
        Self {
            cpu_percent: sum(&self.cpu_percent, &other.cpu_percent),
            memory_mib: sum(&self.memory_mib, &other.memory_mib),
        }
    }

    /// Notes what has been used since.
    fn note(&mut self, pid: u32, before: u64) {
        let used = Duration::from_nanos(cpu_ns(pid).saturating_sub(before));
        self.cpu_percent.push(used.as_secs_f64() / ROUND.as_secs_f64() * 100.0);
        self.memory_mib.push(memory_mib(pid) + maps_mib(pid));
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

/// Returns the kernel's memory for the BPF maps that a process has open.
fn maps_mib(pid: u32) -> f64 {
    let map = |file: std::io::Result<fs::DirEntry>| {
        let text = fs::read_to_string(file.ok()?.path()).ok()?;
        let field = |key| text.lines().find_map(|line| line.strip_prefix(key)).map(str::trim);
        Some((field("map_id:")?.to_owned(), field("memlock:")?.parse::<f64>().ok()?))
    };
    let bytes_by_id: BTreeMap<_, _> =
        fs::read_dir(format!("/proc/{pid}/fdinfo")).unwrap().filter_map(map).collect();
    bytes_by_id.values().sum::<f64>() / f64::from(1 << 20)
}
