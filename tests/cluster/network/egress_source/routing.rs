//! Source addresses on a second uplink, with routing rules and strict reverse path filtering.

use std::net::UdpSocket;
use std::time::Duration;

use swarmnet_tests::harness::clients::Client;
use swarmnet_tests::harness::variant::Variant;

use super::outside::{Caller, Outside, PORT, url};
use super::{LABEL, await_status, has_task, run, set_label, trace};
use crate::lab::{Lab, address, assert_contains, binaries, wait_for};
use crate::platforms::products::swarmnet;

const SOURCE: &str = "10.20.40.110";
const SOURCE6: &str = "fd40::110";
/// Addresses of the client host to which only the tables of the second uplink lead.
const SERVER: &str = "198.51.100.7";
const SERVER6: &str = "2001:db8:7::7";

fn add_second_uplink(lab: &Lab) {
    let cable = format!(
        "ip link add wan1 netns {0}-node01 type veth peer wan1 netns {0}-client",
        lab.name()
    );
    let added = lab.on_switch(&["sh", "-c", &cable]);
    assert!(added.ok(), "{}", added.text());
    let on_client = format!(
        "ip link set wan1 up
         ip address add 10.20.40.50/24 dev wan1
         ip address add fd40::50/64 dev wan1 nodad
         ip address add {SERVER} dev lo
         ip address add {SERVER6} dev lo"
    );
    run(lab, "client", &on_client);
    let on_node = format!(
        "sysctl -q net.ipv4.conf.all.rp_filter=1 net.ipv4.conf.wan1.rp_filter=1
         ip link set wan1 up
         ip address add {SOURCE}/24 dev wan1
         ip address add fd40::1/64 dev wan1 nodad preferred_lft 0
         ip address add {SOURCE6}/64 dev wan1 nodad
         ip -4 route add default via 10.20.40.50 table 140
         ip -6 route add default via fd40::50 table 140"
    );
    run(lab, "node01", &on_node);
    add_rules_of_second_uplink(lab);
}

fn add_rules_of_second_uplink(lab: &Lab) {
    run(lab, "node01", &format!("ip -4 rule add from {SOURCE} lookup 140 priority 140"));
    run(lab, "node01", "ip -6 rule add from fd40::/64 lookup 140 priority 140");
}

/// Returns the rules for gateway addresses.
fn own_rules(lab: &Lab) -> Vec<String> {
    let rules = run(lab, "node01", "ip -4 rule; ip -6 rule");
    let own =
        rules.lines().filter(|rule| rule.contains("from 172.31.24") || rule.contains("from fd73:"));
    own.map(str::to_owned).collect()
}

pub(crate) fn follows_the_rules_of_both_ip_versions(lab: &Lab) {
    lab.form();
    let outside = Outside::start(lab);
    add_second_uplink(lab);
    lab.docker("network create --driver overlay --opt com.docker.network.host_ipv6=fd40::1 out");
    let label = format!("--label {LABEL}={SOURCE},fd40::/64");
    lab.docker(&format!("service create --detach --name mail --network out {label} whoami"));
    await_status(lab, "source address fd40::/64 with ipv6-egress is not on node01");
    lab.set_options("node01", "ipv6-egress = true");
    wait_for("a task", || has_task(lab, "node01", "mail"));
    let mail = Caller { lab, host: "node01", service: "mail" };
    assert_eq!(mail.seen_at(&url(SERVER)).as_deref(), Some(SOURCE));
    mail.await_source(SERVER6, SOURCE6);
    // The operator's rule also matches the replies of this neighbour.
    mail.await_source("fd40::50", SOURCE6);
    outside.assert_sources(&[SOURCE, SOURCE6]);
    wait_for("a trace", || trace(lab, "mail", SERVER).contains("is routed through wan1"));
    containers_of_the_engine_stay_within_reach(mail);

    run(lab, "node01", &format!("ip address del {SOURCE6}/64 dev wan1"));
    await_status(lab, "this node has no address in fd40::/64");
    outside.take_sources();
    assert_eq!(mail.seen_at(&url(SERVER6)), None);
    outside.assert_sources(&[]);
    // The network's option now applies to IPv6. An address that is named may be deprecated.
    set_label(lab, "mail", SOURCE);
    mail.await_source(SERVER6, "fd40::1");

    changes_of_the_rules_apply(mail);
    if Variant::Awkward.is_on() {
        the_rules_of_networkd_apply(mail);
    }
    nothing_leaves_without_the_nft_table(mail, &outside);
    assert!(!own_rules(lab).is_empty());
    lab.ok("node01", &["docker", "swarm", "leave"]);
    assert_eq!(own_rules(lab), [""; 0]);
    assert_contains(&run(lab, "node01", "ip rule"), &format!("from {SOURCE} lookup 140"));
}

