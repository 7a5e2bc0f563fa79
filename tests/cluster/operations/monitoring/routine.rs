//! Routine work shows as progress, never as a fault or a warning, and is in the history afterwards.

use std::thread;

use super::{force_election, health, promote_all, run};
use crate::lab::{Lab, assert_contains, wait_for};

const STACK: &str = r#"
version: "3.8"
services:
  db:
    image: busybox
    command: sh -c "sleep 4; exec httpd -f"
    stop_signal: KILL
    healthcheck: {test: "nc 127.0.0.1 80", interval: 1s, start_period: 60s}
    volumes: ["data:/data"]
    deploy: {placement: {constraints: [node.hostname==node01]}}
  web:
    image: whoami
    ports: ["8080:80"]
    deploy:
      replicas: 3
      labels: {swarmnet.after: db, swarmnet.publish.floating: 10.20.20.200}
  caller:
    image: busybox
    command: sh -c "while sleep 0.3; do nc -w 1 db 80; nc -w 1 web 80; done"
    stop_signal: KILL
volumes: {data: {}}
"#;

/// Checks the status until the work and `status --wait` have ended, and returns what was in progress.
fn watch(lab: &Lab, work: impl FnOnce() + Send) -> String {
    thread::scope(|scope| {
        let working = scope.spawn(|| {
            work();
            run(lab, "swarmnet status --wait 90");
        });
        let mut progress = String::new();
        while !working.is_finished() {
            let health = health(lab, "node01");
            assert_eq!(health.findings, []);
            progress.extend(health.in_progress.into_iter().map(|operation| operation.what + "\n"));
        }
        progress
    })
}

pub(crate) fn gives_no_finding(lab: &Lab) {
    lab.form();
    promote_all(lab);
    let during = |line: &str| watch(lab, || drop(run(lab, line)));
    assert_contains(
        &during(&format!("echo '{STACK}' | docker stack deploy -c - shop")),
        "waits for service shop_db",
    );
    assert_contains(&lab.docker("service ls"), "3/3");
    assert_contains(
        &during("docker service update --detach --force shop_web"),
        "shop_web is updating",
    );
    assert_contains(&lab.docker("service inspect --pretty shop_web"), "completed");
    during("docker service rollback --detach shop_web");
    assert_contains(
        &during("swarmnet volume move --update-constraint shop_data node02"),
        "shop_db",
    );
    during("docker node update --availability drain node01");
    watch(lab, || force_election(lab));

    lab.lab_ok(&["kill", "master", "host"]);
    let history = || lab.sh("node01", "swarmnet status --since 1h").text();
    wait_for("the lost node", || history().contains("node master went down"));
    for host in ["node01", "node02"] {
        lab.restart_daemon(host);
    }
    wait_for("a leader", || lab.manages("node01"));
    let history = history();
    println!("{history}");
    for event in [
        "service shop_web was created",
        "service shop_web completed its update",
        "service shop_web completed its rollback",
        "volume shop_data moved from node01 to node02",
        "node node01 was set to drain",
        "node master went down",
    ] {
        assert_eq!(history.matches(event).count(), 1, "{event}");
    }
    assert_contains(&history, "was elected as leader");
    assert_contains(&history, "floating address 10.20.20.200 moved to node02");
}
