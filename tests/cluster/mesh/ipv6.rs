//! IPv6 clients of published ports.

use std::net::SocketAddr;

use swarmnet_tests::harness::lab::binaries;

use crate::lab::{HOSTS, Lab, assert_contains, wait_for};
use crate::mesh::paths::REQUESTS;

pub(crate) const CLIENT6: &str = "fd20::50";
pub(crate) const ADDRESSES: [(&str, &str); 4] = [
    ("client", CLIENT6),
    ("master", "fd20::100"),
    ("node01", "fd20::110"),
    ("node02", "fd20::120"),
];
/// Server without a container of the service.
const ENTRY: &str = "[fd20::110]";
const LARGE: u64 = 100_000_000;

pub(crate) fn change_addresses(lab: &Lab, verb: &str) {
    for (host, address) in ADDRESSES {
        lab.ok(host, &["ip", "addr", verb, &format!("{address}/64"), "dev", "eth0", "nodad"]);
    }
}

/// Returns the client that the app has seen, or curl's exit code.
pub(crate) fn seen(lab: &Lab, from: &str, at: &str) -> Result<String, Option<i32>> {
    let answer = lab.on(from, &["curl", "-gsfm", "5", &format!("http://{at}/")]);
    let client = answer.stdout.lines().find_map(|line| line.strip_prefix("Remote: "));
    let client = client.and_then(|client| client.parse::<SocketAddr>().ok());
    Ok(client.ok_or(answer.code)?.ip().to_string())
}

fn is_refused(lab: &Lab, at: &str) -> bool {
    seen(lab, "client", at) == Err(Some(7))
}

pub(crate) fn debug(lab: &Lab, host: &str, line: &str) -> String {
    lab.sh(host, &format!("{} debug {line}", binaries().join("swarmnet").display())).text()
}

pub(crate) fn clients_reach_published_ports(lab: &Lab) {
    lab.form();
    let ports = "-p 8080:80 -p 8080:80/udp -p mode=host,published=8081,target=80";
    lab.create(&format!("--name who --constraint node.hostname==node02 {ports} whoami"));
    change_addresses(lab, "add");
    let alias = every_server_answers(lab);
    the_alias_is_explained(lab, &alias);
    large_transfers_outlive_the_daemon(lab);
    rules_take_ipv6_prefixes(lab);
    an_update_loses_no_request(lab);
    change_addresses(lab, "del");
}

pub(crate) fn apps_see_real_addresses(lab: &Lab) {
    lab.form();
    let place = "--constraint node.hostname==node02";
    let ports = "-p 8080:80 -p 8080:80/udp -p mode=host,published=8081,target=80";
    lab.create(&format!("--name who {place} {ports} whoami --ipv6"));
    change_addresses(lab, "add");
    assert_eq!(every_server_answers(lab), CLIENT6);
    assert_eq!(seen(lab, "client", "node01:8080").as_deref(), Ok("10.20.20.50"));
    large_transfers_outlive_the_daemon(lab);
    assert_eq!(seen(lab, "client", &format!("{ENTRY}:8080")).as_deref(), Ok(CLIENT6));
    an_update_loses_no_request(lab);

    lab.create(&format!("--name tcp {place} -p 8082:80 whoami --ipv6"));
    assert_eq!(seen(lab, "client", &format!("{ENTRY}:8082")).as_deref(), Ok(CLIENT6));
    let inside = |line: &str| lab.beside("node02", "tcp", &["sh", "-c", line]).text();
    assert_eq!(inside("ip -6 addr show scope global"), "", "the app has no new address");
    assert_contains(&inside(&format!("ip route get {CLIENT6}")), "unreachable");

    let without = "--sysctl net.ipv6.conf.all.disable_ipv6=1";
    lab.create(&format!("--name off {place} {without} -p 8083:80 whoami --ipv6"));
    let alias = seen(lab, "client", &format!("{ENTRY}:8083")).unwrap();
    assert!(alias.parse::<std::net::Ipv4Addr>().is_ok(), "{alias}");
    change_addresses(lab, "del");
}

