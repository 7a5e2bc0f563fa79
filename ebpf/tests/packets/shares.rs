//! Shares of the tables of established connections.

use swarmnet_ebpf::abi::*;
use swarmnet_ebpf::abi::{PolicyCtKey, PolicyOpenValue};
use swarmnet_ebpf::map::*;
use swarmnet_ebpf::shares::{fill, recount};

use crate::world::{VIP_SVC, World};

/// Opens a connection to a published port, and returns the segment that the task may send later.
fn connect(world: &World, client_port: u32, port: u16) -> String {
    let client = format!("10.20.20.50:{client_port}");
    world.step(&format!("up: tcp {client} > 10.20.20.100:{port} S"));
    world.step(&format!("bg: tcp 172.31.0.4:80 > {client} SA"));
    world.step(&format!("up: tcp {client} > 10.20.20.100:{port} A"));
    format!("bg: tcp 172.31.0.4:80 > {client} A")
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_busy_service_neither_evicts_connections_nor_takes_the_last_room() {
    let world = World::new();
    world.mesh_to(&[51]);
    let other = PortKey { port: Be16::new(30001), proto: 6, ..PortKey::default() };
    world
        .maps
        .set::<Ports>(
            &other,
            &Port { service_index: VIP_SVC, target_port: Be16::new(80), flags: 0 },
        )
        .unwrap();
    world.maps.store_mesh_slots(VIP_SVC, SlotRange { base: 200, count: 1, tag: 0 }).unwrap();
    let mut pushes = Vec::new();
    for round in 0..2 {
        pushes.push(connect(&world, 2_000 + round, 30001));
        (0..4_500).for_each(|number| drop(connect(&world, 10_000 + 5_000 * round + number, 30000)));
    }
    pushes
        .iter()
        .for_each(|push| assert!(world.step(push).contains("10.20.20.100:30001"), "{push}"));
    assert!(matches!(fill::<Ct>(&world.maps).unwrap(), [0.99..=1.0, 0.0]));
    world.step("up: tcp 10.20.20.50:10000 > 10.20.20.100:30000 R");
    let counted = world.maps.entries::<CtShares>().unwrap();
    recount::<Ct>(&world.maps).unwrap();
    assert!(
        world.maps.entries::<CtShares>().unwrap() == counted,
        "the programs count as the agent does"
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn connections_of_a_protected_task_outlast_the_flows_of_another_caller() {
    let world = World::identified();
    world.protect(2, 2, &[(30, 0, 0)]);
    let replies = [
        "net 1 4096: tcp 10.0.1.5:80 > 10.0.1.4:4000 A",
        "net 1 4096: udp 10.0.1.5:53 > 10.0.1.4:4000",
    ];
    for port in 5_000..5_300 {
        world.step(&format!("t: udp 10.0.1.3:{port} > 10.0.1.4:53"));
        world.step(&format!("b: udp 10.0.1.4:53 > 10.0.1.3:{port}"));
    }
    let open = || world.maps.entries::<PolicyOpen>().unwrap().len();
    assert_eq!(open(), 80, "a third of 240");
    world.step("b: tcp 10.0.1.4:4000 > 10.0.1.5:80 S");
    world.step("b: udp 10.0.1.4:4000 > 10.0.1.5:53");
    assert_eq!(open(), 80, "neither has an answer");
    for _ in 0..2 {
        replies
            .iter()
            .for_each(|reply| assert!(world.step(reply).starts_with("peer b"), "{reply}"));
        world.maps.scan::<PolicyCt>(|key, _| drop(world.maps.delete::<PolicyCt>(&key))).unwrap();
        world.maps.scan::<FlowStats>(|key, _| drop(world.maps.delete::<FlowStats>(&key))).unwrap();
    }
    world.step("b: tcp 10.0.1.4:4000 > 10.0.1.5:80 FA");
    world.step("net 1 4096: tcp 10.0.1.5:80 > 10.0.1.4:4000 FA");
    world.step("b: tcp 10.0.1.4:4000 > 10.0.1.5:80 A");
    assert_eq!(open(), 81);
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_protected_connection_gets_its_place_once_the_table_has_room() {
    let world = World::identified();
    world.protect(2, 2, &[]);
    let others = (0..256).map(|task| PolicyCtKey { task, ..PolicyCtKey::default() });
    world
        .maps
        .set_many::<PolicyOpen>(others.clone().map(|key| (key, PolicyOpenValue::default())))
        .unwrap();
    // A connection within the node goes to the tables immediately.
    world.step("b: tcp 10.0.1.4:4000 > 10.0.1.3:80 S");
    world.step("b: tcp 10.0.1.4:4000 > 10.0.1.3:80 A");
    others.for_each(|key| assert!(world.maps.delete::<PolicyOpen>(&key).unwrap()));
    world.step("b: tcp 10.0.1.4:4000 > 10.0.1.3:80 A");
    assert_eq!(world.maps.entries::<PolicyOpen>().unwrap().len(), 1);
}

#[test]
#[ignore = "needs root; run by make test"]
fn idle_protected_connections_outlast_short_ones_that_take_their_slots() {
    let world = World::identified();
    world.protect(2, 2, &[]);
    let send = |port, flags| world.step(&format!("b: tcp 10.0.1.4:{port} > 10.0.1.5:80 {flags}"));
    let is_delivered = |port, flags| {
        world
            .step(&format!("net 1 4096: tcp 10.0.1.5:80 > 10.0.1.4:{port} {flags}"))
            .starts_with("peer b")
    };
    let idle = 4_000..4_100;
    for port in 4_000..8_000 {
        send(port, "S");
        assert!(is_delivered(port, "SA"));
        send(port, "A");
        if !idle.contains(&port) {
            send(port, "FA");
            assert!(is_delivered(port, "FA"));
        }
    }
    assert_eq!(world.maps.entries::<PolicyOpen>().unwrap().len(), idle.len());
    let written = world.maps.entries::<PolicyCt>().unwrap();
    assert!(written.len() < 2 * idle.len(), "only sampled short connections reach the table");
    for key in written.keys() {
        world.maps.delete::<PolicyCt>(key).unwrap();
    }
    world.maps.scan::<FlowStats>(|key, _| drop(world.maps.delete::<FlowStats>(&key))).unwrap();
    assert!(!is_delivered(9_000, "A"), "the task has opened no such connection");
    for port in idle {
        assert!(is_delivered(port, "A"), "{port}");
    }
}
