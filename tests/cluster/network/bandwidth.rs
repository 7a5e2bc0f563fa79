//! Bandwidth limits, as iperf3 sees them. The service `limited` runs on node01, and `free` on node02.

use std::io;
use std::net::{TcpListener, UdpSocket};
use std::thread::scope;
use std::time::Duration;

use swarmnet_model::diagnostics::usage::Usage;
use swarmnet_model::labels::bandwidth::Direction;
use swarmnet_tests::harness::clients::Client;
use swarmnet_tests::harness::place::Place;
use swarmnet_tests::harness::streams::{Stream, time_lookups, time_requests};

use crate::lab::{CLIENT, Lab, SLEEPER, address, assert_contains, until, wait_for};
use crate::mesh::ipv6::{CLIENT6, change_addresses};
use crate::services::projects::Project;

const MEGABIT: f64 = 1e6;
const SEND: f64 = 20.0 * MEGABIT;
const RECEIVE: f64 = 10.0 * MEGABIT;
const LABELS: &str =
    "--label swarmnet.bandwidth.send=20mbit --label swarmnet.bandwidth.receive=1.25MB/s";
const SECONDS: u32 = 2;
/// Shares of a limit that a short stream gets on a busy machine.
const SHARE_MIN: f64 = 0.8;
const SHARE_MAX: f64 = 1.02;
const SMALL_REQUEST_MAX: Duration = Duration::from_millis(50);
const RESOLVER: &str = "169.254.77.53:53";

const STACK: &str = "
services:
  limited:
    image: whoami
    deploy:
      labels: {swarmnet.bandwidth.send: 20mbit, swarmnet.bandwidth.receive: 10Mbit/s}
      placement: {constraints: [node.hostname==node01]}
  free:
    image: whoami
    deploy: {placement: {constraints: [node.hostname==node02]}}
";

fn create_network(lab: &Lab) {
    lab.docker("network create -d overlay --ipv6 --subnet 10.78.0.0/24 --subnet fd78::/64 flat");
}

fn create<'a>(lab: &'a Lab, node: &'static str, name: &str, rest: &str) -> Place<'a> {
    lab.create(&format!("--name {name} --constraint node.hostname=={node} {rest}"));
    Place::container(lab, node, name)
}

fn on_overlay<'a>(client: &Place<'a>, server: &Place<'a>) -> Stream<'a> {
    Stream::new(client, server, &server.address("eth0"))
}

/// Checks that no attempt exceeds the limit, and that one reaches it.
#[track_caller]
fn assert_rate(what: &str, limit: f64, measure: impl Fn() -> f64) {
    let mut share = 0.0;
    let is_reached = until(|| {
        share = measure() / limit;
        assert!(share <= SHARE_MAX, "{what} gets {share:.2} of the limit");
        share >= SHARE_MIN
    });
    assert!(is_reached, "{what} gets only {share:.2} of the limit");
}

/// Checks both limits with a stream whose client is the limited task.
#[track_caller]
fn assert_limits_of_client(what: &str, stream: &Stream<'_>) {
    assert_rate(&format!("{what}, sending"), SEND, || stream.rate(SECONDS));
    assert_rate(&format!("{what}, receiving"), RECEIVE, || stream.reversed().rate(SECONDS));
}

/// Checks both limits with a stream whose server is the limited task.
#[track_caller]
fn assert_limits_of_server(what: &str, stream: &Stream<'_>) {
    assert_rate(&format!("{what}, sending"), SEND, || stream.reversed().rate(SECONDS));
    assert_rate(&format!("{what}, receiving"), RECEIVE, || stream.rate(SECONDS));
}

/// Returns the rates of the qdiscs on a node, as `tc` shows them.
fn rates(lab: &Lab, node: &str) -> String {
    let line = "tc qdisc show | grep 'tbf 1: dev swn-' | grep -o 'rate [^ ]*' | sort | xargs";
    lab.sh(node, line).stdout.trim().to_owned()
}

