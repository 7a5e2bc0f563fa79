//! A server falls silent: the time for which another server still sends clients there.

use swarmnet_tests::harness::lab::{Lab, wait_for};
use swarmnet_tests::harness::probe::Probe;

use crate::figures::Samples;
use crate::report::{Row, Unit};

const ROUNDS: usize = 3;
/// Milliseconds for which the client asks.
const WINDOW: &str = "6000";

pub(crate) fn measure(lab: &Lab) -> Vec<Row> {
    lab.create("--name all --mode global --publish 8080:80 whoami");
    let mut ours = Samples::new();
    for _ in 0..ROUNDS {
        let mut answers = Probe::start(lab, "client", &["answers", "3", "node01:8080"]);
        answers.go();
        answers.finding();
        let mut client = Probe::start(lab, "client", &["last-failure", "node01:8080", WINDOW]);
        lab.lab_ok(&["cut", "node02", "node01"]);
        client.go();
        lab.lab_ok(&["cut", "node02", "master"]);
        ours.push(client.finding().0.parse().unwrap());
        lab.lab_ok(&["heal"]);
        wait_for("three ready nodes", || lab.ready_nodes() == 3);
    }
    vec![Row {
        name: "dead node, until no client is sent there".to_owned(),
        unit: Unit::Milliseconds,
        ours,
        peer: Samples::new(),
        conditions: vec![
            "a task on each of 3 nodes; node02 is cut off, node01 is asked".to_owned(),
        ],
    }]
}
