//! Direct routing on real stacks: the probes, the way that traffic takes, and its return to the tunnel.
//!
//! A path expires if a busy machine pauses a test. So a test repeats its traffic until all of it is direct,
//! whereas a single direct frame fails a test that expects none.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, Ipv6Addr, TcpListener, UdpSocket};
use std::os::fd::AsFd as _;
use std::time::Duration;

use swarmnet_ebpf::abi::*;
use swarmnet_ebpf::map::*;
use swarmnet_ebpf::packet_socket;

use crate::capture::{Capture, Packet, sum_of};
use crate::ipv6::{add_address, serve_at};
use crate::ipv6_overlay::dual_stack;
use crate::lab::{Host, Lab, NODES, OTHER, OVERLAY, inside, must, output, paths, wait_until};
use crate::traffic::DEADLINE;
use crate::transfer::Transfer;

/// Enough for bulk data, also in an emulated machine, where TCP begins with short trains of segments.
const BYTES: usize = 300_000;
/// Longest packet in the lab's tunnel.
const MTU: usize = 1450;
const PUBLISHED: &str = "10.20.20.100:30000";
const PUBLISHED6: &str = "[fd20::100]:30000";
const T3: &str = "10.0.1.5:80";
/// Address of `t4`, whose port 80 is free for transfers.
const T4: &str = "10.0.1.6:80";

/// Filters of a switch or a hypervisor: the ports whose incoming frames they see, and what they drop.
const FILTERS: [(&[&str], &str); 6] = [
    (&["p-h1", "p-h2"], "ip saddr != 10.20.20.0/24"),
    (&["p-h1"], "ip saddr 10.0.1.0/24"),
    (&["p-h2"], "ip saddr 10.0.1.0/24"),
    (&["p-h1", "p-h2"], "ip saddr 10.0.1.0/24 meta length > 1400"),
    (&["p-h1"], "tcp flags & fin == fin"),
    (&["p-h1"], "tcp dport 80"),
];

/// Returns a lab in which both hosts may route directly; `t1`, `t2` and `t3` serve port 80.
fn direct_lab(tag: &str) -> Lab {
    let lab = dual_stack(tag);
    lab.serve_by(&[3]);
    for host in &lab.hosts {
        allow_direct(host, true);
        set_network_flags(host, VNI_DIRECT);
    }
    lab
}

fn allow_direct(host: &Host, is_allowed: bool) {
    let maps = host.maps();
    let node = maps.get::<Nodes>(&1).unwrap().unwrap();
    let direct = if is_allowed { node.uplink } else { 0 };
    maps.set::<Nodes>(&1, &Node { direct, ..node }).unwrap();
}

fn set_network_flags(host: &Host, flags: u32) {
    let maps = host.maps();
    let network = maps.get::<Vnis>(&OVERLAY).unwrap().unwrap();
    maps.set::<Vnis>(&OVERLAY, &VniValue { flags, ..network }).unwrap();
}

/// Removes all paths and pauses, so that the next bulk data starts a probe at once.
fn forget_paths(lab: &Lab) {
    for maps in lab.hosts.iter().map(Host::maps) {
        for key in maps.keys::<DirectPaths>().unwrap() {
            maps.delete::<DirectPaths>(&key).unwrap();
        }
        maps.set::<DirectPauses>(&1, &DirectPause::default()).unwrap();
    }
}

/// Sends bulk data in both directions.
fn call_in_bulk(lab: &Lab, from: &str, to: &str) {
    lab.tcp(from, to, BYTES).unwrap();
}

/// Returns the key by which the second host knows the first one's frames for a task.
fn frames_for(lab: &Lab, task: Ipv4Addr) -> DirectSenderKey {
    DirectSenderKey {
        addr: Be128::new(Ipv6Addr::from_bits(task.to_bits().into())),
        ifindex: lab.hosts[1].ifindex("wan0"),
        mac: lab.hosts[0].uplink_mac(),
        ..DirectSenderKey::default()
    }
}

/// Returns an entry for the other host's frames that never expires.
fn sender_in(vni: u32) -> DirectSender {
    DirectSender { probes_until_ns: u64::MAX, packets_until_ns: u64::MAX, vni, node: 1 }
}

fn run_in(lab: &Lab, name: &str, command: &str) {
    must(&format!("ip netns exec {} {command}", lab.ns(name)));
}

