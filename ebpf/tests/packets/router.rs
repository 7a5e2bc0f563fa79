//! Path `router`: the task `b` has NET_ADMIN, and `t` has not.

use swarmnet_ebpf::abi::*;
use swarmnet_ebpf::testing::TestFrame;

use crate::frame;
use crate::world::{B, OVERLAY, World};

fn with_router() -> World {
    let world = World::identified();
    world.iface(B, OVERLAY, "10.0.1.4", 2, IFACE_ROUTER);
    world
}

#[test]
#[ignore = "needs root; run by make test"]
fn only_a_container_with_net_admin_forwards() {
    with_router().check(
        "
        t via 10.0.1.4: tcp 10.0.1.3:4000 > 192.0.2.1:80 S => peer b: tcp 10.0.1.3:4000 > 192.0.2.1:80 S
        b: tcp 192.0.2.1:80 > 10.0.1.3:4000 SA => peer t: tcp 192.0.2.1:80 > 10.0.1.3:4000 SA
        b: tcp 192.0.2.1:80 > 10.0.1.5:4000 SA => node 1 vni 4096: tcp 192.0.2.1:80 > 10.0.1.5:4000 SA
        b via 10.0.1.3: tcp 10.0.1.4:4000 > 192.0.2.1:80 S => drop NO_ROUTER
        t via 10.0.1.2: tcp 10.0.1.3:4000 > 192.0.2.1:80 S => drop NO_ENDPOINT
        t: tcp 192.0.2.1:80 > 10.0.1.4:4000 SA => drop SPOOF_IP
        ",
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_router_cannot_pose_as_an_address_of_the_network_or_of_swarmnet() {
    with_router().check(
        "
        b: udp 10.0.1.5:1 > 10.0.1.3:2 => drop SPOOF_IP
        b: udp 10.0.1.77:1 > 10.0.1.3:2 => drop SPOOF_IP
        b: udp 169.254.77.53:53 > 10.0.1.3:2 => drop SPOOF_IP
        b: udp 127.0.0.1:1 > 10.0.1.3:2 => drop SPOOF_IP
        b: udp 192.0.2.1:1 > 169.254.77.53:53 => drop SPOOF_IP
        b: udp 192.0.2.1:1 > 10.0.1.255:2 => drop SPOOF_IP
        b: unreach 192.0.2.1 > 10.0.1.3 about (udp 10.0.1.3:1 > 10.0.1.5:2) => drop ICMP_BAD_INNER
        ",
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn another_node_must_name_its_own_sender_and_a_router_of_this_node() {
    let world = with_router();
    let arrives = |[sender, next]: [u8; 2], packet: &str| {
        let (hook, input, _, dst) = world.place("net 1 4096");
        let frame = frame::frame(packet, [0x0a, 0, 0x10, sender << 4, 1, next], dst);
        world
            .run(&world.plane.runner(hook, false).unwrap(), TestFrame { frame, input, gso_size: 0 })
    };
    let (out, back) = ("udp 10.0.1.5:1 > 192.0.2.1:2", "udp 192.0.2.1:2 > 10.0.1.3:1");
    assert_eq!(arrives([5, 4], out), format!("peer b: {out}"));
    assert_eq!(arrives([5, 3], out), "drop NO_ROUTER");
    assert_eq!(arrives([5, 3], back), format!("peer t: {back}"));
    assert_eq!(arrives([4, 3], back), "drop VTEP_SRC");
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_policy_judges_forwarded_packets_as_the_routers_own() {
    let world = with_router();
    world.protect(1, 2, &[(40, 17, 53)]);
    world.check(
        "
        b: udp 192.0.2.1:40000 > 10.0.1.3:53 => peer t: udp 192.0.2.1:40000 > 10.0.1.3:53
        b: udp 192.0.2.1:40000 > 10.0.1.3:54 => drop POLICY
        ",
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn only_a_container_with_net_admin_finds_the_resolver_in_its_subnet() {
    let world = with_router();
    world.dns_client(2, B, "10.0.1.4");
    world.check(
        "
        b: udp 10.0.1.4:4000 > 10.0.1.0:53 => dns: udp 169.254.224.2:4000 > 169.254.77.53:53
        b: tcp 10.0.1.4:4000 > 10.0.1.0:53 S => dns: tcp 169.254.224.2:4000 > 169.254.77.53:53 S
        b: udp 10.0.1.4:4000 > 169.254.77.53:53 => dns: udp 169.254.192.2:4000 > 169.254.77.53:53
        b: tcp 10.0.1.4:4000 > 10.0.1.0:22 S => drop RESOLVER_ONLY
        dns: udp 169.254.77.53:53 > 169.254.224.2:4000 => peer b: udp 10.0.1.0:53 > 10.0.1.4:4000
        dns: udp 169.254.77.53:53 > 169.254.224.1:4000 => drop ASKER_GONE
        ",
    );
}
