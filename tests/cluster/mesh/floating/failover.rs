//! Failures of a holder: power, link, partition; and load that is no failure.

use std::thread::{available_parallelism, sleep};
use std::time::{Duration, Instant};

use swarmnet_tests::harness::clients::Client;
use swarmnet_tests::harness::floating::{holder, holders};

use super::{ADDRESS, ADDRESS6, PORT, PORT6, create, move_to, others, wait_until_healthy};
use crate::lab::{HOSTS, Lab, address, assert_contains, wait_for, within};
use crate::mesh::ipv6::change_addresses;
use crate::platforms::products::swarmnet;

/// Half of the clients are idle, the others wait for an answer. The tasks have changed since they connected.
pub(crate) fn keeps_connections_without_the_only_manager(lab: &Lab) {
    change_addresses(lab, "add");
    create(lab, &format!("{ADDRESS},{ADDRESS6}"), "--replicas 3");
    move_to(lab, "master", &[ADDRESS, ADDRESS6]);
    let mut open: Vec<_> =
        [PORT, PORT6].iter().flat_map(|port| Client::outside(lab, port).connect(60)).collect();
    open.retain(|connection| connection.task != "master");
    assert!(open.len() > 40);
    lab.converge("service scale web=6");
    open.iter_mut().step_by(2).for_each(|it| it.send(Duration::from_secs(3)).unwrap());
    // The tasks acknowledge the requests, so that the clients have nothing to repeat.
    sleep(Duration::from_millis(500));
    lab.lab_ok(&["kill", "master", "host"]);
    let next = holder(lab, &others("master"), ADDRESS);
    for (number, connection) in open.iter_mut().enumerate() {
        let answer = if number % 2 == 0 { connection.receive() } else { connection.request() };
        assert_eq!(
            answer.map_err(|error| error.kind()).as_ref(),
            Ok(&connection.task),
            "connection {number}"
        );
    }
    assert_contains(&swarmnet(lab, next, "debug ingress"), "master failed");
    lab.lab_ok(&["start", "master", "host"]);
    wait_for("master to know the holder", || {
        swarmnet(lab, "master", "debug ingress").contains("master failed")
    });
    assert_eq!(holders(lab, &HOSTS, ADDRESS), [next]);
}

/// Checks that clients have answers again within a second of a fault.
fn assert_short_gap(client: &Client, name: &str, fault: impl FnOnce() -> String) {
    let load = client.load();
    fault();
    sleep(Duration::from_millis(1500));
    let outcome = load.finish();
    println!("  {name}: {outcome:?}");
    assert!(outcome.gap < Duration::from_secs(1), "{name}");
}

/// The address is on a second interface, so heartbeats go on when its link is down.
pub(crate) fn moves_within_a_second(lab: &Lab) {
    const PUBLIC: &str = "192.168.7.200";
    let on_client = |line: String| lab.ok("client", &["sh", "-ec", &line]);
    on_client(
        "ip link add public up type bridge; ip addr add 192.168.7.50/24 dev public".to_owned(),
    );
    for host in HOSTS {
        on_client(format!(
            "ip link add name to-{host} master public up type veth peer name eth1 netns {}",
            lab.daemon_pid(host)
        ));
        let own = address(host).replace("10.20.20", "192.168.7");
        lab.ok(
            host,
            &["sh", "-ec", &format!("ip addr add {own}/24 dev eth1; ip link set eth1 up")],
        );
    }
    create(lab, &format!("{PUBLIC},{ADDRESS}"), "--mode global");
    wait_until_healthy(lab);
    let first = holder(lab, &HOSTS, PUBLIC);
    assert_short_gap(&Client::outside(lab, &format!("{PUBLIC}:8080")), "link down", || {
        on_client(format!("ip link set to-{first} down"))
    });
    on_client(format!("ip link set to-{first} up"));
    wait_until_healthy(lab);
    assert_ne!(holder(lab, &HOSTS, PUBLIC), first);
    for cut_off in HOSTS {
        others(cut_off).iter().for_each(|other| _ = lab.lab_ok(&["cut", cut_off, other]));
        wait_for("two holders", || holders(lab, &HOSTS, ADDRESS).len() == 2);
        lab.lab_ok(&["heal"]);
        let healed = Instant::now();
        assert_ne!(holder(lab, &HOSTS, ADDRESS), cut_off);
        println!("  one holder {:?} after the partition", healed.elapsed());
        assert!(healed.elapsed() < Duration::from_secs(2));
        wait_until_healthy(lab);
    }
    move_to(lab, "master", &[ADDRESS]);
    assert_short_gap(&Client::outside(lab, PORT), "power cut", || {
        lab.lab_ok(&["kill", "master", "host"])
    });
}

