//! Egress and published ports under the NAT rules of the operator, and guests of a node.

use super::{BANNED, WHO, await_filtered, of_manual, page, reaches, run, start_whoami};
use crate::lab::{CLIENT, HOSTS, Lab, assert_contains, binaries, wait_for};
use crate::mesh::ipv6::{CLIENT6, change_addresses};
use crate::support::vip_client::{Client, Line};

/// Script that gives a node a guest at 10.66.0.2 behind a bridge, as LXD does.
const GUEST: &str = "
    touch /run/guest; unshare --net=/run/guest ip link set lo up
    ip link add lxdbr0 up type bridge; ip addr add 10.66.0.1/24 dev lxdbr0
    ip link add guest0 up master lxdbr0 type veth peer name eth0 netns /run/guest
    nsenter --net=/run/guest sh -ec 'ip link set eth0 up; ip addr add 10.66.0.2/24 dev eth0; ip route add default via 10.66.0.1'
    iptables -A FORWARD -i lxdbr0 -j ACCEPT; iptables -A FORWARD -o lxdbr0 -j ACCEPT";
const IN_GUEST: &str = "nsenter --net=/run/guest";

pub(crate) fn rules_of_the_operator_come_first(lab: &Lab) {
    start_whoami(lab, "client", "", 8090);
    start_whoami(lab, "node01", "", 3128);
    lab.create("--name app --constraint node.hostname==node01 -p 8080:80 whoami");
    let await_page = |to, part| wait_for(part, || page(lab, ("node01", "app"), to).contains(part));
    run(lab, "node01", GUEST);
    start_whoami(lab, "node01", IN_GUEST, 80);
    await_page("10.66.0.2", "Remote: 10.66.0.1:");
    run(lab, "node01", "docker run -d --hostname alone -p 8082:80 whoami");
    await_page("10.20.20.110:8082", "Hostname: alone");

    run(lab, "node01", "ip addr add 10.20.20.111/24 dev eth0");
    run(lab, "node01", &of_manual("iptables -t nat").replace("192.0.2.5", "10.20.20.111"));
    await_page("10.20.20.50:8090", "Remote: 10.20.20.111:");
    run(lab, "node01", "iptables -I DOCKER-USER -s 172.16.0.0/12 -j RETURN");
    await_page("10.20.20.50:8090", "Hostname: client");
    run(
        lab,
        "node01",
        "iptables -t nat -A PREROUTING -p tcp --dport 8090 -j REDIRECT --to-ports 3128",
    );
    await_page("10.20.20.50:8090", "Hostname: node01");
}

