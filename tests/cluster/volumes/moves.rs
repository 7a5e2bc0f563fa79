//! `swarmnet volume move`: what arrives, what it refuses, and what a crash leaves.

use std::io::{BufRead as _, BufReader};

use serde_json::{Value, json};

use super::tasks::{await_on, create_writer, running, sh};
use crate::lab::{HOSTS, Lab, SLEEPER, assert_contains, wait_for};

/// Files of all kinds, made by root in the folder of a volume.
const FILES: &str = "mkdir -p deep/er && echo text >deep/er/file && ln deep/er/file link && ln -s /etc/shadow outside \
    && mkfifo pipe && truncate -s 50G sparse && echo end >>sparse && cp /bin/true program && chown -h 70:71 . program outside \
    && chmod 6750 program && setcap cap_net_raw+p program && touch -d 2001-02-03T04:05:06.789 deep link";
const LISTING: &str = "find . -printf '%p %y %m %U:%G %n %T@ %l\\n' | sort; getcap program; tail -c 4 sparse; cksum program link; du -sm .";

fn in_volume(lab: &Lab, host: &str, volume: &str, line: &str) -> String {
    sh(
        lab,
        host,
        &format!(
            "folder=$(docker volume inspect -f '{{{{.Mountpoint}}}}' {volume}) && cd $folder && {line}"
        ),
    )
}

fn listed(lab: &Lab, volume: &str) -> Value {
    let all: Vec<Value> =
        serde_json::from_str(&sh(lab, "master", "swarmnet volume ls -o json")).unwrap();
    all.into_iter().find(|it| it["Name"] == volume).unwrap_or_default()
}

#[track_caller]
fn assert_refused(lab: &Lab, host: &str, arguments: &str, words: &str) {
    let ran = lab.sh(host, &format!("swarmnet volume move {arguments}"));
    assert!(!ran.ok(), "{}", ran.text());
    assert_contains(&ran.text(), words);
}

pub(crate) fn keep_files_as_they_are(lab: &Lab) {
    create_writer(lab, "db", "--mount source=journal,target=/journal,volume-label=team=shop ");
    create_writer(lab, "bystander", "");
    let bystander = lab.task_ids("bystander");
    in_volume(lab, "node01", "db", FILES);
    let before = in_volume(lab, "node01", "db", LISTING);

    sh(lab, "master", "swarmnet volume move db node02");
    assert_eq!(running(lab, "db"), ["db.1 node02"]);
    assert_eq!(in_volume(lab, "node02", "db", LISTING), before);
    assert_eq!(in_volume(lab, "node01", "db", LISTING), before);
    assert_eq!(sh(lab, "node02", "docker volume inspect -f '{{.Labels.team}}' journal"), "shop");
    let volume = listed(lab, "db");
    assert_eq!([&volume["Node"], &volume["Writers"]], [&json!("node02"), &json!(["db.1"])]);
    assert_eq!(
        volume["OtherCopies"],
        json!([{"Name": "db", "Node": "node01", "State": "outdated"}])
    );
    assert!(
        volume["Bytes"].as_u64().is_some_and(|bytes| (1..1 << 20).contains(&bytes)),
        "{volume}"
    );
    assert!(!lab.sh("master", "swarmnet status").text().contains("volume"));

    // The way back leads through the manager's own node, and meets the outdated copy.
    in_volume(lab, "node02", "db", "echo newer >link");
    sh(lab, "master", "swarmnet volume move db master");
    let told = sh(lab, "master", "swarmnet volume move --from master node01");
    let set_aside = told
        .split_whitespace()
        .find(|word| word.starts_with("db.swarmnet-outdated-"))
        .expect(&told);
    assert_eq!(in_volume(lab, "node01", set_aside, "cat link"), "text");
    assert_eq!(sh(lab, "master", "docker exec db.1 cat /data/deep/er/file"), "newer");
    assert_eq!(lab.task_ids("bystander"), bystander);
}

