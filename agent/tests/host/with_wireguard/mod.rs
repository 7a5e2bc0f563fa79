//! Encrypted networks and encrypted nodes, judged by the packets between two servers. These tests need a kernel with
//! WireGuard: `tests/kernels/test.sh` runs them on Debian's kernels.

mod public_addresses;
mod server;
mod swarm;
mod traffic;
mod wire;

use std::net::UdpSocket;

use swarmnet_agent::probe::frame::encapsulated;
use swarmnet_agent::wiring::Wiring as _;
use swarmnet_ebpf::abi::VMAC;
use swarmnet_ebpf::netns;
use swarmnet_model::labels::network_modes::EncryptionMode;
use swarmnet_model::network::encryption::NodeEncryption;

use server::{Container, Server};
use swarm::{A, B, DATA_PATH_PORT, SECRET_VNI, SecretNetwork, Swarm, wait_for};
use traffic::{BROADCAST, PUBLISHED, VIP, WEB, arrives, connect, exchange, is_echoed};
use wire::{PUBLIC, SECRET};

/// Commands that damage the tunnel, or whatever Docker's encryption depends on.
const DAMAGES: [&str; 7] = [
    "ip -n swarmnet link del swn-wg",
    "ip -n swarmnet route flush table main",
    "ip link del swn-wx",
    "ip netns del swarmnet",
    "nft flush ruleset",
    "ip route flush table main; sleep 1; ip route add 10.20.20.0/24 dev eth0",
    "ip rule flush; sleep 1; ip rule add priority 32766 table main",
];

/// Text of the datagram in [`forged_frame`], and its port in the container `client`.
const FORGED: &[u8] = b"forged";
const FORGED_PORT: u16 = 81;

type Step = fn(&mut Scene);

struct Scene {
    swarm: Swarm,
    client: Container,
    web: Container,
    client6: Container,
}

/// One test with many steps, because an emulated machine needs many seconds to load the programs.
#[test]
#[ignore = "needs root and WireGuard; run by make test-matrix"]
fn nothing_of_an_encrypted_network_is_ever_on_the_wire() {
    let mut swarm = Swarm::start([10, 20, 20], EncryptionMode::Auto);
    assert_no_tunnel(&swarm);
    a_taken_port_is_reported(&mut swarm);
    let mut scene = Scene::start(swarm);
    let steps: [(&str, Step); 10] = [
        ("traffic", all_kinds_of_traffic_are_encrypted),
        ("clear network", the_wire_shows_a_clear_network),
        ("restarts", connections_outlive_restarts_and_upgrades),
        ("damages", damages_are_repaired),
        ("unreadable namespace", an_unreadable_namespace_holds_up_no_clear_network),
        ("new address", a_server_gets_a_new_address),
        ("forged frames", forged_frames_do_not_arrive),
        ("removed server", a_removed_server_is_cut_off),
        ("IPv6", the_servers_meet_by_ipv6),
        ("last network", the_tunnel_goes_with_the_last_network),
    ];
    for (name, step) in steps {
        println!("{name}");
        scene.wait_for_answers();
        step(&mut scene);
        assert_eq!(scene.swarm.wire.seen().leaks, [[0; 0]; 0], "clear text during: {name}");
    }
}

impl Scene {
    /// Starts the containers of the network `secret`, a client of the published port, and their traffic.
    fn start(swarm: Swarm) -> Self {
        let [client, web] = ["client", "web"].map(|name| swarm.start_container(name).unwrap());
        let client6 = swarm.add_client6();
        traffic::serve(&web);
        traffic::chatter(&client, &[WEB, VIP, BROADCAST]);
        traffic::chatter(&client6, &[PUBLISHED]);
        Self { swarm, client, web, client6 }
    }

    fn wait_for_answers(&mut self) {
        let ways = [(&self.client, WEB), (&self.client, VIP), (&self.client6, PUBLISHED)];
        for (from, to) in ways {
            self.swarm.manage_until(to, |_| is_echoed(from, to, SECRET));
        }
    }
}

fn assert_no_tunnel(swarm: &Swarm) {
    for server in [A, B] {
        assert_eq!(swarm.report(server), None);
        let traces = swarm.servers[server].shell("ip netns; ip link; cat /proc/net/udp");
        assert!(!["swarmnet", "swn-wx", ":1F0A"].iter().any(|it| traces.contains(it)), "{traces}");
    }
}

