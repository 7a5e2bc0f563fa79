//! Outcomes of connections, the counters of ports, and the choice of backends beside an ejected one.

use std::time::{Duration, Instant};

use swarmnet_ebpf::abi::*;
use swarmnet_ebpf::conntrack::now_s;
use swarmnet_ebpf::map::{Ejections, PortStats};

use crate::silence::unanswered_for;
use crate::world::{World, ip};

/// The place of a caller's segments with their addresses, and the same for the callee.
type Path = [&'static str; 2];

const LOCAL: Path = ["t: tcp 10.0.1.3:PORT > 10.0.1.4:80", "b: tcp 10.0.1.4:80 > 10.0.1.3:PORT"];
const OUTGOING: Path =
    ["t: tcp 10.0.1.3:PORT > 10.0.1.5:80", "net 1 4096: tcp 10.0.1.5:80 > 10.0.1.3:PORT"];
const INCOMING: Path =
    ["net 1 4096: tcp 10.0.1.5:PORT > 10.0.1.4:80", "b: tcp 10.0.1.4:80 > 10.0.1.5:PORT"];
const BY_VIP: Path = ["t: tcp 10.0.1.3:PORT > 10.0.1.2:80", OUTGOING[1]];
const MESH_LOCAL: Path =
    ["up: tcp 10.20.20.50:PORT > 10.20.20.100:30000", "bg: tcp 172.31.0.4:80 > 10.20.20.50:PORT"];
const MESH_ENTRY: Path = [MESH_LOCAL[0], "net 1 2: tcp 172.31.0.8:80 > 10.20.20.50:PORT"];
const MESH_TASK: Path = ["net 1 1: tcp 10.20.20.50:PORT > 172.31.0.4:80", MESH_LOCAL[1]];

/// Sends segments such as `>S` from the caller and `<A+` from the callee; `+` adds data.
fn exchange(world: &World, [caller, callee]: Path, port: u16, segments: &str) {
    for segment in segments.split(' ') {
        let (direction, flags) = segment.split_at(1);
        let sender = if direction == ">" { caller } else { callee };
        let sender = sender.replace("PORT", &port.to_string());
        let length = if flags.ends_with('+') { 4 } else { 0 };
        world.step(&format!("{sender} {} len={length}", flags.trim_end_matches('+')));
    }
}

fn reported(world: &World) -> Vec<u16> {
    world.maps.outcomes().unwrap().take().iter().map(|outcome| outcome.kind).collect()
}

fn counted(world: &World) -> PortStat {
    world.maps.entries::<PortStats>().unwrap().into_values().next().unwrap_or_default()
}

/// Returns a node without the reports of earlier tests.
fn quiet_world() -> World {
    let world = World::new();
    reported(&world);
    world
}

#[test]
#[ignore = "needs root; run by make test"]
fn the_caller_reports_and_the_callee_counts_each_outcome_once() {
    for (path, mesh_backend, has_caller, has_callee) in [
        (LOCAL, 51, true, true),
        (OUTGOING, 51, true, false),
        (INCOMING, 51, false, true),
        (BY_VIP, 51, true, false),
        (MESH_LOCAL, 51, true, true),
        (MESH_ENTRY, 52, true, false),
        (MESH_TASK, 51, false, true),
    ] {
        let world = quiet_world();
        world.vip_to(&[42]);
        world.mesh_to(&[mesh_backend]);
        let connections = [
            ">S <SA >A >A+ <A+",
            ">S <RA",
            ">S <SA >A <FA >A+ <R",
            ">S <SA >A >R <R",
            ">S <SA >A >A+ <A+ <RA",
            ">S <SA >A >FA <FA",
        ];
        for (port, segments) in (4_000..).zip(connections) {
            exchange(&world, path, port, segments);
        }
        let outcomes = [OUTCOME_REFUSED, OUTCOME_RESET, OUTCOME_SERVED, OUTCOME_SERVED];
        assert_eq!(reported(&world), if has_caller { &outcomes[..] } else { &[] }, "{path:?}");
        let stat = counted(&world);
        let counts = if has_callee { [5, 1, 1] } else { [0; 3] };
        assert_eq!([stat.accepted, stat.refused, stat.reset], counts, "{path:?}");
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_callee_ignores_only_if_it_answers_no_syn() {
    let world = quiet_world();
    let began = Instant::now();
    let mut ports = 4_000..60_000;
    let mut outcomes = Vec::new();
    while outcomes.is_empty() {
        assert!(began.elapsed() < Duration::from_secs(10), "no SYN counts as ignored");
        exchange(&world, LOCAL, ports.next().unwrap(), ">S");
        exchange(&world, OUTGOING, ports.next().unwrap(), ">S");
        exchange(&world, OUTGOING, ports.next().unwrap(), ">S <SA");
        outcomes = world.maps.outcomes().unwrap().take();
        std::thread::sleep(Duration::from_millis(20));
    }
    assert!(began.elapsed() > Duration::from_millis(800));
    let [outcome] = outcomes[..] else { panic!("{outcomes:?}") };
    assert_eq!((outcome.kind, outcome.addr), (OUTCOME_IGNORED, ip("10.0.1.4")));
}

#[test]
#[ignore = "needs root; run by make test"]
fn each_request_of_a_quiet_connection_is_timed_from_its_last_segment() {
    let world = quiet_world();
    exchange(&world, INCOMING, 4_000, ">S <SA >A <A+");
    let mut longest = Duration::ZERO;
    for _ in 0..2 {
        exchange(&world, INCOMING, 4_000, ">A+");
        std::thread::sleep(Duration::from_millis(100));
        let asked = Instant::now();
        exchange(&world, INCOMING, 4_000, ">A+ <A");
        std::thread::sleep(Duration::from_millis(20));
        exchange(&world, INCOMING, 4_000, "<A+ <A+");
        longest += asked.elapsed();
    }
    let total = counted(&world).total;
    assert_eq!(total.buckets.iter().sum::<u32>(), 2);
    assert!((40_000..=longest.as_micros()).contains(&u128::from(total.sum_us)), "{total:?}");
}

#[test]
#[ignore = "needs root; run by make test"]
fn an_ejected_backend_gets_one_trial_and_returns_at_the_expiry() {
    for (path, backend_id) in [(BY_VIP, 42), (MESH_ENTRY, 52)] {
        let world = quiet_world();
        world.vip_to(&[42]);
        world.mesh_to(&[52]);
        exchange(&world, path, 4_000, ">S <RA");
        world.vip_to(&[41, 42]);
        world.mesh_to(&[51, 52]);
        let mut ports = 5_000..6_000;
        let mut sent_there = |until: u32, next_trial: u32| {
            let key = EjectionKey { backend_id, port: Be16::new(80), pad: 0 };
            let ejection = Ejection { until, next_trial, pause: 600, ..Ejection::default() };
            world.maps.set::<Ejections>(&key, &ejection).unwrap();
            let syn = |port: u16| format!("{} S", path[0].replace("PORT", &port.to_string()));
            let goes_there = |port: &u16| {
                // The node must not fall silent on a slow machine.
                unanswered_for(&world, 0);
                world.step(&syn(*port)).starts_with("node 1")
            };
            ports.by_ref().take(32).filter(goes_there).count()
        };
        let later = now_s() + 600;
        assert_eq!(sent_there(later, later), 0, "{path:?}");
        assert_eq!(sent_there(later, 0), 1, "{path:?}");
        assert!(sent_there(0, later) > 5, "{path:?}");
    }
}
