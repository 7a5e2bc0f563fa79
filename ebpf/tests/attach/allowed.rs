//! Clients of a port with an allow list that write an allowed address into their packets.

use std::net::{Ipv4Addr, UdpSocket};
use std::time::Duration;

use swarmnet_ebpf::abi::*;
use swarmnet_ebpf::drops;
use swarmnet_ebpf::map::*;
use swarmnet_ebpf::program::Hook;

use crate::lab::{Host, Lab, inside, must};
use crate::uplinks::{container_behind_bridge, serve_on};

/// Makes port 30000 of the first host one for these clients alone.
fn allow(host: &Host, clients: &[([u8; 4], u32)]) {
    let maps = host.maps();
    for proto in [6, 17] {
        let key = PortKey { port: Be16::new(30000), proto, ..PortKey::default() };
        let port = Port { service_index: 2, target_port: Be16::new(80), flags: PORT_ALLOWLIST };
        maps.set::<Ports>(&key, &port).unwrap();
    }
    for (addr, bits) in clients {
        let addr = Be32::new(Ipv4Addr::from(*addr));
        let key = AllowKey { prefixlen: 32 + bits, service_index: 2, addr };
        maps.set::<AllowSrc>(&key, &1).unwrap();
    }
}

/// Makes a container behind a bridge that can send from the addresses of others.
fn container(lab: &Lab) {
    container_behind_bridge(lab);
    // The host answers no ARP request in the name of another machine.
    let neighbor = "neigh add 172.17.0.1 lladdr 02:42:00:00:00:01 dev eth0";
    must(&format!("ip -n {} {neighbor}", lab.ns("t5")));
    serve_on(&lab.hosts[0], Hook::Uplink, "docker0", None);
}

fn refused(host: &Host) -> u64 {
    let counts = drops::counts(&host.maps()).unwrap();
    let refused = counts.iter().filter(|drop| drop.reason.number == DROP_NOT_ALLOWED);
    refused.map(|drop| drop.count.packets).sum()
}

/// A socket with the address of the client `c`.
fn client(lab: &Lab, at: &str) -> UdpSocket {
    let socket = inside(&lab.ns(at), || UdpSocket::bind("10.20.20.50:5000").unwrap());
    socket.set_read_timeout(Some(Duration::from_secs(1))).unwrap();
    socket
}

/// Whether the service answers.
fn asks(client: &UdpSocket) -> bool {
    client.send_to(b"x", "10.20.20.100:30000").unwrap();
    client.recv(&mut [0; 64]).is_ok()
}

#[test]
#[ignore = "needs root; run by make test"]
fn an_allowed_address_counts_only_where_the_routes_lead_back_to_it() {
    let lab = Lab::new_serving("al", &["t1", "t3"]);
    container(&lab);
    let (host, to) = (&lab.hosts[0], "10.20.20.100:30000");
    allow(host, &[([10, 20, 20, 0], 24)]);
    for backend in [1, 3] {
        lab.serve_by(&[backend]);
        assert_eq!(lab.tcp("c", to, 10).unwrap().0, "10.20.20.50");
    }
    let real = client(&lab, "c");
    assert!(asks(&real));
    assert_eq!(refused(host), 0);
    // The container takes the address of that client.
    must(&format!("ip -n {} addr add 10.20.20.50/32 dev lo", lab.ns("t5")));
    must(&format!(
        "ip -n {} route add 10.20.20.100/32 via 172.17.0.1 src 10.20.20.50",
        lab.ns("t5")
    ));
    for backend in [1, 3] {
        lab.serve_by(&[backend]);
        let before = refused(host);
        assert!(lab.tcp("t5", to, 10).is_err());
        assert!(refused(host) > before);
    }
    // … and the port of a flow that is there.
    assert!(asks(&real));
    let before = refused(host);
    assert!(!asks(&client(&lab, "t5")));
    assert!(refused(host) > before);
    assert!(asks(&real));
}

#[test]
#[ignore = "needs root; run by make test"]
fn policy_routing_decides_by_which_device_an_allowed_client_may_come() {
    let lab = Lab::new_serving("pr", &["t1"]);
    container(&lab);
    let (host, to) = (&lab.hosts[0], "172.17.0.1:30000");
    let docker0 = Be32::new(Ipv4Addr::new(172, 17, 0, 1));
    host.maps().set::<LocalAddrs>(&docker0, &host.ifindex("docker0")).unwrap();
    allow(host, &[([172, 17, 0, 0], 16), ([198, 51, 100, 9], 32)]);
    lab.serve_by(&[1]);
    assert_eq!(lab.tcp("t5", to, 10).unwrap().0, "172.17.0.2");
    must(&format!("ip -n {} addr add 198.51.100.9/32 dev lo", lab.ns("t5")));
    must(&format!("ip -n {} route add 172.17.0.1/32 dev eth0 src 198.51.100.9", lab.ns("t5")));
    assert!(lab.tcp("t5", to, 10).is_err(), "no route leads there");
    let name = &host.name;
    must(&format!("ip -n {name} route add 198.51.100.9/32 via 172.17.0.2 table 77"));
    must(&format!("ip -n {name} rule add from 172.17.0.1 lookup 77"));
    assert_eq!(lab.tcp("t5", to, 10).unwrap().0, "198.51.100.9");
}
