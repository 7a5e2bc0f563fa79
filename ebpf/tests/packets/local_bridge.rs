//! Frames to the data port that come by a bridge of this host's own containers: no node is there.

use swarmnet_ebpf::abi::*;
use swarmnet_ebpf::map::*;
use swarmnet_ebpf::program::Hook;
use swarmnet_ebpf::testing::TestFrame;

use crate::frame;
use crate::outer::wrap;
use crate::world::*;

const BRIDGE: u32 = 3;
const NODE: [u8; 4] = [10, 20, 20, 110];
const CONTAINER: [u8; 4] = [172, 17, 0, 2];

fn world() -> World {
    let world = World::new();
    let bridge = Iface { mac: UP_MAC, flags: IFACE_UPLINK | IFACE_LOCAL, ..Iface::default() };
    world.maps.set::<Ifaces>(&BRIDGE, &bridge).unwrap();
    world
}

fn arrives(world: &World, frame: Vec<u8>) -> String {
    let input = TestIn { ifindex: BRIDGE, ..TestIn::default() };
    let runner = world.plane.runner(Hook::Uplink, false).unwrap();
    world.run(&runner, TestFrame { frame, input, gso_size: 0 })
}

fn tunnelled(from: [u8; 4], vni: u32) -> Vec<u8> {
    let inner = frame::frame("tcp 10.0.1.5:80 > 10.0.1.3:4000 A len=100", VMAC, [2; 6]);
    wrap(&inner, from, vni)
}

fn plain(packet: &str) -> Vec<u8> {
    frame::frame(packet, CLIENT_MAC, [0; 6])
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_container_cannot_speak_as_another_node() {
    let world = world();
    for vni in [OVERLAY, VNI_MESH_FWD, VNI_MESH_RET, VNI_PROBE, 5000] {
        assert_eq!(arrives(&world, tunnelled(NODE, vni)), "drop VTEP_PEER", "VNI {vni}");
    }
    assert_eq!(arrives(&world, tunnelled(CONTAINER, OVERLAY)), "drop VTEP_PEER");
}

#[test]
#[ignore = "needs root; run by make test"]
fn no_form_of_an_outer_packet_reaches_the_vxlan_device() {
    let world = world();
    for form in ["", "zerosum", "opts", "opts=10", "frag=first", "frag=first len=0", "len=1400"] {
        let packet = format!("udp 10.20.20.110:4000 > 10.20.20.100:4789 {form}");
        assert_eq!(arrives(&world, plain(&packet)), "drop VTEP_PEER", "{form}");
    }
    // Without its first fragment the host's stack puts nothing together.
    let later = "udp 10.20.20.110:4000 > 10.20.20.100:4789 frag=later";
    assert_eq!(arrives(&world, plain(later)), "pass");
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_container_speaks_as_a_node_to_no_other_host() {
    let world = world();
    let to_node = "udp 10.20.20.120:4000 > 10.20.20.110:4789";
    assert_eq!(arrives(&world, plain(to_node)), "drop VTEP_PEER");
    let own_tunnel = "udp 172.17.0.2:4000 > 192.0.2.1:4789";
    assert_eq!(arrives(&world, plain(own_tunnel)), "pass");
}

#[test]
#[ignore = "needs root; run by make test"]
fn everything_else_comes_by_a_local_bridge_as_before() {
    let world = world();
    world.mesh_to(&[51]);
    let call = "udp 172.17.0.2:4000 > 10.20.20.100:30000";
    let taken = "peer bg: udp 172.17.0.2:4000 > 172.31.0.4:80 ttl=63";
    assert_eq!(arrives(&world, plain(call)), taken);
    assert_eq!(arrives(&world, plain("tcp 172.17.0.2:4000 > 10.20.20.100:4789 S")), "pass");
    assert_eq!(arrives(&world, plain("udp 172.17.0.2:4000 > 10.20.20.100:53")), "pass");
}

/// With IPsec policies the programs know no data port: the host's firewall keeps it.
#[test]
#[ignore = "needs root; run by make test"]
fn without_a_port_nothing_is_dropped_here() {
    let world = world();
    let conf = world.maps.get::<Conf>(&0).unwrap().unwrap();
    world.maps.set::<Conf>(&0, &ConfValue { vxlan_port: Be16::new(0), ..conf }).unwrap();
    assert_eq!(arrives(&world, tunnelled(NODE, OVERLAY)), "pass");
    let later = "udp 10.20.20.110:4000 > 10.20.20.100:4789 frag=later";
    assert_eq!(arrives(&world, plain(later)), "pass");
}