pub(crate) fn change_without_a_restart(lab: &Lab) {
    let deploy = r#"printf %s "$0" | docker stack deploy --detach=false --compose-file - shop"#;
    lab.ok("master", &["sh", "-c", deploy, STACK]);
    let limited = Place::container(lab, "node01", "shop_limited");
    let free = Place::container(lab, "node02", "shop_free");
    let stream = on_overlay(&limited, &free);
    assert_limits_of_client("the overlay", &stream);

    let update = |change: &str| lab.docker(&format!("service update -d {change} shop_limited"));
    update("--label-add swarmnet.bandwidth.send=200mbit --label-rm swarmnet.bandwidth.receive");
    wait_for("the higher limit", || rates(lab, "node01") == "rate 200Mbit");
    // At this rate, the queue holds packets that are too long for the next one.
    let running = stream.with("--parallel 4").start(2 * SECONDS);
    let backlog = "tc -s qdisc show | grep -A2 'tbf 1: dev swn-tx' | grep 'backlog [1-9]'";
    wait_for("a full queue", || lab.sh("node01", backlog).ok());
    update("--label-add swarmnet.bandwidth.send=5mbit");
    wait_for("the lower limit", || rates(lab, "node01") == "rate 5Mbit");
    running.rate();
    assert_rate("the new limit", 5.0 * MEGABIT, || stream.rate(SECONDS));
    wait_for("no limit for receiving", || stream.reversed().rate(1) > 3.0 * RECEIVE);

    let wrong = "service update -d --label-add swarmnet.bandwidth.send=5 shop_limited";
    assert_contains(&lab.refused("master", wrong), "label swarmnet.bandwidth.send: \"5\" is not");
    let on_host = format!("service create -d --network host {LABELS} {SLEEPER}");
    assert_contains(&lab.refused("master", &on_host), "label swarmnet.bandwidth.send: cannot");

    update("--label-rm swarmnet.bandwidth.send");
    wait_for("no devices", || !lab.ok("node01", &["ip", "link"]).contains("swn-tx"));
    wait_for("no limit for sending", || stream.rate(1) > 3.0 * SEND);
    assert_eq!(Place::container(lab, "node01", "shop_limited").netns, limited.netns);
    lab.docker("stack rm shop");
}

pub(crate) fn cover_all_interfaces(lab: &Lab) {
    change_addresses(lab, "add");
    lab.set_options("node01", "ipv6-egress = true");
    create_network(lab);
    let ports = format!("--publish {0}:{0} --publish {0}:{0}/udp", Stream::PORT);
    let limited =
        create(lab, "node01", "limited", &format!("--network flat {ports} {LABELS} whoami"));
    let free = create(lab, "node02", "free", &format!("--network flat {SLEEPER}"));
    let near = create(lab, "node01", "near", &format!("--network flat {SLEEPER}"));
    let outside = Place::host(lab, "client");
    let host = Place::host(lab, "node01");

    let remote = on_overlay(&limited, &free);
    let host_part: u8 = remote.address.rsplit('.').next().unwrap().parse().unwrap();
    let ipv6 = Stream::new(&limited, &free, &format!("fd78::{host_part:x}"));
    let egress = Stream::new(&limited, &outside, CLIENT);
    assert_limits_of_client("another node", &remote);
    assert_limits_of_client("the same node", &on_overlay(&limited, &near));
    assert_limits_of_client("IPv6 on the overlay", &ipv6);
    assert_limits_of_client("egress", &egress);
    assert_limits_of_client("IPv6 egress", &Stream::new(&limited, &outside, CLIENT6));
    // The usual port is published, so no program of the host can listen on it.
    let to_host = Stream::new(&limited, &host, address("node01")).on_later_port(1);
    assert_limits_of_client("the host", &to_host);
    assert_limits_of_server("the VIP", &Stream::new(&free, &limited, &lab.vip("limited")));
    for entry in [address("node01"), address("master"), "fd20::100"] {
        assert_limits_of_server(entry, &Stream::new(&outside, &limited, entry));
    }
    assert_limits_of_server("localhost", &Stream::new(&host, &limited, "127.0.0.1"));

    let published = Stream::new(&outside, &limited, address("master"));
    let together = |streams: [Stream<'_>; 3]| -> f64 {
        // Each stream would have the whole limit while the others start or end, so their time must be long.
        streams.map(|stream| stream.start(4 * SECONDS)).into_iter().map(|run| run.rate()).sum()
    };
    let sent = together([remote.clone(), egress.clone(), published.reversed()]);
    let received = together([remote.reversed(), egress.reversed(), published]);
    assert!(sent < 1.5 * SEND && received < 1.5 * RECEIVE, "{sent} and {received}");

    for length in [9_000, 60_000] {
        let options = format!("--udp --length {length} --bitrate 2M");
        let local = Stream::new(&host, &limited, "127.0.0.1").with(&options);
        assert!(local.rate(SECONDS) > MEGABIT, "datagrams of {length} bytes from the node");
    }

    // All fragments of the longest datagram fit into the queue, and so does a broadcast.
    free.sh(&format!("ping -c 1 -W 5 -s 65000 {}", limited.address("eth0")));
    limited.sh("sysctl net.ipv4.icmp_echo_ignore_broadcasts=0");
    near.sh("ping -c 1 -W 5 10.78.0.255");
}

