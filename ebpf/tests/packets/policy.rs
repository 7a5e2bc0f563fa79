//! Network policy on overlays and gateways, and the flow counters.

use std::net::{Ipv4Addr, Ipv6Addr};

use swarmnet_ebpf::abi::*;
use swarmnet_ebpf::flow_stats::make_room;
use swarmnet_ebpf::map::*;
use swarmnet_ebpf::testing::TestFrame;

use crate::world::{OVERLAY, TG, WX, World, ip};
use crate::{frame, ipv6};

/// Index and name of the endpoints `t` and `b`, and of the gateway `tg`.
const OF_T: (u32, u64) = (1, 30);
const OF_B: (u32, u64) = (2, 40);
const OF_TG: (u32, u64) = (3, 30);
/// Name of the endpoint 10.0.1.5 on node 1.
const FAR: u64 = 50;

fn identity(name: u64) -> Identity {
    Identity { name, stack: 0, task: name as u32, vni: OVERLAY }
}

impl World {
    /// Returns a node whose endpoints have identities, but no policy.
    pub(crate) fn identified() -> Self {
        let world = Self::new();
        for (endpoint_index, name) in [OF_T, OF_B, OF_TG] {
            world
                .maps
                .set::<EpPolicies>(
                    &endpoint_index,
                    &EpPolicy { identity: identity(name), ..EpPolicy::default() },
                )
                .unwrap();
        }
        world.remote("10.0.1.5", identity(FAR));
        world
    }

    pub(crate) fn remote(&self, addr: &str, identity: Identity) {
        let ep = Ep { kind: EP_REMOTE, node: 1, addr: ip(addr), identity, ..Ep::default() };
        self.maps.set::<Eps>(&EpKey { vni: OVERLAY, addr: ep.addr }, &ep).unwrap();
    }

    /// Gives an endpoint a policy with rules of peer, protocol and port.
    pub(crate) fn protect(&self, endpoint_index: u32, policy: u64, rules: &[(u64, u8, u16)]) {
        for &(peer, proto, port) in rules {
            self.maps
                .set::<PolicyRules>(
                    &RuleKey { policy, peer, proto, port: port.into(), ..RuleKey::default() },
                    &1,
                )
                .unwrap();
        }
        let own = self.maps.get::<EpPolicies>(&endpoint_index).unwrap().unwrap();
        self.maps.set::<EpPolicies>(&endpoint_index, &EpPolicy { policy, tags: 1, ..own }).unwrap();
    }

    fn allow_egress(&self, policy: u64, (address, bits): (&str, u8), proto: u8, port: u16) {
        let key = EgressKey {
            policy,
            proto,
            port: port.into(),
            ..EgressKey::of_prefix(address.parse().unwrap(), bits)
        };
        self.maps.set::<EgressRules>(&key, &1).unwrap();
    }

    pub(crate) fn evict_connections(&self) {
        for index in 0..self.maps.capacity::<PolicyRecent>() {
            self.maps.set::<PolicyRecent>(&index, &Default::default()).unwrap();
        }
        for key in self.maps.entries::<PolicyCt>().unwrap().keys() {
            self.maps.delete::<PolicyCt>(key).unwrap();
            self.maps.delete::<PolicyOpen>(key).unwrap();
        }
    }

    /// Returns the counters that users see, as `caller>callee:port [allowed, audited, denied]`.
    fn counted(&self) -> Vec<String> {
        let stats = self
            .maps
            .entries::<FlowStats>()
            .unwrap()
            .into_iter()
            .filter(|(key, _)| key.side != FLOW_CALLER);
        stats
            .map(|(key, stat)| {
                format!(
                    "{}>{}:{} {:?}",
                    key.caller,
                    key.callee,
                    key.port,
                    stat.of.map(|it| it.connections)
                )
            })
            .collect()
    }

