//! Paths `netfilter` and `input`, and connections that leave the node from a published port.

use swarmnet_ebpf::abi::*;
use swarmnet_ebpf::map::*;

use crate::world::{UP, World};

fn filter(world: &World, netfilter: u16) {
    let conf = world.maps.get::<Conf>(&0).unwrap().unwrap();
    world.maps.set::<Conf>(&0, &ConfValue { netfilter, ..conf }).unwrap();
}

fn filtered(backends: &[u32]) -> World {
    let world = World::new();
    world.mesh_to(backends);
    filter(&world, NETFILTER_IPV4);
    world
}

#[test]
#[ignore = "needs root; run by make test"]
fn both_directions_pass_the_hosts_stack() {
    filtered(&[52]).check(
        "
        up: tcp 10.20.20.50:4000 > 10.20.20.100:30000 S => pass
        up: tcp 10.20.20.50:4001 > 10.20.20.100:30000 A => pass
        up: udp 10.20.20.50:4000 > 10.20.20.100:30000 => pass
        host: tcp 10.20.20.50:4000 > 10.20.20.100:30000 S => node 1 vni 1: tcp 10.20.20.50:4000 > 172.31.0.8:80 S
        net 1 2: tcp 172.31.0.8:80 > 10.20.20.50:4000 SA => host: tcp 172.31.240.0:30000 > 10.20.20.50:4000 SA
        up: tcp 10.20.20.50:4000 > 10.20.20.100:30000 A => pass
        host: tcp 10.20.20.50:4000 > 10.20.20.100:22 S => drop NO_ENDPOINT
        host: tcp 172.31.0.3:4000 > 10.20.20.100:30000 S => drop MESH_CLIENT
        ",
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn replies_refusals_and_errors_have_the_target_port_in_host_mode() {
    let world = filtered(&[]);
    world.publish(30000, 6, 80, PORT_HOST_MODE);
    world.check(
        "host: tcp 10.20.20.50:4000 > 10.20.20.100:30000 S => out hostp [PORT_NO_BACKEND]: tcp 172.31.240.0:80 > 10.20.20.50:4000 RA",
    );
    world.mesh_to(&[51]);
    world.check(
        "
        host: tcp 10.20.20.50:4000 > 10.20.20.100:30000 S => peer bg: tcp 10.20.20.50:4000 > 172.31.0.4:80 S
        bg: tcp 172.31.0.4:80 > 10.20.20.50:4000 A len=1000 => host: tcp 172.31.240.0:80 > 10.20.20.50:4000 A
        host: unreach 10.20.20.50 > 172.31.240.0 about (tcp 172.31.240.0:80 > 10.20.20.50:4000 A) => peer bg: unreach 10.20.20.50 > 172.31.0.4 about (tcp 172.31.0.4:80 > 10.20.20.50:4000)
        host: unreach 10.20.20.50 > 172.31.240.0 about (tcp 172.31.240.0:80 > 10.20.20.50:4999 A) => drop ICMP_BAD_INNER
        ",
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_flow_keeps_its_path_when_new_clients_get_the_other() {
    let world = filtered(&[51]);
    world.step("host: tcp 10.20.20.50:4000 > 10.20.20.100:30000 S");
    filter(&world, NETFILTER_IPV6);
    world.check(
        "
        up: tcp 10.20.20.50:4000 > 10.20.20.100:30000 A => pass
        up: tcp 10.20.20.50:4001 > 10.20.20.100:30000 S => peer bg: tcp 10.20.20.50:4001 > 172.31.0.4:80 S ttl=63
        ",
    );
    filter(&world, NETFILTER_IPV4);
    world.check(
        "up: tcp 10.20.20.50:4001 > 10.20.20.100:30000 A => peer bg: tcp 10.20.20.50:4001 > 172.31.0.4:80 A ttl=63",
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn only_new_clients_go_to_the_input_rules() {
    let world = World::new();
    world.mesh_to(&[51]);
    world.step("up: tcp 10.20.20.50:4000 > 10.20.20.100:30000 S");
    filter(&world, INPUT_IPV4);
    world.check(
        "
        up: tcp 10.20.20.50:4000 > 10.20.20.100:30000 A => peer bg: tcp 10.20.20.50:4000 > 172.31.0.4:80 A ttl=63
        up: tcp 10.20.20.50:4000 > 10.20.20.100:30000 S => pass
        up: tcp 10.20.20.50:4001 > 10.20.20.100:30000 S => pass
        up: tcp 10.20.20.50:4002 > 10.20.20.100:30000 A => pass
        up: udp 10.20.20.50:4000 > 10.20.20.100:30000 => pass
        ",
    );
    let uplink = world.maps.get::<Ifaces>(&UP).unwrap().unwrap();
    let bridge = Iface { flags: uplink.flags | IFACE_CONTAINERS, ..uplink };
    world.maps.set::<Ifaces>(&UP, &bridge).unwrap();
    world.check(
        "up: tcp 10.20.20.50:4001 > 10.20.20.100:30000 S => peer bg: tcp 10.20.20.50:4001 > 172.31.0.4:80 S ttl=63",
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn replies_to_outgoing_connections_are_no_clients() {
    let world = World::new();
    world.mesh_to(&[51]);
    world.check(
        "
        egress: udp 10.20.20.100:30000 > 10.20.20.50:53 => pass
        up: udp 10.20.20.50:53 > 10.20.20.100:30000 => pass
        egress: tcp 10.20.20.100:30000 > 10.20.20.50:443 S => pass
        up: tcp 10.20.20.50:443 > 10.20.20.100:30000 A => pass
        # A reply to a client is no outgoing connection.
        up: udp 10.20.20.50:54 > 10.20.20.100:30000 => peer bg: udp 10.20.20.50:54 > 172.31.0.4:80 ttl=63
        egress: udp 10.20.20.100:30000 > 10.20.20.50:54 => pass
        up: udp 10.20.20.50:54 > 10.20.20.100:30000 => peer bg: udp 10.20.20.50:54 > 172.31.0.4:80 ttl=63
        ",
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn an_outgoing_tcp_connection_is_known_without_the_program_at_the_egress() {
    let world = World::new();
    world.mesh_to(&[51]);
    world.check(
        "
        up: tcp 10.20.20.50:443 > 10.20.20.100:30000 SA => pass
        up: tcp 10.20.20.50:443 > 10.20.20.100:30000 A => pass
        # A client may have the tuple next, and then another outgoing connection.
        up: tcp 10.20.20.50:443 > 10.20.20.100:30000 S => peer bg: tcp 10.20.20.50:443 > 172.31.0.4:80 S ttl=63
        up: tcp 10.20.20.50:443 > 10.20.20.100:30000 R => peer bg: tcp 10.20.20.50:443 > 172.31.0.4:80 R ttl=63
        up: tcp 10.20.20.50:443 > 10.20.20.100:30000 SA => pass
        up: tcp 10.20.20.50:443 > 10.20.20.100:30000 A => pass
        ",
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn forged_answers_take_few_places_of_established_connections() {
    let world = World::new();
    world.mesh_to(&[51]);
    for port in 1..=2_100 {
        for flags in ["SA", "A"] {
            assert_eq!(
                world.step(&format!("up: tcp 10.20.20.50:{port} > 10.20.20.100:30000 {flags}")),
                "pass"
            );
        }
    }
    assert_eq!(world.maps.entries::<Ct>().unwrap().len(), 2_048);
    world.step("egress: tcp 10.20.20.100:30000 > 10.20.20.50:4443 S");
    world.step("up: tcp 10.20.20.50:4443 > 10.20.20.100:30000 SA");
    world.step("up: tcp 10.20.20.50:4443 > 10.20.20.100:30000 A");
    assert_eq!(world.maps.entries::<Ct>().unwrap().len(), 2_049, "the host's SYN was seen");
}