/// Another program has 7946/udp when the first encrypted network comes.
fn a_taken_port_is_reported(swarm: &mut Swarm) {
    let rival = netns::inside(&swarm.servers[A].namespace, || UdpSocket::bind("0.0.0.0:7946"));
    swarm.secret = SecretNetwork::Encrypted;
    swarm.tell();
    assert!(swarm.keys()[B].is_some(), "the key is there as soon as the view is applied");
    let reason = "another program has port 7946/udp: set encryption-port to a free port".to_owned();
    let refusal = format!("this node cannot encrypt: {reason}");
    assert_eq!(swarm.report(A), Some(NodeEncryption::Unable { reason }));
    assert_eq!(swarm.start_container("client").err(), Some(refusal));
    swarm.servers[A].shell("ip netns del client");
    drop(rival.unwrap());
    swarm.manage_until("both servers have a key", |swarm| !swarm.keys().contains(&None));
}

fn all_kinds_of_traffic_are_encrypted(scene: &mut Scene) {
    let Scene { swarm, client, client6, .. } = &*scene;
    for (from, to) in [(client, WEB), (client, VIP), (client6, PUBLISHED)] {
        exchange(&connect(from, to));
        wait_for("a datagram in fragments", || is_echoed(from, to, &SECRET.repeat(200)));
    }
    wait_for("a broadcast", || is_echoed(client, BROADCAST, SECRET));
    for (device, mtu) in [("swpo0client", "mtu 1390"), ("swpg1client", "mtu 1500")] {
        let link = swarm.servers[A].shell(&format!("ip -n client link show {device}"));
        assert!(link.contains(mtu), "{link}");
    }
    swarm.servers[A].shell("ip netns exec client ping -c 1 -w 30 -s 1362 10.0.1.6");
    swarm.servers[A].shell("ip netns exec client ping -c 1 -w 30 10.0.1.2");
    wait_for("the connectivity test passes", || {
        let plane = swarm.servers[A].plane.clone();
        let found = swarm.servers[A].finish(async move { plane.probe(1).await });
        found.encrypted_paths.iter().any(|path| path.largest == 1390 && path.whole)
    });
    let plane = swarm.servers[A].plane.clone();
    assert_eq!(swarm.servers[A].finish(async move { plane.pending().await.unwrap() }), [""; 0]);
    wait_for("encrypted packets on the wire", || swarm.wire.seen().wireguard > 1_000);
}

/// Shows that the eavesdropper finds a text that is there.
fn the_wire_shows_a_clear_network(scene: &mut Scene) {
    let [left, right] = ["left", "right"].map(|name| scene.swarm.start_container(name).unwrap());
    traffic::serve(&right);
    wait_for("an answer", || is_echoed(&left, "10.0.2.6:80", PUBLIC));
    wait_for("the text on the wire", || scene.swarm.wire.seen().public > 0);
}

fn connections_outlive_restarts_and_upgrades(scene: &mut Scene) {
    let streams = [connect(&scene.client, VIP), connect(&scene.client6, PUBLISHED)];
    let keys = scene.swarm.keys();
    // Pins under another name are those of a version with other layouts.
    for (server, meanwhile) in [(A, "true"), (B, "mv bpffs/swarmnet/* bpffs/swarmnet/earlier")] {
        scene.swarm.servers[server].restart(meanwhile);
        assert_eq!(scene.swarm.keys(), keys, "known before the first view");
        streams.iter().for_each(exchange);
        scene.swarm.tell();
        streams.iter().for_each(exchange);
    }
}

fn damages_are_repaired(scene: &mut Scene) {
    let keys = scene.swarm.keys();
    for damage in DAMAGES {
        println!("  {damage}");
        scene.swarm.servers[B].shell(damage);
        scene.wait_for_answers();
    }
    assert_ne!(scene.swarm.keys()[B], keys[B], "a new device has a new key");
}

fn an_unreadable_namespace_holds_up_no_clear_network(scene: &mut Scene) {
    scene.swarm.servers[B].shell("mount --bind /proc/self/ns/uts /run/netns/swarmnet");
    scene.swarm.manage_until("the reason", |swarm| {
        matches!(swarm.report(B), Some(NodeEncryption::Unable { reason }) if reason.contains("read"))
    });
    // Returns when both servers have applied the view.
    scene.swarm.tell();
    scene.swarm.servers[B].shell("umount /run/netns/swarmnet");
    scene.wait_for_answers();
}

