//! Docker Engines with other settings than the usual ones, and features of newer engines.

use super::{all_paths_work, create_all, create_on_every_server, docker, remove_networks};
use crate::lab::{CLIENT, Lab, SLEEPER, address, assert_contains, wait_for};
use crate::network::overlay::inside;
use crate::support::vip_client::{Client, Line, WHOAMI};

/// Longest pause of a connection, in milliseconds, while a third server changes its firewall.
const PAUSE_MAX: u64 = 1_000;

/// Restarts the engine of node02 with further keys in its `daemon.json`.
fn restart_engine(lab: &Lab, keys: &str) {
    lab.ok("node02", &["sh", "-c", &format!("echo '{{{keys}}}' > /etc/docker/lab.json")]);
    lab.lab_ok(&["stop", "node02", "engine"]);
    lab.lab_ok(&["start", "node02", "engine"]);
}

fn assert_engine_since(lab: &Lab, major: u32) {
    let version = lab.lab_ok(&["engine", "node02", "--", "version", "-f", "{{.Server.Version}}"]);
    let found: u32 = version.split('.').next().unwrap().parse().unwrap();
    assert!(found >= major, "this case needs Docker Engine {major}, the lab has {version}");
}

/// An engine without the userland proxy, on a server with the files of systemd-resolved.
pub(crate) fn other_settings(lab: &Lab) {
    let resolved = "cp /etc/resolv.conf /run/saved.conf && mkdir -p /run/systemd/resolve \
        && printf 'nameserver 127.0.0.53\\nsearch stub.test\\n' > /etc/resolv.conf \
        && printf 'nameserver 192.0.2.1\\nsearch link.test\\n' > /run/systemd/resolve/resolv.conf";
    lab.ok("node02", &["sh", "-c", resolved]);
    restart_engine(lab, r#""userland-proxy": false"#);
    create_on_every_server(lab);
    let place = "--constraint node.hostname==node02";
    let held = format!("--name held {place} --publish mode=host,published=8111,target=80 whoami");
    create_all(lab, &[&held, &format!("--name bare {place} {SLEEPER}")]);
    assert_contains(&inside(lab, "node02", "every", "cat /etc/resolv.conf"), "search stub.test");
    assert_contains(&inside(lab, "node02", "bare", "cat /etc/resolv.conf"), "search link.test");
    for port in [8110, 8111] {
        let url = |host: &str| format!("http://{host}:{port}/");
        for host in ["127.0.0.1", address("node02")] {
            wait_for("an answer for the host", || {
                lab.curl("node02", &url(host)).contains("Hostname")
            });
        }
        // On the service's network, without a network, and on the engine's bridge.
        for caller in ["every", "held", "bare"] {
            let page = lab.beside("node02", caller, &["curl", "-sm", "5", &url(address("node02"))]);
            assert_contains(&page.stdout, "Hostname");
        }
    }
    lab.remove_all_services();
    let restore = "cat /run/saved.conf > /etc/resolv.conf && rm -r /run/systemd/resolve";
    lab.ok("node02", &["sh", "-c", restore]);
    restart_engine(lab, "");
    lab.ok("node02", &["rm", "/etc/docker/lab.json"]);
}

/// Needs Docker Engine 28.
pub(crate) fn newer_features(lab: &Lab) {
    assert_engine_since(lab, 28);
    lab.form();
    let body = r#"{"Name": "six", "Driver": "bridge", "Scope": "swarm", "EnableIPv4": false,
        "EnableIPv6": true, "IPAM": {"Config": [{"Subnet": "fd00:6::/64"}]}}"#;
    let (status, text) = lab.post("/networks/create", body);
    assert_eq!(status, 201, "{text}");
    create_all(lab, &[&format!("--name six --network six --mode global {SLEEPER}")]);
    let shown = lab.beside("node01", "six", &["ip", "address", "show", "eth0"]).stdout;
    assert!(shown.contains("inet6 fd00:6::") && !shown.contains("inet "), "{shown}");

    lab.docker("network create -d overlay --attachable named");
    let names = "--name first --hostname own --network-alias friend --network-alias first";
    let id = docker(lab, "node01", &format!("run -d {names} --network named {SLEEPER}"));
    let listed = || {
        let (_, text) = lab.api("node01", &format!("GET /containers/{id}/json"), "");
        let shown: serde_json::Value = serde_json::from_str(&text).unwrap();
        shown["NetworkSettings"]["Networks"]["named"]["DNSNames"].clone()
    };
    assert_eq!(listed(), serde_json::json!(["first", "friend", &id[..12], "own"]));
    docker(lab, "node01", "rename first second");
    assert_eq!(listed()[0], "second");
    docker(lab, "node01", "rm -f second");
    remove_networks(lab, "named");
}

