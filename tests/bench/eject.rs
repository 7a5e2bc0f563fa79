//! One of three replicas breaks: the share of the next minute's requests that fail, through the routing mesh and
//! through HAProxy.

use std::net::{SocketAddr, TcpStream};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use swarmnet_tests::harness::clients::Client;
use swarmnet_tests::harness::lab::{HOSTS, Lab, address, wait_for};
use swarmnet_tests::harness::place::Place;
use swarmnet_tests::harness::probe::Probe;

use crate::figures::Samples;
use crate::probe::exchange;
use crate::report::{Row, Unit};

const REQUESTS: u32 = 6_000;
const EVERY: Duration = Duration::from_millis(10);
const CONNECT_LIMIT: Duration = Duration::from_secs(2);
const MESH_PORT: u16 = 8_080;
/// Port in host mode, at which HAProxy calls each replica.
const REPLICA_PORT: u16 = 8_081;
const HAPROXY_PORT: u16 = 8_082;
const SERVER_OPTIONS: &str = "check observe layer4 error-limit 3 on-error mark-down";
const PID_FILE: &str = "/run/bench-haproxy.pid";

/// The ways to break, as rules for the replica's own firewall.
const BREAKS: [(&str, &str); 3] = [
    ("refuses", "tcp flags & syn == syn reject with tcp reset"),
    ("resets", "tcp flags & psh == psh reject with tcp reset"),
    ("ignores", "tcp flags & syn == syn drop"),
];

pub(crate) fn measure(lab: &Lab) -> Vec<Row> {
    lab.create(&format!(
        "--name three --mode global --publish {MESH_PORT}:80 \
         --publish mode=host,published={REPLICA_PORT},target=80 whoami"
    ));
    start_haproxy(lab);
    let replica = Place::container(lab, "node02", "three");
    let entries = [MESH_PORT, HAPROXY_PORT].map(|port| format!("{}:{port}", address("node01")));
    let mut rows = Vec::new();
    for (way, rule) in BREAKS {
        let mut answers = Probe::start(lab, "client", &["answers", "3", &entries[0], &entries[1]]);
        answers.go();
        answers.finding();
        replica.sh(&format!(
            "nft 'add table inet bench; add chain inet bench input {{ type filter hook input priority 0; }}; \
             add rule inet bench input tcp dport 80 {rule}'"
        ));
        let loads = entries.each_ref().map(|entry| Client::outside(lab, entry).spawn(failed_share));
        let [ours, peer] = loads.map(|load| Samples::of(load.join().unwrap()));
        replica.sh("nft delete table inet bench");
        let name = format!("failed requests after a replica {way} / HAProxy");
        rows.push(Row::new(name, Unit::Share, ours, peer));
    }
    lab.sh("node01", &format!("kill $(cat {PID_FILE})"));
    rows.last_mut().unwrap().conditions = vec![
        "three replicas, 100 connections a second for a minute, each with one request".to_owned(),
        format!("HAProxy in TCP mode with `option redispatch` and `{SERVER_OPTIONS}`"),
    ];
    rows
}

fn start_haproxy(lab: &Lab) {
    let server =
        |host| format!("server {host} {}:{REPLICA_PORT} {SERVER_OPTIONS}\n", address(host));
    let config = format!(
        "listen three\nbind :{HAPROXY_PORT}\nmode tcp\nbalance roundrobin\noption redispatch\n\
         timeout connect 1s\ntimeout client 10s\ntimeout server 10s\n{}",
        HOSTS.map(server).concat()
    );
    let start = format!(
        "echo \"$0\" >/run/bench-haproxy.cfg && haproxy -D -p {PID_FILE} -f /run/bench-haproxy.cfg"
    );
    lab.ok("node01", &["sh", "-c", &start, &config]);
    wait_for("HAProxy", || lab.sh("node01", &format!("test -s {PID_FILE}")).ok());
}

/// Sends the requests on time, however long earlier ones take; returns the percentage without an answer.
fn failed_share(to: SocketAddr) -> f64 {
    let began = Instant::now();
    let mut failures = 0;
    let mut open: Vec<JoinHandle<bool>> = Vec::new();
    let has_failed = |request: JoinHandle<bool>| u32::from(!request.join().unwrap());
    for number in 0..REQUESTS {
        thread::sleep((EVERY * number).saturating_sub(began.elapsed()));
        open.push(thread::spawn(move || is_answered(to)));
        failures +=
            open.extract_if(.., |request| request.is_finished()).map(has_failed).sum::<u32>();
    }
    failures += open.into_iter().map(has_failed).sum::<u32>();
    f64::from(failures) * 100.0 / f64::from(REQUESTS)
}

fn is_answered(to: SocketAddr) -> bool {
    TcpStream::connect_timeout(&to, CONNECT_LIMIT)
        .and_then(|stream| exchange(&stream, "GET / HTTP/1.0\r\n\r\n"))
        .is_ok_and(|answer| answer.contains("Hostname: "))
}