fn containers_of_the_engine_stay_within_reach(mail: Caller<'_>) {
    mail.lab.lab_ok(&["engine", "node01", "--", "run", "-d", "-p", "8081:80", "whoami"]);
    let port = format!("http://{}:8081/", address("node01"));
    wait_for("an answer of the container", || mail.seen_at(&port).is_some());
}

fn changes_of_the_rules_apply(mail: Caller<'_>) {
    let lab = mail.lab;
    let prohibition = format!("from 10.20.40.0/24 to {SERVER} ipproto tcp prohibit priority 139");
    run(lab, "node01", &format!("ip rule add {prohibition}"));
    wait_for("the new rule", || mail.seen_at(&url(SERVER)).is_none());
    run(lab, "node01", &format!("ip rule del {prohibition}"));
    run(lab, "node01", &format!("ip rule add from {SOURCE} prohibit priority 139"));
    wait_for("a failed trace", || trace(lab, "mail", SERVER).contains("the node has no route"));
    run(lab, "node01", &format!("ip rule del from {SOURCE} prohibit priority 139"));
    mail.await_source(SERVER, SOURCE);

    let gateway = lab.address_in("node01", "mail", "gw0");
    run(lab, "node01", &format!("ip rule del from {gateway} lookup 140"));
    mail.await_source(SERVER, SOURCE);
    let verified = lab.sh("node01", &format!("{}/swarmnet debug verify", binaries().display()));
    assert!(verified.ok(), "{}", verified.text());
    assert!(!swarmnet(lab, "master", "status").contains('✗'));
}

fn nothing_leaves_without_the_nft_table(mail: Caller<'_>, outside: &Outside<'_>) {
    let lab = mail.lab;
    set_label(lab, "mail", SOURCE);
    mail.await_source(SERVER, SOURCE);
    lab.lab_ok(&["stop", "node01", "daemon"]);
    run(lab, "node01", "nft delete table ip swarmnet; nft delete table ip6 swarmnet");
    outside.take_sources();
    assert_eq!([SERVER, SERVER6].map(|server| mail.seen_at(&url(server))), [None, None]);
    outside.assert_sources(&[]);
    lab.lab_ok(&["start", "node01", "daemon"]);
    mail.await_source(SERVER6, "fd40::1");
}

/// Only the switch is behind the second uplink of an awkward host.
fn the_rules_of_networkd_apply(mail: Caller<'_>) {
    const ON_WAN: &str = "10.20.30.110";
    let lab = mail.lab;
    // This replaces the task, so it must precede the socket.
    set_label(lab, "mail", ON_WAN);
    let server = format!("192.0.2.1:{PORT}");
    let listen = |address| UdpSocket::bind(address).unwrap();
    let listener = Client::on_host(lab, "switch", &server).spawn(listen).join().unwrap();
    let open = |_| UdpSocket::bind("0.0.0.0:0").unwrap();
    let socket = Client::in_task(lab, "node01", "mail", &server).spawn(open).join().unwrap();
    for end in [&listener, &socket] {
        end.set_read_timeout(Some(Duration::from_secs(1))).unwrap();
    }
    let answered_source = || {
        socket.send_to(b"hello", &server).ok()?;
        let (_, caller) = listener.recv_from(&mut [0; 8]).ok()?;
        listener.send_to(b"hello", caller).ok()?;
        socket.recv(&mut [0; 8]).ok()?;
        Some(caller.ip().to_string())
    };
    wait_for("an answer through wan0", || answered_source().as_deref() == Some(ON_WAN));

    // When networkd configures an interface, it removes foreign rules. No daemon could restore ours.
    let rules = own_rules(lab);
    lab.lab_ok(&["stop", "node01", "daemon"]);
    run(lab, "node01", "ip link add sw-other up type veth peer other; ip link set other up");
    wait_for("networkd removes the foreign rules", || {
        let remaining = run(lab, "node01", "ip -4 rule; ip -6 rule");
        !remaining.contains(SOURCE) && !remaining.contains("from fd40::/64")
    });
    assert_eq!(own_rules(lab), rules);
    assert_eq!(answered_source().as_deref(), Some(ON_WAN));
    add_rules_of_second_uplink(lab);
    lab.lab_ok(&["start", "node01", "daemon"]);
    wait_for("the daemon", || lab.sh("node01", "docker info").ok());
}
