//! The cache of new protected connections (`recent.h`), with packets on two CPUs at the same time.

use std::ops::Range;
use std::sync::Barrier;

use nix::sched::{CpuSet, sched_getaffinity, sched_setaffinity};
use nix::unistd::Pid;
use swarmnet_ebpf::map::*;
use swarmnet_ebpf::program::Hook;
use swarmnet_ebpf::shares;
use swarmnet_ebpf::testing::TestFrame;

use crate::frame;
use crate::left_out::leave_out;
use crate::world::World;

const THIS_THREAD: Pid = Pid::from_raw(0);
const REDIRECT: u32 = 7;
/// Connections of each CPU in a round. Those of both fit into `policy_open`.
const CONNECTIONS: usize = 30;
const ROUNDS: usize = 400;
const CLIENT_PORTS: Range<u16> = 1_024..65_000;

#[test]
#[ignore = "needs root; run by make test"]
fn two_cpus_that_compete_for_one_slot_lose_no_connection() {
    let allowed = sched_getaffinity(THIS_THREAD).unwrap();
    let cpus: Vec<_> =
        (0..CpuSet::count()).filter(|cpu| allowed.is_set(*cpu).unwrap()).take(2).collect();
    if cpus.len() < 2 {
        return leave_out("policy cache on two CPUs", "this machine has one CPU");
    }
    let world = World::identified();
    world.protect(2, 2, &[]);
    let ports = ports_of_one_slot(&world);
    let sent =
        |port, flags| arrival(&world, "b", &format!("tcp 10.0.1.4:{port} > 10.0.1.5:80 {flags}"));
    // Every second connection is reset, so that the next one may overwrite it.
    let segments: Vec<_> = ports
        .chunks(2)
        .flat_map(|pair| {
            [sent(pair[0], "S"), sent(pair[0], "A"), sent(pair[1], "S"), sent(pair[1], "R")]
        })
        .collect();
    let receiver = world.plane.runner(Hook::Tunnel, false).unwrap();
    let is_answer_delivered = |port: u16| {
        // Without these counters, the node cannot guess the direction of a connection that it has lost.
        for key in world.maps.keys::<FlowStats>().unwrap() {
            world.maps.delete::<FlowStats>(&key).unwrap();
        }
        let answer = arrival(&world, "net 1 4096", &format!("tcp 10.0.1.5:80 > 10.0.1.4:{port} A"));
        world.run(&receiver, answer).starts_with("peer b")
    };
    for round in 0..ROUNDS {
        let start = Barrier::new(cpus.len());
        // The threads share the map with the input of a run, so both send from the same device.
        std::thread::scope(|scope| {
            for (cpu, own) in cpus.iter().zip(segments.chunks(segments.len() / 2)) {
                scope.spawn(|| send_on(&world, *cpu, &start, own));
            }
        });
        for port in ports.iter().step_by(2) {
            assert!(
                is_answer_delivered(*port),
                "round {round}: the connection from port {port} is lost"
            );
        }
        assert!(!is_answer_delivered(CLIENT_PORTS.end), "the task has opened no such connection");
        world.evict_connections();
        shares::recount::<PolicyOpen>(&world.maps).unwrap();
    }
}

fn arrival(world: &World, place: &str, packet: &str) -> TestFrame {
    let (_, input, source, destination) = world.place(place);
    TestFrame { frame: frame::frame(packet, source, destination), input, gso_size: 0 }
}

fn send_on(world: &World, cpu: usize, start: &Barrier, segments: &[TestFrame]) {
    let mut only = CpuSet::new();
    only.set(cpu).unwrap();
    sched_setaffinity(THIS_THREAD, &only).unwrap();
    let runner = world.plane.runner(Hook::Task, false).unwrap();
    start.wait();
    for segment in segments {
        assert_eq!(runner.run(segment).unwrap().verdict, REDIRECT);
    }
}

/// Returns client ports whose connections use the first slot of the cache.
fn ports_of_one_slot(world: &World) -> Vec<u16> {
    let runner = world.plane.runner(Hook::Task, false).unwrap();
    let first_slot = || world.maps.get::<PolicyRecent>(&0).unwrap();
    let changes_slot = |port: &u16| {
        let before = first_slot();
        runner.run(&arrival(world, "b", &format!("tcp 10.0.1.4:{port} > 10.0.1.5:80 S"))).unwrap();
        first_slot() != before
    };
    let ports: Vec<_> = CLIENT_PORTS.filter(changes_slot).take(2 * CONNECTIONS).collect();
    assert_eq!(ports.len(), 2 * CONNECTIONS);
    world.evict_connections();
    ports
}
