//! Dropped frames, with their drop reasons.

use swarmnet_ebpf::abi::*;

use crate::world::{B, OTHER, TG, World};

#[test]
#[ignore = "needs root; run by make test"]
fn a_task_can_only_speak_for_itself() {
    World::new().check(
        "
        evil: udp 10.0.1.3:1 > 10.0.1.4:2 => drop SPOOF_MAC
        evil-gw: udp 172.31.0.3:1 > 8.8.8.8:53 => drop SPOOF_MAC
        t: udp 10.0.1.5:1 > 10.0.1.4:2 => drop SPOOF_IP
        tg: udp 172.31.0.4:1 > 8.8.8.8:53 => drop SPOOF_IP
        t: unreach 10.0.1.5 > 10.0.1.4 about (udp 10.0.1.4:1 > 10.0.1.5:2) => drop SPOOF_IP
        unknown: udp 10.0.1.3:1 > 10.0.1.4:2 => drop NO_IFACE
        unknown-gw: udp 10.0.1.3:1 > 10.0.1.4:2 => drop NO_IFACE
        ",
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn unsupported_overlay_traffic_is_dropped() {
    World::new().check(
        "
        t: ethertype 86dd => drop IPV6_OFF
        t: ethertype 88cc => drop ETHERTYPE
        t: ethertype 8100 => drop VLAN
        tg: ethertype 8100 => drop VLAN
        t: garbage 44 => drop MALFORMED
        t: garbage 65 => drop MALFORMED
        t: garbage 45 => drop MALFORMED
        t2: udp 10.0.1.3:1 > 224.0.0.1:2 => drop MCAST_BCAST
        t2: udp 10.0.1.3:1 > 255.255.255.255:2 => drop MCAST_BCAST
        tg: udp 172.31.0.3:1 > 239.1.1.1:2 => drop MCAST_BCAST
        t: echo 10.0.1.3 > 10.0.1.1 => drop NO_ENDPOINT
        t: udp 10.0.1.3:1 > 8.8.8.8:53 => drop NO_ENDPOINT
        host: ethertype 86dd => drop IPV6_OFF
        net 1 4096: ethertype 86dd => drop IPV6_OFF
        net 1 4096: ethertype 0806 => drop ETHERTYPE
        net 1 4096: ethertype 8100 => drop VLAN
        ",
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_task_that_is_gone_answers_at_once() {
    World::new().check(
        "
        t: tcp 10.0.1.3:4000 > 10.0.1.9:80 S => out t [ENDPOINT_GONE]: tcp 10.0.1.9:80 > 10.0.1.3:4000 RA
        t: tcp 10.0.1.3:4000 > 10.0.1.9:80 A len=0 => out t [ENDPOINT_GONE]: tcp 10.0.1.9:80 > 10.0.1.3:4000 R
        t: udp 10.0.1.3:1 > 10.0.1.9:2 len=0 => out t [ENDPOINT_GONE]: unreach 10.0.1.9 > 10.0.1.3 about (udp 10.0.1.3:1 > 10.0.1.9:2)
        t: udp 10.0.1.3:1 > 10.0.1.9:2 len=900 => out t [ENDPOINT_GONE]: unreach 10.0.1.9 > 10.0.1.3 about (udp 10.0.1.3:1 > 10.0.1.9:2)
        t: tcp 10.0.1.3:4000 > 10.0.1.9:80 R => drop ENDPOINT_GONE
        t: udp 10.0.1.3:1 > 10.0.1.9:2 frag=later => drop ENDPOINT_GONE
        ",
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn the_tunnel_accepts_only_what_placement_says() {
    let world = World::new();
    world.check(
        "
        net-nokey: udp 10.0.1.5:1 > 10.0.1.3:2 => drop VTEP_NO_KEY
        net 10.20.20.99 4096: udp 10.0.1.5:1 > 10.0.1.3:2 => drop VTEP_PEER
        net 1 5000: udp 10.0.1.5:1 > 10.0.1.3:2 => drop VTEP_VNI
        net 1 3: udp 10.0.1.5:1 > 10.0.1.3:2 => drop VTEP_VNI
        net 1 3: ethertype 88b5 => drop MALFORMED
        net 10.20.20.99 3: ethertype 88b5 => drop VTEP_PEER
        net 2 4096: udp 10.0.1.5:1 > 10.0.1.3:2 => drop VTEP_SRC
        net 1 4096: udp 10.0.1.4:1 > 10.0.1.3:2 => drop VTEP_SRC
        net 1 4096: udp 10.0.1.5:1 > 10.0.1.77:2 => drop VTEP_DST
        net 1 4096: udp 10.0.1.5:1 > 10.0.1.2:2 => drop VTEP_DST
        net 1 4096: udp 10.0.1.5:1 > 10.0.1.9:2 => drop VTEP_DST
        net 1 4096: tcp 10.0.1.5:1 > 10.0.1.9:2 A len=0 => node 1 vni 4096 [ENDPOINT_GONE]: tcp 10.0.1.9:2 > 10.0.1.5:1 R
        net 1 1: tcp 10.20.20.50:4000 > 172.31.0.4:81 S => drop MESH_NOT_PUBLISHED
        net 1 1: tcp 127.0.0.1:4000 > 172.31.0.4:80 S => drop MESH_CLIENT
        net 1 1: tcp 172.31.9.9:4000 > 172.31.0.4:80 S => drop MESH_CLIENT
        net 1 1: tcp 0.0.0.0:4000 > 172.31.0.4:80 S => drop MESH_CLIENT
        net 1 1: tcp 224.1.1.1:4000 > 172.31.0.4:80 S => drop MESH_CLIENT
        net 1 2: tcp 172.31.0.8:80 > 10.20.20.50:4000 A => drop CT_INVALID
        net 1 4096: garbage 65 => drop MALFORMED
        ",
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_task_cannot_end_the_flow_of_another_one() {
    let world = World::new();
    world.mesh_to(&[51]);
    world.check(
        "
        up: udp 10.20.20.50:4000 > 10.20.20.100:30000 => peer bg: udp 10.20.20.50:4000 > 172.31.0.4:80 ttl=63
        tg: unreach 172.31.0.3 > 10.20.20.50 about (udp 10.20.20.50:4000 > 172.31.0.4:80) => drop ICMP_BAD_INNER
        t: unreach 10.0.1.3 > 10.0.1.5 about (udp 10.0.1.5:4000 > 10.0.1.4:80) => drop ICMP_BAD_INNER
        ",
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn an_outside_client_cannot_have_an_address_that_no_reply_would_reach() {
    let world = World::new();
    world.mesh_to(&[51]);
    world.check(
        "
        up: tcp 127.0.0.1:4000 > 10.20.20.100:30000 S => drop MESH_CLIENT
        up: tcp 172.31.0.3:4000 > 10.20.20.100:30000 S => drop MESH_CLIENT
        up: tcp 0.0.0.0:4000 > 10.20.20.100:30000 S => drop MESH_CLIENT
        up: tcp 224.1.1.1:4000 > 10.20.20.100:30000 S => drop MESH_CLIENT
        up: tcp 127.0.0.1:4000 > 10.20.20.100:22 S => pass
        ",
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_gateway_leads_outside_but_not_to_other_gateways() {
    let world = World::new();
    world.check(
        "
        tg: udp 172.31.0.3:1 > 8.8.8.8:53 => pass
        tg: tcp 172.31.0.3:4000 > 10.20.20.110:30000 S => pass
        tg: tcp 172.31.0.3:4000 > 10.20.20.100:22 S => pass
        tg: tcp 172.31.0.3:4000 > 169.254.169.254:80 S => pass
        tg: tcp 172.31.0.3:4000 > 169.254.1.1:9323 S => pass
        tg: udp 172.31.0.3:1 > 8.8.8.8:53 frag=later => pass
        tg: tcp 172.31.0.3:4000 > 172.31.0.4:80 S => drop GW_ISOLATION
        tg: tcp 172.31.0.3:4000 > 169.254.87.1:30000 S => drop GW_ISOLATION
        tg: udp 172.31.0.3:4000 > 169.254.200.1:53 => drop GW_ISOLATION
        tg: ethertype 86dd => drop IPV6_OFF
        ",
    );
    world.iface(TG, 0, "172.31.0.3", 3, IFACE_GW | IFACE_INTERNAL);
    world.check(
        "
        tg: udp 172.31.0.3:1 > 8.8.8.8:53 => drop GW_ISOLATION
        tg: tcp 172.31.0.3:4000 > 169.254.1.1:9323 S => drop GW_ISOLATION
        ",
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn an_address_without_a_reachable_node_is_counted() {
    let world = World::new();
    world.ep(OTHER, "10.0.1.6", EP_REMOTE, 9, 0);
    world.check("t2: udp 10.0.1.3:1 > 10.0.1.6:2 => drop NO_ENDPOINT");
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_broadcast_stays_in_its_network_when_an_interface_index_is_reused() {
    let world = World::new();
    world.iface(B, OTHER, "10.0.1.4", 2, 0);
    world.check("t: udp 10.0.1.3:1 > 10.0.1.255:2 => drop MCAST_BCAST");
}
