//! Links, routes, neighbours and the nft table against the real kernel, in namespaces of their own.

use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Instant;

use swarmnet_agent::firewall::write::engine_resolver::untrack;
use swarmnet_agent::firewall::write::nft_ports::ServedPort;
use swarmnet_agent::firewall::write::nft_rules::TableSpec;
use swarmnet_agent::firewall::write::{iptables, nft};
use swarmnet_agent::netlink::family::Family;
use swarmnet_agent::netlink::ipv6::ROUTES6_MAX;
use swarmnet_agent::netlink::link::{Framing, LinkKind, VethEnd};
use swarmnet_agent::netlink::monitor::{ChangeSignal, HostChange, Monitor, Subject};
use swarmnet_agent::netlink::neighbor::Neighbor;
use swarmnet_agent::netlink::route::{HostRoute, OnlinkRoute, ResolvedRoute};
use swarmnet_agent::netlink::snapshot::Snapshot;
use swarmnet_agent::netlink::{Netlink, blackholes, sysctl, xfrm};
use swarmnet_model::Protocol;

use crate::test_host::{on_a_new_host, run, try_run};

fn end(name: &str, last: u8) -> VethEnd {
    VethEnd { name: name.to_owned(), mac: [2, 0, 0, 0, 0, last], index: None }
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_veth_pair_reads_back_as_it_was_made() {
    on_a_new_host(|_host| async {
        let netlink = Netlink::open().unwrap();
        netlink.add_veth(&end("swo1", 1), &end("swp1", 2), 1450).await.unwrap();
        let links = netlink.links().await.unwrap();
        let (host, peer) = (&links["swo1"], &links["swp1"]);
        assert_eq!((host.mac, host.mtu, host.up), ([2, 0, 0, 0, 0, 1], 1450, true));
        assert_eq!((peer.mac, peer.mtu, peer.up), ([2, 0, 0, 0, 0, 2], 1450, false));
        assert_eq!((host.kind, host.framing), (LinkKind::Veth, Framing::Ethernet));
        let again = netlink.add_veth(&end("swo1", 1), &end("swp1", 2), 1450).await.unwrap_err();
        assert!(again.is_exists(), "{again}");
        netlink.delete_link(host.index).await.unwrap();
        netlink.delete_link(host.index).await.unwrap();
        assert!(!netlink.links().await.unwrap().contains_key("swp1"));
    });
}

#[test]
#[ignore = "needs root; run by make test"]
fn the_vxlan_device_collects_metadata() {
    on_a_new_host(|_host| async {
        let netlink = Netlink::open().unwrap();
        netlink.add_vxlan("swn-vx", 4789).await.unwrap();
        let link = netlink.link("swn-vx").await.unwrap();
        assert_eq!(link.kind, LinkKind::Vxlan { port: 4789, external: true });
        assert!(link.up);
    });
}

#[test]
#[ignore = "needs root; run by make test"]
fn routes_and_neighbors_read_back_as_they_were_written() {
    on_a_new_host(|_host| async {
        let netlink = Netlink::open().unwrap();
        netlink.add_veth(&end("swg1", 1), &end("swp1", 2), 1450).await.unwrap();
        netlink.set_up(netlink.link("swp1").await.unwrap().index).await.unwrap();
        run("ip", &["addr", "add", "10.20.20.100/32", "dev", "lo"]);
        let ifindex = netlink.link("swg1").await.unwrap().index;
        let addr = Ipv4Addr::new(172, 31, 240, 1);
        for source in [None, Some(Ipv4Addr::new(10, 20, 20, 100))] {
            let route = HostRoute { addr, ifindex, source };
            netlink.set_host_route(route).await.unwrap();
            assert_eq!(netlink.routes().await.unwrap().hosts, [route]);
        }
        for mac in [[2, 0, 0, 0, 0, 9], [2, 0, 0, 0, 0, 8]] {
            let neighbor = Neighbor { ifindex, addr, mac };
            netlink.set_neighbor(neighbor).await.unwrap();
            assert_eq!(netlink.permanent_neighbors().await.unwrap(), [neighbor]);
        }
        let route = netlink.routes().await.unwrap().hosts[0];
        netlink.delete_host_route(route).await.unwrap();
        netlink.delete_host_route(route).await.unwrap();
        assert!(netlink.routes().await.unwrap().hosts.is_empty());
        let net = "169.254.192.0/19".parse().unwrap();
        let onlink = OnlinkRoute { net, via: Ipv4Addr::new(169, 254, 1, 1), ifindex, mtu: None };
        for _ in 0..2 {
            netlink.set_onlink_route(onlink).await.unwrap();
        }
        let shown = run("ip", &["route", "get", "169.254.192.7"]);
        assert!(shown.starts_with("169.254.192.7 via 169.254.1.1 dev swg1"), "{shown}");
        netlink.delete_link(ifindex).await.unwrap();
        assert!(netlink.routes().await.unwrap().hosts.is_empty());
    });
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_reservation_reads_back_and_changes_no_lookup() {
    on_a_new_host(|_host| async {
        let netlink = Netlink::open().unwrap();
        netlink.add_veth(&end("wan0", 1), &end("wan1", 2), 1500).await.unwrap();
        let ip = |line: &str| run("ip", &line.split(' ').collect::<Vec<_>>());
        ip("link set wan1 up");
        ip("addr add 198.51.100.1/24 dev wan0");
        ip("route replace default via 198.51.100.2");
        ip("route add throw 10.99.0.0/20");
        let lookup = |tos: &str| ip(&format!("route get 172.31.240.9 tos {tos}"));
        let lookups = || ["0x00", "0x1c", "0xfc"].map(lookup);
        let ways = lookups();
        let table = ip("route");
        let networks = netlink.routes().await.unwrap().networks;
        for pool in ["172.31.240.0/20", "172.31.240.0/20", "10.99.0.0/20"] {
            let wanted = [pool.parse().unwrap()].into();
            netlink.set_reservations(&wanted).await.unwrap();
            let routes = netlink.routes().await.unwrap();
            assert_eq!(routes.reservations, wanted);
            assert_eq!(routes.networks, networks, "the pool does not look taken");
            assert!(ip("route show scope link").contains(pool), "the engine sees it");
            assert_eq!(lookups(), ways);
        }
        netlink.set_reservations(&[].into()).await.unwrap();
        assert_eq!(ip("route"), table, "the operator's route stays");
    });
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_full_ipv6_routing_table_does_not_slow_a_reading_of_the_host() {
    on_a_new_host(|host| async move {
        let netlink = Netlink::open().unwrap();
        netlink.add_veth(&end("wan0", 1), &end("wan1", 2), 1500).await.unwrap();
        // An address from DHCPv6 has no prefix of its own, and its neighbour is the host's, too.
        let mut lines = "link set wan1 up\nroute add fd20::/64 dev wan0\n".to_owned();
        for address in ["fd20::100/128", "fd20::101/128", "fd21::1/48", "fd22::1/128"] {
            lines += &format!("addr add {address} dev wan0 nodad\n");
        }
        let route = |n: u32| format!("route add 2001:{:x}:{:x}::/48 dev wan0\n", n >> 8, n & 0xff);
        // Without optimization, a listing of them all takes nearly as long as a call may.
        let count = if cfg!(debug_assertions) { 66_000 } else { 200_000 };
        lines.extend((0..count).map(route).chain(["route add ::/0 dev wan0".to_owned()]));
        let file = host.bpffs().with_file_name("routes");
        std::fs::write(&file, lines).unwrap();
        run("ip", &["-6", "-batch", file.to_str().unwrap()]);

        let began = Instant::now();
        let prefixes = Snapshot::read(&netlink).await.unwrap().ipv6.prefixes;
        let reading = began.elapsed();
        let prefixes: Vec<_> = prefixes.iter().map(|(at, bits)| format!("{at}/{bits}")).collect();
        assert_eq!(prefixes, ["fd20::100/64", "fd20::101/64", "fd21::1/48"]);
        let routes = netlink.routes6().await.unwrap();
        let listing = began.elapsed() - reading;
        assert_eq!((routes.len(), routes[0].net.prefix()), (ROUTES6_MAX, 0));
        println!("a reading of the host: {reading:?}; listing the routes: {listing:?}");
        assert!(reading < listing);
    });
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_vpn_that_takes_all_ipv6_hides_no_subnet_and_no_route_to_tasks() {
    on_a_new_host(|_host| async {
        let netlink = Netlink::open().unwrap();
        netlink.add_veth(&end("wan0", 1), &end("vpn0", 2), 1500).await.unwrap();
        let ip = |line: &str| run("ip", &Vec::from_iter(line.split(' ')));
        ip("link set vpn0 up");
        ip("-6 addr add fd20::100/128 dev wan0 nodad");
        ip("-6 route add fd20::/64 dev wan0");
        ip("-6 route add default dev vpn0 table 52");
        ip("-6 rule add table 52");
        let index = netlink.link("wan0").await.unwrap().index;
        netlink.route_gateways6(index).await.unwrap();
        let config = netlink.ipv6_config().await.unwrap();
        assert_eq!(config.prefixes.get(&"fd20::100".parse().unwrap()), Some(&64));
        assert_eq!(config.gateways_device, Some(index));
        ip("-6 route del fd73:776e::/96 table local");
        assert_eq!(netlink.ipv6_config().await.unwrap().gateways_device, None);
    });
}

#[test]
#[ignore = "needs root; run by make test"]
fn devices_and_addresses_that_come_later_are_told() {
    on_a_new_host(|_host| async {
        let monitor = Monitor::open().unwrap();
        run("ip", &["link", "add", "late0", "type", "bridge"]);
        let HostChange::Link(link) = monitor.next().await.unwrap() else { panic!("a device came") };
        assert_eq!((link.name.as_str(), link.kind), ("late0", LinkKind::Bridge));
        run("ip", &["addr", "add", "10.20.20.100/24", "dev", "late0"]);
        while monitor.next().await.unwrap() != HostChange::Address {}
    });
}

#[test]
#[ignore = "needs root; run by make test"]
fn the_way_to_a_node_tells_its_device_and_the_mtu_of_the_route() {
    on_a_new_host(|_host| async {
        let netlink = Netlink::open().unwrap();
        let peer = Ipv4Addr::new(10, 20, 20, 110);
        assert!(netlink.way_to(peer).await.is_err(), "no route yet");
        netlink.add_veth(&end("up0", 1), &end("up1", 2), 9000).await.unwrap();
        netlink.set_up(netlink.link("up1").await.unwrap().index).await.unwrap();
        run("ip", &["addr", "add", "10.20.20.100/24", "dev", "up0"]);
        let ifindex = netlink.link("up0").await.unwrap().index;
        let wide =
            ResolvedRoute { ifindex, mtu: None, source: Some(Ipv4Addr::new(10, 20, 20, 100)) };
        assert_eq!(netlink.way_to(peer).await.unwrap(), Some(wide));
        run("ip", &["route", "add", "10.20.20.110/32", "dev", "up0", "mtu", "1400"]);
        let narrow = ResolvedRoute { mtu: Some(1400), ..wide };
        assert_eq!(netlink.way_to(peer).await.unwrap(), Some(narrow));
        run("ip", &["route", "replace", "10.20.20.110/32", "dev", "up0", "mtu", "lock", "1300"]);
        let narrower = ResolvedRoute { mtu: Some(1300), ..wide };
        assert_eq!(netlink.way_to(peer).await.unwrap(), Some(narrower));
    });
}

pub(crate) fn published_at(port: u16) -> ServedPort {
    ServedPort {
        protocol: Protocol::Tcp,
        port,
        address: None,
        translated: port,
        has_allow_list: false,
        is_of_host: false,
    }
}

pub(crate) fn table() -> TableSpec {
    let host = [192, 0, 2, 1].into();
    TableSpec {
        host: Some(host),
        pool: "172.31.240.0/20".parse().unwrap(),
        vxlan_port: 4789,
        published: [published_at(40_000)].into(),
        filtered: Vec::new(),
        input_families: Vec::new(),
        stand_ins_for_floating: Vec::new(),
        outer_bridges: ["br0".to_owned()].into(),
        node_bridges: ["br0".to_owned()].into(),
        has_bridge_ports: false,
        is_conntrack_busy: false,
        has_foreign_dnat: false,
        protected: true,
        guest_bridges: ["lxdbr0".to_owned()].into(),
        forwards_ipv6: false,
        ipv6_underlay: false,
        has_endpoints: true,
        sources: Default::default(),
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn the_nft_table_is_written_once_and_again_after_a_flush() {
    on_a_new_host(|_host| async {
        let mut spec = table();
        assert!(nft::ensure_table(&spec).await.unwrap());
        assert!(!nft::ensure_table(&spec).await.unwrap(), "a right table is left alone");
        run("nft", &["flush", "chain", "ip", "swarmnet", "output"]);
        assert!(nft::ensure_table(&spec).await.unwrap(), "a missing rule is noticed");
        spec.published.insert(published_at(50_000));
        assert!(nft::ensure_table(&spec).await.unwrap(), "another port is noticed");
        for change in ["flush set ip swarmnet tcp_ports", "add element ip swarmnet tcp_ports { 9 }"]
        {
            run("nft", &[change]);
            assert!(nft::ensure_table(&spec).await.unwrap(), "{change}");
        }
        run("nft", &["flush", "ruleset"]);
        assert!(nft::ensure_table(&spec).await.unwrap(), "a flush is noticed");
        nft::remove_table().await.unwrap();
        nft::remove_table().await.unwrap();
        assert!(try_run("nft", &["list", "table", "ip", "swarmnet"]).is_err());
    });
}

#[test]
#[ignore = "needs root; run by make test"]
fn our_accepts_follow_the_operators_chain_if_the_engine_has_made_it() {
    on_a_new_host(|_host| async {
        let change = |line: &str| run("iptables", &Vec::from_iter(line.split(' ')));
        assert!(!iptables::ensure_accepts(false).await.unwrap());
        _ = ["-N DOCKER-USER", "-A FORWARD -j DOCKER-USER", "-A FORWARD -j REJECT"].map(change);
        let before = change("-S");
        for lines in
            [&[][..], &["-F SWARMNET-FORWARD"], &["-D FORWARD 1", "-I FORWARD 2 -j DOCKER-USER"]]
        {
            lines.iter().for_each(|line| _ = change(line));
            assert!(iptables::ensure_accepts(true).await.unwrap());
            assert!(!iptables::ensure_accepts(true).await.unwrap());
            let forward = change("-S FORWARD");
            let targets = Vec::from_iter(forward.lines().filter_map(|it| it.split(' ').nth(3)));
            assert_eq!(targets, ["DOCKER-USER", "SWARMNET-FORWARD", "REJECT"]);
            assert_eq!(change("-S DOCKER-USER").trim(), "-N DOCKER-USER");
        }
        iptables::remove_accepts().await.unwrap();
        assert_eq!(change("-S"), before);
    });
}

#[test]
#[ignore = "needs root; run by make test"]
fn routes_of_all_tables_count() {
    on_a_new_host(|_host| async {
        let ip = |line: &str| run("ip", &Vec::from_iter(line.split(' ')));
        ip("route add 10.0.1.0/24 dev lo table 52");
        let routes = Netlink::open().unwrap().routes().await.unwrap();
        assert!(routes.networks.contains(&"10.0.1.0/24".parse().unwrap()));
        for (line, family) in [
            ("route add blackhole 192.0.2.7 table 52", Family::Ipv4),
            ("rule add from 192.0.2.7 prohibit", Family::Ipv4),
            ("route add unreachable 2001:db8::/32", Family::Ipv6),
        ] {
            assert_eq!(blackholes::families().await.unwrap(), []);
            ip(line);
            assert_eq!(blackholes::families().await.unwrap(), [family], "{line}");
            ip(&line.replace("add", "del"));
        }
    });
}

/// Rules that the engine writes into a sandbox, one by one; its resolver listens on ports 5353 and
/// 5354.
const ENGINE_RULES: [&str; 8] = [
    "-N DOCKER_OUTPUT",
    "-I OUTPUT -d 127.0.0.11 -j DOCKER_OUTPUT",
    "-N DOCKER_POSTROUTING",
    "-I POSTROUTING -d 127.0.0.11 -j DOCKER_POSTROUTING",
    "-I DOCKER_OUTPUT -d 127.0.0.11 -p udp --dport 53 -j DNAT --to-destination 127.0.0.11:5353",
    "-I DOCKER_POSTROUTING -s 127.0.0.11 -p udp --sport 5353 -j SNAT --to-source :53",
    "-I DOCKER_OUTPUT -d 127.0.0.11 -p tcp --dport 53 -j DNAT --to-destination 127.0.0.11:5354",
    "-I DOCKER_POSTROUTING -s 127.0.0.11 -p tcp --sport 5354 -j SNAT --to-source :53",
];

fn nat(rule: &str) {
    let words: Vec<_> = ["-t", "nat"].into_iter().chain(rule.split(' ')).collect();
    run("iptables", &words);
}

#[test]
#[ignore = "needs root; run by make test"]
fn the_rules_of_the_engines_resolver_go_and_those_of_the_task_stay() {
    on_a_new_host(|_host| async {
        run("touch", &["/run/netns/here"]);
        run("mount", &["--bind", "/proc/self/ns/net", "/run/netns/here"]);
        let here = Path::new("/run/netns/here");
        assert!(!untrack(here).await.unwrap(), "nothing to do");
        for (number, rule) in ENGINE_RULES.iter().enumerate() {
            assert!(!untrack(here).await.unwrap(), "{number} of its rules are there");
            nat(rule);
        }
        assert!(untrack(here).await.unwrap());
        assert!(!untrack(here).await.unwrap(), "a second look finds nothing");
        let rules = run("nft", &["list", "ruleset"]);
        assert!(!rules.contains("nat hook"), "nothing that tracks: {rules}");
        // The engine has been restarted, and the task has rules of its own.
        nat("-A OUTPUT -d 192.0.2.1 -j DNAT --to-destination 192.0.2.2");
        ENGINE_RULES.iter().for_each(|rule| nat(rule));
        assert!(untrack(here).await.unwrap());
        let rules = run("iptables", &["-t", "nat", "-S"]);
        assert!(rules.contains("192.0.2.2") && !rules.contains("DOCKER"), "{rules}");
    });
}

#[test]
#[ignore = "needs root; run by make test"]
fn kernel_settings_belong_to_the_namespace() {
    on_a_new_host(|_host| async {
        sysctl::ensure_forwarding().unwrap();
        assert!(sysctl::is_forwarding().unwrap());
        assert!(!sysctl::ensure_forwarding().unwrap(), "a right setting is left alone");
        assert!(sysctl::reserved_ports().unwrap().is_empty(), "a new namespace reserves none");
        sysctl::set_reserved_ports(&[80, 30_000].into()).unwrap();
        assert_eq!(sysctl::reserved_ports().unwrap(), [80, 30_000].into());
        let many = (20_000..26_000).step_by(2).collect();
        sysctl::set_reserved_ports(&many).unwrap();
        assert_eq!(sysctl::reserved_ports().unwrap(), many, "longer than one read of the library");
        sysctl::set_reserved_ports(&[80, 30_000].into()).unwrap();
    });
}

#[test]
#[ignore = "needs root; run by make test"]
fn policies_are_counted_by_direction() {
    on_a_new_host(|_host| async {
        assert_eq!(xfrm::policies().unwrap(), xfrm::Policies::default());
        for (direction, expected) in [("out", 0), ("in", 1)] {
            let policy = ["xfrm", "policy", "add", "dir", direction, "src", "192.0.2.1"];
            let rest = ["dst", "192.0.2.2", "tmpl", "proto", "esp", "mode", "transport"];
            run("ip", &[&policy[..], &rest].concat());
            assert_eq!(
                xfrm::policies().unwrap(),
                xfrm::Policies { inbound: expected, outbound: 1 }
            );
        }
    });
}

#[test]
#[ignore = "needs root; run by make test"]
fn changes_of_routes_forwarding_and_policies_are_signalled() {
    on_a_new_host(|_host| async {
        run("sysctl", &["net.ipv4.ip_forward=1"]);
        for (subject, change) in [
            (Subject::Network, "ip route add 192.0.2.0/24 dev lo"),
            (Subject::Network, "ip rule add from 192.0.2.1 table 7"),
            (Subject::Network, "sysctl net.ipv4.ip_forward=0"),
            (Subject::IpsecPolicies, "ip xfrm policy add dir out dst 192.0.2.2 action block"),
            (Subject::IpsecPolicies, "ip xfrm policy flush"),
        ] {
            let signal = ChangeSignal::open(subject).unwrap();
            run("sh", &["-c", change]);
            let told = tokio::time::timeout(crate::test_host::DEADLINE, signal.next());
            told.await.expect(change).unwrap();
        }
    });
}

#[test]
#[ignore = "needs root; run by make test"]
fn the_routes_to_the_mesh_precede_routing_rules() {
    on_a_new_host(|_host| async {
        let ip = |line: &str| run("ip", &Vec::from_iter(line.split(' ')));
        ip("link add mesh0 up type veth peer name mesh1");
        ip("link set mesh1 up");
        ip("addr add 10.20.20.100/32 dev lo");
        ip("route add local 198.51.100.8/31 dev mesh1");
        ip("route add local 192.0.2.0/24 dev lo table 100");
        ip("route add default dev mesh1 table 100");
        ip("rule add lookup 100");
        let netlink = Netlink::open().unwrap();
        let ifindex = netlink.link("mesh0").await.unwrap().index;
        let source = Some(Ipv4Addr::new(10, 20, 20, 100));
        for _ in 0..2 {
            netlink.route_to_mesh(ifindex, source).await.unwrap();
        }
        for address in ["169.254.87.1", "172.31.240.0"] {
            let route = ip(&format!("route get {address}"));
            assert!(route.contains("dev mesh0"), "{route}");
        }
        let table = netlink.routes().await.unwrap().local;
        assert_eq!(table.mesh.map(|route| (route.ifindex, route.source)), Some((ifindex, source)));
        assert_eq!(table.dnat_device, Some(ifindex));
        let own = Vec::from_iter(table.own.iter().map(ToString::to_string));
        assert_eq!(own, ["10.20.20.100/32", "198.51.100.8/31"]);
    });
}
