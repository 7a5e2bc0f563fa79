//! Allowed and forbidden callers take each other's addresses, while a callee's node has no daemon.

use std::collections::BTreeMap;

use super::{caller_of, flows};
use crate::lab::{Lab, wait_for};
use crate::support::vip_client::{Line, containers, parse};

const ROUNDS: usize = 25;
const REPLICAS: usize = 4;
/// A node drops the packets of a caller that it does not know yet, and TCP doubles its pauses meanwhile.
const CONNECT_TIMEOUT_SECONDS: u32 = 120;
const CALLERS: [&str; 2] = ["good", "bad"];

fn engine(lab: &Lab, words: &[&str]) -> String {
    lab.lab_ok(&[&["engine", "node01", "--"], words].concat())
}

/// Replaces all callers; returns their addresses.
fn replace_callers(lab: &Lab, order: [&'static str; 2]) -> BTreeMap<String, &'static str> {
    lab.docker("service scale --detach good=0 bad=0");
    wait_for("free addresses", || {
        CALLERS.iter().all(|name| containers(lab, "node01", name).is_empty())
    });
    let mut addresses = BTreeMap::new();
    for name in order {
        lab.docker(&format!("service scale --detach {name}={REPLICAS}"));
    }
    for name in order {
        wait_for(name, || containers(lab, "node01", name).len() == REPLICAS);
        let format = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}";
        addresses.extend(
            containers(lab, "node01", name)
                .iter()
                .map(|id| (engine(lab, &["inspect", "-f", format, id]), name)),
        );
    }
    addresses
}

/// Checks all attempts of a caller's tasks; returns their number.
fn check_attempts(lab: &Lab, name: &str) -> usize {
    let is_right = |line: &&Line| {
        if name == "good" { line.is_answer() } else { line.said.contains("refused") }
    };
    let check = |id: &String| {
        let mut lines = Vec::new();
        wait_for("attempts", || {
            lines = parse(&engine(lab, &["logs", id]));
            lines.len() >= 10
        });
        let wrong: Vec<_> = lines.iter().filter(|line| !is_right(line)).collect();
        assert!(wrong.is_empty(), "{name}: {wrong:?}");
        lines.len()
    };
    containers(lab, "node01", name).iter().map(check).sum()
}

pub(crate) fn no_verdict_is_wrong(lab: &Lab) {
    lab.docker("swarm update --dispatcher-heartbeat 1m");
    lab.docker("network create --driver overlay --internal --subnet 10.0.77.0/28 tight");
    // Without a health check, a new task would refuse callers until it listens.
    let health =
        "--health-cmd true --health-interval 500ms --update-order start-first --update-monitor 1s";
    lab.create(&format!("--name db --network tight --mode global --constraint node.role==worker {health} --label swarmnet.policy.allow=good whoami"));
    for name in CALLERS {
        let options =
            "--network tight --endpoint-mode dnsrr --replicas 0 --constraint node.hostname==node01";
        lab.docker(&format!(
            "service create --detach --name {name} {options} {} --connect-timeout {CONNECT_TIMEOUT_SECONDS}",
            caller_of(&lab.vip("db"))
        ));
    }
    let (mut before, mut order, mut swapped, mut attempts) = (BTreeMap::new(), CALLERS, 0, 0);
    for round in 0..=ROUNDS {
        let kills = round % 3 == 1;
        if kills {
            lab.lab_ok(&["kill", "node02", "daemon"]);
        }
        order.reverse();
        let now = replace_callers(lab, order);
        if kills {
            swapped += now
                .iter()
                .filter(|(address, name)| before.get(*address).is_some_and(|it| it != *name))
                .count();
            lab.lab_ok(&["start", "node02", "daemon"]);
        } else if round % 6 == 2 {
            lab.docker("service update --quiet --force db");
        }
        attempts += CALLERS.iter().map(|name| check_attempts(lab, name)).sum::<usize>();
        before = now;
    }
    wait_for("three ready nodes", || lab.ready_nodes() == 3);
    assert_eq!(
        CALLERS.map(|name| flows(lab, &format!("--from {name} --to db"))),
        [["good db 80/tcp allowed"], ["bad db 80/tcp denied"]]
    );
    println!(
        "{} callers replaced, {swapped} took the other service's address without a daemon; {attempts} right verdicts",
        ROUNDS * 2 * REPLICAS
    );
    assert!(swapped >= 5);
}
