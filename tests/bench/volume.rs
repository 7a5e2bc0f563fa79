//! A volume of 2 GB moves between two workers: its first copy against `tar` over plain TCP, the writer's downtime against
//! a plain restart, and the daemons' memory. Also the downtime during an export to a slow consumer.

use std::io::{self, BufRead as _, BufReader, Read as _};
use std::time::{Duration, Instant};

use swarmnet_tests::harness::lab::{HOSTS, Lab, wait_for};

use crate::figures::Samples;
use crate::report::{Row, Unit};

const ROUNDS: usize = 4;
const FILES: u32 = 20;
const FILE_BYTES: u32 = 100 << 20;
const EXPORT_BYTES: u64 = 1_000_000_000;
const CONSUMER_BYTES_PER_SECOND: u64 = 5_000_000;
/// An export may stop the writer for this many times the duration of a local `tar`, plus its restart.
const TAR_ALLOWANCE: f64 = 2.0;
/// The writer notes the time at its start and at its end. Before it ends, it renews a page of 8 KiB in each 800 KiB.
const WRITER: &str = "now() { cut -d' ' -f1 /proc/uptime >>/data/times; }; now; \
    trap 'for file in /data/table*; do for page in $(seq 0 100 12700); do \
    dd if=/dev/urandom of=$file bs=8k count=1 seek=$page conv=notrunc; done; done 2>/dev/null; now; exit' TERM; \
    sleep 100000 & wait";
const IDLE_WRITER: &str = "now() { cut -d' ' -f1 /proc/uptime >>/data/times; }; now; \
    trap 'now; exit' TERM; sleep 100000 & wait";
const FOLDER: &str = "$(docker volume inspect -f '{{.Mountpoint}}' db)";

fn sh(lab: &Lab, host: &str, line: &str) -> String {
    lab.ok(host, &["sh", "-c", line])
}

/// Creates the writer, and returns its host and the other worker.
fn create(lab: &Lab, script: &str) -> [&'static str; 2] {
    let create = "docker service create --quiet --name db --stop-grace-period 2m --constraint node.role==worker --mount source=db,target=/data busybox sh -c";
    lab.ok("master", &[&Vec::from_iter(create.split(' '))[..], &[script]].concat());
    let mut hosts = ["node01", "node02"];
    hosts.sort_by_key(|host| lab.task_containers(host).is_empty());
    hosts
}

pub(crate) fn measure_small_files(lab: &Lab) -> Vec<Row> {
    let mut hosts = create(lab, IDLE_WRITER);
    sh(
        lab,
        hosts[0],
        &format!(
            "cd {FOLDER}; for n in $(seq 50); do mkdir $n; head -c 1000K /dev/urandom | split -a 3 -b 1K - $n/; done; sync"
        ),
    );
    let mut down = Samples::new();
    let mut restart = Samples::new();
    for _ in 0..ROUNDS {
        lab.docker("service update --quiet --force --update-monitor 1s db");
        restart.push(downtime_ms(lab));
        sh(lab, "master", &format!("swarmnet volume move db {}", hosts[1]));
        down.push(downtime_ms(lab));
        remove_copy(lab, hosts[0]);
        hosts.reverse();
    }
    lab.remove_all_services();
    remove_copy(lab, hosts[0]);
    vec![Row {
        name: "downtime with small files / restart".to_owned(),
        unit: Unit::Milliseconds,
        ours: down,
        peer: restart,
        conditions: vec!["50,000 files of 1 KiB, of which one changes".to_owned()],
    }]
}

pub(crate) fn measure(lab: &Lab) -> Vec<Row> {
    let mut hosts = create(lab, WRITER);
    sh(
        lab,
        hosts[0],
        &format!(
            "cd {FOLDER}; for n in $(seq {FILES}); do head -c {FILE_BYTES} /dev/urandom >table$n; done; sync"
        ),
    );
    let before = HOSTS.map(|host| memory(lab, host, "VmRSS:"));
    HOSTS.iter().for_each(|host| {
        std::fs::write(format!("/proc/{}/clear_refs", lab.daemon_pid(host)), "5").unwrap()
    });
    let [mut rate, mut tar_rate, mut down, mut restart] = [const { Samples::new() }; 4];
    let gigabits = f64::from(FILES) * f64::from(FILE_BYTES) * 8e-9;
    for _ in 0..ROUNDS {
        tar_rate.push(gigabits / tar_seconds(lab, hosts));
        lab.docker("service update --quiet --force --update-monitor 1s db");
        restart.push(downtime_ms(lab));
        rate.push(gigabits / first_copy_seconds(lab, hosts[1]));
        down.push(downtime_ms(lab));
        remove_copy(lab, hosts[0]);
        hosts.reverse();
    }
    let growth = HOSTS
        .iter()
        .zip(before)
        .map(|(host, before)| memory(lab, host, "VmHWM:") - before)
        .fold(0.0, f64::max);
    lab.remove_all_services();
    remove_copy(lab, hosts[0]);
    let row = |name: &str, unit, ours, peer, condition: &str| Row {
        name: name.to_owned(),
        unit,
        ours,
        peer,
        conditions: vec![condition.to_owned()],
    };
    vec![
        row(
            "first copy / tar and socat",
            Unit::GigabitPerSecond,
            rate,
            tar_rate,
            "20 files of 100 MiB from a worker to a worker, until they are on disk; ours with TLS and through the manager",
        ),
        row(
            "downtime of the writer / restart",
            Unit::Milliseconds,
            down,
            restart,
            "from the writer's end to its next start; it changes 1 % in pages of 8 KiB while it stops",
        ),
        row(
            "growth of a daemon's memory",
            Unit::Mebibytes,
            Samples::of(growth),
            Samples::new(),
            "highest of three daemons, over all rounds",
        ),
    ]
}

