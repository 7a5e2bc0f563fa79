//! The steps around a move: checks of the target, the way back, constraints, and the removal of old copies.

use std::io::{BufRead as _, BufReader};
use std::time::{Duration, Instant};

use super::tasks::{await_on, await_row, create_writer, sh};
use crate::lab::{HOSTS, Lab, assert_contains, wait_for};

/// Returns the output of a command on the manager that must fail.
#[track_caller]
fn refusal(lab: &Lab, line: &str) -> String {
    let ran = lab.sh("master", line);
    assert!(!ran.ok(), "{}", ran.text());
    ran.text()
}

fn status(lab: &Lab) -> String {
    lab.sh("master", "swarmnet status").text()
}

pub(crate) fn change_nothing_if_tasks_cannot_start(lab: &Lab) {
    sh(lab, "node01", "mkdir -p /run/settings");
    create_writer(
        lab,
        "db",
        "--mount type=bind,source=/run/settings,target=/home --workdir /home ",
    );
    let task = lab.task_ids("db");
    assert_contains(
        &refusal(lab, "swarmnet volume move db node02"),
        "the bind source /run/settings does not exist",
    );
    assert_eq!(lab.task_ids("db"), task);

    // A file in place of the directory passes the check, and fails at the start.
    sh(lab, "node02", "touch /run/settings");
    let output = refusal(lab, "swarmnet volume move db node02");
    assert_contains(&output, "not a directory");
    assert_contains(&output, "moving back to node01");
    await_on(lab, "db", "node01");
    await_row(lab, "db");
}

pub(crate) fn take_constraints_along(lab: &Lab) {
    create_writer(lab, "db", "");
    lab.docker("service update --detach --constraint-add node.hostname==node01 db");
    assert_contains(&refusal(lab, "swarmnet volume move db node02"), "--update-constraint");
    lab.docker("service create --quiet --name dump --mode replicated-job --constraint node.hostname==node01 --mount source=db,target=/data busybox true");
    let runs = lab.task_ids("dump");
    let plan = sh(lab, "master", "swarmnet volume move --dry-run --update-constraint db node02");
    assert_contains(&plan, "would restart db.1 on node02");
    assert_eq!(sh(lab, "node02", "docker volume ls --quiet"), "");

    // The docker CLI does not print the warnings of this request.
    let version = lab.docker("node inspect --format {{.Version.Index}} node01");
    let url = format!("http://docker/nodes/node01/update?version={}", version.trim());
    let spec = r#"{"Role": "worker", "Availability": "drain"}"#;
    let drain = lab.ok(
        "master",
        &["curl", "--silent", "--unix-socket", "/run/swarmnet/docker.sock", "--json", spec, &url],
    );
    let command =
        drain.split('"').find_map(|text| text.split_once("To move both: ")).expect(&drain).1;
    assert_contains(&sh(lab, "master", &command.replace("NODE", "node02")), "actual downtime");
    await_on(lab, "db", "node02");
    assert_contains(&lab.docker("service inspect --pretty db"), "node.hostname==node02");

    assert_contains(&refusal(lab, "swarmnet volume prune </dev/null"), "--yes");
    assert_contains(&sh(lab, "master", "swarmnet volume prune --yes"), "removed db on node01");
    assert_eq!(sh(lab, "node01", "docker volume ls --quiet"), "");
    await_row(lab, "db");
    assert_eq!(lab.task_ids("dump"), runs, "the move has repeated a job");
}

pub(crate) fn excluded_volumes_are_brought_over(lab: &Lab) {
    create_writer(lab, "db", "");
    let update = lab
        .sh("master", "docker service update --detach --constraint-add node.hostname==node02 db");
    assert_contains(&update.text(), "new tasks will wait for the data of volume db");
    wait_for("the finding", || status(lab).contains("swarmnet volume move --from node01 db NODE"));
    assert_eq!(lab.task_containers("node02").len(), 0);

    sh(lab, "master", "swarmnet volume move --from node01 db node02");
    await_on(lab, "db", "node02");
    await_row(lab, "db");
}

/// Writes to a mapped page that is already dirty, which changes no time of the file, until the task stops.
const MAPPED_WRITER: &str = r#"
import mmap, os, sys, time
directory, task = sys.argv[1:]
with open(directory + '/mapped', 'w+b') as file:
    file.truncate(8)
    page = mmap.mmap(file.fileno(), 8)
count = 0
while os.path.exists('/proc/' + task):
    count += 1
    page[:] = b'%08d' % count
    time.sleep(0.001)
print('%08d' % count, end='')
"#;

pub(crate) fn ask_report_and_copy_mapped_files(lab: &Lab) {
    const SILENCE_MAX: Duration = Duration::from_secs(5);
    let slow_start = "--health-cmd true --health-interval 9s ";
    create_writer(lab, "db", slow_start);
    let directory =
        |host| sh(lab, host, "docker volume inspect --format {{.Mountpoint}} db").trim().to_owned();
    let task = lab.pid_of("node01", "db").to_string();
    let writer = lab
        .spawn("node01", &["/usr/bin/python3", "-c", MAPPED_WRITER, &directory("node01"), &task]);

    let declined = lab.sh("master", "echo n | script -qec 'swarmnet volume move db' /dev/null");
    assert_contains(&declined.text(), "[y/N]");
    assert_eq!(lab.pid_of("node01", "db").to_string(), task);

    // From this age on, a file without a new change time is skipped.
    let is_old =
        format!("test $(($(date +%s) - $(stat -c %Z {}/mapped))) -ge 3", directory("node01"));
    wait_for("an old change time", || lab.sh("node01", &is_old).ok());
    let mut command = lab.spawn("master", &["sh", "-c", "swarmnet volume move db node02 2>&1"]);
    let mut last_line = Instant::now();
    for line in BufReader::new(command.stdout.take().unwrap()).lines() {
        assert!(last_line.elapsed() < SILENCE_MAX, "silent before {line:?}");
        last_line = Instant::now();
    }
    assert!(command.wait().unwrap().success());
    let written = String::from_utf8(writer.wait_with_output().unwrap().stdout).unwrap();
    assert_eq!(sh(lab, "node02", &format!("cat {}/mapped", directory("node02"))), written);
}

pub(crate) fn backups_need_constant_memory(lab: &Lab) {
    const GROWTH_KIB_MAX: u64 = 48 << 10;
    create_writer(lab, "db", "");
    let round_trip = |mebibytes: u32| {
        sh(
            lab,
            "node01",
            &format!(
                "docker run --rm -v db:/data busybox dd if=/dev/urandom of=/data/big bs=1M count={mebibytes}"
            ),
        );
        // The commands cannot hold the larger archive within this limit.
        sh(
            lab,
            "master",
            &format!(
                "ulimit -d 200000; swarmnet volume export db | swarmnet volume import copy{mebibytes} node02"
            ),
        );
        HOSTS.map(|host| peak_memory_kib(lab.daemon_pid(host)))
    };
    let small = round_trip(30);
    let large = round_trip(300);
    assert!(
        small.iter().zip(large).all(|(small, large)| large < small + GROWTH_KIB_MAX),
        "{small:?}, then {large:?}"
    );
}

pub(crate) fn peak_memory_kib(pid: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let (_, rest) = status.split_once("VmHWM:").unwrap();
    rest.split_whitespace().next().unwrap().parse().unwrap()
}
