//! Connections to a service while one of its two hosts is cut off, without a daemon or a manager.

use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use swarmnet_ebpf::map::Unanswered;

use crate::lab::{Lab, inside, must};
use crate::traffic::DEADLINE;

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
    let is_unanswered = || lab.hosts[0].maps().get::<Unanswered>(&1).unwrap() != Some(0);
    for (from, to) in [("c", "10.20.20.100:30000"), ("t1", "10.0.1.2:80")] {
        switch_port("down");
        assert!(all_are_accepted(&lab, from, to), "{to}");
        assert!(is_unanswered());
        switch_port("up");
        lab.tcp("t1", "10.0.1.5:80", 1).unwrap();
        assert!(!is_unanswered());
    }
}
