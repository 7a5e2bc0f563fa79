//! Encrypted networks and encrypted nodes: their frames leave and arrive only through the encrypted tunnel.

use swarmnet_ebpf::abi::*;
use swarmnet_ebpf::map::*;

use crate::world::*;

/// Node 1 through the encrypted tunnel.
const FAR: u32 = 1 | NODE_ENCRYPTED;
const ENCRYPTED_MTU: u32 = 1390;

/// Returns a world whose network 4096 is encrypted, with the published port of its task `b`.
pub(crate) fn encrypted() -> World {
    let world = World::new();
    set_device(&world, WX);
    let far = Node { addr: ip("10.20.20.110"), mtu: ENCRYPTED_MTU, ..Node::default() };
    world.maps.set::<Nodes>(&FAR, &far).unwrap();
    world
        .maps
        .set::<Vnis>(&OVERLAY, &VniValue { flags: VNI_ENCRYPTED, first: T, ..VniValue::default() })
        .unwrap();
    world.iface(T, OVERLAY, "10.0.1.3", 1, IFACE_ENCRYPTED);
    world.ep(OVERLAY, "10.0.1.5", EP_REMOTE, FAR, 0);
    world.vip_backend(42, "10.0.1.5", FAR, 0, BE_ACTIVE);
    world.mesh_backend(52, "172.31.0.8", FAR, 0, BE_ACTIVE);
    for (key, target) in world.maps.entries::<MeshLocal>().unwrap() {
        let encrypted = u8::from(target.ifindex == BG);
        world.maps.set::<MeshLocal>(&key, &MeshTarget { encrypted, ..target }).unwrap();
    }
    world.vip_to(&[42]);
    world.mesh_to(&[52]);
    world
}

fn set_device(world: &World, wx_if: u32) {
    let conf = world.maps.get::<Conf>(&0).unwrap().unwrap();
    world.maps.set::<Conf>(&0, &ConfValue { wx_if, ..conf }).unwrap();
}

