//! The steps around a move: checks of the target, the way back, constraints, and the removal of old copies.

use super::tasks::{await_on, await_row, create_writer, sh};
use crate::lab::{Lab, assert_contains, wait_for};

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
    let task = lab.docker("service ps --quiet db");
    assert_contains(
        &refusal(lab, "swarmnet volume move db node02"),
        "the bind source /run/settings does not exist",
    );
    assert_eq!(lab.docker("service ps --quiet db"), task);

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
    let runs = lab.docker("service ps --quiet dump");
    let plan = sh(lab, "master", "swarmnet volume move --dry-run --update-constraint db node02");
    assert_contains(&plan, "would restart db.1 on node02");
    assert_eq!(sh(lab, "node02", "docker volume ls --quiet"), "");

    let drain = lab.sh("master", "docker node update --availability drain node01").text();
    let command = drain.lines().find_map(|line| line.split_once("To move both: ")).expect(&drain).1;
    assert_contains(&sh(lab, "master", &command.replace("NODE", "node02")), "actual downtime");
    await_on(lab, "db", "node02");
    assert_contains(&lab.docker("service inspect --pretty db"), "node.hostname==node02");

    assert_contains(&refusal(lab, "swarmnet volume prune </dev/null"), "--yes");
    assert_contains(&sh(lab, "master", "swarmnet volume prune --yes"), "removed db on node01");
    assert_eq!(sh(lab, "node01", "docker volume ls --quiet"), "");
    await_row(lab, "db");
    assert_eq!(lab.docker("service ps --quiet dump"), runs, "the move has repeated a job");
}

pub(crate) fn left_volumes_are_brought_over(lab: &Lab) {
    const FAULT: &str = "without the data of volume db, which is on node01";
    const REMEDY: &str = "swarmnet volume move --from node01 db node02";
    create_writer(lab, "db", "");
    let update = lab
        .sh("master", "docker service update --detach --constraint-add node.hostname==node02 db");
    assert_contains(&update.text(), "will not find the data of volume db");
    await_on(lab, "db", "node02");
    wait_for("the fault", || status(lab).contains(FAULT));
    assert_contains(&status(lab), REMEDY);
    assert_contains(&sh(lab, "master", "swarmnet volume prune --yes"), "no copy to remove");

    sh(lab, "master", REMEDY);
    await_row(lab, "db");
    wait_for("the end of the fault", || !status(lab).contains(FAULT));
}
