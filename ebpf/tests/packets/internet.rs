//! The addresses that an egress rule for `internet` allows.

use std::net::{Ipv4Addr, Ipv6Addr};

use swarmnet_ebpf::abi::*;
use swarmnet_ebpf::alias::{host_alias, node_alias};
use swarmnet_ebpf::map::{LocalAddrs, LocalAddrs6, Nodes, Peers};
use swarmnet_model::labels::policy::is_public;

use crate::ipv6;
use crate::world::{TG, UP, World, ip};

/// Returns a node whose gateway `tg` may call only the internet.
fn world() -> World {
    let world = World::identified();
    world.iface(TG, 0, "172.31.0.3", 3, IFACE_GW | IFACE_IPV6);
    world.protect(3, 2, &[(PEER_INTERNET, 0, 0)]);
    world
}

/// `swarmnet policy suggest` has its own list of the ranges.
#[test]
#[ignore = "needs root; run by make test"]
fn programs_and_suggestions_agree_on_public_addresses() {
    let world = world();
    let divided = [100, 169, 172, 192, 198];
    let prefixes = (0..=u16::MAX).map(u16::to_be_bytes);
    for [a, b] in prefixes.filter(|[a, b]| divided.contains(a) || matches!(b, 0 | 255)) {
        let to = Ipv4Addr::new(a, b, 9, 9);
        let verdict = world.step(&format!("tg: udp 172.31.0.3:1 > {to}:443"));
        assert_eq!(verdict == "pass", is_public(to.into()), "{to}: {verdict}");
    }
    let from = gateway6(Ipv4Addr::new(172, 31, 0, 3));
    for first in 0..=255 {
        let to = Ipv6Addr::new(first << 8, 1, 0, 0, 0, 0, 0, 1);
        let sent = ipv6::run(&world, "tg", &ipv6::between([from, to], 64, "udp 1 > 443"));
        assert_eq!(sent.is_ok(), is_public(to.into()), "{to}: {sent:?}");
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_public_address_of_the_node_is_not_the_internet() {
    let world = world();
    world.check("tg: udp 172.31.0.3:1 > 203.0.113.9:443 => pass");
    world.maps.set::<LocalAddrs>(&ip("203.0.113.9"), &UP).unwrap();
    world.check("tg: udp 172.31.0.3:1 > 203.0.113.9:443 => drop POLICY");
}

#[test]
#[ignore = "needs root; run by make test"]
fn ipv6_addresses_of_nodes_are_not_the_internet() {
    let world = world();
    let [own, peer]: [Ipv6Addr; 2] =
        ["2001:db8::1", "2001:db8::2"].map(|text| text.parse().unwrap());
    let from = gateway6(Ipv4Addr::new(172, 31, 0, 3));
    let refusal = |to| ipv6::run(&world, "tg", &ipv6::between([from, to], 64, "udp 1 > 443")).err();
    assert_eq!([own, peer].map(refusal), [None, None]);
    world.maps.set::<LocalAddrs6>(&Be32::new(host_alias(own)), &Be128::new(own)).unwrap();
    let addr = Be32::new(node_alias(peer.into()));
    world
        .maps
        .set::<Nodes>(&1, &Node { addr, addr6: Be128::new(peer), ..Node::default() })
        .unwrap();
    world.maps.set::<Peers>(&addr, &Peer { node: 1, ipv6: 1 }).unwrap();
    assert_eq!([own, peer].map(|to| refusal(to).unwrap()), ["drop POLICY"; 2]);
}
