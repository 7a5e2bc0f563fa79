//! Calls that start on a configured node: from its processes to published ports, and from tasks with firewalls.

use swarmnet_tests::harness::engine::Engine;

use crate::lab::{Lab, address, assert_contains, wait_for};
use crate::platforms::products::swarmnet;
use crate::support::releases::{Installation, await_takeover, current_program};
use crate::support::vip_client::{Client, Line};

const NODE: &str = "node01";
/// Address of a cloud's load balancer.
const BALANCER: &str = "198.51.100.8";

fn configure(lab: &Lab, line: &str) {
    lab.ok(NODE, &["sh", "-ec", line]);
}

fn page_of_task(lab: &Lab, service: &str, url: &str) -> String {
    lab.beside(NODE, service, &["curl", "--silent", "--max-time", "3", url]).stdout
}

pub(crate) fn reach_ports_on_a_configured_node(lab: &Lab) {
    lab.form();
    let own = address(NODE);
    lab.create("--name far --constraint node.hostname==node02 --publish 8080:80 whoami");
    lab.create(&format!(
        "--name near --constraint node.hostname=={NODE} \
         --publish mode=host,published=8081,target=80 whoami"
    ));
    configure(
        lab,
        &format!(
            "ip route add 10.20.20.0/24 dev eth0 table 77
             ip route add default via 10.20.20.1 table 77
             ip rule add pref 77 from {own} lookup 77
             ip route add local {BALANCER} dev eth0"
        ),
    );
    let seen = format!("Remote: {own}:");
    for port in [8080, 8081] {
        lab.await_page(NODE, &format!("http://127.0.0.1:{port}/"));
        lab.await_page(NODE, &format!("http://{BALANCER}:{port}/"));
        let bridge = "$(ip -o -4 address show docker0 | sed 's,.* inet \\([^/]*\\)/.*,\\1,')";
        configure(lab, &format!("curl -sSf -m 10 --interface {bridge} http://{bridge}:{port}/"));
        for (source, called) in [("127.0.0.1", "127.0.0.1"), (own, "127.0.0.1"), ("::1", "[::1]")] {
            let url = format!("http://{called}:{port}/");
            let page = lab.ok(NODE, &["curl", "-sS", "-m", "10", "--interface", source, &url]);
            assert_contains(&page, &seen);
        }
    }
    assert_contains(&page_of_task(lab, "near", &format!("http://{BALANCER}:8080/")), &seen);
}

pub(crate) fn obey_the_output_rules_of_the_node(lab: &Lab) {
    lab.form();
    lab.create("--name far --constraint node.hostname==master --publish 8080:80 whoami");
    let is_served = |user: u32, port: u16| {
        let line = format!("setpriv --reuid {user} curl -sf -m 3 http://127.0.0.1:{port}/");
        lab.sh(NODE, &line).ok()
    };
    wait_for("the service", || is_served(1002, 8080));
    configure(
        lab,
        "iptables -I OUTPUT -o lo -p tcp --dport 8080 -m owner --uid-owner 1002 -j REJECT
         iptables -t nat -I OUTPUT -d 127.0.0.1 -p tcp --dport 80 -j REDIRECT --to-ports 8080",
    );
    wait_for("the refusal of one user", || !is_served(1002, 8080));
    assert!(is_served(1001, 8080), "another user is served");
    assert!(is_served(1001, 80), "a redirected call is served");

    let trace = || swarmnet(lab, "master", &format!("debug trace {NODE} {NODE}:8080"));
    assert_contains(&trace(), "it is unknown whether it passes chain OUTPUT");
    configure(lab, "iptables -I OUTPUT -p tcp --dport 8080 -j REJECT");
    assert_contains(&trace(), "chain OUTPUT of iptables drops it");
    configure(lab, "iptables -F OUTPUT");
    configure(lab, "iptables -t nat -I OUTPUT -p tcp --dport 8080 -j REDIRECT --to-ports 9");
    assert_contains(&trace(), "it is unknown whether it passes chain OUTPUT");
    configure(lab, "iptables -t nat -D OUTPUT 1");
    lab.docker("service update --detach --label-add swarmnet.publish.allow=10.99.0.0/24 far");
    wait_for("the allow list", || lab.curl("client", &format!("http://{NODE}:8080/")).is_empty());
    assert!(is_served(1002, 8080), "the node itself is always allowed");
    assert_contains(&trace(), "✓");
}

