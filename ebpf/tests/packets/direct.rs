//! Path `direct`: which packets leave without the tunnel, and which frames count as those of a node.
//!
//! The tests write the results of probes into the maps. Whole probes need routes and neighbours, so
//! `attach/direct.rs` tests them.

use std::net::{IpAddr, Ipv6Addr};

use swarmnet_ebpf::abi::*;
use swarmnet_ebpf::map::*;
use swarmnet_ebpf::probe::now_ns;
use swarmnet_ebpf::testing::TestFrame;

use crate::bans::ban;
use crate::encryption::encrypted;
use crate::frame;
use crate::ipv6::{between, run, with_prefix};
use crate::world::*;

const TCP: u8 = 6;
const UDP: u8 = 17;
const MTU: u32 = 1450;
const NONCE: u32 = 0x1234_5678;
const FOREVER: u64 = u64::MAX;
const NS_PER_MS: u64 = 1_000_000;
/// Addresses of the task `t`, and of the task on node 1.
const HERE6: Ipv6Addr = Ipv6Addr::new(0xfd01, 0, 0, 0, 0, 0, 0, 3);
const THERE6: Ipv6Addr = Ipv6Addr::new(0xfd01, 0, 0, 0, 0, 0, 0, 5);

/// Returns a time that has passed for the coarse clock, too.
fn a_second_ago() -> u64 {
    now_ns() - 1_000 * NS_PER_MS
}

/// Returns an address as the keys hold it, and their `is_ipv6`.
fn key_address(text: &str) -> (Be128, u8) {
    match text.parse().unwrap() {
        IpAddr::V4(addr) => (Be128::new(Ipv6Addr::from_bits(addr.to_bits().into())), 0),
        IpAddr::V6(addr) => (Be128::new(addr), 1),
    }
}

/// Returns the key of a path to node 1.
fn path_to(vni: u32, task: &str, port: u16) -> DirectKey {
    let (addr, is_ipv6) = key_address(task);
    let is_mesh = vni == VNI_MESH_FWD || vni == VNI_MESH_RET;
    let clients = if is_mesh { Be32::new([10, 20, 20, 0].into()) } else { Be32::default() };
    DirectKey { addr, vni, node: 1, port: Be16::new(port), proto: TCP, is_ipv6, clients, pad: 0 }
}

fn proven_path() -> DirectPath {
    DirectPath {
        valid_until_ns: FOREVER,
        next_probe_ns: FOREVER,
        macs: [node_mac(1), UP_MAC].concat().try_into().unwrap(),
        ifindex: UP,
        nonce: NONCE,
        result: DIRECT_PROVEN,
        ..DirectPath::default()
    }
}

/// Returns the key of the frames of node 1 for a task.
fn frames_for(task: &str) -> DirectSenderKey {
    let (addr, is_ipv6) = key_address(task);
    DirectSenderKey { addr, ifindex: UP, mac: node_mac(1), is_ipv6, is_source: 0 }
}

/// Returns node 1 as the sender of a network's frames.
fn sender_in(vni: u32) -> DirectSender {
    DirectSender { probes_until_ns: FOREVER, packets_until_ns: FOREVER, vni, node: 1 }
}

impl World {
    /// Sets the device for direct frames to a node, as the agent does.
    fn allow_direct(&self, index: u32, device: u32) {
        let node = self.maps.get::<Nodes>(&index).unwrap().unwrap();
        self.maps.set::<Nodes>(&index, &Node { direct: device, mtu: MTU, ..node }).unwrap();
    }

    fn prove(&self, key: DirectKey) {
        self.allow_direct(key.node.into(), UP);
        self.maps.set::<DirectPaths>(&key, &proven_path()).unwrap();
        self.maps.set::<DirectUntil>(&0, &FOREVER).unwrap();
    }

    fn allow_only_private_addresses(&self) {
        let node = self.maps.get::<Nodes>(&1).unwrap().unwrap();
        self.maps.set::<Nodes>(&1, &Node { is_private_only: 1, ..node }).unwrap();
    }

    fn path(&self, key: &DirectKey) -> DirectPath {
        self.maps.get::<DirectPaths>(key).unwrap().unwrap()
    }

    /// Returns the pause of node 1.
    fn pause(&self) -> DirectPause {
        self.maps.get::<DirectPauses>(&1).unwrap().unwrap()
    }

    fn set_pause(&self, until_ns: u64, failures: u16) {
        let pause = DirectPause { until_ns, addr: ip("10.20.20.110"), nonce: 0, failures };
        self.maps.set::<DirectPauses>(&1, &pause).unwrap();
    }

    fn expect_frames(&self, key: DirectSenderKey, sender: DirectSender) {
        self.maps.set::<DirectSenders>(&key, &sender).unwrap();
        self.maps.set::<DirectUntil>(&0, &FOREVER).unwrap();
    }

    /// Checks steps that begin with `FROM`, once for the tunnel from node 1 and once for its direct frames.
    fn check_both_ways(&self, vni: u32, steps: &str) {
        self.check(&steps.replace("FROM", &format!("net 1 {vni}")));
        self.check(&steps.replace("FROM", "direct 1"));
    }
}