pub(crate) fn rules_may_lead_to_a_published_port(lab: &Lab) {
    lab.create(WHO);
    change_addresses(lab, "add");
    run(lab, "client", &format!("ip addr add {BANNED}/24 dev eth0"));
    for host in ["node01", "node02"] {
        let rules = "
            sysctl -qw net.ipv4.conf.all.rp_filter=1 net.ipv4.conf.eth0.route_localnet=1
            for tables in iptables ip6tables; do
                $tables -t nat -A PREROUTING -p tcp --dport 80 -j REDIRECT --to-ports 8080
            done
            iptables -t nat -A PREROUTING -p udp --dport 80 -j REDIRECT --to-ports 8080
            iptables -t nat -A PREROUTING -p tcp --dport 81 -j REDIRECT --to-ports 8081
            iptables -t nat -A PREROUTING -p tcp --dport 82 -j DNAT --to-destination 127.0.0.1:8080
            iptables -t nat -A POSTROUTING ! -o lo -j MASQUERADE";
        run(lab, host, rules);
    }
    for to in ["node01:80", "node02:80", "node02:81", "node01:82", "node01:8080"] {
        wait_for(to, || reaches(lab, CLIENT, to));
    }
    for to in ["[fd20::110]:80", "[fd20::120]:80"] {
        wait_for(to, || reaches(lab, CLIENT6, to));
    }
    let datagrams = Client::on_host(lab, "client", "udp", "--udp --every 50 10.20.20.110 80");
    wait_for("an answer by UDP", || datagrams.lines(lab).iter().any(Line::is_answer));
    datagrams.finish(lab);

    lab.create("--name app --constraint node.hostname==node01 whoami");
    assert_contains(&page(lab, ("node01", "app"), "10.20.20.110:80"), "Remote: 10.20.20.110:");
    let standalone =
        run(lab, "node01", "docker run --rm busybox timeout 10 wget -qO- 10.20.20.110:80");
    assert_contains(&standalone, "Remote: 10.20.20.110:");

    // The task must learn of a narrow path by ICMP: from the node itself, and from a router.
    let download = |prefix: &str, source: &str| {
        let curl = format!("curl -sf -m 20 --interface {source} 10.20.20.110:80/?size=300000");
        run(lab, "client", &format!("{prefix} {curl}")).len()
    };
    run(lab, "node01", &format!("ip route add {BANNED} dev eth0 mtu 1200"));
    assert_eq!(download("", BANNED), 300_000);
    run(lab, "client", GUEST);
    run(
        lab,
        "client",
        "sysctl -qw net.ipv4.ip_forward=1; ip route add 10.66.0.2 dev lxdbr0 mtu 1200",
    );
    run(lab, "node01", &format!("ip route add 10.66.0.2 via {CLIENT}"));
    assert_eq!(download(IN_GUEST, "10.66.0.2"), 300_000);

    lab.docker(&format!("service update --detach --label-add swarmnet.publish.allow={CLIENT} who"));
    wait_for("the allow list", || !reaches(lab, BANNED, "node01:80"));
    assert!(reaches(lab, CLIENT, "node01:80"));

    let stream = Client::on_host(lab, "client", "tcp", "--every 20 10.20.20.120 80");
    wait_for("an open connection", || !stream.lines(lab).is_empty());
    run(lab, "node02", "iptables -t nat -F PREROUTING; ip6tables -t nat -F PREROUTING");
    await_filtered(lab, "node02", false);
    lab.restart_daemon("node02");
    wait_for("all nodes", || lab.ready_nodes() == HOSTS.len());
    let known = stream.lines(lab).len();
    wait_for("further requests", || stream.lines(lab).len() > known + 10);
    assert!(stream.finish(lab).iter().all(Line::is_answer), "the connection outlives its rule");

    lab.docker("service scale --detach who=0");
    let is_refused = || lab.sh("client", "curl -s -m 2 node01:80; test $? = 7").ok();
    wait_for("a refusal without tasks", is_refused);
}

pub(crate) fn replies_are_no_clients(lab: &Lab) {
    start_whoami(lab, "client", "", 8090);
    run(lab, "node01", GUEST);
    run(
        lab,
        "node01",
        "iptables -t nat -A POSTROUTING -s 10.66.0.2 -o eth0 -j SNAT --to 10.20.20.110",
    );
    lab.create("--name old --constraint node.hostname==node01 -p 8080:80 whoami");
    let from_port = format!("--from 50002 {CLIENT} 8090");
    let older = Client::in_task(lab, ("node01", "old"), "older", &format!("--udp {from_port}"));
    wait_for("a flow that is older than its published port", || older.last(lab) == "client");
    let earlier = older.lines(lab).len();

    let ports = "-p 50000-50003:50000-50003 -p 50000-50003:50000-50003/udp";
    lab.create(&format!(
        "--name who --constraint node.hostname==node01 {ports} whoami --port 50000"
    ));
    lab.await_page("client", "http://node01:50000/");
    let whoami = binaries().join("whoami");
    let in_task = format!("nsenter -t {} -n", lab.pid_of("node01", "who"));
    for (caller, port) in [(IN_GUEST, 50_000), (&in_task, 50_001)] {
        let tcp =
            run(lab, "node01", &format!("{caller} curl -sfm 9 --local-port {port} {CLIENT}:8090"));
        assert_contains(&tcp, &format!("Remote: 10.20.20.110:{port}"));
        let udp = format!(
            "{caller} {} call --udp --from {port} --count 3 {CLIENT} 8090",
            whoami.display()
        );
        assert_eq!(run(lab, "node01", &udp).matches(" client").count(), 3, "{caller}");
    }
    let lines = older.finish(lab).split_off(earlier);
    assert!(!lines.is_empty() && lines.iter().all(Line::is_answer), "{lines:?}");
}
