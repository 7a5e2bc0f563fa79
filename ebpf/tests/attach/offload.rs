//! Offloads: frames of other nodes on the uplink, as GSO segments or with partial checksums, on
//! their way to a task.

use std::net::{Ipv4Addr, SocketAddrV4, UdpSocket};
use std::os::fd::AsRawFd as _;
use std::time::Duration;

use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, setsockopt, socket, sockopt,
};
use nix::sys::time::{TimeVal, TimeValLike as _};
use swarmnet_ebpf::abi::*;
use swarmnet_ebpf::map::*;
use swarmnet_ebpf::offload;

use crate::lab::{Host, NODES, TASKS, inside, must};
use crate::pitfalls::{BULK, serving};
use crate::silence::without_probes;

#[test]
#[ignore = "needs root; run by make test"]
fn bulk_arrives_whatever_the_devices_offload() {
    let lab = serving("bulk");
    lab.serve_by(&[3]);
    let single = "tso off gso off gro off tx off";
    let trains = "tx on gso on tso on gro on";
    for (settings, uplinks) in [
        ("tso off gso off gro off", trains),
        (single, single),
        // the uplink puts segments together, with their outer packets
        (single, "gro on"),
        (trains, single),
        (trains, trains),
    ] {
        for host in &lab.hosts {
            must(&format!("ip netns exec {} ethtool -K wan0 {uplinks}", host.name));
        }
        for task in &TASKS {
            for device in ["eth0", "gw0"] {
                must(&format!(
                    "ip netns exec {} ethtool -K {device} {settings}",
                    lab.ns(task.name)
                ));
            }
        }
        must(&format!("ip netns exec {} ethtool -K wan0 {settings}", lab.ns("c")));
        for (from, to) in [
            ("t1", "10.0.1.4:80"),
            ("t1", "10.0.1.5:80"),
            ("t1", "10.0.1.2:80"),
            ("c", "10.20.20.100:30000"),
            ("c", "10.20.20.110:30000"),
        ] {
            let with = format!("{from} {to} with {settings} and {uplinks}");
            lab.tcp(from, to, BULK).unwrap_or_else(|e| panic!("{with}: {e}"));
            lab.udp(from, to, 20_000).unwrap_or_else(|e| panic!("{with}: {e}"));
        }
    }
}

/// Packets that came in by a host's VXLAN device.
fn by_device(host: &Host) -> u64 {
    host.vxlan_count("rx_packets")
}

#[test]
#[ignore = "needs root; run by make test"]
fn frames_of_other_nodes_do_not_take_the_way_by_the_vxlan_device() {
    let lab = without_probes(serving("decap"));
    lab.serve_by(&[3]);
    for (from, to, bytes) in [
        ("t1", "10.0.1.5:80", BULK),
        ("t1", "10.0.1.2:80", BULK),
        ("c", "10.20.20.100:30000", 1000),
    ] {
        lab.tcp(from, to, bytes).unwrap();
        lab.udp(from, to, 1400).unwrap();
    }
    assert!(lab.ping("t1", "10.0.1.5"));
    assert_eq!(lab.hosts.iter().map(by_device).collect::<Vec<_>>(), [0, 0]);
    for host in &lab.hosts {
        let maps = host.maps();
        let conf = maps.get::<Conf>(&0).unwrap().unwrap();
        maps.set::<Conf>(&0, &ConfValue { vxlan_port: Be16::new(0), ..conf }).unwrap();
    }
    lab.tcp("t1", "10.0.1.5:80", BULK).unwrap();
    assert!(lab.hosts.iter().all(|host| by_device(host) > 0));
}

/// Sends a train of datagrams in one call and returns how many of that length are answered.
fn answered_train(to: SocketAddrV4, len: u16, count: usize) -> usize {
    let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(5))).unwrap();
    setsockopt(&socket, sockopt::UdpGsoSegment, &i32::from(len)).unwrap();
    socket.send_to(&vec![b'x'; usize::from(len) * count], to).unwrap();
    let mut buffer = [0; 2048];
    (0..count).filter(|_| socket.recv(&mut buffer).unwrap() == usize::from(len)).count()
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_train_of_datagrams_arrives_as_datagrams() {
    let lab = serving("train");
    lab.serve_by(&[3]);
    for (from, to, port) in [
        ("t1", Ipv4Addr::new(10, 0, 1, 5), 80),
        ("t1", Ipv4Addr::new(10, 0, 1, 2), 80),
        ("c", Ipv4Addr::new(10, 20, 20, 100), 30000),
    ] {
        let to = SocketAddrV4::new(to, port);
        let answered = inside(&lab.ns(from), move || answered_train(to, 1000, 20));
        assert_eq!(answered, 20, "{from} to {to}");
    }
}

