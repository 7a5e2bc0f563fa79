//! Clients that come by other ways than the one network card: a second card, a bridge of this host,
//! an address that has just come, a device without Ethernet headers.
#![expect(unsafe_code, reason = "the ioctl that opens a tun device")]

use std::fs::{File, OpenOptions};
use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, UdpSocket};
use std::os::fd::AsRawFd as _;
use std::time::Duration;

use swarmnet_ebpf::abi::*;
use swarmnet_ebpf::map::*;
use swarmnet_ebpf::program::Hook;

use crate::BULK;
use crate::lab::{Host, Lab, attach, inside, must, output};
use crate::pitfalls::{counted, send_frame};

/// Lets clients come by a device of a host, as the agent does.
pub(crate) fn serve_on(host: &Host, hook: Hook, device: &str, addr: Option<&str>) {
    let index = host.ifindex(device);
    let path = format!("/sys/class/net/{device}/address");
    let text = output(&format!("ip netns exec {} cat {path}", host.name)).1;
    let bytes = text.trim().split(':').filter_map(|byte| u8::from_str_radix(byte, 16).ok());
    let mac = bytes.collect::<Vec<_>>().try_into().unwrap_or_default();
    let iface = Iface { mac, flags: IFACE_UPLINK, ..Iface::default() };
    host.maps().set::<Ifaces>(&index, &iface).unwrap();
    if let Some(addr) = addr {
        let addr: Ipv4Addr = addr.parse().unwrap();
        host.maps().set::<LocalAddrs>(&Be32::new(addr), &index).unwrap();
    }
    attach(host, hook, device);
}