/// Replaces the rule of the switch in one step; no ports mean no rule.
fn set_rule(lab: &Lab, ports: &[&str], rule: &str) {
    let mut commands = "add table netdev filter; flush table netdev filter".to_owned();
    for port in ports {
        let hook = format!("{{ type filter hook ingress device {port} priority 0; }}");
        commands += &format!("; add chain netdev filter {port} {hook}");
        commands += &format!("; add rule netdev filter {port} {rule}");
    }
    run_in(lab, "sw", &format!("nft {commands}"));
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Way {
    Direct,
    Tunnel,
}

/// True if both hosts have sent data, and all of it on this way.
fn all_data_took(way: Way, packets: &[Packet]) -> bool {
    let data = || packets.iter().filter(|packet| packet.is_data());
    let directions: BTreeSet<_> = data().map(|packet| packet.macs).collect();
    directions.len() == 2 && data().all(|packet| packet.is_direct() == (way == Way::Direct))
}

/// Repeats `traffic` until all its data takes this way; returns the packets of all repetitions.
fn wait_for_way(lab: &Lab, way: Way, name: &str, traffic: impl Fn()) -> Vec<Packet> {
    let capture = Capture::start(lab);
    let mut seen = Vec::new();
    wait_until(lab, &format!("{way:?}: {name}"), || {
        seen.extend(capture.take());
        traffic();
        let packets = capture.take();
        let is_reached = all_data_took(way, &packets);
        seen.extend(packets);
        is_reached
    });
    seen
}

/// Checks all probes among the packets; returns their steps.
fn checked_steps(packets: &[Packet]) -> BTreeSet<u8> {
    let mut steps = BTreeSet::new();
    for packet in packets {
        let Some(message) = packet.message() else { continue };
        packet.assert_is_sound_probe();
        let is_long = [DIRECT_OFFER, DIRECT_CONFIRM].contains(&message.step);
        let is_fin = [DIRECT_OFFER_FIN, DIRECT_CONFIRM_FIN].contains(&message.step);
        assert_eq!(packet.is_direct(), is_long || is_fin, "{message:?}");
        if is_long {
            assert_eq!((packet.bytes.len(), packet.macs), (MTU, message.macs), "{message:?}");
        }
        steps.insert(message.step);
    }
    steps
}

/// Checks that the traffic starts a whole probe, and becomes direct.
fn assert_becomes_direct(lab: &Lab, name: &str, traffic: impl Fn()) {
    let capture = Capture::start(lab);
    forget_paths(lab);
    wait_for_way(lab, Way::Direct, name, traffic);
    let steps = checked_steps(&capture.take());
    let whole_probe = BTreeSet::from([DIRECT_ASK, DIRECT_OFFER, DIRECT_CONFIRM, DIRECT_DONE]);
    assert!(steps.is_superset(&whole_probe), "{name}: {steps:?}");
}

#[test]
#[ignore = "needs root; run by make test"]
fn probes_prove_a_path_for_each_kind_of_traffic() {
    let lab = direct_lab("dkind");
    add_address(&lab, "c", "wan0", "fd20::50");
    serve_at(&lab, 0, "wan0", "fd20::100");
    // Without offloads, the kernel cuts the segments and finishes their checksums.
    for offloads in ["tx on", "tx off"] {
        for host in ["h1", "h2"] {
            run_in(&lab, host, &format!("ethtool -K wan0 {offloads}"));
        }
        for (from, to, client) in [
            ("t1", "10.0.1.5:80", "::ffff:10.0.1.3"),
            ("t1", "10.0.1.2:80", "::ffff:10.0.1.3"),
            ("t1", "[fd01::5]:80", "fd01::3"),
            ("t1", "[fd01::2]:80", "fd01::3"),
            ("c", PUBLISHED, "::ffff:10.20.20.50"),
            ("t2", PUBLISHED, "::ffff:10.20.20.100"),
            ("h1", "169.254.87.1:30000", "::ffff:10.20.20.100"),
        ] {
            assert_becomes_direct(&lab, &format!("TCP from {from} to {to}, {offloads}"), || {
                assert_eq!(lab.tcp(from, to, BYTES), Ok((client.to_owned(), to.to_owned())));
            });
        }
        assert_becomes_direct(&lab, "an IPv6 client", || call_in_bulk(&lab, "c", PUBLISHED6));
    }
}

/// Returns a listener of `t4`, which also serves the published port from now on.
fn listen_in_t4(lab: &Lab) -> TcpListener {
    lab.serve_by(&[4]);
    inside(&lab.ns("t4"), || TcpListener::bind("0.0.0.0:80").unwrap())
}

/// Returns the number of packets with a task's address that the hosts' stacks get during `work`.
fn packets_in_host_stacks(lab: &Lab, work: impl FnOnce()) -> u64 {
    let tasks = "{ 10.0.1.0/24, 172.31.0.0/16 }";
    let rules = format!(
        "nft add table ip seen; add counter ip seen tasks; \
         add chain ip seen early {{ type filter hook prerouting priority -500; }}; \
         add rule ip seen early ip saddr {tasks} counter name tasks; \
         add rule ip seen early ip daddr {tasks} counter name tasks"
    );
    run_in(lab, "h1", &rules);
    run_in(lab, "h2", &rules);
    work();
    let count = |host: &Host| {
        let (_, text) = output(&format!("ip netns exec {} nft list counters", host.name));
        let mut words = text.split_whitespace().skip_while(|word| *word != "packets");
        words.nth(1).expect(&text).parse::<u64>().unwrap()
    };
    lab.hosts.iter().map(count).sum()
}

#[test]
#[ignore = "needs root; run by make test"]
fn transfers_survive_the_setting_and_a_new_mac() {
    let lab = direct_lab("dswitch");
    let listener = listen_in_t4(&lab);
    let transfers = [("t1", T4), ("c", PUBLISHED)];
    let transfers = transfers.map(|(from, to)| Transfer::start(&lab, from, to, &listener));
    let blocks = || transfers.iter().for_each(Transfer::wait_for_block);
    let in_stacks = packets_in_host_stacks(&lab, || {
        for (allowed, way) in [
            ([true, true], Way::Direct),
            ([true, false], Way::Tunnel),
            ([true, true], Way::Direct),
            ([false, true], Way::Tunnel),
            ([false, false], Way::Tunnel),
            ([true, true], Way::Direct),
        ] {
            allow_direct(&lab.hosts[0], allowed[0]);
            allow_direct(&lab.hosts[1], allowed[1]);
            checked_steps(&wait_for_way(&lab, way, &format!("{allowed:?}"), blocks));
        }
    });
    assert_eq!(in_stacks, 0);

    // The host announces its new MAC, as the tunnel needs it, too.
    run_in(&lab, "h2", "sysctl -qw net.ipv4.conf.wan0.arp_notify=1");
    run_in(&lab, "h2", "ip link set wan0 address 02:00:00:00:00:77");
    let packets = wait_for_way(&lab, Way::Direct, "a new MAC", blocks);
    let last = packets.iter().rfind(|packet| packet.is_data()).unwrap();
    assert!(last.macs.chunks(6).any(|mac| mac == [2, 0, 0, 0, 0, 0x77]), "{:x?}", last.macs);
    for transfer in transfers {
        transfer.finish();
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_filter_between_the_hosts_keeps_traffic_in_the_tunnel() {
    let lab = direct_lab("dfilter");
    for (ports, dropped) in FILTERS {
        set_rule(&lab, ports, &format!("{dropped} drop"));
        forget_paths(&lab);
        let capture = Capture::start(&lab);
        // A path's pause has doubled three times when its first two probes have failed.
        let has_failed_twice = |path: &DirectPath| u32::from(path.retry_ms) >= 8 * DIRECT_RETRY_MS;
        wait_until(&lab, dropped, || {
            call_in_bulk(&lab, "t1", T3);
            lab.hosts.iter().all(|host| paths(host).iter().any(has_failed_twice))
        });
        let packets = capture.take();
        assert!(all_data_took(Way::Tunnel, &packets), "{dropped} on {ports:?}");
        assert!(checked_steps(&packets).contains(&DIRECT_OFFER), "{dropped} on {ports:?}");
    }
    // The last filter drops only one port.
    lab.serve("t3", "0.0.0.0:81");
    assert_becomes_direct(&lab, "port 81", || call_in_bulk(&lab, "t1", "10.0.1.5:81"));

    // Address translation passes the probes, but would send a task's packets elsewhere.
    set_rule(&lab, &["p-h2"], "tcp sport 80 tcp dport set 5000");
    forget_paths(&lab);
    let is_rewritten = |path: &DirectPath| path.result == DIRECT_REWRITTEN;
    let capture = Capture::start(&lab);
    wait_until(&lab, "rewritten probes", || {
        call_in_bulk(&lab, "t1", T3);
        lab.hosts.iter().all(|host| paths(host).iter().any(is_rewritten))
    });
    assert!(all_data_took(Way::Tunnel, &capture.take()));
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_proof_ends_the_pause_after_lost_probes() {
    let lab = direct_lab("dpause");
    let failures = || lab.hosts[0].maps().get::<DirectPauses>(&1).unwrap().unwrap().failures;
    let (ports, dropped) = FILTERS[0];
    set_rule(&lab, ports, &format!("{dropped} drop"));
    wait_until(&lab, "three lost probes", || {
        call_in_bulk(&lab, "t1", T3);
        failures() >= 3
    });
    set_rule(&lab, &[], "");
    wait_until(&lab, "the end of the pause", || {
        call_in_bulk(&lab, "t1", T3);
        failures() == 0
    });
    assert!(paths(&lab.hosts[0]).iter().any(|path| path.valid_until_ns != 0));
}

/// Checks that both hosts find this result for each call, and that no frame with a task's address leaves either.
fn assert_refused(lab: &Lab, result: u8, calls: &[(&str, &str)]) {
    let capture = Capture::start(lab);
    for (from, to) in calls {
        forget_paths(lab);
        let has_result = |host: &Host| paths(host).iter().any(|path| path.result == result);
        wait_until(lab, &format!("result {result} from {from} to {to}"), || {
            call_in_bulk(lab, from, to);
            lab.hosts.iter().all(has_result)
        });
    }
    let packets = capture.take();
    assert!(packets.iter().any(Packet::is_data), "the capture works");
    assert!(!packets.iter().any(Packet::is_direct), "a direct frame in spite of result {result}");
    checked_steps(&packets);
}

const ON_OVERLAY: [(&str, &str); 3] =
    [("t1", "10.0.1.5:80"), ("t3", "10.0.1.3:80"), ("t1", "[fd01::5]:80")];
const ALL_CALLS: [(&str, &str); 4] =
    [ON_OVERLAY[0], ON_OVERLAY[1], ON_OVERLAY[2], ("c", PUBLISHED)];

#[test]
#[ignore = "needs root; run by make test"]
fn no_address_of_a_task_leaves_unless_both_hosts_agree() {
    let lab = direct_lab("dagree");
    allow_direct(&lab.hosts[1], false);
    assert_refused(&lab, DIRECT_OFF, &ALL_CALLS);

    set_network_flags(&lab.hosts[1], 0);
    allow_direct(&lab.hosts[1], true);
    assert_refused(&lab, DIRECT_AMBIGUOUS, &ON_OVERLAY);

    // The same frames are already expected for another network.
    let maps = lab.hosts[1].maps();
    let key = frames_for(&lab, Ipv4Addr::new(10, 0, 1, 5));
    maps.set::<DirectSenders>(&key, &sender_in(OTHER)).unwrap();
    set_network_flags(&lab.hosts[1], VNI_DIRECT);
    assert_refused(&lab, DIRECT_AMBIGUOUS, &ON_OVERLAY[..2]);

    // The first host would forward packets of its other containers with the same MACs and address.
    let route = format!("10.0.1.5 via {}", NODES[1]);
    run_in(&lab, "h1", &format!("ip route add {route}"));
    maps.delete::<DirectSenders>(&key).unwrap();
    assert_refused(&lab, DIRECT_AMBIGUOUS, &ON_OVERLAY[..2]);

    run_in(&lab, "h1", &format!("ip route del {route}"));
    assert_becomes_direct(&lab, "the overlay", || call_in_bulk(&lab, "t1", T3));
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_host_that_allows_only_private_addresses_refuses_other_probes() {
    let lab = direct_lab("dpublic");
    add_address(&lab, "c", "wan0", "fd20::50");
    serve_at(&lab, 0, "wan0", "fd20::100");
    let maps = lab.hosts[1].maps();
    let node = maps.get::<Nodes>(&1).unwrap().unwrap();
    maps.set::<Nodes>(&1, &Node { is_private_only: 1, ..node }).unwrap();
    // The alias of an IPv6 client counts as public.
    assert_refused(&lab, DIRECT_PUBLIC, &[("c", PUBLISHED6)]);
    for (from, to) in ALL_CALLS {
        assert_becomes_direct(&lab, to, || call_in_bulk(&lab, from, to));
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn no_address_of_a_task_reaches_a_router() {
    let lab = direct_lab("droute");
    let other = NODES[1];
    for setting in ["ip_forward=1", "conf.all.send_redirects=0", "conf.wan0.send_redirects=0"] {
        run_in(&lab, "c", &format!("sysctl -qw net.ipv4.{setting}"));
    }
    run_in(&lab, "h1", &format!("ip route add default via {other}"));
    assert_refused(&lab, DIRECT_GATEWAY, &ALL_CALLS);

    // Each obstacle comes before the last one goes, because connections still send their last segments.
    run_in(&lab, "h1", &format!("ip route add {other} via 10.20.20.50"));
    run_in(&lab, "h1", "ip route replace default via 10.20.20.50");
    assert_refused(&lab, DIRECT_OTHER_SEGMENT, &ALL_CALLS);

    // A private VLAN: the hosts reach only the router, which answers ARP for all.
    run_in(&lab, "c", "sysctl -qw net.ipv4.conf.wan0.proxy_arp_pvlan=1");
    run_in(&lab, "c", "sysctl -qw net.ipv4.neigh.wan0.proxy_delay=0");
    let isolate = |state: &str| {
        for host in ["h1", "h2"] {
            run_in(&lab, "sw", &format!("ip link set p-{host} type bridge_slave isolated {state}"));
        }
        for host in ["h1", "h2"] {
            run_in(&lab, host, "ip neigh flush dev wan0");
        }
    };
    isolate("on");
    run_in(&lab, "h1", "ip route del default");
    run_in(&lab, "h1", &format!("ip route del {other}"));
    assert_refused(&lab, DIRECT_OTHER_SEGMENT, &ALL_CALLS);

    // A default gateway that is no node is no obstacle.
    run_in(&lab, "c", "sysctl -qw net.ipv4.conf.wan0.proxy_arp_pvlan=0");
    isolate("off");
    run_in(&lab, "h1", "ip route add default via 10.20.20.50");
    assert_becomes_direct(&lab, "the overlay", || call_in_bulk(&lab, "t1", T3));
}

/// The kernel moves a VLAN tag out of the frame before the program runs, which packet tests cannot imitate.
#[test]
#[ignore = "needs root; run by make test"]
fn a_frame_from_another_vlan_is_not_direct() {
    let lab = direct_lab("dvlan");
    let key = frames_for(&lab, Ipv4Addr::new(10, 0, 1, 6));
    let maps = lab.hosts[1].maps();
    maps.set::<DirectSenders>(&key, &sender_in(OVERLAY)).unwrap();
    maps.set::<DirectUntil>(&0, &u64::MAX).unwrap();
    let server = inside(&lab.ns("t4"), || UdpSocket::bind("0.0.0.0:80").unwrap());
    server.set_read_timeout(Some(DEADLINE)).unwrap();

    let macs = [lab.hosts[1].uplink_mac(), key.mac].concat();
    let mut ip = [0x45, 0, 0, 29, 0, 0, 0, 0, 64, 17, 0, 0, 10, 0, 1, 3, 10, 0, 1, 6];
    let checksum = !sum_of(&ip);
    ip[10..12].copy_from_slice(&checksum.to_be_bytes());
    let udp = [0, 99, 0, 80, 0, 9, 0, 0];
    // The datagram names its VLAN. VLAN 0 carries only a priority.
    let frame_in =
        move |vlan: u8| [&macs[..], &[0x81, 0, 0, vlan, 8, 0], &ip, &udp, &[vlan]].concat();
    inside(&lab.ns("sw"), move || {
        let port = nix::net::if_::if_nametoindex("p-h2").unwrap();
        let socket = packet_socket::open(port, 0).unwrap();
        for vlan in [7, 0] {
            packet_socket::send_on(socket.as_fd(), port, &frame_in(vlan)).unwrap();
        }
    });
    let mut first = [0xff];
    server.recv(&mut first).unwrap();
    assert_eq!(first, [0]);
}

mod timed {
    use super::*;

    const FALLBACK_MAX: Duration = Duration::from_secs(2);

    #[test]
    #[ignore = "needs root and an idle machine; run by make test"]
    fn a_transfer_returns_to_the_tunnel_within_two_seconds_of_a_new_filter() {
        let lab = direct_lab("dtimed");
        // After an outage, BBR sometimes delays its next segments by seconds, although the tunnel already delivers.
        for task in ["t1", "t4"] {
            run_in(&lab, task, "sysctl -qw net.ipv4.tcp_congestion_control=reno");
        }
        let listener = listen_in_t4(&lab);
        for (ports, dropped) in FILTERS {
            set_rule(&lab, &[], "");
            forget_paths(&lab);
            let transfer = Transfer::start(&lab, "t1", T4, &listener);
            wait_for_way(&lab, Way::Direct, dropped, || transfer.wait_for_block());
            set_rule(&lab, ports, &format!("{dropped} drop"));
            wait_for_way(&lab, Way::Tunnel, dropped, || transfer.wait_for_block());
            let stall = transfer.finish();
            println!("{dropped} on {ports:?}: {stall:?}");
            assert!(stall < FALLBACK_MAX, "{dropped} on {ports:?}: {stall:?}");
        }
    }
}