pub(crate) fn may_send_before_the_port_is_published(lab: &Lab) {
    lab.form();
    let directory = tempfile::tempdir().unwrap();
    let senders = [("127.0.0.1", 12_201), ("::1", 12_202)].map(|(called, port)| {
        let answer = directory.path().join(port.to_string());
        // One connected socket, as a logging driver has. The file exists once the socket is connected.
        let script = format!(
            "exec 3<>/dev/udp/{called}/{port} >{} 2>/dev/null
             for attempt in $(seq 600); do
                 echo line >&3; timeout 0.2 head -c 8 <&3 && break; sleep 0.2
             done",
            answer.display()
        );
        let sender = lab.spawn(NODE, &["bash", "-c", &script]);
        wait_for("the sender's socket", || answer.exists());
        (sender, answer)
    });
    lab.create(&format!(
        "--name collector --constraint node.hostname=={NODE} --publish 12201:80/udp \
         --publish mode=host,published=12202,target=80,protocol=udp whoami"
    ));
    for (mut sender, answer) in senders {
        wait_for("the collector's answer", || std::fs::read(&answer).unwrap() == b"Hostname");
        sender.wait().unwrap();
    }
}

pub(crate) fn with_a_firewall_see_the_vip(lab: &Lab) {
    lab.form();
    lab.docker("network create -d overlay guarded");
    lab.create("--name db --network guarded --constraint node.hostname==node02 whoami");
    lab.create(&format!(
        "--name app --network guarded --constraint node.hostname=={NODE} --cap-add NET_ADMIN whoami"
    ));
    let vip = lab.vip("db");
    let reaches_db = || page_of_task(lab, "app", &format!("http://{vip}/")).contains("Hostname");
    let add_rule = |rule: &str| {
        let line = format!("iptables -I OUTPUT -p tcp {rule}");
        assert!(lab.beside(NODE, "app", &["sh", "-c", &line]).ok(), "{line}");
    };
    wait_for("the database", reaches_db);
    add_rule("-j REJECT");
    add_rule(&format!("-d {vip} -j ACCEPT"));
    assert!(reaches_db(), "a rule allows the VIP");
    add_rule("-j ACCEPT");
    add_rule(&format!("-d {vip} -j REJECT"));
    assert!(!reaches_db(), "a rule rejects the VIP");
}

pub(crate) fn keep_their_connections_in_an_upgrade(engine: Engine) {
    let installation = Installation::of_last_release();
    let lab = &installation.start_swarm(engine, "local", &[]);
    let ports = "--publish 8080:80 --publish 8080:80/udp";
    lab.create(&format!("--name far --constraint node.hostname==node02 {ports} whoami"));
    lab.await_page(NODE, "http://127.0.0.1:8080/");
    let stream = Client::on_host(lab, NODE, "stream", "--every 1 127.0.0.1 8080");
    let datagrams = Client::on_host(lab, NODE, "datagrams", "--udp --every 20 127.0.0.1 8080");
    let await_answers = || {
        for client in [&stream, &datagrams] {
            let known = client.lines(lab).len();
            wait_for(&client.name, || client.lines(lab)[known..].iter().any(Line::is_answer));
        }
    };
    await_answers();

    installation.replace(&current_program());
    lab.restart_daemon(NODE);
    await_takeover(lab, NODE);
    let bound = "curl -sf -m 3 --interface 127.0.0.1 http://127.0.0.1:8080/";
    wait_for("a caller that is bound to a loopback address", || lab.sh(NODE, bound).ok());
    await_answers();
    datagrams.finish(lab);
    let mut failures = stream.finish(lab);
    failures.retain(|line| !line.is_answer());
    assert!(failures.is_empty(), "{failures:?}");
    lab.stop();
}
