//! The hosts of `swarmnet-lab up --awkward`: they have every piece, and the swarm works on them.
//!
//! The matrix runs three whole areas on such hosts. The gate runs a few cases of those areas here, in one lab.
//! Cases that configure their hosts ask this module what the hosts of their run look like.

use std::time::{Duration, Instant};

use swarmnet_tests::harness::engine::Engine;
use swarmnet_tests::harness::variant::Variant;

use crate::firewall::{await_filtered, start_whoami};
use crate::lab::{HOSTS, Lab, SLEEPER, address, assert_contains, wait_for};
use crate::mesh::paths;
use crate::network::overlay;
use crate::support::names_client::ask;

const COMPANY_SERVER: &str = "10.20.20.1";
const PUBLIC_SERVER: &str = "192.0.2.1";
/// Address of the switch that is in none of the nodes' subnets.
const REMOTE_CLIENT: &str = "192.0.2.1";
const SECOND_GATEWAY: &str = "10.20.30.1";
const TASK_GATEWAY: &str = "169.254.1.1";
/// The first name server delays one of this many queries for public names.
const SLOW_QUERY_INTERVAL: usize = 3;
const DELAY: Duration = Duration::from_millis(300);
/// The only node with an ingress filter.
const FILTERING_NODE: &str = "master";

/// Returns the uplinks of a node in this run's labs.
pub(crate) fn uplinks() -> &'static [&'static str] {
    if Variant::Awkward.is_on() { &["eth0", "wan0"] } else { &["eth0"] }
}

/// Returns the routing table that packets from a node's usual address take in this run's labs.
pub(crate) fn source_table() -> &'static str {
    if Variant::Awkward.is_on() { "100" } else { "main" }
}

/// True if a node of this run's labs sends its clients through netfilter without any rule of a case.
pub(crate) fn always_filters(host: &str) -> bool {
    Variant::Awkward.is_on() && host == FILTERING_NODE
}

pub(crate) fn hosts_have_every_piece_and_serve(engine: Engine) {
    let lab = Lab::on_engine(engine, "awkward", &["--swarm", "--awkward"]);
    for case in [
        both_uplinks_serve_clients,
        company_names_are_found_after_slow_answers,
        a_task_and_its_node_reach_each_other,
        paths::hosts_reach_ports_by_every_name,
        overlay::tasks_reach_a_vip,
    ] {
        case(&lab);
        lab.remove_all_services();
    }
    // Last, because swarmnet must not have removed any piece.
    HOSTS.iter().for_each(|host| assert_every_piece(&lab, host));
    lab.stop();
}

pub(crate) fn hosts_keep_every_piece_after_a_reboot(engine: Engine) {
    let lab = Lab::on_engine(engine, "awkward-reboot", &["--swarm", "--awkward"]);
    for (host, shutdown) in [("master", "stop"), ("node01", "kill")] {
        lab.lab_ok(&[shutdown, host, "host"]);
        lab.lab_ok(&["start", host, "host"]);
    }
    lab.lab_ok(&["pause", "node02", "host"]);
    lab.lab_ok(&["resume", "node02", "host"]);
    wait_for("three ready nodes", || lab.ready_nodes() == HOSTS.len());
    both_uplinks_serve_clients(&lab);
    HOSTS.iter().for_each(|host| assert_every_piece(&lab, host));
    lab.stop();
}

fn both_uplinks_serve_clients(lab: &Lab) {
    lab.create("--name who --constraint node.hostname==node02 --publish 8080:80 whoami");
    for host in HOSTS {
        let is_filtered = host == FILTERING_NODE;
        await_filtered(lab, host, is_filtered);
        // As under Docker, a reply through netfilter follows the main table, which leads remote clients to eth0.
        let second_client = if is_filtered { SECOND_GATEWAY } else { REMOTE_CLIENT };
        for (client, entry) in
            [(REMOTE_CLIENT, address(host)), (second_client, &second_address(host))]
        {
            let url = format!("http://{entry}:8080/");
            let request = ["curl", "--silent", "--max-time", "5", "--interface", client, &url];
            let remote = format!("Remote: {client}:");
            wait_for(&url, || lab.on_switch(&request).stdout.contains(&remote));
        }
    }
}