fn a_server_gets_a_new_address(scene: &mut Scene) {
    scene.swarm.servers[B]
        .shell("ip address flush dev eth0; ip address add 10.20.20.111/24 dev eth0");
    scene.swarm.addresses[B] = 111;
    scene.swarm.tell();
    scene.wait_for_answers();
}

/// Returns the payload of a VXLAN datagram in the name of the container `web`.
fn forged_frame() -> Vec<u8> {
    let ip = [0x45, 0, 0, 34, 0, 0, 0, 0, 64, 17, 0x64, 0xc1, 10, 0, 1, 6, 10, 0, 1, 5];
    let udp = [0, 80, 0, 81, 0, 14, 0, 0];
    encapsulated(SECRET_VNI, VMAC, 0x0800, &[&ip[..], &udp, FORGED].concat())
}

/// Returns the number of frames that a server has dropped for lack of encryption.
fn refused_frames(server: &Server) -> u64 {
    let drops = server.plane.metrics().drops;
    drops.iter().find(|(name, _)| *name == "ENCRYPT_REQUIRED").map_or(0, |(_, count)| *count)
}

/// An ordinary UDP socket on server `b` sends VXLAN frames in the name of its container.
fn forged_frames_do_not_arrive(scene: &mut Scene) {
    let frame = forged_frame();
    let [a, b] = &scene.swarm.servers;
    let receiver = scene.client.udp(FORGED_PORT);
    let before = refused_frames(a);
    let sender = netns::inside(&b.namespace, || UdpSocket::bind("0.0.0.0:0")).unwrap();
    for port in [DATA_PATH_PORT, 4789, 7946] {
        sender.send_to(&frame, ("10.20.20.100", port)).unwrap();
    }
    wait_for("the frame is counted", || refused_frames(a) > before);
    assert!(!arrives(&receiver, FORGED));
    // The same frame arrives from inside the tunnel's namespace, which only root can enter.
    let inside = b.finish(async { std::fs::File::open("/run/netns/swarmnet").unwrap() });
    let root = netns::inside(&inside, || UdpSocket::bind("0.0.0.0:0")).unwrap();
    wait_for("the frame is valid", || {
        root.send_to(&frame, "10.20.20.100:4789").is_ok() && arrives(&receiver, FORGED)
    });
    scene.swarm.wire.forget_leaks_with(FORGED);
}

fn a_removed_server_is_cut_off(scene: &mut Scene) {
    let (receiver, sender) = (scene.client.udp(81), scene.web.udp(0));
    let reaches = |text| sender.send_to(text, "10.0.1.5:81").is_ok() && arrives(&receiver, text);
    let received = |swarm: &Swarm| {
        swarm.servers[A]
            .shell("ip netns exec swarmnet cat /sys/class/net/swn-wg/statistics/rx_packets")
    };
    wait_for("a member is heard", || reaches(b"member"));
    scene.swarm.has_b = false;
    scene.swarm.tell();
    let before = received(&scene.swarm);
    assert!(!reaches(b"removed"));
    assert_eq!(received(&scene.swarm), before, "WireGuard takes no packet");
    scene.swarm.has_b = true;
    scene.swarm.tell();
    scene.wait_for_answers();
}

fn the_servers_meet_by_ipv6(scene: &mut Scene) {
    for (server, last) in scene.swarm.servers.iter().zip(scene.swarm.addresses) {
        server.shell(&format!(
            "ip -4 address flush dev eth0; ip address add fd20::{last}/64 dev eth0 nodad"
        ));
    }
    scene.swarm.by_ipv6 = true;
    scene.swarm.tell();
    scene.wait_for_answers();
    exchange(&connect(&scene.client, VIP));
    wait_for("a datagram in fragments", || {
        is_echoed(&scene.client6, PUBLISHED, &SECRET.repeat(200))
    });
}

/// The containers are still there, and go on sending.
fn the_tunnel_goes_with_the_last_network(scene: &mut Scene) {
    scene.swarm.secret = SecretNetwork::Missing;
    scene.swarm.tell();
    assert!(!is_echoed(&scene.client, WEB, SECRET));
    assert_no_tunnel(&scene.swarm);
}