pub(crate) fn name_their_blockers(lab: &Lab) {
    create_writer(lab, "db", "");
    let task = lab.task_ids("db");
    assert_refused(lab, "node01", "db node02", "not a swarm manager");
    assert_refused(lab, "master", "dv node02", "no service has a local volume dv");
    assert_refused(lab, "master", "db node09", "node node09 not found");
    assert_refused(lab, "master", "db node01", "it is already on node01");
    lab.docker("service update --detach --constraint-add node.role==worker db");
    assert_refused(lab, "master", "db master", "task db.1 cannot run on master");
    for (host, mode, words) in [
        ("node01", "rw", "the standalone container other can write the volume on node01"),
        ("node02", "rw", "the standalone container other can write the volume on node02"),
        ("node02", "ro", "container other uses volume db on node02: stop it first"),
    ] {
        sh(
            lab,
            host,
            &format!("docker run -d --name other --network none -v db:/data:{mode} {SLEEPER}"),
        );
        assert_refused(lab, "master", "db node02", words);
        sh(lab, host, "docker rm -f other");
    }
    sh(lab, "node02", "docker volume rm db");

    let volumes = "$(docker info -f '{{.DockerRootDir}}')/volumes";
    sh(lab, "node02", &format!("mount -t tmpfs -o size=200m,nr_inodes=100 tmpfs {volumes}"));
    in_volume(lab, "node01", "db", "head -c 100M /dev/urandom >large");
    assert_refused(lab, "master", "db node02", "and its disk has 209.7MB free");
    // The copy of this file is eight times as large: it has whole blocks where the file has single pages.
    let scatter = "rm large && for n in $(seq 3000); do printf x >>large; truncate -s $((n * 32768)) large; done";
    in_volume(lab, "node01", "db", scatter);
    assert_refused(lab, "master", "db node02", "the target's disk has less than 134.2MB left");
    in_volume(lab, "node01", "db", "rm large && touch $(seq 200)");
    assert_refused(lab, "master", "db node02", "inodes left");
    assert_eq!(sh(lab, "node02", "docker volume ls -q"), "");
    assert_eq!(lab.task_ids("db"), task);

    lab.create(&format!("--name agent --mode global --mount source=spool,target=/data {SLEEPER}"));
    wait_for("the volume is reported", || {
        sh(lab, "master", "swarmnet volume ls").matches("spool").count() == 3
    });
    assert_refused(lab, "master", "spool node02", "choose one with --from");
    assert_contains(&sh(lab, "master", "swarmnet volume move --from master"), "spool stays");
}

/// Steps of a move, by the line that the command prints before them.
const STEPS: [&str; 3] = ["copying db", "stopping the tasks", "copying the last changes"];

pub(crate) fn outlive_crashes(lab: &Lab) {
    // Each task counts on from the last number in the volume, and ignores the signal to stop for a second.
    let count =
        "while sleep 0.05; do echo $(($(tail -n 1 /data/numbers) + 1)) >>/data/numbers; done";
    lab.docker("node update --availability pause master");
    let create = "docker service create --quiet --name db --stop-grace-period 1s --restart-delay 1s --mount source=db,target=/data";
    sh(lab, "master", &format!("{create} busybox sh -c '{count}'"));
    let sum = in_volume(lab, &home(lab), "db", "head -c 200M /dev/urandom >table && cksum table");
    for (step, victim) in STEPS
        .into_iter()
        .flat_map(|step| ["command", "source", "target", "master"].map(|it| (step, it)))
    {
        let source = home(lab);
        let target = if source == "node01" { "node02" } else { "node01" };
        let mut command = lab.spawn(
            "master",
            &["sh", "-c", &format!("echo $$; exec swarmnet volume move db {target} 2>&1")],
        );
        let mut lines = BufReader::new(command.stdout.take().unwrap()).lines().map(Result::unwrap);
        let pid = lines.next().unwrap();
        assert!(
            lines.any(|line| {
                println!("    {line}");
                line.starts_with(step)
            }),
            "no step {step:?}"
        );
        match victim {
            "command" => drop(lab.on("master", &["kill", "-KILL", &pid])),
            "source" => crash(lab, &source, "host"),
            "target" => crash(lab, target, "host"),
            _ => crash(lab, victim, "daemon"),
        }
        lines.for_each(|line| println!("    {line}"));
        command.wait().unwrap();
        wait_for("the end of the move", || {
            lab.ready_nodes() == 3 && listed(lab, "db")["MovingTo"].is_null()
        });
        let home = home(lab);
        println!("  {victim} killed at {step:?}: from {source} to {home}");
        assert_one_whole_copy(lab, &home, &sum);
    }
    sh(lab, "master", "swarmnet volume move db");
    assert_one_whole_copy(lab, &home(lab), &sum);
    assert!(!sh(lab, &home(lab), "docker volume ls -q").contains("incoming"));
}

fn crash(lab: &Lab, host: &str, part: &str) {
    lab.lab_ok(&["kill", host, part]);
    lab.lab_ok(&["start", host, part]);
}

/// Waits until the task runs, and returns its node.
fn home(lab: &Lab) -> String {
    let mut homes = Vec::new();
    wait_for("a container on one node", || {
        homes = Vec::from_iter(
            HOSTS.into_iter().filter(|host| !sh(lab, host, "docker ps -q").is_empty()),
        );
        assert!(homes.len() < 2, "two writers: {homes:?}");
        homes.len() == 1
    });
    await_on(lab, "db", homes[0]);
    homes[0].to_owned()
}

/// Checks that the task's copy has the table, and all numbers that any copy has.
fn assert_one_whole_copy(lab: &Lab, home: &str, sum: &str) {
    assert_eq!(in_volume(lab, home, "db", "cksum table"), sum);
    let numbers =
        |host| lab.sh(host, "cat $(docker volume inspect -f '{{.Mountpoint}}' db)/numbers").stdout;
    let others = HOSTS.map(numbers);
    let own = numbers(home);
    assert!(
        others.iter().all(|other| own.starts_with(other)),
        "a copy has numbers that the task's lacks"
    );
}
