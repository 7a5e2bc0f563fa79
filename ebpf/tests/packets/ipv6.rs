//! IPv6 of clients and on overlays: translation, guards, and the tables of clients.

use std::net::{Ipv4Addr, Ipv6Addr, TcpListener};

use swarmnet_ebpf::abi::*;
use swarmnet_ebpf::alias::{host_alias, node_alias};
use swarmnet_ebpf::conntrack;
use swarmnet_ebpf::map::*;
use swarmnet_ebpf::testing::TestFrame;

use crate::frame::{self, checksum};
use crate::outer;
use crate::step::{has_checksum_complete, reasons, without_resized};
use crate::world::{BG, HOST_MAC, MESH_SVC, OVERLAY, T, UP, World, ip};

const CLIENT6: Ipv6Addr = Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 7);
/// SipHash-1-3 of the client with the key zero. Nodes of all versions must compute the same.
pub(crate) const ALIAS: Ipv4Addr = Ipv4Addr::new(255, 234, 129, 225);
const HOST: Ipv6Addr = Ipv6Addr::new(0xfd20, 0, 0, 0, 0, 0, 0, 0x100);
const TASK6: Ipv6Addr = gateway6(Ipv4Addr::new(172, 31, 0, 4));
const TCP: u8 = 6;
const UDP: u8 = 17;
const ICMP6: u8 = 58;

/// Node with an IPv6 address, and a task of its own behind port 30000.
pub(crate) fn dual_stack() -> World {
    let world = World::new();
    world.maps.set::<LocalAddrs6>(&Be32::new(host_alias(HOST)), &Be128::new(HOST)).unwrap();
    world.mesh_to(&[51]);
    world
}

/// Builds an IPv6 packet, and computes the checksum of its payload.
pub(crate) fn packet6(ends: [Ipv6Addr; 2], hops: u8, next: u8, payload: &[u8]) -> Vec<u8> {
    let len = (payload.len() as u16).to_be_bytes();
    let ends = ends.map(|addr| addr.octets()).concat();
    let at = match next {
        TCP => 16,
        UDP => 6,
        _ => 2,
    };
    let mut payload = payload.to_vec();
    payload[at..at + 2].fill(0);
    let sum = checksum(&[&ends, &len, &[0, next], &payload]);
    payload[at..at + 2].copy_from_slice(&sum.to_be_bytes());
    [&[0x60, 0, 0, 0][..], &len, &[next, hops], &ends, &payload].concat()
}

/// Builds an IPv6 packet with the payload of an IPv4 packet, such as `tcp 1 > 2 S`, between two ports.
pub(crate) fn between(ends: [Ipv6Addr; 2], hops: u8, text: &str) -> Vec<u8> {
    let text = text.replacen(' ', " 0.0.0.0:", 1).replace("> ", "> 0.0.0.0:");
    let four = frame::packet(&text);
    packet6(ends, hops, four[9], &four[20..])
}

pub(crate) fn request(text: &str) -> Vec<u8> {
    between([CLIENT6, HOST], 64, text)
}

/// Runs a packet; returns the packet that leaves, or `pass` or `drop` with the counted reasons.
pub(crate) fn run(world: &World, place: &str, packet: &[u8]) -> Result<Vec<u8>, String> {
    let (place, keeps_sum) = without_resized(place);
    let (hook, input, src, dst) = world.place(place);
    let ethertype = if packet[0] >> 4 == 6 { [0x86, 0xdd] } else { [8, 0] };
    let frame = [&dst[..], &src, &ethertype, packet].concat();
    let frame = match place.starts_with("vxlan ") {
        true => outer::wrap(&frame, input.remote.addr().octets(), input.vni),
        false => frame,
    };
    let runner = world.plane.runner(hook, has_checksum_complete() && keeps_sum).unwrap();
    let arrival = TestFrame { frame, input, gso_size: 0 };
    let outcome = runner.run(&arrival).expect("the run, and the sum of the whole packet");
    let counted = reasons(outcome.out.reasons).join("+");
    match outcome.verdict {
        7 => Ok(outcome.frame),
        2 => Err(format!("drop {counted}")),
        _ => {
            assert_eq!(outcome.frame, arrival.frame, "the host gets its frames unchanged");
            Err(format!("pass {counted}").trim().to_owned())
        }
    }
}

