//! Connections to a service while one of its two hosts is cut off, without a daemon or a manager.

use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use swarmnet_ebpf::abi::NodeProbes;
use swarmnet_ebpf::map::{ProbeStatsMap, Unanswered};

use crate::lab::{Lab, inside, must};
use crate::traffic::DEADLINE;

/// Postpones all probes, for tests that count the other frames through the VXLAN device.
pub(crate) fn without_probes(lab: Lab) -> Lab {
    let never_due = NodeProbes { last_ns: u64::MAX / 2, ..NodeProbes::default() };
    lab.hosts.iter().for_each(|host| host.maps().set::<Unanswered>(&1, &never_due).unwrap());
    lab
}

/// Waits until 20 connections in a row are accepted, each before TCP would repeat its SYN. Without
/// avoidance, half of the connections fail.
fn all_are_accepted(lab: &Lab, from: &str, to: &str) -> bool {
    let to: SocketAddr = to.parse().unwrap();
    inside(&lab.ns(from), move || {
        let connects = |_| TcpStream::connect_timeout(&to, Duration::from_millis(700)).is_ok();
        let began = Instant::now();
        let mut tries = std::iter::repeat_with(|| (0..20).all(connects));
        tries.find(|accepted| *accepted || began.elapsed() > DEADLINE) == Some(true)
    })
}

#[test]
#[ignore = "needs root; run by make test"]
fn connections_avoid_a_host_that_is_cut_off_until_it_answers_again() {
    let lab = Lab::new_serving("si", &["t2", "t3"]);
    lab.serve_by(&[2, 3]);
    let switch_port = |state| must(&format!("ip -n {} link set p-h2 {state}", lab.ns("sw")));
    let is_unanswered = || lab.hosts[0].maps().get::<Unanswered>(&1).unwrap().unwrap().is_silent();
    for (from, to) in [("c", "10.20.20.100:30000"), ("t1", "10.0.1.2:80")] {
        switch_port("down");
        assert!(all_are_accepted(&lab, from, to), "{to}");
        assert!(is_unanswered());
        switch_port("up");
        let began = Instant::now();
        while is_unanswered() {
            assert!(began.elapsed() < DEADLINE, "clients of the other backend cause no probe");
            lab.tcp(from, to, 1).unwrap();
        }
    }
    let stats = lab.hosts[0].maps().get::<ProbeStatsMap>(&1).unwrap().unwrap();
    assert!(stats.answered > 0 && stats.round_trips_ns > 0, "{stats:?}");
}
