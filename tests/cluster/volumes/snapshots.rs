//! Machines that return to a snapshot, and clones of machines.

use super::tasks::{await_on, await_row, create_writer, sh};
use crate::lab::{Lab, address, wait_for};

const STATE: &str = "/var/lib/swarmnet";

/// Starts the stopped daemon of a host with the state in an archive.
fn start_from(lab: &Lab, host: &str, archive: &str) {
    sh(lab, host, &format!("find {STATE} -mindepth 1 -delete && tar -C {STATE} -xf {archive}"));
    lab.lab_ok(&["start", host, "daemon"]);
}

fn take_snapshot(lab: &Lab, host: &str, archive: &str) {
    lab.lab_ok(&["stop", host, "daemon"]);
    sh(lab, host, &format!("tar -C {STATE} -cf {archive} ."));
    lab.lab_ok(&["start", host, "daemon"]);
    wait_for("a manager that answers", || lab.sh("master", "docker node ls").ok());
    wait_for("a swarm without faults", || lab.sh("master", "swarmnet status").ok());
}

/// Moves a volume to node02, and takes the manager back to the time before. Its service stays on node02.
pub(super) fn forget_a_move(lab: &Lab, volume: &str, service: &str, archive: &str) {
    take_snapshot(lab, "master", archive);
    sh(lab, "master", &format!("swarmnet volume move --yes {volume} node02"));
    await_on(lab, service, "node02");
    lab.lab_ok(&["stop", "master", "daemon"]);
    start_from(lab, "master", archive);
    wait_for("a manager that answers", || lab.sh("master", "docker node ls").ok());
    await_on(lab, service, "node02");
}

pub(crate) fn leave_the_writer_with_its_data(lab: &Lab) {
    lab.form();
    let folder = tempfile::tempdir().unwrap();
    let archive = folder.path().join("state.tar").display().to_string();
    create_writer(lab, "db", "");
    await_on(lab, "db", "node01");

    forget_a_move(lab, "db", "db", &archive);
    sh(lab, "master", "swarmnet volume accept db node02");
    await_row(lab, "db");

    refuse_a_clone(lab, &archive);
}

fn refuse_a_clone(lab: &Lab, archive: &str) {
    sh(lab, "node01", "docker swarm leave");
    lab.docker("node rm --force node01");
    take_snapshot(lab, "node02", archive);
    let tasks = lab.task_ids("db");
    lab.lab_ok(&["stop", "node01", "daemon"]);
    start_from(lab, "node01", archive);
    let both = format!("{} and {}", address("node02"), address("node01"));
    let status = || lab.sh("master", "swarmnet status").text();
    wait_for("a finding with both addresses", || status().contains(&both));

    sh(lab, "node01", "docker swarm leave");
    assert!(!status().contains(&both), "the finding ends with its remedy");
    assert_eq!(lab.ready_nodes(), 2, "the original has not left");
    assert_eq!(lab.task_ids("db"), tasks, "the task of the original was not touched");
    await_row(lab, "db");
}