#[test]
#[ignore = "needs root; run by make test"]
fn each_network_takes_its_own_tunnel_in_both_directions() {
    encrypted().check(
        "
        t: udp 10.0.1.3:1 > 10.0.1.5:2 => encrypted node 1 vni 4096: udp 10.0.1.3:1 > 10.0.1.5:2
        t: udp 10.0.1.3:7 > 10.0.1.2:2 => encrypted node 1 vni 4096: udp 10.0.1.3:7 > 10.0.1.5:2
        encrypted 1 4096: udp 10.0.1.5:2 > 10.0.1.3:1 => peer t: udp 10.0.1.5:2 > 10.0.1.3:1
        encrypted 1 4096: udp 10.0.1.5:2 > 10.0.1.3:7 => peer t: udp 10.0.1.2:2 > 10.0.1.3:7
        encrypted 2 4096: udp 10.0.1.5:2 > 10.0.1.3:1 => drop VTEP_SRC
        net 1 4096: udp 10.0.1.5:1 > 10.0.1.3:2 => drop ENCRYPT_REQUIRED
        net 1 4096: udp 10.0.1.5:1 > 10.0.1.255:2 => drop ENCRYPT_REQUIRED
        vxlan 1 4096: udp 10.0.1.5:1 > 10.0.1.3:2 => drop ENCRYPT_REQUIRED
        t: udp 10.0.1.3:1 > 10.0.1.4:2 => peer b: udp 10.0.1.3:1 > 10.0.1.4:2
        t2: udp 10.0.1.3:1 > 10.0.1.4:2 => node 2 vni 4097: udp 10.0.1.3:1 > 10.0.1.4:2
        encrypted 2 4097: udp 10.0.1.4:2 > 10.0.1.3:1 => drop ENCRYPT_REQUIRED
        ",
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn without_the_encrypted_tunnel_nothing_leaves_or_arrives() {
    let world = encrypted();
    set_device(&world, 0);
    world.check(
        "
        t: udp 10.0.1.3:1 > 10.0.1.5:2 => drop ENCRYPT_REQUIRED
        t: udp 10.0.1.3:1 > 10.0.1.2:2 => drop ENCRYPT_REQUIRED
        up: tcp 10.20.20.50:4000 > 10.20.20.100:30000 S => drop ENCRYPT_REQUIRED
        encrypted 1 4096: udp 10.0.1.5:2 > 10.0.1.3:1 => drop ENCRYPT_REQUIRED
        ",
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn entries_that_name_the_clear_tunnel_lead_nowhere() {
    let world = encrypted();
    world.ep(OVERLAY, "10.0.1.5", EP_REMOTE, 1, 0);
    world.vip_backend(42, "10.0.1.5", 1, 0, BE_ACTIVE);
    world.check(
        "
        t: udp 10.0.1.3:1 > 10.0.1.5:2 => drop ENCRYPT_REQUIRED
        t: udp 10.0.1.3:1 > 10.0.1.2:2 => drop ENCRYPT_REQUIRED
        ",
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn an_entry_node_encrypts_its_clients_and_takes_no_clear_answer() {
    let world = encrypted();
    let sent = world.step("up: tcp 10.20.20.50:4000 > 10.20.20.100:30000 S");
    assert!(
        sent.starts_with("encrypted node 1 vni 1: tcp 10.20.20.50:4000 > 172.31.0.8:80"),
        "{sent}"
    );
    let answer = "1 2: tcp 172.31.0.8:80 > 10.20.20.50:4000 SA";
    world.check(&format!("net {answer} => drop CT_INVALID"));
    let answered = world.step(&format!("encrypted {answer}"));
    assert!(
        answered.starts_with("out up: tcp 10.20.20.100:30000 > 10.20.20.50:4000"),
        "{answered}"
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_published_task_is_reached_and_answers_only_through_the_encrypted_tunnel() {
    encrypted().check(
        "
        net 1 1: tcp 10.20.20.50:4000 > 172.31.0.4:80 S => drop ENCRYPT_REQUIRED
        vxlan 1 1: tcp 10.20.20.50:4000 > 172.31.0.4:80 S => drop ENCRYPT_REQUIRED
        encrypted 1 1: tcp 10.20.20.50:4000 > 172.31.0.4:80 S => peer bg: tcp 10.20.20.50:4000 > 172.31.0.4:80 S
        bg: tcp 172.31.0.4:80 > 10.20.20.50:4000 SA => encrypted node 1 vni 2: tcp 172.31.0.4:80 > 10.20.20.50:4000 SA
        ",
    );
}

#[test]
#[ignore = "needs root; run by make test"]
#[expect(clippy::disallowed_methods, reason = "tests may run programs")]
fn a_fragment_before_its_first_needs_the_encrypted_tunnel_too() {
    let world = encrypted();
    world.iface(BG, 0, "172.31.0.4", 4, IFACE_GW | IFACE_PUBLISHES | IFACE_ENCRYPTED);
    // The routes of this thread's network tell the task of such a fragment.
    let routes = format!(
        "ip link add vx index {VX} type veth peer name wx index {WX}
         ip link add bg index {BG} up type veth peer name task index 99
         ip link set task up
         ip route add 172.31.0.4 dev bg
         echo 1 >/proc/sys/net/ipv4/ip_forward"
    );
    assert!(std::process::Command::new("sh").args(["-ec", &routes]).status().unwrap().success());
    world.check(
        "
        net 1 1: udp 10.20.20.60:1 > 172.31.0.4:80 frag=later => drop ENCRYPT_REQUIRED
        encrypted 1 1: udp 10.20.20.60:1 > 172.31.0.4:80 frag=later => peer bg: later 10.20.20.60 > 172.31.0.4
        ",
    );
}

/// Returns a world without encrypted networks, whose VIP and published port lead to node 1.
fn with_backends_on_node_1() -> World {
    let world = World::new();
    world.vip_to(&[42]);
    world.mesh_to(&[52]);
    world
}

/// Opens the encrypted tunnel, and sets the encryption of all traffic with node 1.
fn encrypt_node_1(world: &World, encryption: u16) {
    set_device(world, WX);
    let node = Node { addr: ip("10.20.20.110"), mtu: ENCRYPTED_MTU, ..Node::default() };
    world.maps.set::<Nodes>(&FAR, &node).unwrap();
    world.maps.set::<Nodes>(&1, &Node { encryption, ..node }).unwrap();
}

#[test]
#[ignore = "needs root; run by make test"]
fn all_frames_for_an_encrypted_node_take_the_encrypted_tunnel() {
    for encryption in [ENCRYPTION_STARTED, ENCRYPTION_REQUIRED] {
        let world = with_backends_on_node_1();
        encrypt_node_1(&world, encryption);
        world.check(
            "
            t: udp 10.0.1.3:1 > 10.0.1.5:2 => encrypted node 1 vni 4096: udp 10.0.1.3:1 > 10.0.1.5:2
            t: udp 10.0.1.3:7 > 10.0.1.2:2 => encrypted node 1 vni 4096: udp 10.0.1.3:7 > 10.0.1.5:2
            t: udp 10.0.1.3:1 > 10.0.1.5:2 len=1422 => encrypted node 1 vni 4096 [OUTER_FRAG]: udp 10.0.1.3:1 > 10.0.1.5:2
            up: tcp 10.20.20.50:4000 > 10.20.20.100:30000 S => encrypted node 1 vni 1: tcp 10.20.20.50:4000 > 172.31.0.8:80 S ttl=63
            t2: udp 10.0.1.3:1 > 10.0.1.4:2 => node 2 vni 4097: udp 10.0.1.3:1 > 10.0.1.4:2
            ",
        );
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn without_the_encrypted_tunnel_nothing_leaves_for_an_encrypted_node() {
    let removals: [fn(&World); 2] = [
        |world| set_device(world, 0),
        |world| world.maps.set::<Nodes>(&FAR, &Node::default()).unwrap(),
    ];
    for (remove, reason) in removals.into_iter().zip(["ENCRYPT_REQUIRED", "NO_ENDPOINT"]) {
        for encryption in [ENCRYPTION_STARTED, ENCRYPTION_REQUIRED] {
            let world = with_backends_on_node_1();
            encrypt_node_1(&world, encryption);
            remove(&world);
            world.check(&format!(
                "
                t: udp 10.0.1.3:1 > 10.0.1.5:2 => drop {reason}
                t: udp 10.0.1.3:7 > 10.0.1.2:2 => drop {reason}
                up: tcp 10.20.20.50:4000 > 10.20.20.100:30000 S => drop {reason}
                t2: udp 10.0.1.3:1 > 10.0.1.4:2 => node 2 vni 4097: udp 10.0.1.3:1 > 10.0.1.4:2
                "
            ));
        }
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_node_that_has_started_to_encrypt_accepts_clear_text_and_answers_encrypted() {
    let world = with_backends_on_node_1();
    world.check(
        "
        up: tcp 10.20.20.50:4000 > 10.20.20.100:30000 S => node 1 vni 1: tcp 10.20.20.50:4000 > 172.31.0.8:80 S ttl=63
        net 1 1: tcp 10.20.20.60:4000 > 172.31.0.4:80 S => peer bg: tcp 10.20.20.60:4000 > 172.31.0.4:80 S
        ",
    );
    encrypt_node_1(&world, ENCRYPTION_STARTED);
    world.check(
        "
        # Both flows of the mesh have begun in clear text.
        net 1 2: tcp 172.31.0.8:80 > 10.20.20.50:4000 SA => out up: tcp 10.20.20.100:30000 > 10.20.20.50:4000 SA ttl=63
        bg: tcp 172.31.0.4:80 > 10.20.20.60:4000 SA => encrypted node 1 vni 2: tcp 172.31.0.4:80 > 10.20.20.60:4000 SA
        net 1 4096: udp 10.0.1.5:2 > 10.0.1.3:1 => peer t: udp 10.0.1.5:2 > 10.0.1.3:1
        vxlan 1 4096: udp 10.0.1.5:2 > 10.0.1.3:1 => peer t: udp 10.0.1.5:2 > 10.0.1.3:1
        net 1 4096: tcp 10.0.1.5:1 > 10.0.1.9:2 A len=0 => encrypted node 1 vni 4096 [ENDPOINT_GONE]: tcp 10.0.1.9:2 > 10.0.1.5:1 R
        ",
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn clear_text_of_a_node_that_must_encrypt_reaches_no_task() {
    let world = with_backends_on_node_1();
    encrypt_node_1(&world, ENCRYPTION_REQUIRED);
    world.step("up: tcp 10.20.20.50:4000 > 10.20.20.100:30000 S");
    for frame in [
        "1 4096: udp 10.0.1.5:2 > 10.0.1.3:1",
        "1 4096: udp 10.0.1.5:2 > 10.0.1.255:1",
        "1 1: tcp 10.20.20.60:4000 > 172.31.0.4:80 S",
        "1 2: tcp 172.31.0.8:80 > 10.20.20.50:4000 SA",
        "1 3: udp 10.0.1.5:2 > 10.0.1.3:1",
    ] {
        // The uplink leaves the outer packet to the VXLAN device, whose program drops the frame.
        world.check(&format!("vxlan {frame} => pass\nnet {frame} => drop ENCRYPT_REQUIRED"));
    }
    world.check(
        "
        net 2 4097: udp 10.0.1.4:2 > 10.0.1.3:1 => peer t2: udp 10.0.1.4:2 > 10.0.1.3:1
        vxlan 2 4097: udp 10.0.1.4:2 > 10.0.1.3:1 => peer t2: udp 10.0.1.4:2 > 10.0.1.3:1
        ",
    );
}