pub(crate) fn measure_export(lab: &Lab) -> Vec<Row> {
    let [host, _] = create(lab, IDLE_WRITER);
    let folder = sh(lab, host, &format!("echo {FOLDER}"));
    let folder = folder.trim();
    sh(lab, host, &format!("head -c {EXPORT_BYTES} /dev/urandom >{folder}/table && sync"));
    let mut down = Samples::new();
    let mut allowed = Samples::new();
    for _ in 0..ROUNDS {
        let tar_ms = local_tar_ms(lab, host, folder);
        lab.docker("service update --quiet --force --update-monitor 1s db");
        allowed.push(TAR_ALLOWANCE * tar_ms + downtime_ms(lab));
        export_slowly(lab, host, folder);
        down.push(downtime_ms(lab));
    }
    lab.remove_all_services();
    remove_copy(lab, host);
    vec![Row {
        name: "downtime of an export / twice a local tar and a restart".to_owned(),
        unit: Unit::Milliseconds,
        ours: down,
        peer: allowed,
        conditions: vec!["1 GB, read at 5 MB/s until the writer runs again; tar writes to the volume's disk, without sync".to_owned()],
    }]
}

fn local_tar_ms(lab: &Lab, host: &str, folder: &str) -> f64 {
    let began = Instant::now();
    sh(lab, host, &format!("tar -cf {folder}.tar -C {folder} ."));
    let elapsed = began.elapsed();
    sh(lab, host, &format!("rm {folder}.tar && sync"));
    elapsed.as_secs_f64() * 1e3
}

/// Exports the volume to a consumer that is slow until the writer runs again.
fn export_slowly(lab: &Lab, host: &str, folder: &str) {
    // The writer's starts and ends alternate in this file.
    let starts = || sh(lab, host, &format!("cat {folder}/times")).lines().step_by(2).count();
    let earlier_starts = starts();
    let mut command = lab.spawn("master", &["swarmnet", "volume", "export", "--stop", "db"]);
    let mut archive = command.stdout.take().unwrap();
    let mut received = 0;
    let mut next_read = Instant::now();
    while starts() == earlier_starts && command.try_wait().unwrap().is_none() {
        let mut portion = (&mut archive).take(CONSUMER_BYTES_PER_SECOND);
        received += io::copy(&mut portion, &mut io::sink()).unwrap();
        next_read += Duration::from_secs(1);
        std::thread::sleep(next_read.saturating_duration_since(Instant::now()));
    }
    received += io::copy(&mut archive, &mut io::sink()).unwrap();
    let output = command.wait_with_output().unwrap();
    assert!(output.status.success() && received > EXPORT_BYTES, "{received} bytes: {output:?}");
}

fn tar_seconds(lab: &Lab, [source, target]: [&str; 2]) -> f64 {
    let receive = "docker volume create db >/dev/null && cd FOLDER && socat -u -b 131072 TCP-LISTEN:7000,reuseaddr - | tar -x && sync -f .";
    let mut receiver = lab.spawn(target, &["sh", "-c", &receive.replace("FOLDER", FOLDER)]);
    wait_for("the receiver", || sh(lab, target, "ss -ltn").contains(":7000"));
    let began = Instant::now();
    sh(lab, source, &format!("cd {FOLDER} && tar -c . | socat -u -b 131072 - TCP:{target}:7000"));
    assert!(receiver.wait().unwrap().success());
    let seconds = began.elapsed().as_secs_f64();
    sh(lab, target, "docker volume rm db && sync");
    seconds
}

/// Moves the volume, and returns the time of its first pass.
fn first_copy_seconds(lab: &Lab, target: &str) -> f64 {
    let mut command = lab.spawn("master", &["swarmnet", "volume", "move", "db", target]);
    let lines = BufReader::new(command.stdout.take().unwrap())
        .lines()
        .map(|line| (line.unwrap(), Instant::now()));
    let steps = Vec::from_iter(lines.filter(|(line, _)| !line.starts_with(' ')));
    assert!(command.wait().unwrap().success(), "{steps:?}");
    let first = steps.iter().position(|(line, _)| line.starts_with("copying")).unwrap();
    (steps[first + 1].1 - steps[first].1).as_secs_f64()
}

fn downtime_ms(lab: &Lab) -> f64 {
    let mut times = Vec::new();
    wait_for("the writer's start", || {
        times = Vec::from_iter(
            lab.docker("exec db.1 cat /data/times")
                .lines()
                .map(|line| line.parse::<f64>().unwrap()),
        );
        times.len() % 2 == 1
    });
    (times[times.len() - 1] - times[times.len() - 2]) * 1e3
}

fn remove_copy(lab: &Lab, host: &str) {
    wait_for("the copy is removed", || {
        lab.sh(host, "docker ps -aq | xargs -r docker rm; docker volume rm db && sync").ok()
    });
}

/// Returns a figure of a daemon's status in MiB.
fn memory(lab: &Lab, host: &str, figure: &str) -> f64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", lab.daemon_pid(host))).unwrap();
    let kib = status.lines().find_map(|line| line.strip_prefix(figure)).unwrap();
    kib.trim().trim_end_matches(" kB").parse::<f64>().unwrap() / 1024.0
}