fn company_names_are_found_after_slow_answers(lab: &Lab) {
    lab.docker("network create --driver overlay names");
    lab.create(&format!("--name app --network names --constraint node.hostname==node01 {SLEEPER}"));
    for number in 0..SLOW_QUERY_INTERVAL {
        let public = ask(lab, "node01", "app", &format!("www{number}.public.example"));
        assert_eq!(public, format!("ok {PUBLIC_SERVER}"));
        let internal = ask(lab, "node01", "app", &format!("db{number}.corp.example"));
        assert_eq!(internal, format!("ok {COMPANY_SERVER}"));
    }
}

/// The node's packets have the address of an uplink, so its source rules apply to them.
fn a_task_and_its_node_reach_each_other(lab: &Lab) {
    start_whoami(lab, "node01", "", 8090);
    lab.docker("network create --driver overlay near");
    lab.create("--name near --network near --constraint node.hostname==node01 whoami");
    for node in [TASK_GATEWAY, address("node01"), &second_address("node01")] {
        let request = ["curl", "--silent", "--max-time", "5", &format!("http://{node}:8090/")];
        assert_contains(&lab.beside("node01", "near", &request).stdout, "Hostname: node01");
    }
    let task = lab.address_in("node01", "near", "gw0");
    lab.await_page("node01", &format!("http://{task}/"));
}

fn assert_every_piece(lab: &Lab, host: &str) {
    let output = |line: &str| lab.ok(host, &["sh", "-ec", line]);
    for (device, source, gateway, table) in [
        ("eth0", address(host), COMPANY_SERVER, 100),
        ("wan0", &second_address(host), SECOND_GATEWAY, 101),
    ] {
        let route = output(&format!("ip route get {REMOTE_CLIENT} from {source}"));
        assert_contains(&route, &format!("via {gateway} dev {device} table {table}"));
        let features = output(&format!("ethtool --show-features {device}"));
        assert_contains(&features, "tx-udp_tnl-segmentation: off");
        assert_contains(&features, "tx-udp_tnl-csum-segmentation: off");

        let shaper = output(&format!("tc -statistics qdisc show dev {device} root"));
        assert!(shaper.contains("qdisc tbf") && !shaper.contains("Sent 0 bytes"), "{shaper}");
        let filters = |direction| output(&format!("tc filter show dev {device} {direction}"));
        assert_contains(&filters("egress"), "other_tool");
        assert_eq!(filters("ingress").contains("other_tool"), host == FILTERING_NODE);

        assert_contains(&networkd_state(lab, host, device), "ADMIN_STATE=configured");
    }
    for device in ["all", "eth0", "wan0"] {
        let mode = output(&format!("sysctl --values net.ipv4.conf.{device}.rp_filter"));
        assert_eq!(mode.trim(), "1", "{device}");
    }
    assert_networkd_runs(lab, host);
    assert_name_servers(lab, host);
}

/// A running networkd takes a new device, unless that has the name of one of swarmnet's.
fn assert_networkd_runs(lab: &Lab, host: &str) {
    lab.ok(host, &["ip", "link", "add", "sw-other", "type", "veth", "peer", "name", "other"]);
    wait_for("networkd", || networkd_state(lab, host, "sw-other").contains("99-wired.network"));
    lab.ok(host, &["ip", "link", "delete", "sw-other"]);
    assert_contains(&networkd_state(lab, host, "swn-host"), "ADMIN_STATE=unmanaged");
}

fn assert_name_servers(lab: &Lab, host: &str) {
    let servers = format!("nameserver {COMPANY_SERVER}\nnameserver {PUBLIC_SERVER}\n");
    assert_contains(&lab.ok(host, &["cat", "/etc/resolv.conf"]), &servers);
    let look_up = |name, server| lab.on(host, &["busybox", "nslookup", "-type=a", name, server]);
    assert!(look_up("db.corp.example", COMPANY_SERVER).ok());
    assert_contains(&look_up("db.corp.example", PUBLIC_SERVER).text(), "NXDOMAIN");
    assert!(look_up("www.public.example", PUBLIC_SERVER).ok());
    let is_slow = |_| {
        let started = Instant::now();
        assert!(look_up("www.public.example", COMPANY_SERVER).ok());
        started.elapsed() >= DELAY
    };
    assert!((0..SLOW_QUERY_INTERVAL).any(is_slow), "the first name server is never slow");
}

fn networkd_state(lab: &Lab, host: &str, device: &str) -> String {
    let index = format!("$(cat /sys/class/net/{device}/ifindex)");
    lab.sh(host, &format!("cat /run/systemd/netif/links/{index}")).stdout
}

fn second_address(host: &str) -> String {
    address(host).replace("10.20.20.", "10.20.30.")
}
