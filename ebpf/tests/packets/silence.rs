//! Choice of backends while a node does not answer.

use swarmnet_ebpf::abi::NodeProbes;
use swarmnet_ebpf::map::{CtNew, Unanswered};

use crate::world::World;

/// Lets node 1 owe the answers to three probes since this many milliseconds.
pub(crate) fn unanswered_for(world: &World, milliseconds: u32) {
    let probes = NodeProbes { count: 3, ..NodeProbes::unanswered_for(milliseconds) };
    world.maps.set::<Unanswered>(&1, &probes).unwrap();
}

/// Counts the packets from 16 client ports that go to node 1, which has one of two backends.
fn sent_to_node_1(world: &World, silent_ms: u32, packet: &str) -> usize {
    let goes_there = |port: &u16| {
        unanswered_for(world, silent_ms);
        let result = world.step(&packet.replace("PORT", &port.to_string()));
        assert!(result.starts_with("node 1") || result.starts_with("peer"), "{result}");
        result.starts_with("node 1")
    };
    (4_000..4_016).filter(goes_there).count()
}

const TO_PORT: &str = "up: tcp 10.20.20.50:PORT > 10.20.20.100:30000 S";
const DATAGRAM: &str = "up: udp 10.20.20.50:PORT > 10.20.20.100:30000";
const TO_VIP: &str = "t: tcp 10.0.1.3:PORT > 10.0.1.2:80 S";

fn with_two_backends() -> World {
    let world = World::new();
    world.mesh_to(&[51, 52]);
    world.vip_to(&[41, 42]);
    world
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_silent_node_gets_neither_new_nor_repeated_first_packets() {
    let world = with_two_backends();
    for syn in [TO_PORT, TO_VIP, DATAGRAM, "t: udp 10.0.1.3:PORT > 10.0.1.2:53"] {
        assert!(sent_to_node_1(&world, 0, syn) > 0, "an answer may still come");
        assert_eq!(sent_to_node_1(&world, 500, syn), 0, "repeated");
        assert_eq!(sent_to_node_1(&world, 500, &syn.replace("PORT", "1PORT")), 0, "new");
        assert_eq!(
            sent_to_node_1(&world, 3_500, &syn.replace("PORT", "2PORT")),
            0,
            "no client is a probe"
        );
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn connections_and_udp_sessions_outlast_a_short_silence() {
    let world = with_two_backends();
    let running = sent_to_node_1(&world, 0, TO_PORT);
    assert_eq!(sent_to_node_1(&world, 500, &TO_PORT.replace(" S", " A")), running);
    let sessions = sent_to_node_1(&world, 0, DATAGRAM);
    for (key, mut flow) in swarmnet_ebpf::conntrack::dump(&world.maps).unwrap() {
        flow.flags |= swarmnet_ebpf::abi::CT_SEEN_REPLY;
        world.maps.set::<CtNew>(&key, &flow).unwrap();
    }
    assert!(sessions > 0);
    assert_eq!(sent_to_node_1(&world, 1_000, DATAGRAM), sessions);
    assert_eq!(sent_to_node_1(&world, 2_600, DATAGRAM), 0, "the node is lost");
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_silent_node_with_the_only_backend_gets_the_connections() {
    let world = World::new();
    world.mesh_to(&[52]);
    assert_eq!(sent_to_node_1(&world, 500, TO_PORT), 16);
}

#[test]
#[ignore = "needs root; run by make test"]
fn only_a_packet_of_the_node_itself_ends_its_silence() {
    let world = World::new();
    unanswered_for(&world, 500);
    let is_unanswered = || world.maps.get::<Unanswered>(&1).unwrap().unwrap().first_ns != 0;
    world.step("net 2 4097: udp 10.0.1.4:1 > 10.0.1.3:2");
    assert!(is_unanswered());
    world.step("net 1 4096: udp 10.0.1.5:1 > 10.0.1.3:2");
    assert!(!is_unanswered());
}
