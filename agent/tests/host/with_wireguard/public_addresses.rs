//! Servers with public addresses and without encrypted networks: an upgraded swarm switches to encryption, and never back.

use std::net::{TcpStream, UdpSocket};

use swarmnet_agent::wiring::Wiring as _;
use swarmnet_ebpf::netns;
use swarmnet_model::labels::network_modes::EncryptionMode;
use swarmnet_model::view::Switch;

use super::server::Container;
use super::swarm::{A, B, DATA_PATH_PORT, SecretNetwork, Swarm, wait_for};
use super::traffic::{self, BROADCAST, PUBLISHED, VIP, WEB, arrives, connect, exchange, is_echoed};
use super::wire::{PUBLIC, SECRET};
use super::{FORGED, FORGED_PORT, Scene, forged_frame, refused_frames};

/// Routing rule that discards a server's packets to 7946/udp. The handshakes of the other server still arrive.
const BLOCK: &str = "dport 7946 blackhole";
/// Three handshakes at both ports of the switch. They take ten seconds, in which an agent reads its tunnel again.
const UNANSWERED_PACKETS: usize = 6;
/// The second damage leaves a server without a handshake, as before the switch.
const DAMAGES: [&str; 2] = ["ip link del swn-wx", "ip -n swarmnet link del swn-wg"];

/// Step with the connections that have begun in clear text.
type Step = fn(&mut Scene, &[TcpStream]);

/// One test with many steps, because an emulated machine needs many seconds to load the programs.
#[test]
#[ignore = "needs root and WireGuard; run by make test-matrix"]
fn an_upgraded_swarm_switches_to_encryption_and_never_back() {
    // The views of the previous release have this mode.
    let mut swarm = Swarm::start([203, 0, 113], EncryptionMode::Never);
    swarm.secret = SecretNetwork::Clear;
    swarm.tell();
    let mut scene = Scene::start(swarm);
    assert_mtu(&scene.swarm, &scene.client, 1450);
    scene.wait_for_answers();
    let streams = ways(&scene).map(|(from, to)| connect(from, to));
    println!("blocked port");
    clear_text_goes_on_while_the_port_is_blocked(&mut scene, &streams);
    println!("switch");
    connections_outlive_the_switch(&mut scene, &streams);
    // Both servers stay listed as switching until the last step, so only their reports forbid clear text.
    let steps: [(&str, Step); 8] = [
        ("traffic", all_kinds_of_traffic_are_encrypted),
        ("forged frames", plain_vxlan_of_the_peer_is_refused),
        ("new container", a_new_container_has_room_for_wireguard),
        ("stopped daemon", connections_need_no_daemon),
        ("damages", connections_outlive_damages),
        ("input rules", input_rules_decide_on_the_published_port),
        ("reboot", a_server_encrypts_from_its_stored_view),
        ("floating address", the_servers_elect_a_holder),
    ];
    for (name, step) in steps {
        println!("{name}");
        step(&mut scene, &streams);
        assert_no_clear_text(&scene.swarm, name);
    }
}