pub(crate) fn hold_against_tasks_and_outages(lab: &Lab) {
    let outside = Place::host(lab, "client");
    let egress = |name| Stream::new(&Place::container(lab, "node01", name), &outside, CLIENT);
    let task = create(lab, "node01", "limited", &format!("--cap-add NET_ADMIN {LABELS} {SLEEPER}"));
    assert_limits_of_client("a task without networks", &egress("limited"));

    // The task claims that its frames have waited, and that they belong to no class.
    let link = task.sh("ip -o link show gw0");
    let host_side = link.split_once("@if").unwrap().1.split(':').next().unwrap();
    task.sh(&format!(
        "tc qdisc replace dev gw0 root pfifo
         nft 'add table ip own; add chain ip own out {{ type filter hook postrouting priority 0; }}'
         nft add rule ip own out meta mark set {host_side} meta priority set 2:0"
    ));
    lab.lab_ok(&["kill", "node01", "daemon"]);
    assert_limits_of_client("NET_ADMIN, without a daemon", &egress("limited"));
    lab.lab_ok(&["start", "node01", "daemon"]);

    let both = "rate 10Mbit rate 20Mbit";
    let device = "$(ip -brief link | grep -o '^swn-tx[a-z0-9]*')";
    for damage in ["tc qdisc delete root dev", "ip link delete"] {
        lab.ok("node01", &["sh", "-c", &format!("{damage} {device}")]);
        wait_for(damage, || rates(lab, "node01") == both);
        wait_for("egress", || {
            lab.beside("node01", "limited", &["ping", "-c1", "-W1", CLIENT]).ok()
        });
        assert_limits_of_client(damage, &egress("limited"));
    }

    lab.lab_ok(&["kill", "node01", "host"]);
    lab.lab_ok(&["start", "node01", "host"]);
    let running = |name: &str| {
        let filter = format!("name=^{name}");
        lab.lab(&["engine", "node01", "--", "ps", "--quiet", "--filter", &filter]).stdout
    };
    wait_for("the task", || running("limited").lines().count() == 1);
    assert_limits_of_client("after a reboot", &egress("limited"));

    // A task on the engine's bridge is replaced, because no limit can apply there.
    lab.docker("service rm limited");
    wait_for("no queues", || rates(lab, "node01").is_empty());
    create(lab, "node01", "plain", SLEEPER);
    lab.docker(&format!("service update {} plain", LABELS.replace("--label", "--label-add")));
    assert_limits_of_client("a later limit", &egress("plain"));

    lab.ok("node01", &["docker", "swarm", "leave"]);
    wait_for("no devices", || !lab.ok("node01", &["ip", "link"]).contains("swn-"));
}