pub(crate) fn leaves_a_node_whose_daemon_stays_away(lab: &Lab) {
    create(lab, ADDRESS, "--constraint node.role==manager");
    move_to(lab, "node01", &[ADDRESS]);
    let load = Client::outside(lab, PORT).load();
    lab.lab_ok(&["kill", "node01", "daemon"]);
    let next = holder(lab, &others("node01"), ADDRESS);
    wait_for("one answer to ARP", || {
        lab.sh("client", &format!("busybox arping -b -c 1 -w 1 -I eth0 {ADDRESS}"))
            .stdout
            .contains("Received 1 ")
    });
    lab.lab_ok(&["start", "node01", "daemon"]);
    wait_until_healthy(lab);
    assert_eq!(holders(lab, &HOSTS, ADDRESS), [next]);
    load.assert_no_failure("a minute without the daemon");
}

pub(crate) fn stays_for_ten_busy_minutes(lab: &Lab) {
    create(lab, ADDRESS, "--mode global");
    let takeovers = || {
        HOSTS.map(|host| {
            lab.lab_ok(&["logs", host, "daemon"]).matches("floating address taken").count()
        })
    };
    let (before, load) = (takeovers(), Client::outside(lab, PORT).load());
    assert!(before.iter().any(|count| *count > 0));
    let hosts = HOSTS.iter().cycle().take(available_parallelism().unwrap().get().max(HOSTS.len()));
    let busy: Vec<_> = hosts
        .map(|host| lab.spawn(host, &["timeout", "600", "sh", "-c", "while :; do :; done"]))
        .collect();
    busy.into_iter().for_each(|mut it| assert_eq!(it.wait().unwrap().code(), Some(124)));
    load.assert_no_failure("ten busy minutes");
    assert_eq!(takeovers(), before);
}

/// A node outside the tunnel hears no holder, and could not serve the clients that it would attract.
pub(crate) fn stays_off_nodes_outside_the_tunnel(lab: &Lab) {
    create(lab, ADDRESS, "--constraint node.role==manager");
    move_to(lab, "node01", &[ADDRESS]);
    let block = |host: &str| {
        for way in ["iifname", "oifname"] {
            lab.switch_nft(&format!(
                "add rule bridge firewall forward {way} {host} udp dport 4789 drop"
            ));
        }
    };
    lab.switch_nft("add table bridge firewall; add chain bridge firewall forward { type filter hook forward priority 0; }");
    block("node02");
    assert!(!within(Duration::from_secs(3), || holders(lab, &HOSTS, ADDRESS) != ["node01"]));
    lab.switch_nft("flush table bridge firewall");
    block("node01");
    wait_for("another holder", || holder(lab, &HOSTS, ADDRESS) != "node01");
    lab.switch_nft("delete table bridge firewall");
    move_to(lab, "node01", &[ADDRESS]);
    lab.docker("node rm --force node02");
    lab.docker("node rm --force node01");
    wait_for("the last node as holder", || holders(lab, &HOSTS, ADDRESS) == ["master"]);
    Client::outside(lab, PORT).connect(1);
}