/// Calls from a namespace, with a task of this host and one of the other behind the port.
fn answers(lab: &Lab, from: &str, to: &str, client: &str) {
    for backend in [1, 3] {
        lab.serve_by(&[backend]);
        let called = lab.tcp(from, to, BULK);
        let called = called.unwrap_or_else(|e| panic!("{to}: {e}: {}", lab.hosts[0].drops()));
        assert_eq!(called, (client.to_owned(), to.to_owned()), "by TCP, served by t{backend}");
        for len in [1, 1400, 9000] {
            assert_eq!(lab.udp(from, to, len).unwrap().0, client, "by UDP, served by t{backend}");
        }
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_second_card_answers_also_those_whom_no_route_leads_back_to() {
    let lab = Lab::new_serving("2c", &["t1", "t3"]);
    let (host, client) = (lab.ns("h1"), lab.ns("c"));
    must(&format!("ip -n {host} link add wan1 type veth peer name wan1 netns {client}"));
    must(&format!("ip -n {host} addr add 192.168.7.1/24 dev wan1"));
    must(&format!("ip -n {host} link set wan1 up"));
    must(&format!("ip -n {client} addr add 192.168.7.2/24 dev wan1"));
    must(&format!("ip -n {client} link set wan1 up"));
    serve_on(&lab.hosts[0], Hook::Uplink, "wan1", Some("192.168.7.1"));
    answers(&lab, "c", "192.168.7.1:30000", "192.168.7.2");
    must(&format!("ip -n {client} addr add 198.51.100.9/32 dev lo"));
    must(&format!("ip -n {client} route add 192.168.7.1/32 dev wan1 src 198.51.100.9"));
    answers(&lab, "c", "192.168.7.1:30000", "198.51.100.9");
}

#[test]
#[ignore = "needs root; run by make test"]
fn answers_longer_than_a_clients_card_carries_arrive_in_pieces() {
    let lab = Lab::new_serving("mtu", &["t1", "t3"]);
    let (host, client) = (lab.ns("h1"), lab.ns("c"));
    must(&format!("ip -n {host} link add wan1 mtu 1300 type veth peer name wan1 netns {client}"));
    must(&format!("ip -n {host} addr add 192.168.7.1/24 dev wan1"));
    must(&format!("ip -n {host} link set wan1 up"));
    must(&format!("ip -n {client} addr add 192.168.7.2/24 dev wan1"));
    must(&format!("ip -n {client} link set wan1 mtu 1300 up"));
    serve_on(&lab.hosts[0], Hook::Uplink, "wan1", Some("192.168.7.1"));
    for (refused, backend) in [(1, 1), (2, 3)] {
        lab.serve_by(&[backend]);
        for len in [1_400, 3_000] {
            let answer = lab.udp("c", "192.168.7.1:30000", len);
            let drops = || lab.hosts.iter().map(Host::drops).collect::<String>();
            let answer = answer.unwrap_or_else(|e| panic!("t{backend}, {len}: {e}: {}", drops()));
            assert_eq!(answer, ("192.168.7.2".to_owned(), len), "t{backend}");
        }
        // The task's stack knows the length from its first answer on.
        assert_eq!(counted(&lab.hosts[0], DROP_TOO_BIG), refused, "t{backend}");
        lab.tcp("c", "192.168.7.1:30000", BULK).unwrap();
    }
}

/// Sends a datagram from the client in a frame of VLAN 0 and priority 3; returns the answer's length.
fn answer_to_priority_frame(card: [u8; 6]) -> usize {
    const LEN: u8 = 100;
    let socket = UdpSocket::bind("10.20.20.50:0").unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(5))).unwrap();
    let port = socket.local_addr().unwrap().port().to_be_bytes();
    let ip = [0x45, 0, 0, 28 + LEN, 0, 1, 0x40, 0, 64, 17, 0, 0, 10, 20, 20, 50, 10, 20, 20, 100];
    let sum: u32 = ip.chunks(2).map(|w| u32::from(u16::from_be_bytes([w[0], w[1]]))).sum();
    let sum = !u16::try_from((sum & 0xffff) + (sum >> 16)).unwrap();
    let mut packet = [&ip[..], &port, &30000_u16.to_be_bytes(), &[0, 8 + LEN, 0, 0]].concat();
    packet[10..12].copy_from_slice(&sum.to_be_bytes());
    packet.resize(packet.len() + usize::from(LEN), b'x');
    let frame = [&card[..], &[2; 6], &[0x81, 0, 0x60, 0, 8, 0], &packet].concat();
    send_frame("wan0", &frame);
    socket.recv(&mut [0; 2048]).unwrap_or(0)
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_frame_with_a_priority_but_no_vlan_is_like_any_other() {
    let lab = Lab::new_serving("prio", &["t1", "t3"]);
    let address = format!("ip netns exec {} cat /sys/class/net/wan0/address", lab.ns("h1"));
    let (_, address) = output(&address);
    let card = address.trim().split(':').map(|byte| u8::from_str_radix(byte, 16).unwrap());
    let card: [u8; 6] = card.collect::<Vec<_>>().try_into().unwrap();
    for backend in [1, 3] {
        lab.serve_by(&[backend]);
        let answer = inside(&lab.ns("c"), move || answer_to_priority_frame(card));
        assert_eq!(answer, 100, "t{backend}: {}", lab.hosts[0].drops());
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn two_cards_on_one_wire_answer_for_each_other() {
    let lab = Lab::new_serving("arp", &["t1", "t3"]);
    let (host, client) = (lab.ns("h1"), lab.ns("c"));
    must(&format!("ip -n {host} link add card2 link wan0 type macvlan mode bridge"));
    must(&format!("ip -n {host} addr add 192.168.7.1/24 dev card2"));
    must(&format!("ip -n {host} link set card2 up"));
    must(&format!("ip -n {host} route add default via 10.20.20.110"));
    must(&format!("ip -n {client} addr add 192.168.7.2/24 dev wan0"));
    let addr = format!("ip netns exec {host} cat /sys/class/net/wan0/address");
    let (_, wan0) = output(&addr);
    // The first answer to the client's ARP request decides; here it is the first card's.
    let neighbor = format!("neigh add 192.168.7.1 lladdr {} dev wan0", wan0.trim());
    must(&format!("ip -n {client} {neighbor}"));
    serve_on(&lab.hosts[0], Hook::Uplink, "card2", Some("192.168.7.1"));
    answers(&lab, "c", "192.168.7.1:30000", "192.168.7.2");
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_card_that_moves_into_a_container_leaves_the_program_behind() {
    let lab = Lab::new_serving("mv", &[]);
    let (host, container) = (lab.ns("h1"), lab.ns("t4"));
    must(&format!("ip -n {host} link add card.2 link wan0 type macvlan mode bridge"));
    serve_on(&lab.hosts[0], Hook::Uplink, "card.2", None);
    let uplinks = || {
        let all = lab.hosts[0].run(|plane| plane.as_ref().expect("loaded").attached().unwrap());
        all.iter().filter(|attached| attached.program == "sn_from_uplink").count()
    };
    assert_eq!(uplinks(), 2);
    must(&format!("ip -n {host} link set card.2 netns {container}"));
    assert_eq!(uplinks(), 1);
}

#[test]
#[ignore = "needs root; run by make test"]
fn an_address_is_served_as_soon_as_the_kernel_has_it() {
    let lab = Lab::new_serving("new", &["t1", "t3"]);
    must(&format!("ip -n {} addr add 10.20.20.200/24 dev wan0", lab.ns("h1")));
    answers(&lab, "c", "10.20.20.200:30000", "10.20.20.50");
}

/// Makes a container `t5` with the address 172.17.0.2 behind the bridge `docker0` of the first host.
pub(crate) fn container_behind_bridge(lab: &Lab) {
    let (host, container) = (lab.ns("h1"), lab.ns("t5"));
    must(&format!("ip netns add {container}"));
    must(&format!("ip -n {container} link set lo up"));
    must(&format!("ip -n {host} link add docker0 address 02:42:00:00:00:01 type bridge"));
    must(&format!("ip -n {host} addr add 172.17.0.1/16 dev docker0"));
    must(&format!("ip -n {host} link set docker0 up"));
    must(&format!("ip -n {host} link add veth5 type veth peer name eth0 netns {container}"));
    must(&format!("ip -n {host} link set veth5 master docker0 up"));
    must(&format!("ip -n {container} addr add 172.17.0.2/16 dev eth0"));
    must(&format!("ip -n {container} link set eth0 up"));
    must(&format!("ip -n {container} route add default via 172.17.0.1"));
}

#[test]
#[ignore = "needs root; run by make test"]
fn containers_behind_a_bridge_reach_published_ports_of_their_host() {
    let lab = Lab::new_serving("br", &["t1", "t3"]);
    container_behind_bridge(&lab);
    serve_on(&lab.hosts[0], Hook::Uplink, "docker0", Some("172.17.0.1"));
    for to in ["172.17.0.1:30000", "10.20.20.100:30000"] {
        answers(&lab, "t5", to, "172.17.0.2");
    }
}

/// Opens a tun device of a namespace; it is there as long as the file.
fn tun(lab: &Lab, name: &str, addr: &str, peer: &str) -> File {
    const TUNSETIFF: libc::c_ulong = 0x4004_54ca;
    const IFF_TUN_NO_PI: libc::c_short = 0x1001;
    let file = inside(&lab.ns(name), || {
        let file = OpenOptions::new().read(true).write(true).open("/dev/net/tun").unwrap();
        // SAFETY: all fields of the request are plain numbers.
        let mut request: libc::ifreq = unsafe { std::mem::zeroed() };
        for (to, from) in request.ifr_name.iter_mut().zip(*b"tun0") {
            *to = libc::c_char::from_ne_bytes([from]);
        }
        request.ifr_ifru.ifru_flags = IFF_TUN_NO_PI;
        // SAFETY: the request lives until the call returns.
        let rc = unsafe { libc::ioctl(file.as_raw_fd(), TUNSETIFF, &request) };
        assert_eq!(rc, 0, "{}", std::io::Error::last_os_error());
        file
    });
    must(&format!("ip -n {} addr add {addr} peer {peer} dev tun0", lab.ns(name)));
    must(&format!("ip -n {} link set tun0 up", lab.ns(name)));
    file
}

/// Carries packets from one device to another, as a VPN does.
fn carry(mut from: File, mut to: File) {
    std::thread::spawn(move || {
        let mut packet = vec![0; 65_536];
        while let Ok(len) = from.read(&mut packet) {
            to.write_all(&packet[..len]).ok();
        }
    });
}

/// Connects the client with the first host by the devices `tun0`.
pub(crate) fn connect_by_tun(lab: &Lab) {
    let here = tun(lab, "h1", "10.8.0.1", "10.8.0.2");
    let there = tun(lab, "c", "10.8.0.2", "10.8.0.1");
    carry(here.try_clone().unwrap(), there.try_clone().unwrap());
    carry(there, here);
    serve_on(&lab.hosts[0], Hook::Layer3, "tun0", Some("10.8.0.1"));
}

#[test]
#[ignore = "needs root; run by make test"]
fn clients_come_by_devices_without_ethernet_headers() {
    let lab = Lab::new_serving("tun", &["t1", "t3"]);
    connect_by_tun(&lab);
    answers(&lab, "c", "10.8.0.1:30000", "10.8.0.2");
    // Ports that are not published belong to the host, without a program in front of them.
    lab.serve("h1", "10.8.0.1:8080");
    assert_eq!(lab.tcp("c", "10.8.0.1:8080", BULK).unwrap().0, "10.8.0.2");
    assert_eq!(lab.udp("c", "10.8.0.1:8080", 9000).unwrap().0, "10.8.0.2");
    assert!(lab.ping("c", "10.8.0.1"));
    // Nobody behind the port: the client is told at once.
    lab.hosts[0].maps().store_mesh_slots(2, SlotRange::default()).unwrap();
    assert!(lab.tcp("c", "10.8.0.1:30000", 1).unwrap_err().contains("refused"));
}