pub(crate) fn leave_room_for_small_requests(lab: &Lab) {
    const WATCHED: Duration = Duration::from_secs(2);
    create_network(lab);
    let limited = create(lab, "node01", "limited", &format!("--network flat {LABELS} whoami"));
    let free = create(lab, "node02", "free", "--network flat whoami");
    let tasks_at_limit = |direction: Direction| {
        let printed = lab.ok("master", &["swarmnet", "stats", "limited", "--format", "json"]);
        let usage: Usage = serde_json::from_str(&printed).unwrap();
        usage.bandwidth.iter().find(|entry| entry.direction == direction).unwrap().tasks_at_limit
    };
    assert_eq!(Direction::BOTH.map(tasks_at_limit), [0, 0]);

    let resolver = Client::in_task(lab, "node01", "limited", RESOLVER);
    let caller = Client::in_task(lab, "node01", "limited", &format!("{}:80", free.address("eth0")));
    let upload = on_overlay(&limited, &free);
    let download = on_overlay(&free, &limited);
    let loads = ["--parallel 8", "--udp --bitrate 60M", "--udp --bitrate 40M --length 1000"];
    for (load, offset) in loads.into_iter().zip(0..) {
        let running =
            [&upload, &download].map(|stream| stream.on_later_port(offset).with(load).start(10));
        wait_for("saturation", || Direction::BOTH.map(tasks_at_limit) == [1, 1]);
        assert_contains(&lab.ok("master", &["swarmnet", "stats"]), "/ 20Mbit/s (at limit)");
        let mut times = scope(|threads| {
            let lookups = threads.spawn(|| time_lookups(&resolver, "free", WATCHED));
            [time_requests(&caller, WATCHED), lookups.join().unwrap()].concat()
        });
        times.sort();
        let slow = times[times.len() * 95 / 100];
        assert!(slow < SMALL_REQUEST_MAX, "{load}: {times:?}");
        let [sent, received] = running.map(|stream| stream.rate());
        assert!(sent <= SEND * SHARE_MAX && received <= RECEIVE * SHARE_MAX, "{sent}, {received}");
    }
    let metrics = lab.api("node01", "GET /metrics", "").1;
    let value = |name: &str| -> f64 {
        let start = format!("swarmnet_bandwidth_{name}{{direction=\"receive\",service=\"limited\"");
        let line = metrics.lines().find(|line| line.starts_with(&start)).expect(&metrics);
        line.rsplit(' ').next().unwrap().parse().unwrap()
    };
    assert!((value("limit_bytes_per_second") * 8.0 - RECEIVE).abs() < 1.0);
    assert!(
        ["bytes_total", "delays_total", "dropped_packets_total"]
            .map(value)
            .iter()
            .all(|count| *count > 0.0)
    );
}

/// Datagrams that wait for a slow task must not occupy the send buffer of a server on the same node.
pub(crate) fn block_no_other_task(lab: &Lab) {
    const DATAGRAMS: usize = 2_000;
    create_network(lab);
    let slow = format!("--network flat --label swarmnet.bandwidth.receive=64kbit {SLEEPER}");
    let limited = create(lab, "node01", "limited", &slow);
    create(lab, "node01", "server", &format!("--network flat {SLEEPER}"));
    let target = format!("{}:9", limited.address("eth0"));
    let server = Client::in_task(lab, "node01", "server", &target);
    let sending = server.spawn(|task| {
        let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
        socket.set_write_timeout(Some(Duration::from_secs(1))).unwrap();
        (0..DATAGRAMS).take_while(|_| socket.send_to(b"x", task).is_ok()).count()
    });
    assert_eq!(sending.join().unwrap(), DATAGRAMS);
}

/// Most of the data is still in the job's socket when its program exits.
pub(crate) fn lose_no_data_of_an_ended_job(lab: &Lab) {
    const BYTES: u64 = 300_000;
    const PORT: u16 = 7021;
    let receiver = Client::on_host(lab, "client", &format!("{CLIENT}:{PORT}"));
    let listener = receiver.spawn(|address| TcpListener::bind(address).unwrap()).join().unwrap();
    // With -e, nc becomes the program, which exits without waiting for the peer.
    let upload = format!("busybox nc {CLIENT} {PORT} -e head -c {BYTES} /dev/zero");
    let job =
        "--mode replicated-job --restart-condition none --label swarmnet.bandwidth.send=1mbit";
    lab.docker(&format!("service create --detach --name upload {job} busybox {upload}"));
    listener.set_nonblocking(true).unwrap();
    let mut accepted = None;
    wait_for("the job's connection", || {
        accepted = listener.accept().ok();
        accepted.is_some()
    });
    let (mut stream, _) = accepted.unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    assert_eq!(io::copy(&mut stream, &mut io::sink()).ok(), Some(BYTES));
}

pub(crate) fn apply_to_a_compose_project(lab: &Lab) {
    let project = Project::new(lab);
    project.deploy(STACK);
    let limited = Place::container(lab, "node01", "shop_limited");
    let stream = on_overlay(&limited, &Place::container(lab, "node02", "shop_free"));
    assert_limits_of_client("the project", &stream);
    project.deploy(&STACK.replace("20mbit", "5mbit"));
    wait_for("the new limit", || rates(lab, "node01") == "rate 10Mbit rate 5Mbit");
    assert_eq!(Place::container(lab, "node01", "shop_limited").netns, limited.netns);
    project.remove_stack();
}