/// Returns the sum of a packet's TCP segment, and its pseudo header: 0xffff if the checksum is right.
fn tcp_sum(packet: &[u8]) -> u32 {
    let length = usize::from(u16::from_be_bytes([packet[2], packet[3]]));
    let words = packet[12..length].chunks(2);
    let words =
        words.map(|word| u32::from(word[0]) << 8 | word.get(1).map_or(0, |low| (*low).into()));
    let sum = words.sum::<u32>() + 6 + u32::try_from(length - 20).unwrap();
    let sum = (sum & 0xffff) + (sum >> 16);
    (sum & 0xffff) + (sum >> 16)
}

/// Returns the sums of the TCP segments that a host gets from the tunnel during `work`.
fn sums_in_tunnel(host: &Host, work: impl FnOnce()) -> Vec<u32> {
    let raw = (SockType::Raw, SockFlag::empty(), SockProtocol::EthAll);
    let wire = inside(&host.name, move || socket(AddressFamily::Packet, raw.0, raw.1, raw.2));
    let wire = wire.expect("a raw socket");
    setsockopt(&wire, sockopt::ReceiveTimeout, &TimeVal::milliseconds(200)).unwrap();
    work();
    let mut frame = vec![0; 65_536];
    let mut sums = Vec::new();
    while let Ok(length) = recv(wire.as_raw_fd(), &mut frame, MsgFlags::empty()) {
        // Ethernet, IP, UDP to the tunnel's port, VXLAN, Ethernet, IP with TCP
        let is_tunnel = frame[..length].get(36..38) == Some(&4789_u16.to_be_bytes()[..]);
        let is_from_peer = frame[26..30] == NODES[0].octets();
        if is_tunnel && is_from_peer && frame[12..14] == [8, 0] && frame[73] == 6 {
            sums.push(tcp_sum(&frame[64..length]));
        }
    }
    sums
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_tunnel_without_offload_finishes_checksums_before_the_network_card() {
    let lab = serving("sums");
    let [sender, receiver] = &lab.hosts[..] else { panic!("two hosts") };
    sender.send_by_vxlan();
    let sums = |on: bool| {
        inside(&sender.name, move || {
            offload::set_checksum_offload("swn-vx", on).unwrap();
            assert_eq!(offload::has_checksum_offload("swn-vx").unwrap(), on);
        });
        sums_in_tunnel(receiver, || drop(lab.tcp("t1", "10.0.1.5:80", 100).unwrap()))
    };
    assert!(sums(true).iter().any(|sum| *sum != 0xffff), "the virtual card finishes no sum");
    let finished = sums(false);
    assert!(finished.len() > 3 && finished.iter().all(|sum| *sum == 0xffff), "{finished:x?}");
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_task_may_pass_on_what_came_from_another_node() {
    let lab = serving("router");
    // Behind t3 there is a network of its own, as of containers inside a container.
    let (router, inner) = (lab.ns("t3"), lab.ns("t4"));
    must(&format!("ip -n {router} link add in0 type veth peer name in0 netns {inner}"));
    must(&format!("ip -n {router} addr add 10.7.0.1/24 dev in0"));
    must(&format!("ip -n {inner} addr add 10.7.0.2/24 dev in0"));
    for ns in [&router, &inner] {
        must(&format!("ip -n {ns} link set in0 up"));
        must(&format!("ip netns exec {ns} sysctl -qw net.ipv4.ip_forward=1"));
        must(&format!("ip netns exec {ns} sysctl -qw net.ipv4.conf.all.rp_filter=0"));
        must(&format!("ip netns exec {ns} sysctl -qw net.ipv4.conf.in0.rp_filter=0"));
    }
    must(&format!("ip -n {inner} route add 10.0.1.3/32 via 10.7.0.1"));
    must(&format!(
        "ip netns exec {router} nft add table ip nat; add chain ip nat pre {{ type nat hook prerouting priority -100; }}; \
         add rule ip nat pre tcp dport 81 dnat to 10.7.0.2:80; add rule ip nat pre udp dport 81 dnat to 10.7.0.2:80"
    ));
    for settings in ["tso off gso off tx off", "tso off gso off tx on", "tx on gso on tso on"] {
        for ns in [&router, &inner] {
            must(&format!("ip netns exec {ns} ethtool -K in0 {settings}"));
        }
        let seen = lab.tcp("t1", "10.0.1.5:81", BULK).unwrap_or_else(|e| panic!("{settings}: {e}"));
        assert_eq!(seen.0, "10.0.1.3");
        assert_eq!(lab.udp("t1", "10.0.1.5:81", 20_000).unwrap().0, "10.0.1.3");
    }
}
