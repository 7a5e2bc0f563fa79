//! `swarmnet debug capture` and `swarmnet port forward`.

pub(crate) mod capture;
pub(crate) mod cuts;
pub(crate) mod forward;

use crate::lab::{Lab, Ran, assert_contains, binaries, wait_for};

const ON_NODE02: &str = "--constraint node.hostname==node02";

fn swarmnet(lab: &Lab, line: &str) -> Ran {
    lab.sh("master", &format!("timeout 80 {}/swarmnet {line}", binaries().display()))
}

/// Command of swarmnet that runs on the manager until it is dropped.
struct Background<'l> {
    lab: &'l Lab,
    pid: String,
}

impl<'l> Background<'l> {
    fn start(lab: &'l Lab, line: &str) -> Self {
        Self::with_variables(lab, "", line)
    }

    fn with_variables(lab: &'l Lab, variables: &str, line: &str) -> Self {
        let line = format!(
            "{variables} {}/swarmnet >/run/background 2>&1 </dev/null {line} & echo $!",
            binaries().display()
        );
        Self { lab, pid: lab.sh("master", &line).stdout.trim().to_owned() }
    }

    fn output(&self) -> String {
        self.lab.sh("master", "cat /run/background").stdout
    }

    fn await_text(&self, text: &str, times: usize) {
        wait_for(text, || self.output().matches(text).count() >= times);
    }

    fn signal(&self, name: &str) {
        self.lab.sh("master", &format!("kill -{name} {}", self.pid));
    }
}

impl Drop for Background<'_> {
    fn drop(&mut self) {
        println!("{}", self.lab.sh("master", "tail /run/background; rm /run/background").stdout);
        self.signal("KILL");
    }
}

pub(crate) fn are_guarded_and_logged(lab: &Lab) {
    lab.create(&format!("--name far {ON_NODE02} whoami"));
    lab.create("--name all --mode global whoami");
    lab.create(&format!("--name bare --network host {ON_NODE02} whoami"));
    let forward = |name: &str| {
        swarmnet(lab, &format!("port forward --stdio {name} 80 <<END\nGET / HTTP/1.0\r\n\r\nEND"))
            .text()
    };
    let capture = |line: &str| swarmnet(lab, &format!("debug capture --duration 4s {line}")).text();
    assert_contains(&forward("far.1"), " 200 ");
    assert_contains(&forward("bare"), " 200 ");
    assert_contains(&forward("far.2"), "task far.2 not found");
    assert_contains(&swarmnet(lab, "port forward --stdio far 81").text(), "Connection refused");
    assert_contains(&capture("far --peer nobody"), "peer: service nobody not found");
    assert_contains(&capture("bare"), "use tcpdump");
    for (host, text) in [
        ("master", "forwarding a connection"),
        ("master", "capturing packets"),
        ("node02", "opening a stream"),
    ] {
        assert_contains(&lab.lab_ok(&["logs", host, "daemon"]), text);
    }
    for path in ["capture", "port/connect", "task-stream", "task-connection"] {
        assert_eq!(lab.api("master", &format!("GET /swarm/{path}"), "").0, 404);
    }
    assert_contains(
        &lab.api("node02", "POST /swarm/capture", r#"{"target":"far"}"#).1,
        "not a swarm manager",
    );

    lab.set_options("master", "remote-containers = false");
    wait_for("the local task", || forward("all").contains(" 200 "));
    assert_contains(&forward("far"), "remote-containers is false");
    assert_contains(&capture("far"), "remote-containers is false");
    let partly = capture("all");
    assert_eq!(
        ["capturing", "remote-containers is false"].map(|it| partly.matches(it).count()),
        [1, 2],
        "{partly}"
    );
}
