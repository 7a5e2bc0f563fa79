//! A server whose daemon has ended: its engine stops and removes containers of swarm networks.

use std::time::{Duration, Instant};

use crate::lab::{Lab, assert_contains, wait_for};

/// Longest answer of the engine. A restart of the daemon is waited for; the rest is the engine's own time.
const PATIENCE: Duration = Duration::from_secs(15);

pub(crate) fn containers_can_be_stopped_but_not_started(lab: &Lab) {
    lab.form();
    lab.docker("network create --driver overlay --attachable sb");
    let idle = "docker run -d --network sb --stop-signal KILL --name";
    let made = lab
        .sh("node01", &format!("{idle} sb1 busybox sleep 9999 && {idle} sb2 busybox sleep 9999"));
    assert!(made.ok(), "{}", made.text());
    lab.lab_ok(&["stop", "node01", "daemon"]);
    let engine = |line: &str| {
        let started = Instant::now();
        let command = format!("timeout 30 docker -H unix:///run/lab-engine.sock {line}");
        let ran = lab.sh("node01", &command);
        assert!(started.elapsed() < PATIENCE, "{line} took {:?}", started.elapsed());
        ran
    };
    for line in ["stop sb1", "inspect sb1", "rm --force sb2", "restart sb1"] {
        let ran = engine(line);
        assert_eq!(ran.ok(), line != "restart sb1", "{line}: {}", ran.text());
    }
    assert_contains(&engine("start sb1").text(), "swarmnet is not running on this node");
    assert!(!lab.sh("node01", "ip -br link").stdout.contains("swpo"), "devices are left");
    lab.lab_ok(&["start", "node01", "daemon"]);
    wait_for("the container starts again", || engine("start sb1").ok());
    assert!(lab.sh("node01", "docker rm --force sb1").ok());
    wait_for("three ready nodes", || lab.ready_nodes() == 3);
    wait_for("the network is free", || lab.on("master", &["docker", "network", "rm", "sb"]).ok());
}
