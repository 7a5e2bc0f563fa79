//! The counters of `swarmnet flows` for quiet flows, for replies to egress, and for clients of published ports.

use std::thread::sleep;
use std::time::{Duration, Instant};

use swarmnet_ebpf::abi::*;
use swarmnet_ebpf::flow_stats::make_room;
use swarmnet_ebpf::map::*;
use swarmnet_ebpf::program::Hook;
use swarmnet_ebpf::testing::TestFrame;

use crate::frame;
use crate::world::{BG, TG, World};

/// Endpoint index of the gateway `bg`.
const PUBLISHER: u32 = 9;

/// Returns the allowed counts of a side.
fn counts(world: &World, side: u8) -> Vec<FlowCount> {
    let stats = world.maps.entries::<FlowStats>().unwrap();
    stats.iter().filter(|(key, _)| key.side == side).map(|(_, stat)| stat.of[0]).collect()
}

/// Returns a node whose published task has a name.
fn publishing() -> World {
    let world = World::identified();
    let iface = world.maps.get::<Ifaces>(&BG).unwrap().unwrap();
    world.maps.set::<Ifaces>(&BG, &Iface { endpoint_index: PUBLISHER, ..iface }).unwrap();
    let identity = Identity { name: 40, task: 40, ..Identity::default() };
    let own = EpPolicy { identity, ..EpPolicy::default() };
    world.maps.set::<EpPolicies>(&PUBLISHER, &own).unwrap();
    world
}

#[test]
#[ignore = "needs root; run by make test"]
fn small_packets_renew_their_flow_and_are_no_new_connections() {
    let world = publishing();
    world.step("t: tcp 10.0.1.3:4000 > 10.0.1.4:80 S");
    world.step("tg: tcp 172.31.0.3:4000 > 10.1.1.1:80 S");
    world.step("net 1 1: tcp 10.20.20.50:4000 > 172.31.0.4:80 S");
    let send = || {
        world.step("t: udp 10.0.1.3:4000 > 10.0.1.4:53");
        world.step("t: tcp 10.0.1.3:4000 > 10.0.1.4:80 A");
        world.step("tg: udp 172.31.0.3:4000 > 10.1.1.1:123");
        world.step("tg: tcp 172.31.0.3:4000 > 10.1.1.1:80 A");
        world.step("net 1 1: tcp 10.20.20.50:4000 > 172.31.0.4:80 A");
    };
    send();
    for (key, mut stat) in world.maps.entries::<FlowStats>().unwrap() {
        stat.of[0].seen = 1;
        world.maps.set::<FlowStats>(&key, &stat).unwrap();
    }
    let shown =
        || [FLOW_CALLEE, FLOW_EGRESS, FLOW_CLIENT].map(|side| counts(&world, side)).concat();
    let deadline = Instant::now() + Duration::from_secs(10);
    while shown().iter().any(|count| count.seen == 1) {
        assert!(Instant::now() < deadline, "{:?}", shown());
        sleep(Duration::from_millis(200));
        send();
    }
    assert_eq!(Vec::from_iter(shown().iter().map(|count| count.connections)), [1; 5]);
}

#[test]
#[ignore = "needs root; run by make test"]
fn replies_count_for_their_egress_and_add_no_flow() {
    let world = World::identified();
    world.step("tg: udp 172.31.0.3:4000 > 10.1.1.1:443");
    let runner = world.plane.runner(Hook::TaskEgress, false).unwrap();
    for source in ["10.1.1.1:443", "10.1.1.2:443"] {
        let packet = format!("udp {source} > 172.31.0.3:4000 len=1000");
        let input = TestIn { ifindex: TG, ..TestIn::default() };
        let reply = TestFrame { frame: frame::frame(&packet, VMAC, [2; 6]), input, gso_size: 0 };
        for _ in 0..4_000 {
            runner.run(&reply).unwrap();
        }
    }
    let [count] = counts(&world, FLOW_EGRESS).try_into().unwrap();
    assert!((2_000_000..7_000_000).contains(&count.bytes), "{count:?}");
}

#[test]
#[ignore = "needs root; run by make test"]
fn clients_use_only_the_share_of_their_service_and_all_are_in_the_sum() {
    let world = publishing();
    let clients = FLOW_CLIENT_SHARE + 10;
    for client in 0..clients {
        let address = format!("203.0.{}.{}", client / 200, client % 200 + 1);
        world.step(&format!("net 1 1: tcp {address}:4000 > 172.31.0.4:80 S"));
    }
    let counted = || {
        let listed = counts(&world, FLOW_CLIENT).len() as u32;
        (listed, counts(&world, FLOW_ALL_CLIENTS)[0].connections as u32)
    };
    assert_eq!(counted(), (FLOW_CLIENT_SHARE, clients));
    make_room(&world.maps).unwrap();
    world.step("net 1 1: tcp 198.51.100.1:4000 > 172.31.0.4:80 S");
    assert_eq!(counted(), (FLOW_CLIENT_SHARE / 4 * 3 + 1, clients + 1));
    assert_eq!(world.maps.get::<FlowTotals>(&TOTAL_EVICTED).unwrap(), Some(0));
}
