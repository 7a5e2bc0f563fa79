//! Path `floating` on the uplink: ARP, neighbour discovery, ping and ports of a floating address.

use std::net::Ipv6Addr;

use swarmnet_ebpf::abi::*;
use swarmnet_ebpf::alias::host_alias;
use swarmnet_ebpf::map::*;

use crate::frame;
use crate::ipv6::{between, packet6, run};
use crate::world::{MESH_SVC, UP, World, ip};

const ADDRESS6: Ipv6Addr = Ipv6Addr::new(0xfd20, 0, 0, 0, 0, 0, 0, 0x200);
const CLIENT6: Ipv6Addr = Ipv6Addr::new(0xfd20, 0, 0, 0, 0, 0, 0, 0x50);
const MAC: [u8; 6] = [0x52, 0x54, 0, 0, 0, 2];
const ICMP6: u8 = 58;

/// Node with port 8080 at two floating addresses, and port 30000 at its own ones.
fn node(role: u8, ifindex: u32) -> World {
    let world = World::new();
    world.mesh_to(&[51]);
    let conf = world.maps.get::<Conf>(&0).unwrap().unwrap();
    world.maps.set::<Conf>(&0, &ConfValue { has_floating: 1, ..conf }).unwrap();
    let ipv4 = ip("10.20.20.200");
    for (addr, whole) in
        [(ipv4, ipv4.addr().to_ipv6_mapped()), (host_alias(ADDRESS6).into(), ADDRESS6)]
    {
        let entry =
            Floating { addr: Be128::new(whole), role, ifindex, mac: MAC, ..Floating::default() };
        world.maps.set::<FloatingMap>(&addr, &entry).unwrap();
        let port = Port { service_index: MESH_SVC, target_port: 80.into(), flags: PORT_FLOATING };
        world
            .maps
            .set::<Ports>(&PortKey { addr, port: 8080.into(), proto: 6, pad: 0 }, &port)
            .unwrap();
    }
    world
}

fn solicit(world: &World, hops: u8) -> Result<Vec<u8>, String> {
    let message = [&[135, 0, 0, 0, 0, 0, 0, 0][..], &ADDRESS6.octets()].concat();
    run(world, "up", &packet6([CLIENT6, ADDRESS6], hops, ICMP6, &message))
        .map(|frame| frame[14..].to_vec())
}

#[test]
#[ignore = "needs root; run by make test"]
fn the_holder_answers_its_neighbours() {
    let world = node(ROLE_HOLDING, UP);
    world.check("
        up: arp who-has 10.20.20.200 tell 10.20.20.50 => out up: arp reply 10.20.20.200 tell 10.20.20.50 mac 52:54:00:00:00:02
        up: arp who-has 10.20.20.200 tell 10.20.20.200 => pass
        up: arp who-has 10.20.20.100 tell 10.20.20.50 => pass
        up-other: arp who-has 10.20.20.200 tell 10.20.20.50 => pass
        up: echo 10.20.20.50 > 10.20.20.100 => pass
        ");
    let reply = run(&world, "up", &frame::packet("echo 10.20.20.50 > 10.20.20.200 ttl=1")).unwrap();
    assert_eq!((reply[22], frame::checksum(&[&reply[14..34]])), (64, 0), "a TTL of its own");
    // Source, destination and ICMP type.
    assert_eq!(reply[26..35], [10, 20, 20, 200, 10, 20, 20, 50, 0]);
    assert_eq!(frame::checksum(&[&reply[34..]]), 0);
    let message = [&[136, 0, 0, 0, 0x60, 0, 0, 0][..], &ADDRESS6.octets(), &[2, 1], &MAC].concat();
    assert_eq!(solicit(&world, 255), Ok(packet6([ADDRESS6, CLIENT6], 255, ICMP6, &message)));
    assert_eq!(solicit(&world, 254), Err("pass".to_owned()));
}

#[test]
#[ignore = "needs root; run by make test"]
fn other_nodes_and_interfaces_serve_the_ports_but_answer_no_neighbour() {
    for (role, ifindex) in [(ROLE_STANDBY, UP), (ROLE_HOLDING, UP + 100)] {
        let world = node(role, ifindex);
        world.check("
            up: arp who-has 10.20.20.200 tell 10.20.20.50 => pass
            up: tcp 10.20.20.50:4000 > 10.20.20.200:8080 S => peer bg: tcp 10.20.20.50:4000 > 172.31.0.4:80 S ttl=63
            up: tcp 10.20.20.50:4000 > 10.20.20.200:30000 S => pass
            tg: tcp 172.31.0.3:4000 > 10.20.20.200:30000 S => pass
            ");
        assert!(world.step("tg: tcp 172.31.0.3:4000 > 10.20.20.200:8080 S").starts_with("peer bg"));
        assert_eq!(solicit(&world, 255), Err("pass".to_owned()));
        let is_served = |text| run(&world, "up", &between([CLIENT6, ADDRESS6], 64, text)).is_ok();
        assert_eq!(["tcp 4000 > 8080 S", "tcp 4000 > 30000 S"].map(is_served), [true, false]);
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn only_the_holder_answers_ping() {
    node(ROLE_STANDBY, UP).check("up: echo 10.20.20.50 > 10.20.20.200 => pass");
}

#[test]
#[ignore = "needs root; run by make test"]
fn the_agent_learns_when_a_connection_is_established_and_when_it_ends() {
    let world = node(ROLE_HOLDING, UP);
    let told_after = |step: &str| {
        world.step(step);
        let keys = world.maps.entries::<FloatingFlows>().unwrap().into_keys();
        let taken = keys.inspect(|key| _ = world.maps.delete::<FloatingFlows>(key).unwrap());
        Vec::from_iter(taken.map(|key| (key.dir, key.sport.port())))
    };
    for (port, to, told) in [
        (4000, "10.20.20.200:8080", vec![(CT_ENTRY_FWD, 4000)]),
        (4001, "10.20.20.100:30000", vec![]),
    ] {
        let request = |flags| told_after(&format!("up: tcp 10.20.20.50:{port} > {to} {flags}"));
        let reply =
            |flags| told_after(&format!("bg: tcp 172.31.0.4:80 > 10.20.20.50:{port} {flags}"));
        assert_eq!([request("S"), reply("SA")], [[], []]);
        assert_eq!(request("A"), told);
        assert_eq!([request("A"), reply("A")], [[], []]);
        assert_eq!(reply("R"), told);
    }
}