/// Sends a packet to the uplink; returns the packet that the task gets as text, or the verdict.
pub(crate) fn visit(world: &World, packet: &[u8]) -> String {
    run(world, "up", packet).map_or_else(|verdict| verdict, |frame| frame::text(&frame))
}

/// Sends a packet of the task, in which `ALIAS` is the client; returns the IPv6 packet that leaves.
pub(crate) fn reply(world: &World, text: &str) -> Result<Vec<u8>, String> {
    let text = text.replace("ALIAS", &ALIAS.to_string());
    let frame = run(world, "bg", &frame::packet(&text))?;
    assert_eq!(frame[12..14], [0x86, 0xdd]);
    Ok(frame[14..].to_vec())
}

fn assert_arrives(world: &World, packet: &[u8], beginning: &str) {
    let text = visit(world, packet);
    let beginning = beginning.replace("ALIAS", &ALIAS.to_string());
    assert!(text.starts_with(&beginning) && !text.contains("BAD"), "{text}");
}

fn establish(world: &World) {
    assert_arrives(world, &request("tcp 4000 > 30000 S"), "tcp ALIAS:4000 > 172.31.0.4:80 S");
    let answer = reply(world, "tcp 172.31.0.4:80 > ALIAS:4000 SA");
    assert_eq!(answer, Ok(between([HOST, CLIENT6], 63, "tcp 30000 > 4000 SA")));
    assert_eq!(world.maps.entries::<Ipv6Clients>().unwrap().len(), 0, "the address may be forged");
    assert_arrives(world, &request("tcp 4000 > 30000 A"), "tcp ALIAS:4000 > 172.31.0.4:80 A");
    assert_eq!(world.maps.entries::<Ipv6Clients>().unwrap().len(), 1);
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_client_is_kept_until_its_flow_closes_or_expires() {
    let world = dual_stack();
    establish(&world);
    reply(&world, "tcp 172.31.0.4:80 > ALIAS:4000 FA").unwrap();
    visit(&world, &request("tcp 4000 > 30000 FA"));
    reply(&world, "tcp 172.31.0.4:80 > ALIAS:4000 A").unwrap();
    assert_eq!(world.maps.entries::<Ipv6Clients>().unwrap().len(), 0);
    let remembered = world.maps.get::<Aliases>(&Be32::new(ALIAS)).unwrap();
    assert_eq!(remembered.unwrap().addr.addr(), CLIENT6);

    establish(&world);
    conntrack::collect(&world.maps, conntrack::now_s()).unwrap();
    assert_eq!(world.maps.entries::<Ipv6Clients>().unwrap().len(), 1);
    conntrack::collect(&world.maps, conntrack::now_s() + 2 * CT_TCP_ESTABLISHED).unwrap();
    assert_eq!(world.maps.entries::<Ipv6Clients>().unwrap().len(), 0);
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_client_with_the_alias_and_port_of_an_open_flow_gets_nothing_of_it() {
    let world = dual_stack();
    establish(&world);
    let (key, own) = world.maps.entries::<Ipv6Clients>().unwrap().pop_first().unwrap();
    let twin = Ipv6Client { src: Be128::new(HOST), ..own };
    world.maps.set::<Ipv6Clients>(&key, &twin).unwrap();
    assert_eq!(visit(&world, &request("tcp 4000 > 30000 R")), "drop CT_COLLISION");
    assert_arrives(&world, &request("tcp 4001 > 30000 S"), "tcp ALIAS:4001");
}

#[test]
#[ignore = "needs root; run by make test"]
fn errors_are_translated_with_their_quotes() {
    let world = dual_stack();
    assert_arrives(&world, &request("udp 4000 > 30000"), "udp ALIAS:4000 > 172.31.0.4:80");
    let sent = reply(&world, "udp 172.31.0.4:80 > ALIAS:4000").unwrap();
    assert_eq!(sent, between([HOST, CLIENT6], 63, "udp 30000 > 4000"));
    let router = "2001:db8:1::1".parse().unwrap();
    let too_big = |quote: &[u8]| {
        packet6([router, HOST], 64, ICMP6, &[&[2, 0, 0, 0, 0, 0, 5, 0], quote].concat())
    };
    assert_arrives(&world, &too_big(&sent), "needfrag ALIAS > 172.31.0.4 mtu=1252");
    let of_host = between([HOST, CLIENT6], 63, "udp 30000 > 4001");
    assert_eq!(visit(&world, &too_big(&of_host)), "pass");

    let closed = "unreach 172.31.0.4 > ALIAS about (udp ALIAS:4000 > 172.31.0.4:80)";
    let error = reply(&world, closed).unwrap();
    assert_eq!(error, packet6([HOST, CLIENT6], 63, ICMP6, &error[40..]), "header and checksum");
    assert_eq!(error[40..42], [1, 4], "port unreachable");
    assert_eq!(error[56..92], request("udp 4000 > 30000")[8..44], "quoted addresses and ports");
}

#[test]
#[ignore = "needs root; run by make test"]
fn replies_that_ipv6_cannot_carry_are_counted() {
    let world = dual_stack();
    visit(&world, &request("udp 4000 > 30000"));
    for option in ["zerosum", "opts"] {
        let sent = reply(&world, &format!("udp 172.31.0.4:80 > ALIAS:4000 {option}"));
        assert_eq!(sent.unwrap_err(), "drop NOT_FOR_IPV6");
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn other_packets_stay_the_hosts() {
    let world = dual_stack();
    let syn =
        |ends: [&str; 2]| between(ends.map(|end| end.parse().unwrap()), 64, "tcp 1 > 30000 S");
    let mut with_options = request("tcp 4000 > 30000 S");
    with_options[6] = 60;
    for (packet, kind) in [
        (request("tcp 4000 > 22 S"), "another port"),
        (request("tcp 4000 > 30000 SA"), "an answer to the host"),
        (syn(["2001:db8::7", "fd20::101"]), "for another host"),
        (syn(["::1", "fd20::100"]), "from loopback"),
        (syn(["::ffff:10.0.0.1", "fd20::100"]), "from IPv4"),
        (syn(["ff02::1", "fd20::100"]), "from a group"),
        (request("tcp 4000 > 30000 S")[..60].to_vec(), "shorter than it says"),
        (with_options, "an extension header"),
    ] {
        assert_eq!(visit(&world, &packet), "pass", "{kind}");
    }
    let alias = host_alias(HOST);
    assert_eq!(world.step(&format!("up: tcp 10.20.20.50:1 > {alias}:30000 S ttl=1")), "pass");
}

#[test]
#[ignore = "needs root; run by make test"]
fn an_allowed_client_must_come_by_the_device_of_its_route() {
    let world = dual_stack();
    world.publish(30000, TCP, 80, PORT_ALLOWLIST);
    let key = |owner, bits: u32| {
        let net = Ipv6Addr::from_bits(CLIENT6.to_bits() & !(u128::MAX >> bits));
        Prefix6Key { prefixlen: 32 + bits, owner, addr: Be128::new(net) }
    };
    let add_route = |device, bits| {
        for owner in [0, device] {
            world.maps.set::<Routes6>(&key(owner, bits), &bits).unwrap();
        }
    };
    let syn = request("tcp 4000 > 30000 S");
    add_route(UP, 0);
    let all_of_ipv4 = AllowKey { prefixlen: 32, service_index: MESH_SVC, addr: Be32::ZERO };
    world.maps.set::<AllowSrc>(&all_of_ipv4, &1).unwrap();
    assert_eq!(visit(&world, &syn), "pass NOT_ALLOWED");
    world.maps.delete::<AllowSrc>(&all_of_ipv4).unwrap();
    world.maps.set::<AllowSrc6>(&key(MESH_SVC, 32), &1).unwrap();
    assert_arrives(&world, &syn, "tcp ALIAS:4000");
    world.publish(30000, TCP, 80, PORT_ALLOWLIST | PORT_PRIVATE);
    assert_eq!(visit(&world, &syn), "pass PRIVATE_PORT");
    world.maps.set::<AllowSrc6>(&key(LIST_PRIVATE, 32), &1).unwrap();
    assert_arrives(&world, &syn, "tcp ALIAS:4000");
    world.publish(30000, TCP, 80, PORT_ALLOWLIST);
    add_route(UP + 1, 48);
    assert_eq!(visit(&world, &syn), "pass NOT_ALLOWED");
}

/// Node whose tasks listen on IPv6: the socket is in the namespace of the test.
fn with_listener() -> (World, TcpListener) {
    let world = dual_stack();
    let own_namespace = Listener { netns: u32::MAX, udp: 0 };
    world.maps.set::<Listeners6>(&ip("172.31.0.4"), &own_namespace).unwrap();
    (world, TcpListener::bind("[::]:80").unwrap())
}

/// Builds the error "port unreachable" that quotes a packet.
fn refusal_of(packet: &[u8]) -> Vec<u8> {
    let mut icmp = [&[3, 3, 0, 0, 0, 0, 0, 0], packet].concat();
    let sum = checksum(&[&icmp]);
    icmp[2..4].copy_from_slice(&sum.to_be_bytes());
    let len = (20 + icmp.len() as u16).to_be_bytes();
    let mut ip =
        [&[0x45, 0][..], &len, &[0, 0, 0, 0, 64, 1, 0, 0], &packet[16..20], &packet[12..16]]
            .concat();
    let sum = checksum(&[&ip]);
    ip[10..12].copy_from_slice(&sum.to_be_bytes());
    [ip, icmp].concat()
}

#[test]
#[ignore = "needs root; run by make test"]
fn the_first_packets_introduce_a_client_to_the_node_of_its_task() {
    let world = dual_stack();
    world.mesh_to(&[52]);
    let syn = run(&world, "up", &request("tcp 4000 > 30000 S")).unwrap();
    assert_eq!(syn[34..54], [&[30, 20, 0, 0][..], &CLIENT6.octets()].concat());
    let answer = frame::packet(&format!("tcp 172.31.0.8:80 > {ALIAS}:4000 SA"));
    run(&world, "net 1 2", &answer).unwrap();
    assert_eq!(run(&world, "up", &request("tcp 4000 > 30000 A")).unwrap()[14], 0x45, "no option");

    let datagram = run(&world, "up", &request("udp 4000 > 30000")).unwrap();
    // The task's node removes the option before the task sees the packet.
    let mut delivered = [&datagram[14..34], &datagram[54..]].concat();
    let length = u16::try_from(delivered.len()).unwrap();
    delivered[0] = 0x45;
    delivered[2..4].copy_from_slice(&length.to_be_bytes());
    delivered[10..12].fill(0);
    let sum = checksum(&[&delivered[..20]]);
    delivered[10..12].copy_from_slice(&sum.to_be_bytes());
    let error = run(&world, "net 1 2", &refusal_of(&delivered)).unwrap();
    assert_eq!(
        error[14..],
        packet6([HOST, CLIENT6], 63, ICMP6, &error[54..]),
        "header and checksum"
    );
    assert_eq!(error[70..106], request("udp 4000 > 30000")[8..44], "quoted addresses and ports");

    let mut forged = syn[14..].to_vec();
    forged[16..20].copy_from_slice(&[10, 20, 20, 100]);
    forged[42..44].copy_from_slice(&30_000_u16.to_be_bytes());
    assert_eq!(visit(&world, &forged), "drop MESH_CLIENT");
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_task_answers_by_ipv6_only_its_clients() {
    let (world, _socket) = with_listener();
    let answer = |ends, port| between(ends, 64, &format!("tcp 80 > {port} SA"));
    let syn = run(&world, "up", &request("tcp 4000 > 30000 S")).unwrap();
    assert_eq!(syn[14..], between([CLIENT6, TASK6], 63, "tcp 4000 > 80 S"));
    let sent = run(&world, "bg", &answer([TASK6, CLIENT6], 4000)).unwrap();
    assert_eq!(sent[14..], between([HOST, CLIENT6], 63, "tcp 30000 > 4000 SA"));
    for (place, packet, verdict) in [
        ("bg", answer([TASK6, CLIENT6], 4001), "drop CT_INVALID"),
        ("bg", answer([TASK6, HOST], 4000), "drop CT_INVALID"),
        ("bg", answer([HOST, CLIENT6], 4000), "drop IPV6_OFF"),
        ("tg", answer([TASK6, CLIENT6], 4000), "drop IPV6_OFF"),
    ] {
        assert_eq!(run(&world, place, &packet).unwrap_err(), verdict);
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_connection_keeps_its_ip_version_while_listeners_come_and_go() {
    let (world, socket) = with_listener();
    let version = |text: &str| run(&world, "up", &request(text)).unwrap()[14] >> 4;
    assert_eq!(version("tcp 4000 > 30000 S"), 6);
    drop(socket);
    assert_eq!(version("tcp 4001 > 30000 S"), 4);
    assert_eq!(version("tcp 4000 > 30000 A"), 6);
    let _socket = TcpListener::bind("[::]:80").unwrap();
    assert_eq!(version("tcp 4001 > 30000 A"), 4);
}

/// Node whose overlay has the prefix fd01::/64.
pub(crate) fn with_prefix() -> World {
    let world = World::new();
    let prefix = Be128::new("fd01::".parse().unwrap());
    let net = VniValue { flags: 0, first: 0, addr: ip("10.0.1.0"), mask: Be32::mask(24), prefix };
    world.maps.set::<Vnis>(&OVERLAY, &net).unwrap();
    world
}

#[test]
#[ignore = "needs root; run by make test"]
fn ipv6_of_an_encrypted_network_takes_no_clear_tunnel() {
    let world = with_prefix();
    let net = world.maps.get::<Vnis>(&OVERLAY).unwrap().unwrap();
    world.maps.set::<Vnis>(&OVERLAY, &VniValue { flags: VNI_ENCRYPTED, ..net }).unwrap();
    world.iface(T, OVERLAY, "10.0.1.3", 1, IFACE_ENCRYPTED);
    let [here, there] = ["fd01::3", "fd01::5"].map(|addr| addr.parse().unwrap());
    for (place, ends) in [("t", [here, there]), ("net 1 4096", [there, here])] {
        let verdict = run(&world, place, &between(ends, 64, "udp 1 > 2"));
        assert_eq!(verdict.unwrap_err(), "drop ENCRYPT_REQUIRED");
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn errors_for_tasks_quote_their_packet() {
    let world = with_prefix();
    let [task, vip] = ["fd01::3", "fd01::2"].map(|addr| addr.parse().unwrap());
    let sent = between([task, vip], 64, "udp 1 > 2");
    let error = [&[1, 4, 0, 0, 0, 0, 0, 0], &sent[..48]].concat();
    assert_eq!(
        run(&world, "resized t", &sent).unwrap()[14..],
        packet6([vip, task], 255, ICMP6, &error)
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn overlays_carry_ipv6_only_between_their_own_addresses() {
    let world = with_prefix();
    world.vip_to(&[41]);
    let udp = |ends: [&str; 2]| between(ends.map(|end| end.parse().unwrap()), 64, "udp 1 > 2");
    let arrived = |place, ends| run(&world, place, &udp(ends)).map(|frame| frame[14..].to_vec());
    for (place, sent, received) in [
        ("t", ["fd01::3", "fd01::2"], ["fd01::3", "fd01::4"]),
        ("net 1 4096", ["fd01::5", "fd01::3"], ["fd01::5", "fd01::3"]),
    ] {
        assert_eq!(arrived(place, sent), Ok(udp(received)));
    }
    for (place, ends, reason) in [
        ("t", ["fd01::4", "fd01::5"], "SPOOF_IP"),
        ("t", ["fe80::3", "fd01::5"], "SPOOF_IP"),
        ("t", ["fd01::3", "fd02::5"], "NO_ENDPOINT"),
        ("t", ["fd01::3", "fd01::ff"], "NO_ENDPOINT"),
        ("t", ["fd01::3", "ff02::1"], "MCAST_BCAST"),
        ("t2", ["fd01::3", "fd01::4"], "IPV6_OFF"),
        ("net 2 4096", ["fd01::5", "fd01::3"], "VTEP_SRC"),
        ("net 1 4096", ["fd01::5", "fd01::ff"], "VTEP_DST"),
        ("net 1 1", ["fd01::5", "fd01::3"], "IPV6_OFF"),
    ] {
        assert_eq!(arrived(place, ends), Err(format!("drop {reason}")), "{place}: {ends:?}");
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn ipv6_of_another_node_is_delivered_from_the_uplink_if_the_kernel_can() {
    let world = with_prefix();
    let packet = |ends: [&str; 2], text| between(ends.map(|end| end.parse().unwrap()), 64, text);
    let sound = packet(["fd01::5", "fd01::3"], "tcp 1 > 2 A len=100");
    let foreign = packet(["fd01::5", "fd01::ff"], "udp 1 > 2");
    let dropped = |reason| Err(format!("drop {reason}"));
    let can_decapsulate = swarmnet_ebpf::features::can_decapsulate_ipv6().unwrap();
    for (place, sent, expected) in [
        ("vxlan 1 4096", &sound, Ok([&[0x86, 0xdd], &sound[..]].concat())),
        ("vxlan 2 4096", &sound, dropped("VTEP_SRC")),
        ("vxlan 1 4096", &foreign, dropped("VTEP_DST")),
        ("vxlan 1 1", &sound, dropped("IPV6_OFF")),
    ] {
        let expected = if can_decapsulate { expected } else { Err("pass".to_owned()) };
        assert_eq!(run(&world, place, sent).map(|frame| frame[12..].to_vec()), expected, "{place}");
    }
    let with = |at: usize, byte| [&sound[..at], &[byte], &sound[at + 1..]].concat();
    for (what, sent) in [("a fragment", with(6, 44)), ("a length that is long", with(4, 1))] {
        assert_eq!(run(&world, "vxlan 1 4096", &sent), Err("pass".to_owned()), "{what}");
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn the_egress_by_ipv6_is_only_for_the_own_address_and_leads_to_no_other_task() {
    let (world, _socket) = with_listener();
    let call = |ends, port| between(ends, 64, &format!("tcp {port} > 443 S"));
    assert_eq!(run(&world, "bg", &call([TASK6, CLIENT6], 5000)).unwrap_err(), "drop CT_INVALID");
    world.iface(BG, 0, "172.31.0.4", 4, IFACE_GW | IFACE_IPV6);
    let sent = run(&world, "bg", &call([TASK6, CLIENT6], 5000)).unwrap();
    assert_eq!((&sent[..6], &sent[14..]), (&HOST_MAC[..], &call([TASK6, CLIENT6], 5000)[..]));
    let neighbor = gateway6(Ipv4Addr::new(172, 31, 0, 3));
    for (packet, reason) in [
        (call([neighbor, CLIENT6], 5000), "SPOOF_IP"),
        (call([TASK6, neighbor], 5000), "GW_ISOLATION"),
        (call([TASK6, "ff02::1".parse().unwrap()], 5000), "MCAST_BCAST"),
        (call([TASK6, CLIENT6], 80), "CT_INVALID"),
    ] {
        assert_eq!(run(&world, "bg", &packet), Err(format!("drop {reason}")));
    }
    assert_eq!(run(&world, "host", &call([HOST, neighbor], 1)).unwrap_err(), "drop NO_ENDPOINT");
}

#[test]
#[ignore = "needs root; run by make test"]
fn long_frames_reach_a_node_with_ipv6_as_fragments_and_its_alias_is_no_sender() {
    let world = World::new();
    let alias = Be32::new(node_alias(CLIENT6.into()));
    let addr6 = Be128::new(CLIENT6);
    let node = Node { addr: alias, addr6, src6: Be128::new(HOST), uplink: UP, ..Node::default() };
    world.maps.set::<Nodes>(&1, &node).unwrap();
    world.maps.set::<Peers>(&alias, &Peer { node: 1, ipv6: 1 }).unwrap();
    let outer =
        |source| frame::packet(&format!("udp {source}:1 > {alias}:4789 frag=first len=100"));
    let sent = run(&world, "host", &outer("10.20.20.100")).unwrap();
    assert_eq!(
        (sent[20], &sent[22..54]),
        (44, &[HOST, CLIENT6].map(|address| address.octets()).concat()[..])
    );
    assert_eq!(run(&world, "host", &outer("10.20.20.7")).unwrap_err(), "drop NO_ENDPOINT");
    world.maps.set::<Nodes>(&1, &Node { uplink: 0, ..node }).unwrap();
    assert_eq!(run(&world, "host", &outer("10.20.20.100")).unwrap_err(), "drop TOO_BIG", "IPsec");

    world.maps.set::<Peers>(&ip("10.20.20.110"), &Peer { node: 1, ipv6: 1 }).unwrap();
    world.check("net 1 4096: udp 10.0.1.5:1 > 10.0.1.3:2 => drop VTEP_PEER");
}

#[test]
#[ignore = "needs root; run by make test"]
fn an_internal_network_has_no_egress_by_ipv6() {
    let world = World::new();
    world.iface(BG, 0, "172.31.0.4", 4, IFACE_GW | IFACE_IPV6 | IFACE_INTERNAL);
    let call = between([TASK6, CLIENT6], 64, "tcp 5000 > 443 S");
    assert_eq!(run(&world, "bg", &call).unwrap_err(), "drop GW_ISOLATION");
}