/// Returns a node with proven paths to the task 10.0.1.5: port 80 and high ports.
fn with_paths() -> World {
    let world = World::identified();
    for port in [80, 0] {
        world.prove(path_to(OVERLAY, "10.0.1.5", port));
    }
    world
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_proven_path_carries_segments_without_the_tunnel() {
    let world = with_paths();
    world.vip_to(&[42]);
    world.check(
        "
        t: tcp 10.0.1.3:40000 > 10.0.1.5:80 A => direct 1 vni 4096: tcp 10.0.1.3:40000 > 10.0.1.5:80 A
        b: tcp 10.0.1.4:40001 > 10.0.1.5:80 FA => direct 1 vni 4096: tcp 10.0.1.4:40001 > 10.0.1.5:80 FA
        t: tcp 10.0.1.3:80 > 10.0.1.5:40000 A => direct 1 vni 4096: tcp 10.0.1.3:80 > 10.0.1.5:40000 A
        t: tcp 10.0.1.3:50000 > 10.0.1.5:32768 A => direct 1 vni 4096: tcp 10.0.1.3:50000 > 10.0.1.5:32768 A
        t: tcp 10.0.1.3:40000 > 10.0.1.5:80 A len=1410 => direct 1 vni 4096: tcp 10.0.1.3:40000 > 10.0.1.5:80 A
        t: tcp 10.0.1.3:40000 > 10.0.1.5:80 A ttl=2 => direct 1 vni 4096: tcp 10.0.1.3:40000 > 10.0.1.5:80 A ttl=2
        t: tcp 10.0.1.3:40000 > 10.0.1.5:80 A len=3000 gso=1410 => direct 1 vni 4096: tcp 10.0.1.3:40000 > 10.0.1.5:80 A
        # a VIP uses the path of its backend
        t: tcp 10.0.1.3:40002 > 10.0.1.2:80 S => node 1 vni 4096: tcp 10.0.1.3:40002 > 10.0.1.5:80 S
        t: tcp 10.0.1.3:40002 > 10.0.1.2:80 A => direct 1 vni 4096: tcp 10.0.1.3:40002 > 10.0.1.5:80 A
        ",
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_low_or_equal_client_port_stays_in_the_tunnel() {
    let world = with_paths();
    world.prove(path_to(VNI_MESH_RET, "172.31.0.4", 80));
    world.check(
        "
        t: tcp 10.0.1.3:32768 > 10.0.1.5:80 A => direct 1 vni 4096: tcp 10.0.1.3:32768 > 10.0.1.5:80 A
        t: tcp 10.0.1.3:32767 > 10.0.1.5:80 A => node 1 vni 4096: tcp 10.0.1.3:32767 > 10.0.1.5:80 A
        t: tcp 10.0.1.3:80 > 10.0.1.5:32767 A => node 1 vni 4096: tcp 10.0.1.3:80 > 10.0.1.5:32767 A
        t: tcp 10.0.1.3:40000 > 10.0.1.5:40000 A => node 1 vni 4096: tcp 10.0.1.3:40000 > 10.0.1.5:40000 A
        # the replies to a client behind NAT
        net 1 1: tcp 10.20.20.60:20000 > 172.31.0.4:80 S => peer bg: tcp 10.20.20.60:20000 > 172.31.0.4:80 S
        bg: tcp 172.31.0.4:80 > 10.20.20.60:20000 SA => node 1 vni 2: tcp 172.31.0.4:80 > 10.20.20.60:20000 SA
        bg: tcp 172.31.0.4:80 > 10.20.20.60:20000 A => node 1 vni 2: tcp 172.31.0.4:80 > 10.20.20.60:20000 A
        ",
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn ipv6_has_paths_of_its_own() {
    let world = with_prefix();
    world.vip_to(&[42]);
    let is_direct = |packet: &[u8]| {
        let frame = run(&world, "t", packet).unwrap();
        assert_eq!(frame[12..], [&[0x86, 0xdd], packet].concat(), "the packet is unchanged");
        frame[..12] == proven_path().macs
    };
    let ends = [HERE6, THERE6];
    let segment = between(ends, 64, "tcp 40000 > 80 A len=1390");
    world.prove(path_to(OVERLAY, "10.0.1.5", 80));
    assert!(!is_direct(&segment), "by the path of its twin");

    world.prove(path_to(OVERLAY, "fd01::5", 80));
    world.allow_only_private_addresses();
    assert!(is_direct(&segment));
    assert!(!is_direct(&between(ends, 64, "udp 40000 > 80")));
    assert!(!is_direct(&between(ends, 64, "tcp 40000 > 80 S")));
    assert!(!is_direct(&between(ends, 1, "tcp 40000 > 80 A")));
    let first_fragment = [&[TCP, 0, 0, 1, 0, 0, 0, 7], &segment[40..64]].concat();
    let header = [&[0x60, 0, 0, 0, 0, 32, 44, 64], &segment[8..40]].concat();
    assert!(!is_direct(&[header, first_fragment].concat()));

    let to_vip = |text: &str| between([HERE6, "fd01::2".parse().unwrap()], 64, text);
    run(&world, "t", &to_vip("tcp 40001 > 80 S")).unwrap();
    let to_backend = between(ends, 64, "tcp 40001 > 80 A");
    let expected = [&proven_path().macs[..], &[0x86, 0xdd], &to_backend].concat();
    assert_eq!(run(&world, "t", &to_vip("tcp 40001 > 80 A")), Ok(expected));
}

#[test]
#[ignore = "needs root; run by make test"]
fn an_entry_node_exchanges_the_packets_of_its_clients_directly() {
    let world = World::new();
    world.mesh_to(&[52]);
    world.prove(path_to(VNI_MESH_FWD, "172.31.0.8", 80));
    let replies = DirectSenderKey { is_source: 1, ..frames_for("172.31.0.8") };
    world.expect_frames(replies, sender_in(VNI_MESH_RET));
    world.check(
        "
        up: tcp 10.20.20.50:40000 > 10.20.20.100:30000 S => node 1 vni 1: tcp 10.20.20.50:40000 > 172.31.0.8:80 S ttl=63
        net 1 2: tcp 172.31.0.8:80 > 10.20.20.50:40000 SA => out up: tcp 10.20.20.100:30000 > 10.20.20.50:40000 SA ttl=63
        up: tcp 10.20.20.50:40000 > 10.20.20.100:30000 A => direct 1 vni 1: tcp 10.20.20.50:40000 > 172.31.0.8:80 A ttl=63
        direct 1: tcp 172.31.0.8:80 > 10.20.20.50:40000 A => out up: tcp 10.20.20.100:30000 > 10.20.20.50:40000 A ttl=63
        direct 1: tcp 172.31.0.8:80 > 10.20.20.50:40001 A => drop CT_INVALID
        # the last hop would look like a probe
        up: tcp 10.20.20.50:40000 > 10.20.20.100:30000 A ttl=2 => node 1 vni 1: tcp 10.20.20.50:40000 > 172.31.0.8:80 A ttl=1
        ",
    );
    // The probe had an address of 10.20.20.0/24.
    assert!(!client_goes_directly(&world, "10.20.21.50:40000"));
    assert!(!client_goes_directly(&world, "198.51.100.7:40000"));
}

/// Connects a client to the published port; returns true if its second segment leaves directly.
fn client_goes_directly(world: &World, client: &str) -> bool {
    world.step(&format!("up: tcp {client} > 10.20.20.100:30000 S"));
    let result = world.step(&format!("up: tcp {client} > 10.20.20.100:30000 A"));
    let (way, rest) = result.split_once(' ').unwrap();
    assert_eq!(rest, format!("1 vni 1: tcp {client} > 172.31.0.8:80 A ttl=63"));
    way == "direct"
}

#[test]
#[ignore = "needs root; run by make test"]
fn the_default_keeps_public_addresses_off_the_segment() {
    let world = World::new();
    world.mesh_to(&[52]);
    let key = path_to(VNI_MESH_FWD, "172.31.0.8", 80);
    world.prove(key);
    // Public clients and those of VPNs share this path.
    world.prove(DirectKey { clients: Be32::default(), ..key });
    assert!(client_goes_directly(&world, "198.51.100.7:40000"));

    world.allow_only_private_addresses();
    for (client, is_direct) in [
        ("10.20.20.50", true),
        ("100.64.0.9", true),
        ("100.127.0.9", true),
        ("100.128.0.9", false),
        ("172.32.0.9", false),
        ("192.0.2.9", false),
        ("198.51.100.7", false),
    ] {
        assert_eq!(client_goes_directly(&world, &format!("{client}:40001")), is_direct, "{client}");
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_published_task_is_reached_and_answers_directly() {
    let world = World::new();
    world.prove(path_to(VNI_MESH_RET, "172.31.0.4", 80));
    world.expect_frames(frames_for("172.31.0.4"), sender_in(VNI_MESH_FWD));
    world.check(
        "
        net 1 1: tcp 10.20.20.60:40000 > 172.31.0.4:80 S => peer bg: tcp 10.20.20.60:40000 > 172.31.0.4:80 S
        bg: tcp 172.31.0.4:80 > 10.20.20.60:40000 SA => node 1 vni 2: tcp 172.31.0.4:80 > 10.20.20.60:40000 SA
        direct 1: tcp 10.20.20.60:40000 > 172.31.0.4:80 A => peer bg: tcp 10.20.20.60:40000 > 172.31.0.4:80 A
        bg: tcp 172.31.0.4:80 > 10.20.20.60:40000 A => direct 1 vni 2: tcp 172.31.0.4:80 > 10.20.20.60:40000 A
        # another entry node
        net 2 1: tcp 10.20.20.61:40000 > 172.31.0.4:80 S => peer bg: tcp 10.20.20.61:40000 > 172.31.0.4:80 S
        bg: tcp 172.31.0.4:80 > 10.20.20.61:40000 SA => node 2 vni 2: tcp 172.31.0.4:80 > 10.20.20.61:40000 SA
        bg: tcp 172.31.0.4:80 > 10.20.20.61:40000 A => node 2 vni 2: tcp 172.31.0.4:80 > 10.20.20.61:40000 A
        ",
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn packets_that_no_probe_stands_for_stay_in_the_tunnel() {
    let world = with_paths();
    // swarmnet 0.5 leaves such paths in an upgrade.
    world.prove(DirectKey { proto: UDP, ..path_to(OVERLAY, "10.0.1.5", 80) });
    world.ep(OVERLAY, "10.0.1.6", EP_REMOTE, 1, 0);
    world.ep(OTHER, "10.0.1.5", EP_REMOTE, 1, 0);
    world.check(
        "
        # another task, network, port or protocol
        t: tcp 10.0.1.3:40000 > 10.0.1.6:80 A => node 1 vni 4096: tcp 10.0.1.3:40000 > 10.0.1.6:80 A
        t2: tcp 10.0.1.3:40000 > 10.0.1.5:80 A => node 1 vni 4097: tcp 10.0.1.3:40000 > 10.0.1.5:80 A
        t: tcp 10.0.1.3:40000 > 10.0.1.5:81 A => node 1 vni 4096: tcp 10.0.1.3:40000 > 10.0.1.5:81 A
        t: tcp 10.0.1.3:50000 > 10.0.1.5:32767 A => node 1 vni 4096: tcp 10.0.1.3:50000 > 10.0.1.5:32767 A
        t: udp 10.0.1.3:40000 > 10.0.1.5:80 => node 1 vni 4096: udp 10.0.1.3:40000 > 10.0.1.5:80
        t: echo 10.0.1.3 > 10.0.1.5 id=9 => node 1 vni 4096: echo 10.0.1.3 > 10.0.1.5 id=9
        t: sctp 10.0.1.3:40000 > 10.0.1.5:80 => node 1 vni 4096: sctp 10.0.1.3:40000 > 10.0.1.5:80
        t: unreach 10.0.1.3 > 10.0.1.5 about (tcp 10.0.1.5:40000 > 10.0.1.3:80) => node 1 vni 4096: unreach 10.0.1.3 > 10.0.1.5 about (tcp 10.0.1.5:40000 > 10.0.1.3:80)
        # the handshake
        t: tcp 10.0.1.3:40000 > 10.0.1.5:80 S => node 1 vni 4096: tcp 10.0.1.3:40000 > 10.0.1.5:80 S
        t: tcp 10.0.1.3:80 > 10.0.1.5:40000 SA => node 1 vni 4096: tcp 10.0.1.3:80 > 10.0.1.5:40000 SA
        # the TTL of probes
        t: tcp 10.0.1.3:40000 > 10.0.1.5:80 A ttl=1 => node 1 vni 4096: tcp 10.0.1.3:40000 > 10.0.1.5:80 A ttl=1
        t: tcp 10.0.1.3:40000 > 10.0.1.5:80 A ttl=0 => node 1 vni 4096: tcp 10.0.1.3:40000 > 10.0.1.5:80 A ttl=0
        # fragments and options
        t: tcp 10.0.1.3:40000 > 10.0.1.5:80 A frag=first => node 1 vni 4096: tcp 10.0.1.3:40000 > 10.0.1.5:80 A
        t: tcp 10.0.1.3:40000 > 10.0.1.5:80 frag=last => node 1 vni 4096: later 10.0.1.3 > 10.0.1.5
        t: tcp 10.0.1.3:40000 > 10.0.1.5:80 A opts => node 1 vni 4096: tcp 10.0.1.3:40000 > 10.0.1.5:80 A
        # longer than a probe
        t: tcp 10.0.1.3:40000 > 10.0.1.5:80 A len=1411 => node 1 vni 4096 [OUTER_FRAG]: tcp 10.0.1.3:40000 > 10.0.1.5:80 A
        t: tcp 10.0.1.3:40000 > 10.0.1.5:80 A len=3000 tcpopts=1,1,1,1 gso=1407 => node 1 vni 4096 [OUTER_FRAG]: tcp 10.0.1.3:40000 > 10.0.1.5:80 A
        ",
    );
    // A probe has at most 9,216 bytes, whatever the tunnel carries.
    let node = world.maps.get::<Nodes>(&1).unwrap().unwrap();
    world.maps.set::<Nodes>(&1, &Node { mtu: 65_000, ..node }).unwrap();
    world.check(
        "
        t: tcp 10.0.1.3:40000 > 10.0.1.5:80 A gso=9176 => direct 1 vni 4096: tcp 10.0.1.3:40000 > 10.0.1.5:80 A
        t: tcp 10.0.1.3:40000 > 10.0.1.5:80 A gso=9177 => node 1 vni 4096: tcp 10.0.1.3:40000 > 10.0.1.5:80 A
        ",
    );
}

const SEGMENT: &str = "tcp 10.0.1.3:40000 > 10.0.1.5:80 A";
/// Options that make a segment bulk data. A test run has a lower threshold than real traffic.
const BULK: &str = "len=3000 gso=1410";

/// Sends `SEGMENT` as bulk data; returns true if it leaves directly, and false if it takes the tunnel.
fn leaves_directly(world: &World) -> bool {
    let result = world.step(&format!("t: {SEGMENT} {BULK}"));
    let (way, rest) = result.split_once(' ').unwrap();
    assert_eq!(rest, format!("1 vni 4096: {SEGMENT}"));
    way == "direct"
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_path_counts_only_while_it_is_proven_and_allowed() {
    let world = with_paths();
    let key = path_to(OVERLAY, "10.0.1.5", 80);
    let proven = proven_path();
    for (state, path) in [
        ("expired", DirectPath { valid_until_ns: a_second_ago(), ..proven }),
        ("unproven", DirectPath { valid_until_ns: 0, result: DIRECT_NOT_DELIVERED, ..proven }),
        ("proven on another device", DirectPath { ifindex: UP + 1, ..proven }),
    ] {
        world.maps.set::<DirectPaths>(&key, &path).unwrap();
        assert!(!leaves_directly(&world), "{state}");
    }
    world.maps.set::<DirectPaths>(&key, &DirectPath { next_probe_ns: 0, ..proven }).unwrap();
    assert!(leaves_directly(&world), "a probe is due");
    world.allow_direct(1, 0);
    assert!(!leaves_directly(&world), "the agent has switched it off");
}

#[test]
#[ignore = "needs root; run by make test"]
fn only_bulk_data_starts_or_renews_a_probe() {
    let world = World::new();
    assert!(!leaves_directly(&world));
    assert_eq!(world.maps.keys::<DirectPaths>().unwrap(), [], "direct routing is off");

    let key = path_to(OVERLAY, "10.0.1.5", 80);
    let send_other_traffic = || {
        world.step(&format!("t: {SEGMENT} len=1410"));
        world.step(&format!("t: {SEGMENT} len=1500 gso=1410"));
        world.step(&format!("t: tcp 10.0.1.3:20000 > 10.0.1.5:80 A {BULK}"));
        world.step(&format!("t: udp 10.0.1.3:40000 > 10.0.1.5:80 {BULK}"));
    };
    world.prove(key);
    world.maps.delete::<DirectPaths>(&key).unwrap();
    send_other_traffic();
    assert_eq!(world.maps.keys::<DirectPaths>().unwrap(), []);
    assert!(!leaves_directly(&world));
    assert_eq!(world.maps.keys::<DirectPaths>().unwrap(), [key]);

    let due = DirectPath { next_probe_ns: 0, ..proven_path() };
    world.maps.set::<DirectPaths>(&key, &due).unwrap();
    send_other_traffic();
    assert_eq!(world.path(&key), due);
    assert!(leaves_directly(&world));
    assert_ne!(world.path(&key).next_probe_ns, 0);
}

#[test]
#[ignore = "needs root; run by make test"]
fn unanswered_probes_lengthen_the_pauses_of_the_path_and_of_the_pair() {
    let world = World::new();
    world.allow_direct(1, UP);
    let key = path_to(OVERLAY, "10.0.1.5", 80);
    let doubling_ms = [50, 100, 200, 400];
    let later_ms = [1_600, 6_400, 25_600, 102_400, 409_600, 1_638_400];
    let longest_ms = [u64::from(DIRECT_PAUSE_MAX_MS); 4];
    let mut retries_ms = Vec::new();
    for pause_ms in doubling_ms.into_iter().chain(later_ms).chain(longest_ms) {
        let earliest_ns = a_second_ago();
        assert!(!leaves_directly(&world));
        let pause = world.pause();
        let began_ns = pause.until_ns - pause_ms * NS_PER_MS;
        assert!((earliest_ns..=now_ns()).contains(&began_ns), "{pause_ms} ms: {pause:?}");
        world.set_pause(0, pause.failures);
        let path = world.path(&key);
        retries_ms.push(path.retry_ms);
        world.maps.set::<DirectPaths>(&key, &DirectPath { next_probe_ns: 0, ..path }).unwrap();
    }
    assert_eq!(retries_ms[..8], [100, 200, 400, 800, 1600, 3200, 3200, 3200]);
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_pause_holds_only_for_invalid_paths_and_only_for_its_node() {
    let world = World::new();
    let key = path_to(OVERLAY, "10.0.1.5", 80);
    world.allow_direct(1, UP);
    world.set_pause(FOREVER, 9);
    let paused = world.pause();
    assert!(!leaves_directly(&world));
    assert_eq!(world.maps.keys::<DirectPaths>().unwrap(), []);

    world.maps.set::<DirectPaths>(&key, &DirectPath { next_probe_ns: 0, ..proven_path() }).unwrap();
    assert!(leaves_directly(&world));
    assert_ne!(world.path(&key).next_probe_ns, 0, "a valid path is renewed");
    assert_eq!(world.pause(), paused);

    world.maps.delete::<DirectPaths>(&key).unwrap();
    let of_former_node = DirectPause { addr: ip("10.20.20.99"), ..paused };
    world.maps.set::<DirectPauses>(&1, &of_former_node).unwrap();
    assert!(!leaves_directly(&world));
    assert_eq!((world.pause().addr, world.pause().failures), (paused.addr, 1));
}

#[test]
#[ignore = "needs root; run by make test"]
fn frames_with_a_tag_or_with_hops_stay_in_the_tunnel() {
    let world = with_paths();
    let key = EpKey { vni: OVERLAY, addr: ip("10.0.1.5") };
    let remote = world.maps.get::<Eps>(&key).unwrap().unwrap();
    world.maps.set::<Eps>(&key, &Ep { has_policy: 1, ..remote }).unwrap();
    world.check(
        "
        # only the SYN of a connection has a tag
        t: tcp 10.0.1.3:40000 > 10.0.1.5:80 S => node 1 vni 4096: tcp 10.0.1.3:40000 > 10.0.1.5:80 S
        t: tcp 10.0.1.3:40000 > 10.0.1.5:80 A => direct 1 vni 4096: tcp 10.0.1.3:40000 > 10.0.1.5:80 A
        ",
    );
    world.maps.set::<Eps>(&key, &remote).unwrap();
    world.iface(B, OVERLAY, "10.0.1.4", 2, IFACE_ROUTER);
    world.prove(path_to(OVERLAY, "192.0.2.1", 80));
    world.check(
        "
        b: tcp 10.0.1.4:40000 > 10.0.1.5:80 A => node 1 vni 4096: tcp 10.0.1.4:40000 > 10.0.1.5:80 A
        b: tcp 192.0.2.1:40000 > 10.0.1.5:80 A => node 1 vni 4096: tcp 192.0.2.1:40000 > 10.0.1.5:80 A
        t via 10.0.1.5: tcp 10.0.1.3:40000 > 192.0.2.1:80 A => node 1 vni 4096: tcp 10.0.1.3:40000 > 192.0.2.1:80 A
        ",
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn an_encrypted_network_is_never_direct() {
    let world = encrypted();
    for node in [1, 1 | NODE_ENCRYPTED as u16] {
        world.prove(DirectKey { node, ..path_to(OVERLAY, "10.0.1.5", 80) });
        world.prove(DirectKey { node, ..path_to(VNI_MESH_FWD, "172.31.0.8", 80) });
    }
    world.expect_frames(frames_for("10.0.1.3"), sender_in(OVERLAY));
    world.expect_frames(frames_for("172.31.0.4"), sender_in(VNI_MESH_FWD));
    world.check(
        "
        t: tcp 10.0.1.3:40000 > 10.0.1.5:80 A => encrypted node 1 vni 4096: tcp 10.0.1.3:40000 > 10.0.1.5:80 A
        up: tcp 10.20.20.50:40000 > 10.20.20.100:30000 S => encrypted node 1 vni 1: tcp 10.20.20.50:40000 > 172.31.0.8:80 S ttl=63
        up: tcp 10.20.20.50:40000 > 10.20.20.100:30000 A => encrypted node 1 vni 1: tcp 10.20.20.50:40000 > 172.31.0.8:80 A ttl=63
        direct 1: udp 10.0.1.5:80 > 10.0.1.3:4000 => drop ENCRYPT_REQUIRED
        direct 1: udp 10.20.20.50:4000 > 172.31.0.4:80 => drop ENCRYPT_REQUIRED
        ",
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn frames_of_an_expected_sender_are_delivered() {
    let world = with_prefix();
    world.vip_to(&[42]);
    world.expect_frames(frames_for("10.0.1.3"), sender_in(OVERLAY));
    let other_node = DirectSenderKey { mac: node_mac(2), ..frames_for("10.0.1.3") };
    world.expect_frames(other_node, DirectSender { node: 2, ..sender_in(OTHER) });
    world.check(
        "
        direct 1: tcp 10.0.1.5:80 > 10.0.1.3:4000 A len=3000 gso=1410 => peer t: tcp 10.0.1.5:80 > 10.0.1.3:4000 A
        direct 1: echo 10.0.1.5 > 10.0.1.3 id=3 => peer t: echo 10.0.1.5 > 10.0.1.3 id=3
        direct 2: udp 10.0.1.4:2 > 10.0.1.3:1 => peer t2: udp 10.0.1.4:2 > 10.0.1.3:1
        # a task may use a published port, or that of the tunnel
        direct 1: udp 10.0.1.5:4000 > 10.0.1.3:30000 => peer t: udp 10.0.1.5:4000 > 10.0.1.3:30000
        direct 1: udp 10.0.1.5:4000 > 10.0.1.3:4789 => peer t: udp 10.0.1.5:4000 > 10.0.1.3:4789
        # the reply of a VIP's backend
        t: udp 10.0.1.3:4001 > 10.0.1.2:80 => node 1 vni 4096: udp 10.0.1.3:4001 > 10.0.1.5:80
        direct 1: udp 10.0.1.5:80 > 10.0.1.3:4001 => peer t: udp 10.0.1.2:80 > 10.0.1.3:4001
        ",
    );
    let packet = between([THERE6, HERE6], 64, "tcp 80 > 4000 A");
    assert_eq!(run(&world, "direct 1", &packet), Err("pass".to_owned()));
    world.expect_frames(frames_for("fd01::3"), sender_in(OVERLAY));
    let delivered = [&task_mac(ip("10.0.1.3").addr())[..], &VMAC, &[0x86, 0xdd], &packet].concat();
    assert_eq!(run(&world, "direct 1", &packet), Ok(delivered));
}

const REPLY: &str = "udp 10.0.1.5:80 > 10.0.1.3:4000";

#[test]
#[ignore = "needs root; run by make test"]
fn frames_that_nobody_has_announced_are_left_to_the_host() {
    let world = World::new();
    world.mesh_to(&[51]);
    let key = frames_for("10.0.1.3");
    let sender = sender_in(OVERLAY);
    let past = a_second_ago();
    for (entry, key, sender) in [
        ("for another MAC", DirectSenderKey { mac: node_mac(2), ..key }, sender),
        ("for another device", DirectSenderKey { ifindex: UP + 1, ..key }, sender),
        ("for another task", frames_for("10.0.1.4"), sender),
        ("for a source", DirectSenderKey { is_source: 1, ..key }, sender),
        ("expired", key, DirectSender { probes_until_ns: past, packets_until_ns: past, ..sender }),
        ("only for probes", key, DirectSender { packets_until_ns: 0, ..sender }),
        ("again only for probes", key, DirectSender { packets_until_ns: past, ..sender }),
    ] {
        world.expect_frames(key, sender);
        assert_eq!(world.step(&format!("direct 1: {REPLY}")), "pass", "an entry {entry}");
        world.maps.delete::<DirectSenders>(&key).unwrap();
    }

    world.expect_frames(key, sender);
    let (hook, input, src, dst) = world.place("direct 1");
    let runner = world.plane.runner(hook, false).unwrap();
    let arrive = |frame| world.run(&runner, TestFrame { frame, input, gso_size: 0 });
    let untagged = frame::frame(REPLY, src, dst);
    let tagged = [&untagged[..12], &[0x81, 0, 0, 7], &untagged[12..]].concat();
    assert_eq!(arrive(untagged), format!("peer t: {REPLY}"));
    assert_eq!(arrive(tagged), "pass", "a VLAN");
    assert_eq!(arrive(frame::frame(REPLY, src, node_mac(2))), "pass", "for another host");
    // The other traffic of that node is handled as always.
    world.check(
        "
        direct 1: tcp 10.20.20.110:4000 > 10.20.20.100:2377 S => pass
        direct 1: udp 10.20.20.110:4000 > 10.20.20.100:4789 ttl=1 => pass
        direct 1: udp 10.20.20.110:4000 > 10.20.20.100:30000 => peer bg: udp 10.20.20.110:4000 > 172.31.0.4:80 ttl=63
        ",
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn the_guards_of_the_tunnel_hold_for_direct_frames() {
    let world = World::identified();
    world.ep(OVERLAY, "10.0.1.6", EP_REMOTE, 2, 0);
    for task in ["10.0.1.3", "10.0.1.6", "10.0.1.77"] {
        world.expect_frames(frames_for(task), sender_in(OVERLAY));
    }
    world.check_both_ways(
        OVERLAY,
        "
        # from a task of another node, of this node, and of none
        FROM: udp 10.0.1.6:1 > 10.0.1.3:2 => drop VTEP_SRC
        FROM: udp 10.0.1.4:1 > 10.0.1.3:2 => drop VTEP_SRC
        FROM: udp 10.0.1.77:1 > 10.0.1.3:2 => drop VTEP_SRC
        FROM: udp 10.20.20.110:1 > 10.0.1.3:2 => drop VTEP_SRC
        # to a task that has moved, or has ended
        FROM: udp 10.0.1.5:1 > 10.0.1.6:2 => drop VTEP_DST
        FROM: udp 10.0.1.5:1 > 10.0.1.77:2 => drop VTEP_DST
        FROM: tcp 10.0.1.5:1 > 10.0.1.3:2 A cut=24 => drop MALFORMED
        ",
    );
    let policy = 2;
    let endpoint_of_t = 1;
    let name_of_sender = 50;
    world.protect(endpoint_of_t, policy, &[(name_of_sender, UDP, 53)]);
    world.check_both_ways(
        OVERLAY,
        "
        FROM: udp 10.0.1.5:40000 > 10.0.1.3:53 => peer t: udp 10.0.1.5:40000 > 10.0.1.3:53
        FROM: udp 10.0.1.5:40000 > 10.0.1.3:54 => drop POLICY
        FROM: tcp 10.0.1.5:40000 > 10.0.1.3:22 S => node 1 vni 4096 [POLICY]: tcp 10.0.1.3:22 > 10.0.1.5:40000 RA
        ",
    );
    world.maps.delete::<Vnis>(&OVERLAY).unwrap();
    world.check_both_ways(OVERLAY, "FROM: udp 10.0.1.5:40000 > 10.0.1.3:53 => drop VTEP_VNI");
    // The node has left the swarm.
    world.maps.delete::<Peers>(&ip("10.20.20.110")).unwrap();
    world.maps.set::<Nodes>(&1, &Node::default()).unwrap();
    world.check_both_ways(OVERLAY, "FROM: udp 10.0.1.5:40000 > 10.0.1.3:53 => drop VTEP_PEER");
}

#[test]
#[ignore = "needs root; run by make test"]
fn the_guards_of_the_mesh_hold_for_direct_frames() {
    let world = World::new();
    world.expect_frames(frames_for("172.31.0.4"), sender_in(VNI_MESH_FWD));
    ban(&world, "10.20.20.66", 32, u32::MAX);
    world.check_both_ways(
        VNI_MESH_FWD,
        "
        FROM: udp 10.20.20.60:4000 > 172.31.0.4:80 => peer bg: udp 10.20.20.60:4000 > 172.31.0.4:80
        FROM: udp 10.20.20.66:4000 > 172.31.0.4:80 => drop BANNED
        FROM: udp 10.20.20.60:4000 > 172.31.0.4:81 => drop MESH_NOT_PUBLISHED
        FROM: udp 172.31.0.3:4000 > 172.31.0.4:80 => drop MESH_CLIENT
        FROM: udp 127.0.0.1:4000 > 172.31.0.4:80 => drop MESH_CLIENT
        ",
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_frame_with_the_ttl_of_probes_reaches_no_task() {
    let world = World::new();
    let only_probes = DirectSender { packets_until_ns: 0, ..sender_in(OVERLAY) };
    for sender in [only_probes, sender_in(OVERLAY)] {
        world.expect_frames(frames_for("10.0.1.3"), sender);
        world.check(&format!("direct 1: {REPLY} ttl=1 => probe vni 4096: {REPLY} ttl=1"));
    }
    let packet = frame::packet(&format!("{REPLY} ttl=1 len=100"));
    let injected = run(&world, "direct 1", &packet).unwrap();
    let (hook, input, _, _) = world.place("net-nokey");
    let runner = world.plane.runner(hook, false).unwrap();
    let result = world.run(&runner, TestFrame { frame: injected, input, gso_size: 0 });
    assert_eq!(result, "drop VTEP_VNI", "it has no message");
}

/// Headers of node 1's probes for the path of `SEGMENT`, with room for the message.
const PROBE: &str = "tcp 10.0.1.5:80 > 10.0.1.3:61001 A ttl=1 len=52";

/// Returns a step of a probe of node 1; `result` counts only in a refusal.
fn probe_of_node_1(headers: &str, step: u8, nonce: u32, result: u8) -> Vec<u8> {
    const MESSAGE_AT: usize = 20 + 24;
    let message = DirectProbe {
        vni: OVERLAY,
        nonce,
        magic: ETH_PROBE,
        step,
        result,
        ..DirectProbe::default()
    };
    let mut packet = frame::packet(headers);
    packet[MESSAGE_AT..].copy_from_slice(message.as_bytes());
    packet
}

fn refuse(world: &World, nonce: u32, result: u8) {
    let refusal = probe_of_node_1(PROBE, DIRECT_REFUSE, nonce, result);
    assert_eq!(run(world, "net 1 3", &refusal).unwrap_err(), "drop ");
}

#[test]
#[ignore = "needs root; run by make test"]
fn only_a_refusal_of_the_right_node_with_the_right_nonce_ends_a_path() {
    let world = with_paths();
    world.allow_direct(2, UP);
    for (place, step, nonce, verdict) in [
        ("net 1 3", DIRECT_REFUSE, NONCE + 1, "drop "),
        ("net 2 3", DIRECT_REFUSE, NONCE, "drop "),
        ("net 10.20.20.99 3", DIRECT_REFUSE, NONCE, "drop VTEP_PEER"),
        // These steps count only without the tunnel.
        ("net 1 3", DIRECT_OFFER, NONCE, "drop "),
        ("net 1 3", DIRECT_CONFIRM, NONCE, "drop "),
    ] {
        let probe = probe_of_node_1(PROBE, step, nonce, DIRECT_GATEWAY);
        assert_eq!(run(&world, place, &probe).unwrap_err(), verdict);
        assert!(leaves_directly(&world), "step {step} from {place}");
    }
    refuse(&world, NONCE, DIRECT_GATEWAY);
    assert!(!leaves_directly(&world));
    let path = world.path(&path_to(OVERLAY, "10.0.1.5", 80));
    assert_eq!((path.result, path.is_remote_result), (DIRECT_GATEWAY, 1));
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_refusal_before_any_direct_frame_delays_no_other_path() {
    let world = World::new();
    world.allow_direct(1, UP);
    let key = path_to(OVERLAY, "10.0.1.5", 80);
    let unproven = DirectPath { nonce: NONCE, retry_ms: 3_200, ..DirectPath::default() };
    for (result, is_paused, failures) in [
        (DIRECT_REWRITTEN, true, 6),
        (DIRECT_AMBIGUOUS, false, 5),
        (DIRECT_PUBLIC, false, 5),
        (DIRECT_OTHER_SEGMENT, false, 0),
        (DIRECT_NO_NEIGHBOR, false, 0),
    ] {
        world.set_pause(0, 5);
        world.maps.set::<DirectPaths>(&key, &unproven).unwrap();
        assert!(!leaves_directly(&world));
        refuse(&world, NONCE, result);
        let pause = world.pause();
        assert_eq!((pause.until_ns != 0, pause.failures), (is_paused, failures), "{result}");
    }
    assert!(world.path(&key).next_probe_ns <= now_ns(), "a neighbour is soon resolved");

    world.set_pause(FOREVER, 5);
    refuse(&world, NONCE, DIRECT_AMBIGUOUS);
    assert_eq!(world.pause().until_ns, FOREVER, "another path has the turn");
}

#[test]
#[ignore = "needs root; run by make test"]
fn probes_for_udp_and_ping_are_ignored_and_count_as_no_drop() {
    let world = World::new();
    world.allow_direct(1, UP);
    for headers in
        ["udp 10.0.1.5:80 > 10.0.1.3:61001 ttl=1 len=64", "reply 10.0.1.5 > 10.0.1.3 ttl=1 len=64"]
    {
        let probe = probe_of_node_1(headers, DIRECT_ASK, NONCE, 0);
        assert_eq!(run(&world, "net 1 3", &probe).unwrap_err(), "drop ", "{headers}");
    }
    assert_eq!(world.maps.keys::<DirectPaths>().unwrap(), []);
}