    /// Runs a packet with the tag of a task, if any.
    fn tagged(&self, place: &str, packet: &str, task: Option<u8>) -> String {
        let (hook, input, src, dst) = self.place(place);
        let mut frame =
            frame::frame(packet, src, task.map_or(dst, |task| [6, 0x73, task, 0, 0, 0]));
        if place.starts_with("vxlan") {
            frame = crate::outer::wrap(&frame, input.remote.addr().octets(), input.vni);
        }
        let outcome = self
            .plane
            .runner(hook, false)
            .unwrap()
            .run(&TestFrame { frame, input, gso_size: 0 })
            .unwrap();
        format!("{:?} to {:x?}", crate::step::reasons(outcome.out.reasons), &outcome.frame[..3])
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_denied_connect_is_reset_on_every_path() {
    let world = World::identified();
    world.protect(OF_B.0, 2, &[(OF_T.1, 6, 5432)]);
    world.vip_to(&[41]);
    world.check("
        t: tcp 10.0.1.3:4000 > 10.0.1.4:5432 S => peer b: tcp 10.0.1.3:4000 > 10.0.1.4:5432 S
        t: tcp 10.0.1.3:4001 > 10.0.1.2:5432 S => peer b: tcp 10.0.1.3:4001 > 10.0.1.4:5432 S
        b: tcp 10.0.1.4:5432 > 10.0.1.3:4001 SA => peer t: tcp 10.0.1.2:5432 > 10.0.1.3:4001 SA
        t: tcp 10.0.1.3:4000 > 10.0.1.4:22 S => out t [POLICY]: tcp 10.0.1.4:22 > 10.0.1.3:4000 RA
        t: tcp 10.0.1.3:4001 > 10.0.1.2:22 S opts => out t [POLICY]: tcp 10.0.1.2:22 > 10.0.1.3:4001 RA
        net 1 4096: tcp 10.0.1.5:4000 > 10.0.1.4:5432 S => node 1 vni 4096 [POLICY]: tcp 10.0.1.4:5432 > 10.0.1.5:4000 RA
        vxlan 1 4096: tcp 10.0.1.5:4001 > 10.0.1.4:5432 S => node 1 vni 4096 [POLICY]: tcp 10.0.1.4:5432 > 10.0.1.5:4001 RA
        net 1 4096: tcp 10.0.1.5:80 > 10.0.1.4:40000 A => drop POLICY
        net 1 4096: tcp 10.0.1.5:4000 > 10.0.1.4:5432 R => drop POLICY
        ");
    assert_eq!(
        world.counted(),
        ["30>40:22 [0, 0, 2]", "30>40:5432 [2, 0, 0]", "50>40:5432 [0, 0, 2]"]
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn fragments_multicast_and_icmp_errors_follow_the_rules() {
    let world = World::identified();
    world.protect(OF_B.0, 2, &[(OF_T.1, 17, 53)]);
    world.protect(OF_T.0, 4, &[(FAR, 17, 53)]);
    world.check("
        t: udp 10.0.1.3:1 > 10.0.1.4:53 frag=later id=1 => drop POLICY
        t: udp 10.0.1.3:1 > 10.0.1.4:53 frag=first id=1 => peer b: udp 10.0.1.3:1 > 10.0.1.4:53
        t: udp 10.0.1.3:1 > 10.0.1.4:53 frag=later id=1 => peer b: later 10.0.1.3 > 10.0.1.4
        t: udp 10.0.1.3:1 > 10.0.1.4:54 frag=first id=2 => drop POLICY
        t: udp 10.0.1.3:1 > 10.0.1.4:54 frag=later id=2 => drop POLICY
        t: udp 10.0.1.3:1 > 239.1.1.1:53 => out b: udp 10.0.1.3:1 > 239.1.1.1:53
        t: udp 10.0.1.3:1 > 10.0.1.255:54 => drop POLICY
        net 1 4096: udp 10.0.1.5:1 > 239.1.1.1:53 => out t: udp 10.0.1.5:1 > 239.1.1.1:53
        net 1 4096: udp 10.0.1.5:1 > 239.1.1.1:54 => drop POLICY
        b: unreach 10.0.1.4 > 10.0.1.3 about (udp 10.0.1.3:1 > 10.0.1.4:53) => peer t: unreach 10.0.1.4 > 10.0.1.3 about (udp 10.0.1.3:1 > 10.0.1.4:53)
        b: unreach 10.0.1.4 > 10.0.1.3 about (udp 10.0.1.3:1 > 10.0.1.4:99) => drop POLICY
        ");
}

#[test]
#[ignore = "needs root; run by make test"]
fn connections_older_than_the_policy_keep_their_direction_also_after_eviction() {
    for is_evicted in [false, true] {
        let world = World::identified();
        // The ports suggest the opposite directions.
        world.step("net 1 4096: tcp 10.0.1.5:80 > 10.0.1.4:50051 S");
        world.step("b: tcp 10.0.1.4:2000 > 10.0.1.5:5432 S");
        world.protect(OF_B.0, 2, &[]);
        if is_evicted {
            world.evict_connections();
        }
        world.check("
            b: tcp 10.0.1.4:50051 > 10.0.1.5:80 A => out b [POLICY]: tcp 10.0.1.5:80 > 10.0.1.4:50051 R
            net 1 4096: tcp 10.0.1.5:80 > 10.0.1.4:50051 A => node 1 vni 4096 [POLICY]: tcp 10.0.1.4:50051 > 10.0.1.5:80 R
            net 1 4096: tcp 10.0.1.5:5432 > 10.0.1.4:2000 A => peer b: tcp 10.0.1.5:5432 > 10.0.1.4:2000 A
            net 1 4096: tcp 10.0.1.5:5432 > 10.0.1.4:2000 S => node 1 vni 4096 [POLICY]: tcp 10.0.1.4:2000 > 10.0.1.5:5432 RA
            ");
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn the_next_holder_of_an_address_is_not_judged_as_the_former_one() {
    let world = World::identified();
    world.protect(OF_B.0, 2, &[(FAR, 0, 0)]);
    let (maps, far) = (&world.maps, EpKey { vni: OVERLAY, addr: ip("10.0.1.5") });
    maps.set::<Eps>(&far, &Ep { has_policy: 1, ..maps.get::<Eps>(&far).unwrap().unwrap() })
        .unwrap();
    maps.set::<Backends>(
        &42,
        &Backend { has_policy: 1, ..maps.get::<Backends>(&42).unwrap().unwrap() },
    )
    .unwrap();
    world.vip_to(&[42]);
    for packet in [
        "tcp 10.0.1.4:1 > 10.0.1.5:2 S",
        "tcp 10.0.1.4:2 > 10.0.1.2:2 S",
        "udp 10.0.1.4:1 > 10.0.1.5:2",
        "udp 10.0.1.4:1 > 10.0.1.5:2",
    ] {
        assert_eq!(world.tagged("b", packet, Some(99)), "[] to [6, 73, 28]");
    }
    for place in ["net 1 4096", "vxlan 1 4096"] {
        let syn = |task| world.tagged(place, "tcp 10.0.1.5:1 > 10.0.1.4:80 S", task);
        assert_eq!([syn(Some(FAR as u8)), syn(None)], ["[] to [2, 42, a]"; 2]);
        assert!(syn(Some(51)).contains("VTEP_SRC"));
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn egress_needs_a_rule_but_dns_and_replies_to_clients_need_none() {
    let world = World::identified();
    world.protect(OF_TG.0, 2, &[(PEER_INTERNET, 6, 443)]);
    world.allow_egress(2, ("10.1.0.0", 16), 6, 5432);
    world.allow_egress(2, ("10.1.2.0", 24), 0, 0);
    world.allow_egress(2, ("::", 0), 0, 0);
    world.maps.set::<Peers>(&ip("203.0.113.7"), &Peer { node: 2, ipv6: 0 }).unwrap();
    world.mesh_to(&[53]);
    let call = |to: &str| world.step(&format!("tg: tcp 172.31.0.3:4000 > {to} S"));
    for to in ["10.1.9.9:5432", "10.1.2.3:22", "203.0.113.1:443", "172.32.0.1:443"] {
        assert_eq!(call(to), "pass", "{to}");
    }
    for to in [
        "10.1.9.9:443",
        "10.2.0.1:5432",
        "203.0.113.1:80",
        "203.0.113.7:443",
        "172.30.0.1:443",
        "169.254.1.1:443",
        "10.20.20.100:30000",
    ] {
        assert_eq!(call(to), format!("out tg [POLICY]: tcp {to} > 172.31.0.3:4000 RA"));
    }
    world.check("
        tg: udp 172.31.0.3:1 > 10.1.9.9:5432 => drop POLICY
        tg: udp 172.31.0.3:1 > 10.1.9.9:5432 frag=later => drop POLICY
        tg: udp 172.31.0.3:1 > 169.254.77.53:53 => dns: udp 169.254.192.3:1 > 169.254.77.53:53
        net 1 1: tcp 10.20.20.60:4000 > 172.31.0.3:80 S => peer tg: tcp 10.20.20.60:4000 > 172.31.0.3:80 S
        tg: tcp 172.31.0.3:80 > 10.20.20.60:4000 SA => node 1 vni 2: tcp 172.31.0.3:80 > 10.20.20.60:4000 SA
        ");
}

#[test]
#[ignore = "needs root; run by make test"]
fn ipv6_is_judged_on_overlays_and_gateways() {
    let world = World::identified();
    let on_overlay = |last| Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, 0, last);
    let net = VniValue {
        addr: ip("10.0.1.0"),
        mask: Be32::mask(24),
        prefix: Be128::new(on_overlay(0)),
        ..VniValue::default()
    };
    world.maps.set::<Vnis>(&OVERLAY, &net).unwrap();
    world.iface(TG, 0, "172.31.0.3", 3, IFACE_GW | IFACE_IPV6);
    world.protect(OF_B.0, 2, &[(FAR, 6, 443), (OF_T.1, 6, 443)]);
    world.protect(OF_TG.0, 4, &[(PEER_INTERNET, 6, 443)]);
    world.allow_egress(4, ("fd01::", 64), 6, 443);
    let gateway = gateway6(Ipv4Addr::new(172, 31, 0, 3));
    for (place, from, to) in [
        ("t", on_overlay(3), on_overlay(4)),
        ("net 1 4096", on_overlay(5), on_overlay(4)),
        ("tg", gateway, "fd01::1".parse().unwrap()),
        ("tg", gateway, "2001:db8::1".parse().unwrap()),
    ] {
        let send = |text| {
            ipv6::run(&world, place, &ipv6::between([from, to], 64, text))
                .map(|it| it[14..].to_vec())
        };
        assert_eq!(send("tcp 1 > 443 S"), Ok(ipv6::between([from, to], 64, "tcp 1 > 443 S")));
        assert_eq!(send("udp 1 > 443"), Err("drop POLICY".to_owned()));
        let reset = send("tcp 1 > 22 S").unwrap();
        assert_eq!((&reset[24..40], reset[53]), (&from.octets()[..], 0x14), "{place}");
        assert_eq!(frame::checksum(&[&reset[4..6], &[0, 6], &reset[8..]]), 0);
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn single_datagrams_are_counted_without_a_policy_and_replies_are_no_calls() {
    let world = World::identified();
    for _ in 0..3 {
        world.step("net 1 4096: udp 10.0.1.5:4000 > 10.0.1.4:53");
        world.step("t: udp 10.0.1.3:4000 > 10.0.1.4:53");
        world.step("b: udp 10.0.1.4:53 > 10.0.1.3:4000");
        world.step("tg: udp 172.31.0.3:4000 > 10.1.1.1:123");
    }
    assert_eq!(world.counted(), ["30>0:123 [1, 0, 0]", "30>40:53 [1, 0, 0]", "50>40:53 [1, 0, 0]"]);
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_port_scan_uses_only_its_share_of_the_counters_and_the_loss_is_counted() {
    let world = World::identified();
    world.protect(OF_B.0, 2, &[]);
    let scan = |port: u32| world.step(&format!("net 1 4096: udp 10.0.1.5:1 > 10.0.1.4:{port}"));
    let total = |index| world.maps.get::<FlowTotals>(&index).unwrap().unwrap();
    (0..FLOW_SHARE + 10).for_each(|port| assert_eq!(scan(port), "drop POLICY"));
    world.step("t: udp 10.0.1.3:1 > 10.0.1.4:2");
    assert_eq!((world.counted().len(), total(TOTAL_UNCOUNTED)), (2049, 10));
    make_room(&world.maps).unwrap();
    scan(9999);
    assert_eq!(
        (world.counted().len(), total(TOTAL_EVICTED), total(FLOW_DENIED)),
        (1538, 512, 2060)
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn the_reset_on_an_encrypted_network_is_encrypted() {
    let world = World::identified();
    let (maps, node, addr) = (&world.maps, 1 | NODE_ENCRYPTED, ip("10.0.1.5"));
    maps.set::<Conf>(&0, &ConfValue { wx_if: WX, ..maps.get::<Conf>(&0).unwrap().unwrap() })
        .unwrap();
    maps.set::<Nodes>(&node, &Node { addr: ip("10.20.20.110"), ..Node::default() }).unwrap();
    maps.set::<Vnis>(&OVERLAY, &VniValue { flags: VNI_ENCRYPTED, ..VniValue::default() }).unwrap();
    maps.set::<Eps>(
        &EpKey { vni: OVERLAY, addr },
        &Ep { kind: EP_REMOTE, node, addr, identity: identity(FAR), ..Ep::default() },
    )
    .unwrap();
    world.protect(OF_B.0, 2, &[(FAR, 6, 80)]);
    world.check("
        encrypted 1 4096: tcp 10.0.1.5:1 > 10.0.1.4:80 S => peer b: tcp 10.0.1.5:1 > 10.0.1.4:80 S
        encrypted 1 4096: tcp 10.0.1.5:1 > 10.0.1.4:22 S => encrypted node 1 vni 4096 [POLICY]: tcp 10.0.1.4:22 > 10.0.1.5:1 RA
        ");
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_caller_that_loses_its_name_or_stack_loses_its_connections() {
    let caller = Identity { stack: 7, ..identity(FAR) };
    for (allowed, changed) in
        [(FAR, Identity { name: 51, ..caller }), (7, Identity { stack: 8, ..caller })]
    {
        let world = World::identified();
        world.protect(OF_B.0, 2, &[(allowed, 6, 80)]);
        world.remote("10.0.1.5", caller);
        let send =
            |flags| world.step(&format!("net 1 4096: tcp 10.0.1.5:4000 > 10.0.1.4:80 {flags}"));
        assert!(send("S").starts_with("peer b") && send("A").starts_with("peer b"));
        world.remote("10.0.1.5", changed);
        assert!(send("A").contains("[POLICY]"));
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_datagram_allows_replies_only_until_it_expires() {
    let world = World::identified();
    world.protect(OF_B.0, 2, &[]);
    world.step("b: udp 10.0.1.4:4000 > 10.0.1.5:53");
    let reply = "net 1 4096: udp 10.0.1.5:53 > 10.0.1.4:4000";
    assert!(world.step(reply).starts_with("peer b"));
    for (key, mut connection) in world.maps.entries::<PolicyCt>().unwrap() {
        connection.expires = 0;
        world.maps.set::<PolicyCt>(&key, &connection).unwrap();
        let open = world.maps.get::<PolicyOpen>(&key).unwrap().unwrap();
        world.maps.set::<PolicyOpen>(&key, &PolicyOpenValue { expires: 0, ..open }).unwrap();
    }
    assert_eq!(world.step(reply), "drop POLICY");
}

#[test]
#[ignore = "needs root; run by make test"]
fn an_icmp_error_opens_no_connection() {
    let world = World::identified();
    world.protect(OF_B.0, 2, &[]);
    world.step("b: udp 10.0.1.4:4000 > 10.0.1.5:53");
    world.step("net 1 4096: unreach 10.0.1.5 > 10.0.1.4 about (udp 10.0.1.4:161 > 10.0.1.5:53)");
    world.check("net 1 4096: udp 10.0.1.5:53 > 10.0.1.4:161 => drop POLICY");
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_long_range_has_exactly_its_ports() {
    let world = World::identified();
    world.protect(OF_B.0, 2, &[]);
    world.protect(OF_TG.0, 4, &[]);
    for (port, shift) in port_blocks(1_001, 60_000) {
        let (port, proto) = (port.into(), 17);
        let rule = RuleKey { policy: 2, peer: PEER_ANYBODY, port, proto, shift, pad: [0; 4] };
        world.maps.set::<PolicyRules>(&rule, &1).unwrap();
        let prefix = EgressKey::of_prefix([10, 1, 0, 0].into(), 16);
        let rule = EgressKey { policy: 4, port, proto, is_ipv6: shift, ..prefix };
        world.maps.set::<EgressRules>(&rule, &1).unwrap();
    }
    for port in (1..65_536).step_by(997).chain(990..1_030).chain(59_980..60_020) {
        for call in ["t: udp 10.0.1.3:1 > 10.0.1.4", "tg: udp 172.31.0.3:1 > 10.1.0.1"] {
            let is_denied = world.step(&format!("{call}:{port}")) == "drop POLICY";
            assert_ne!(is_denied, (1_001..=60_000).contains(&port), "{call}:{port}");
        }
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_name_allows_only_its_ports_and_the_addresses_that_the_service_has_looked_up() {
    let world = World::identified();
    world.protect(OF_TG.0, 2, &[(70, 17, 443), (PEER_INTERNET, 17, 123)]);
    for (caller, last, peer) in [(OF_TG.1, 1, 70), (OF_TG.1, 2, 71), (FAR, 3, 70)] {
        let addr = EgressKey::of_prefix([203, 0, 113, last].into(), 32).addr;
        let names = Resolved { name: 9, peers: [9, 9, 9, 9, 9, 9, 9, peer], used: 0, pad: 0 };
        world.maps.set::<ResolvedMap>(&ResolvedKey { caller, addr }, &names).unwrap();
    }
    world.allow_egress(POLICY_OF_NODES.into(), ("203.0.113.9", 32), 0, 0);
    world.check(
        "
        tg: udp 172.31.0.3:1 > 203.0.113.1:443 => pass
        tg: udp 172.31.0.3:1 > 203.0.113.1:444 => drop POLICY
        tg: udp 172.31.0.3:1 > 203.0.113.2:443 => drop POLICY
        tg: udp 172.31.0.3:1 > 203.0.113.3:443 => drop POLICY
        tg: udp 172.31.0.3:1 > 203.0.113.8:123 => pass
        tg: udp 172.31.0.3:1 > 203.0.113.9:123 => drop POLICY
        ",
    );
    assert!(world.counted().contains(&"30>9:443 [1, 0, 0]".to_owned()), "{:?}", world.counted());
}
