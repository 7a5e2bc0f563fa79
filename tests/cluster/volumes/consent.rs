//! The ways in which a task may leave its volume, and the ways in which it may not.

use super::tasks::{await_on, await_row, create_writer, running, sh};
use crate::lab::{Lab, SLEEPER, assert_contains, wait_for};

const ON_NODE01: &str = "node.hostname==node01";
const KEPT: &str = "may have data that exists nowhere else";

fn status(lab: &Lab) -> String {
    lab.sh("master", "swarmnet status").text()
}

/// Creates a service on node01 that may also run on node02. Its volume has the service's name.
fn create_on_node01(lab: &Lab, name: &str, command: &[&str]) {
    let options = format!(
        "docker service create --detach --name {name} --constraint node.role==worker --constraint {ON_NODE01} \
         --mount source={name},target=/data"
    );
    let words: Vec<_> = options.split(' ').chain(command.iter().copied()).collect();
    lab.ok("master", &words);
    await_on(lab, name, "node01");
    lab.docker(&format!("service update --detach --constraint-rm {ON_NODE01} {name}"));
}

/// Only a real node shows that it reads a volume after the stop, and not before.
pub(crate) fn empty_volumes_hold_no_task(lab: &Lab) {
    const SAVES_AT_STOP: &str = "trap 'echo saved >/data/dump; exit' TERM; sleep 100000 & wait";
    let sleeper: Vec<_> = SLEEPER.split(' ').collect();
    create_on_node01(lab, "scratch", &sleeper);
    create_on_node01(lab, "ci", &sleeper);
    create_on_node01(lab, "cache", &["busybox", "sh", "-c", SAVES_AT_STOP]);
    lab.docker("service rm ci");

    lab.docker("node update --availability drain node01");
    await_on(lab, "scratch", "node02");
    lab.create(&format!("--name ci --mount source=ci,target=/data {SLEEPER}"));
    wait_for("the stop of the cache", || lab.containers("node01").is_empty());
    wait_for("the wait for the dump", || status(lab).contains("task cache.1 waits for its data"));
    assert_eq!(running(lab, "cache"), [""; 0]);

    let accepted = sh(lab, "master", "swarmnet volume accept cache 2>&1");
    assert_contains(&accepted, &format!("volume cache on node01 {KEPT}"));
    await_on(lab, "cache", "node02");

    lab.docker("node rm --force node01");
    sh(lab, "master", "swarmnet status --wait 20 scratch ci cache");
}

pub(crate) fn data_outlasts_scaling_and_a_fallback(lab: &Lab) {
    create_writer(lab, "db", "--constraint node.role==worker ");
    // Docker removes the replica on the fuller node.
    lab.create(&format!("--name app --constraint {ON_NODE01} {SLEEPER}"));
    for way_back in ["service scale --detach db=1", "service rollback --detach db"] {
        lab.docker("service scale --detach db=2");
        wait_for("the added replica", || running(lab, "db") == ["db.1 node01", "db.2 node02"]);
        lab.docker(way_back);
        await_on(lab, "db", "node01");
        await_row(lab, "db");
        wait_for("the end of the added replica", || lab.task_containers("node02").is_empty());
    }

    sh(lab, "master", "swarmnet volume move db node02");
    sh(lab, "master", "docker exec db.1 touch /data/newest");
    lab.lab_ok(&["kill", "node02", "host"]);
    wait_for("the wait for node02", || status(lab).contains("task db.1 waits for its data"));
    lab.docker("service scale --detach db=2");
    wait_for("the added replica", || running(lab, "db").contains(&"db.2 node01".to_owned()));
    lab.docker("service scale --detach db=1");
    wait_for("the end of the added replica", || lab.task_containers("node01").len() == 1);
    assert_contains(&status(lab), "To start without the data: swarmnet volume accept db");

    let accepted = sh(lab, "master", "swarmnet volume accept db node01 2>&1");
    assert_contains(&accepted, &format!("volume db on node02 {KEPT}"));
    await_on(lab, "db", "node01");
    lab.lab_ok(&["start", "node02", "host"]);
    wait_for("three ready nodes", || lab.ready_nodes() == 3);
    sh(lab, "master", "docker exec db.1 touch /data/later");
    assert_contains(&sh(lab, "master", "swarmnet volume prune --yes"), "db on node02 is kept");
    sh(lab, "node02", "docker run --rm --network none -v db:/data busybox ls /data/newest");
}
