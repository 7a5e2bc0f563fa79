//! Anonymous volumes and bind-mounted directories, on a real engine.

use super::tasks::{await_on, await_row, running, sh};
use crate::lab::{Lab, SLEEPER, assert_contains, wait_for};

const ON_NODE01: &str = "node.hostname==node01";
const WRITE_SQLITE: &str = r"printf 'SQLite format 3\000' >/data/rows.db; echo kept >/data/row";

pub(crate) fn stay_with_their_tasks(lab: &Lab) {
    // No two hosts of a lab share /run.
    for host in ["node01", "node02"] {
        sh(lab, host, "mkdir /run/db /run/proxy");
    }
    create(lab, "app", "--update-order start-first --mount target=/data --mount target=/code");
    create(lab, "db", "--mount type=bind,source=/run/db,target=/data");
    create(lab, "proxy", "--mount type=bind,source=/run/proxy,target=/data --mount target=/code");
    for service in ["app", "db"] {
        lab.ok("master", &["docker", "exec", &format!("{service}.1"), "sh", "-c", WRITE_SQLITE]);
    }
    lab.docker("exec app.1 touch /code/old");

    replace_task(lab, || {
        drop(sh(lab, "node01", "docker kill $(docker ps --quiet --filter name=app.1)"))
    });
    assert_eq!(lab.docker("exec app.1 ls /code").trim(), "old", "a restart keeps all volumes");
    replace_task(lab, || drop(lab.docker("service update --detach --env-add VERSION=2 app")));
    assert_eq!(lab.docker("exec app.1 ls /code").trim(), "", "an update renews the code");
    await_row(lab, "app");

    outlast_a_drain_and_a_prune(lab);
    outlast_the_node(lab);
    lab.docker("service rm proxy");
    let volumes = || sh(lab, "node02", "docker volume ls --quiet").lines().count();
    wait_for("the removal of the proxy's volume", || volumes() == 2);
}

/// Creates a service on node01 that may also run on node02.
fn create(lab: &Lab, name: &str, options: &str) {
    lab.create(&format!(
        "--name {name} --restart-delay 1s --constraint node.role==worker --constraint {ON_NODE01} {options} {SLEEPER}"
    ));
    lab.docker(&format!("service update --detach --constraint-rm {ON_NODE01} {name}"));
}

fn replace_task(lab: &Lab, cause: impl FnOnce()) {
    let container = || lab.sh("master", "docker exec app.1 hostname");
    let before = container().stdout;
    cause();
    wait_for("the next task", || {
        let now = container();
        now.ok() && now.stdout != before
    });
    await_on(lab, "app", "node01");
}

fn await_waits(lab: &Lab) {
    wait_for("two tasks that wait", || {
        let status = lab.sh("master", "swarmnet status").text();
        ["app", "db"]
            .iter()
            .all(|name| status.contains(&format!("task {name}.1 waits for its data")))
    });
    // A task of a node that is down stays listed as running.
    let tasks = [running(lab, "app"), running(lab, "db")].concat();
    assert!(tasks.iter().all(|task| task.ends_with("node01")), "{tasks:?}");
}

fn outlast_a_drain_and_a_prune(lab: &Lab) {
    lab.docker("node update --availability drain node01");
    await_on(lab, "proxy", "node02");
    await_waits(lab);
    wait_for("the stop of the tasks", || lab.containers("node01").is_empty());
    sh(lab, "node01", "docker system prune --force --volumes");
    lab.restart_daemon("node01");
    lab.docker("service scale --detach app=0");
    wait_for("no task", || lab.task_ids("app").is_empty());
    lab.docker("service scale --detach app=1");
    lab.docker("node update --availability active node01");
    await_row(lab, "app");
    await_row(lab, "db");
}

fn outlast_the_node(lab: &Lab) {
    lab.lab_ok(&["kill", "node01", "host"]);
    await_waits(lab);
    assert_contains(&lab.refused("master", "node rm node01"), "swarmnet volume accept");
    lab.docker("node rm --force node01");
    await_waits(lab);
    for service in ["app", "db"] {
        sh(lab, "master", &format!("swarmnet volume accept {service}"));
        await_on(lab, service, "node02");
    }
}
