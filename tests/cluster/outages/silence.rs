//! Clients leave a node whose programs do not answer, and only such a node.

use std::collections::BTreeSet;
use std::net::UdpSocket;
use std::time::{Duration, Instant};

use swarmnet_tests::harness::clients::Client;

use crate::lab::{Lab, SLEEPER, wait_for, within};

const ENTRY: &str = "10.20.20.100:8080";
const WITHIN: Duration = Duration::from_millis(500);

pub(crate) fn moves_datagrams_without_a_daemon(lab: &Lab) {
    lab.create("--name all --mode global -p 8080:80/udp whoami");
    lab.lab_ok(&["kill", "master", "daemon"]);
    lab.lab_ok(&["cut", "master", "node02"]);
    let asks = Client::outside(lab, ENTRY).spawn(|to| {
        let ask = |_| {
            let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
            socket.send_to(b"who", to).unwrap();
            socket.set_read_timeout(Some(Duration::from_millis(100))).unwrap();
            let sent = Instant::now();
            std::thread::sleep(Duration::from_millis(10));
            (sent, socket)
        };
        let asked = Vec::from_iter((0..500).map(ask));
        Vec::from_iter(
            asked.into_iter().filter(|(_, it)| it.recv(&mut [0; 512]).is_err()).map(|it| it.0),
        )
    });
    let lost = asks.join().unwrap();
    let took = *lost.last().expect("node02 had a share") - lost[0];
    println!("  {} of 500 datagrams were lost, within {took:?}", lost.len());
    assert!(took < WITHIN);
}

pub(crate) fn takes_names_away_but_a_stalled_daemon_does_not(lab: &Lab) {
    lab.docker("network create -d overlay names");
    lab.create(&format!("--name all --mode global --network names {SLEEPER}"));
    let named = || {
        lab.sh("master", "docker exec $(docker ps -q) nslookup -type=a tasks.all")
            .stdout
            .matches("Address: 10.")
            .count()
    };
    let is_unknown = || lab.node("node02").status.state == "unknown";
    wait_for("three addresses", || named() == 3);
    lab.lab_ok(&["pause", "node02", "daemon"]);
    wait_for("missed heartbeats", is_unknown);
    assert!(!within(Duration::from_secs(2), || named() != 3));
    lab.lab_ok(&["cut", "master", "node02"]);
    wait_for("two addresses", || named() == 2);
    assert!(is_unknown(), "the name has changed before the node is down");
}

pub(crate) fn is_not_caused_by_a_task_that_does_not_answer(lab: &Lab) {
    lab.create("--name all --mode global -p 8080:80 whoami");
    lab.create("--name deaf --constraint node.hostname==node02 -p 8081:80 whoami");
    let ignore = "add table ip deaf; add chain ip deaf in { type filter hook input priority 0; policy drop; }";
    assert!(lab.beside("node02", "deaf", &["nft", ignore]).ok());
    let tasks = || {
        BTreeSet::from_iter(Client::outside(lab, ENTRY).connect(60).into_iter().map(|it| it.task))
            .len()
    };
    wait_for("three tasks", || tasks() == 3);
    assert!(!lab.on("client", &["curl", "-sm2", "master:8081"]).ok());
    assert_eq!(tasks(), 3);
}