/// Returns sender and address for the overlay, the VIP and the mesh.
fn ways(scene: &Scene) -> [(&Container, &'static str); 3] {
    [(&scene.client, WEB), (&scene.client, VIP), (&scene.client6, PUBLISHED)]
}

/// Checks the overlay device of a container on server `a`.
fn assert_mtu(swarm: &Swarm, container: &Container, mtu: u32) {
    let name = &container.name;
    let link = swarm.servers[A].shell(&format!("ip -n {name} link show swpo0{name}"));
    assert!(link.contains(&format!("mtu {mtu}")), "{link}");
}

fn assert_no_clear_text(swarm: &Swarm, step: &str) {
    let seen = swarm.wire.seen();
    assert_eq!(seen.leaks, [[0; 0]; 0], "clear text during: {step}");
    assert_eq!(seen.vxlan, 0, "VXLAN during: {step}");
}

/// Returns the number of servers that encrypt all their traffic.
fn encrypting_servers(switches: Option<[Switch; 2]>) -> usize {
    switches.iter().flatten().filter(|switch| !switch.encrypted_peers.is_empty()).count()
}

/// True if plain VXLAN from an ordinary socket of server `b` reaches the container `client`.
fn plain_vxlan_arrives(scene: &Scene) -> bool {
    let receiver = scene.client.udp(FORGED_PORT);
    let namespace = &scene.swarm.servers[B].namespace;
    let sender = netns::inside(namespace, || UdpSocket::bind("0.0.0.0:0")).unwrap();
    sender.send_to(&forged_frame(), (scene.swarm.address(A), DATA_PATH_PORT)).unwrap();
    arrives(&receiver, FORGED)
}

fn clear_text_goes_on_while_the_port_is_blocked(scene: &mut Scene, streams: &[TcpStream]) {
    let swarm = &mut scene.swarm;
    swarm.servers[A].shell(&format!("ip rule add {BLOCK}"));
    let switch = Switch { is_supported: true, ..Switch::default() };
    swarm.mode = EncryptionMode::Auto;
    swarm.switches = Some([switch.clone(), switch]);
    swarm.tell();
    swarm.manage_until("server b repeats its handshake", |swarm| {
        swarm.wire.seen().wireguard >= UNANSWERED_PACKETS
    });
    streams.iter().for_each(exchange);
    wait_for("an answer", || is_echoed(&scene.client, WEB, PUBLIC));
    wait_for("plain VXLAN arrives", || plain_vxlan_arrives(scene));
    assert_ne!(scene.swarm.wire.seen().public, 0, "the wire shows a text that is there");
    assert_eq!(encrypting_servers(scene.swarm.reported_switches()), 0);
}

fn connections_outlive_the_switch(scene: &mut Scene, streams: &[TcpStream]) {
    let swarm = &mut scene.swarm;
    swarm.servers[A].shell(&format!("ip rule del {BLOCK}"));
    wait_for("a server starts by itself", || encrypting_servers(swarm.reported_switches()) > 0);
    streams.iter().for_each(exchange);
    swarm.manage_until("the views have both reports", |swarm| {
        encrypting_servers(swarm.switches.clone()) == 2
    });
    // The agent sends broadcasts itself. Only an encrypted one is answered now.
    wait_for("a broadcast", || is_echoed(&scene.client, BROADCAST, SECRET));
    scene.swarm.wire.forget();
}

fn all_kinds_of_traffic_are_encrypted(scene: &mut Scene, streams: &[TcpStream]) {
    streams.iter().for_each(exchange);
    for (from, to) in ways(scene) {
        exchange(&connect(from, to));
        wait_for("a datagram in fragments", || is_echoed(from, to, &SECRET.repeat(200)));
    }
    wait_for("a broadcast", || is_echoed(&scene.client, BROADCAST, SECRET));
    let server = &scene.swarm.servers[A];
    wait_for("the connectivity test passes", || {
        let plane = server.plane.clone();
        let found = server.finish(async move { plane.probe(1).await });
        assert!(found.paths.is_empty(), "a clear path was tested");
        found.encrypted_paths.iter().any(|path| path.largest == 1390 && path.whole)
    });
    let plane = server.plane.clone();
    assert_eq!(server.finish(async move { plane.pending().await.unwrap() }), [""; 0]);
    assert_ne!(scene.swarm.wire.seen().wireguard, 0);
}

fn plain_vxlan_of_the_peer_is_refused(scene: &mut Scene, _: &[TcpStream]) {
    let server = &scene.swarm.servers[A];
    let before = refused_frames(server);
    assert!(!plain_vxlan_arrives(scene));
    wait_for("the frame is counted", || refused_frames(server) > before);
    scene.swarm.wire.forget();
}

fn a_new_container_has_room_for_wireguard(scene: &mut Scene, _: &[TcpStream]) {
    let left = scene.swarm.start_container("left").unwrap();
    assert_mtu(&scene.swarm, &left, 1390);
}

fn connections_need_no_daemon(scene: &mut Scene, streams: &[TcpStream]) {
    scene.swarm.servers[A].stop();
    streams.iter().for_each(exchange);
    exchange(&connect(&scene.client6, PUBLISHED));
    scene.swarm.servers[A].start_again();
    streams.iter().for_each(exchange);
    scene.swarm.tell();
    streams.iter().for_each(exchange);
    wait_for("a broadcast", || is_echoed(&scene.client, BROADCAST, SECRET));
}

fn connections_outlive_damages(scene: &mut Scene, streams: &[TcpStream]) {
    for damage in DAMAGES {
        println!("  {damage}");
        scene.swarm.servers[A].shell(damage);
        scene.wait_for_answers();
        streams.iter().for_each(exchange);
    }
}

/// Only this step passes a client through the input hook on Debian's kernels.
fn input_rules_decide_on_the_published_port(scene: &mut Scene, streams: &[TcpStream]) {
    let server = &scene.swarm.servers[A];
    server.shell(
        "nft 'add table inet filter
              add chain inet filter input { type filter hook input priority 0; policy drop; }
              add rule inet filter input ct state established,related accept
              add rule inet filter input udp dport 7946 accept'",
    );
    wait_for("the chain after the input rules", || {
        server.shell("nft list ruleset").contains("after_input")
    });
    wait_for("the port closes", || !is_echoed(&scene.client6, PUBLISHED, SECRET));
    streams.iter().for_each(exchange);
    server.shell("nft add rule inet filter input th dport 30000 accept");
    wait_for("the port opens", || is_echoed(&scene.client6, PUBLISHED, &SECRET.repeat(200)));
    exchange(&connect(&scene.client6, PUBLISHED));
    server.shell("nft delete table inet filter");
}

/// The entry node boots, because it has clients at once. Only the other server hears from the managers meanwhile.
fn a_server_encrypts_from_its_stored_view(scene: &mut Scene, _: &[TcpStream]) {
    let Scene { swarm, client6, .. } = scene;
    swarm.offline = Some(A);
    swarm.reboot(A);
    *client6 = swarm.add_client6();
    traffic::chatter(client6, &[PUBLISHED]);
    wait_for("a new key", || swarm.keys()[A].is_some());
    assert!(!is_echoed(client6, PUBLISHED, SECRET), "server b does not know the key yet");
    swarm.manage_until("the published port answers", |_| is_echoed(client6, PUBLISHED, SECRET));
    swarm.offline = None;
    swarm.tell();
    scene.client = scene.swarm.start_container("client").unwrap();
    scene.wait_for_answers();
}

/// Beacons do not name the holder, so a server knows another one only from messages through the tunnel.
fn the_servers_elect_a_holder(scene: &mut Scene, _: &[TcpStream]) {
    let swarm = &mut scene.swarm;
    swarm.switches = None;
    swarm.floating = Some(swarm.in_subnet(200).into());
    swarm.tell();
    let holder = |server: usize| swarm.servers[server].plane.floating().list().pop()?.holder;
    wait_for("both servers name one holder", || {
        holder(A).is_some_and(|name| holder(B) == Some(name))
    });
    scene.wait_for_answers();
}