pub(crate) fn containers_reach_the_outside_on_request(lab: &Lab) {
    lab.form();
    change_addresses(lab, "add");
    let whoami = binaries().join("whoami");
    // The server ends with its input.
    let server = format!("{} --ipv6 --port 8099 & read -r _; kill $!", whoami.display());
    let outside = lab.spawn("client", &["sh", "-c", &server]);
    let place = "--constraint node.hostname==node02";
    lab.create(&format!("--name old {place} whoami"));
    let setting = |key: &str| lab.ok("node02", &["sysctl", "-n", &format!("net.ipv6.conf.{key}")]);
    // systemd-networkd sets 0, because it reads the advertisements itself.
    let first_accept_ra = setting("eth0.accept_ra");
    lab.ok("node02", &["sysctl", "net.ipv6.conf.eth0.accept_ra=1"]);
    lab.set_options("node02", "ipv6-egress = true");
    lab.create(&format!("--name who {place} -p 8080:80 -p 8080:80/udp -p mode=host,published=8081,target=80 whoami --ipv6"));
    let call = |service, query: &str| {
        let url = format!("http://[{CLIENT6}]:8099/{query}");
        lab.beside("node02", service, &["curl", "-gsm", "20", &url])
    };
    wait_for("an answer from outside", || call("who", "").stdout.contains("Remote: [fd20::120]:"));
    assert!(call("who", "?size=10000000").stdout.len() >= 10_000_000);
    assert_eq!(call("old", "").code, Some(7), "a running container stays as it is");
    assert_eq!(every_server_answers(lab), CLIENT6);
    assert_eq!(setting("eth0.accept_ra").trim(), "2", "the server still listens to its router");

    // As ifupdown does it at each `ifup`.
    lab.sh("node02", "sysctl net.ipv6.conf.eth0.accept_ra=1; ip addr add fd21::1 dev eth0; ip addr del fd21::1 dev eth0");
    wait_for("the server listens to its router again", || setting("eth0.accept_ra").trim() == "2");

    let shown =
        lab.beside("node02", "who", &["ip", "-6", "-br", "addr", "show", "scope", "global"]);
    let own = shown.stdout.split([' ', '/']).find(|word| word.starts_with("fd73:")).unwrap();
    lab.ok("client", &["ip", "route", "add", own, "via", "fd20::120"]);
    let routed = lab.on("client", &["curl", "-gsm", "1", &format!("http://[{own}]/")]);
    assert_eq!(routed.code, Some(28), "a route to the container opens none of its ports");
    lab.ok("client", &["ip", "route", "del", own]);

    lab.set_options("node02", "");
    wait_for("three ready nodes", || lab.ready_nodes() == HOSTS.len());
    assert!(call("who", "").ok(), "a running container keeps its way out");
    lab.remove_all_services();
    wait_for("IPv6 is off again", || setting("swn-host.disable_ipv6").trim() == "1");
    wait_for("the end of the table", || !lab.sh("node02", "nft list table ip6 swarmnet").ok());
    let restore = format!(
        "sysctl -qw net.ipv6.conf.all.forwarding=0 net.ipv6.conf.eth0.accept_ra={first_accept_ra}"
    );
    assert!(lab.sh("node02", &restore).ok());
    outside.wait_with_output().unwrap();
    change_addresses(lab, "del");
}

/// Returns the client as the app sees it.
fn every_server_answers(lab: &Lab) -> String {
    let at_servers = ADDRESSES[1..].iter().map(|(_, address)| format!("[{address}]:8080"));
    let places: Vec<_> = at_servers.chain(["[fd20::120]:8081".to_owned()]).collect();
    wait_for("answers by IPv6", || places.iter().all(|at| seen(lab, "client", at).is_ok()));
    let alias = seen(lab, "client", &places[0]).unwrap();
    for at in &places {
        assert_eq!(seen(lab, "client", at), Ok(alias.clone()), "one alias on all nodes: {at}");
    }
    let by_udp = ["bash", "-c", "exec 3<>/dev/udp/fd20::110/8080; echo hi >&3; timeout 1 cat <&3"];
    wait_for("an answer by UDP", || lab.on("client", &by_udp).stdout.contains(&alias));
    for host in HOSTS {
        for at in ["[::1]:8080", &format!("{ENTRY}:8080")] {
            assert!(seen(lab, host, at).is_ok(), "{host} calls {at}");
        }
    }
    assert!(is_refused(lab, &format!("{ENTRY}:8081")), "a port in host mode is on one server");
    alias
}