/// A server changes from iptables to nftables, and back. Needs Docker Engine 29.
pub(crate) fn firewall_backends(lab: &Lab) {
    assert_engine_since(lab, 29);
    create_on_every_server(lab);
    create_all(lab, &["--name far --constraint node.hostname==master --publish 8112:80 whoami"]);
    let task = format!("--every 50 {} 80", lab.address_in("master", "every", "eth0"));
    let port = format!("--every 50 {} 8112", address("node01"));
    let clients = [
        Client::in_task(lab, ("node01", "every"), "task", &task),
        Client::on_host(lab, "client", "port", &port),
    ];
    for backend in ["nftables", "iptables"] {
        restart_engine(lab, &format!(r#""firewall-backend": "{backend}""#));
        let has_table = lab.on("node02", &["nft", "list", "table", "ip", "docker-bridges"]).ok();
        assert_eq!(has_table, backend == "nftables");
        if has_table {
            the_old_forward_policy_closes_ports(lab);
        }
        all_paths_work(lab);
        assert_eq!(lab.ready_nodes(), 3);
        wait_for("the way out", || has_egress(lab));
        let call = format!("run --rm busybox {WHOAMI} call --count 1 {} 8110", address("node02"));
        if has_table {
            a_forward_policy_counts(lab);
        }
        assert!(!docker(lab, "node02", &call).contains("error"), "from the engine's bridge");
        super::recovery::a_vni_is_used_again(lab);
    }
    for lines in clients.map(|client| client.finish(lab)) {
        assert!(lines.iter().all(Line::is_answer), "a connection has ended: {lines:?}");
        let pause = lines.windows(2).map(|pair| pair[1].at - pair[0].at).max().unwrap();
        assert!(pause < PAUSE_MAX, "a pause of {pause} ms");
    }
}

/// The former backend has left the policy DROP, which now also closes the ports of plain containers.
fn the_old_forward_policy_closes_ports(lab: &Lab) {
    docker(lab, "node02", "run -d --name plain -p 8113:80 whoami");
    wait_for("the closed port", || lab.curl("client", "http://node02:8110/").is_empty());
    assert_eq!(lab.curl("client", "http://node02:8113/"), "");
    lab.ok("node02", &["iptables", "-P", "FORWARD", "ACCEPT"]);
    wait_for("the plain container", || !lab.curl("client", "http://node02:8113/").is_empty());
    docker(lab, "node02", "rm -f plain");
}

fn has_egress(lab: &Lab) -> bool {
    lab.beside("node02", "every", &["ping", "-c", "1", "-W", "2", CLIENT]).ok()
}

/// The operator's policy closes egress and published ports, until it has rules for them.
fn a_forward_policy_counts(lab: &Lab) {
    let nft = |line: &str| lab.ok("node02", &["nft", line]);
    nft("table ip own { chain forward { type filter hook forward priority 0; policy drop; }; }");
    assert!(!has_egress(lab));
    wait_for("the closed port", || lab.curl("client", "http://node02:8110/").is_empty());
    nft("add rule ip own forward ct status dnat accept");
    all_paths_work(lab);
    nft(r#"add rule ip own forward iifname "swg*" accept"#);
    nft(r#"add rule ip own forward oifname "swg*" ct state established,related accept"#);
    assert!(has_egress(lab));
    nft("delete table ip own");
}