fn the_alias_is_explained(lab: &Lab, alias: &str) {
    for address in [alias, CLIENT6] {
        let table = debug(lab, "master", &format!("client {address}"));
        let rows = table.lines().map(|line| line.split_whitespace().take(3).collect::<Vec<_>>());
        let rows: Vec<_> = rows.collect();
        assert!(HOSTS.iter().all(|host| rows.contains(&vec![alias, CLIENT6, host])), "{table}");
    }
    assert_contains(&debug(lab, "master", "client 2001:db8::1"), "no node has a record of");
    assert_contains(&debug(lab, "master", "client 10.0.0.1"), "is not an IPv6 client alias");
}

pub(crate) fn large_transfers_outlive_the_daemon(lab: &Lab) {
    let curl = format!("curl -gsf --max-time 80 --limit-rate 25M 'http://{ENTRY}:8080/");
    let line = format!(
        "head -c {LARGE} /dev/zero | {curl}' --data-binary @- >/dev/null && {curl}?size={LARGE}' | wc -c"
    );
    let client = lab.spawn("client", &["sh", "-c", &line]);
    for host in ["node01", "node02"] {
        lab.lab_ok(&["kill", host, "daemon"]);
        assert!(seen(lab, "client", &format!("{ENTRY}:8080")).is_ok(), "without {host}'s daemon");
        lab.lab_ok(&["start", host, "daemon"]);
    }
    let received = String::from_utf8(client.wait_with_output().unwrap().stdout).unwrap();
    assert!(received.trim().parse::<u64>().is_ok_and(|bytes| bytes >= LARGE), "{received:?}");
    wait_for("three ready nodes", || lab.ready_nodes() == HOSTS.len());
}

fn rules_take_ipv6_prefixes(lab: &Lab) {
    let label = |options: &str| lab.docker(&format!("service update --detach {options} who"));
    let (by_ipv6, by_ipv4) = (format!("{ENTRY}:8080"), "node01:8080");
    let answers = |at: &str| seen(lab, "client", at).is_ok();
    label("--label-add swarmnet.publish.allow=0.0.0.0/0");
    wait_for("only IPv4 is allowed", || is_refused(lab, &by_ipv6) && answers(by_ipv4));
    label(&format!("--label-add swarmnet.publish.allow={CLIENT6}"));
    wait_for("only the visitor is allowed", || answers(&by_ipv6) && !answers(by_ipv4));
    assert_eq!(seen(lab, "master", &by_ipv6), Err(Some(7)));
    assert_contains(&debug(lab, "node01", "ingress"), "fd20::50/128");

    label("--label-add swarmnet.publish.allow=0.0.0.0/0,::/0");
    wait_for("everybody is allowed", || answers(&by_ipv6) && answers(by_ipv4));
    label("--label-rm swarmnet.publish.allow --label-add swarmnet.publish.address=fd20::110");
    wait_for("one address answers", || {
        is_refused(lab, by_ipv4) && is_refused(lab, "[fd20::100]:8080")
    });
    assert!(answers(&by_ipv6));
    assert_contains(&debug(lab, "node01", "ingress"), "[fd20::110]:8080/tcp");
    label("--label-rm swarmnet.publish.address");
    wait_for("all addresses answer", || answers(by_ipv4));
}

fn an_update_loses_no_request(lab: &Lab) {
    lab.docker("service update --quiet --publish-rm mode=host,published=8081,target=80 --update-monitor 1s who");
    let client = lab.spawn("client", &["sh", "-c", REQUESTS, ENTRY]);
    lab.docker("service update --quiet --force --update-order start-first who");
    let failed = client.wait_with_output().unwrap().stdout;
    assert_eq!(String::from_utf8_lossy(&failed).trim(), "0", "failed requests");
}
