//! Published ports under the input rules of a node.

use swarmnet_tests::harness::clients::Client;
use swarmnet_tests::harness::floating::holder;
use swarmnet_tests::harness::ufw;

use super::{BANNED, WHO, await_filtered, page, reaches, run};
use crate::lab::{CLIENT, HOSTS, Lab, assert_contains, wait_for};
use crate::mesh::ipv6::{CLIENT6, change_addresses};

const FLOATING: [&str; 2] = ["10.20.20.200", "fd20::200"];
/// Clients and the addresses that they call: a remote task, a local task, and the floating addresses.
const CALLS: [(&str, &str); 6] = [
    (CLIENT, "10.20.20.110"),
    (CLIENT, "10.20.20.120"),
    (CLIENT, "10.20.20.200"),
    (CLIENT6, "[fd20::110]"),
    (CLIENT6, "[fd20::120]"),
    (CLIENT6, "[fd20::200]"),
];
const HOST_MODE_CALLS: [(&str, &str); 2] = [(CLIENT, "10.20.20.120"), (CLIENT6, "[fd20::120]")];
const WORKERS: [&str; 2] = ["node01", "node02"];
/// Length of a datagram that needs fragments.
const LONG_DATAGRAM: usize = 4_000;

fn ufw(lab: &Lab, arguments: &str) {
    for host in WORKERS {
        ufw::run(lab, host, arguments);
    }
}

/// Enables ufw with its default policy, which denies, and with the swarm's own ports.
fn enable_ufw(lab: &Lab) {
    for host in WORKERS {
        ufw::install(lab, host);
    }
    ufw(lab, "allow 4789/udp");
    ufw(lab, "--force enable");
}

fn create_with_floating_addresses(lab: &Lab) {
    lab.create(WHO);
    change_addresses(lab, "add");
    run(lab, "client", &format!("ip addr add {BANNED}/24 dev eth0"));
    let floating = format!(
        "floating={} --label-add swarmnet.publish.floating.constraints=node.hostname==node01",
        FLOATING.join(",")
    );
    for label in ["address=10.20.20.0/24,fd20::/64", &floating] {
        let update =
            format!("docker service update --detach --label-add swarmnet.publish.{label} who");
        wait_for("an accepted label", || lab.sh("master", &update).ok());
    }
    wait_for("the holder", || {
        FLOATING.iter().all(|address| holder(lab, &HOSTS, address) == "node01")
    });
}

fn answers_datagram(lab: &Lab, from: &str, to: &str, length: usize) -> bool {
    let line = format!("head -c {length} /dev/zero | socat -t 0.5 - UDP:{to}");
    lab.sh("client", &line).stdout.contains(from)
}

/// Waits until the ports 8080/tcp, 8080/udp and 8081/tcp are open or closed, at every address.
fn await_ports(lab: &Lab, [tcp, udp, host_mode]: [bool; 3]) {
    std::thread::scope(|scope| {
        for (from, to) in CALLS {
            scope.spawn(move || {
                let to = format!("{to}:8080");
                wait_for(&format!("{to}/tcp is open: {tcp}"), || reaches(lab, from, &to) == tcp);
                for length in [1, LONG_DATAGRAM] {
                    let what = format!("{to}/udp takes {length} bytes: {udp}");
                    wait_for(&what, || answers_datagram(lab, from, &to, length) == udp);
                }
            });
        }
    });
    for (from, to) in HOST_MODE_CALLS {
        let to = format!("{to}:8081");
        wait_for(&format!("{to} is open: {host_mode}"), || reaches(lab, from, &to) == host_mode);
    }
}

fn own_calls_pass(lab: &Lab) {
    for to in ["10.20.20.110", "[fd20::110]", FLOATING[0]] {
        assert_contains(&run(lab, "node01", &format!("curl -gsfm 9 {to}:8080")), "Hostname");
    }
    assert_contains(&page(lab, ("node02", "who"), "10.20.20.120:8080"), "Hostname");
    let standalone = "docker run --rm busybox timeout 10 wget -qO- 10.20.20.110:8080";
    assert_contains(&run(lab, "node01", standalone), "Hostname");
}

fn ufw_decides(lab: &Lab) {
    await_ports(lab, [false, false, false]);
    own_calls_pass(lab);
    assert!(reaches(lab, CLIENT, "10.20.20.100:8080"), "only the called node decides");
    ufw(lab, "allow 8080/tcp");
    await_ports(lab, [true, false, false]);
    ufw(lab, "allow 8080/udp");
    ufw(lab, "allow 8081");
    await_ports(lab, [true, true, true]);

    ufw(lab, &format!("prepend deny from {BANNED}"));
    let mut open = Client::outside(lab, "10.20.20.110:8080").connect(1);
    lab.lab_ok(&["stop", "node01", "daemon"]);
    ufw(lab, "reload");
    assert!(
        reaches(lab, CLIENT, "10.20.20.110:8080") && !reaches(lab, BANNED, "10.20.20.110:8080")
    );
    for rule in ["allow 8080/tcp", "allow 8080/udp", "allow 8081", &format!("deny from {BANNED}")] {
        ufw(lab, &format!("delete {rule}"));
    }
    assert!(!reaches(lab, CLIENT, "10.20.20.110:8080"), "the rules need no daemon");
    open[0].request().expect("an open connection stays");
    lab.lab_ok(&["start", "node01", "daemon"]);
    wait_for("all nodes", || lab.ready_nodes() == HOSTS.len());
}

pub(crate) fn ufw_decides_on_the_fast_path(lab: &Lab) {
    create_with_floating_addresses(lab);
    await_ports(lab, [true, true, true]);
    enable_ufw(lab);
    ufw_decides(lab);
    await_filtered(lab, "node01", false);

    lab.set_options("node02", "firewall = \"forward\"");
    for (from, to) in HOST_MODE_CALLS {
        wait_for("Docker's behaviour", || reaches(lab, from, &format!("{to}:8081")));
    }
}

pub(crate) fn ufw_decides_before_the_forward_rules(lab: &Lab) {
    create_with_floating_addresses(lab);
    enable_ufw(lab);
    let change_rule = |rule: &str| {
        for host in WORKERS {
            run(lab, host, &format!("for it in iptables ip6tables; do $it {rule}; done"));
        }
    };
    // Such a rule overwrites the mark of every packet.
    change_rule("-t mangle -A PREROUTING -j CONNMARK --restore-mark");
    await_filtered(lab, "node01", true);
    ufw_decides(lab);

    ufw(lab, "allow 8080");
    change_rule("-I DOCKER-USER -i eth0 -p tcp --dport 8080 -j DROP");
    await_ports(lab, [false, true, false]);
    change_rule("-F DOCKER-USER");

    change_rule("-t nat -A PREROUTING -p tcp --dport 80 -j REDIRECT --to-ports 8080");
    change_rule("-t nat -A PREROUTING -p udp --dport 80 -j REDIRECT --to-ports 8080");
    for is_open in [true, false] {
        for (from, to) in HOST_MODE_CALLS {
            let to = format!("{to}:80");
            wait_for(&format!("{to} is open: {is_open}"), || {
                reaches(lab, from, &to) == is_open && answers_datagram(lab, from, &to, 1) == is_open
            });
        }
        ufw(lab, "deny 8080");
    }
}

pub(crate) fn rules_see_each_client_once_on_its_interface(lab: &Lab) {
    lab.create("--name who --constraint node.hostname==node01 -p 8080:80 -p 8082:82/udp whoami");
    for (host, own, other) in [("client", "100.64.0.2", "node01"), ("node01", "100.64.0.1", CLIENT)]
    {
        let tunnel =
            format!("TUN:{own}/24,tun-name=vpn0,iff-no-pi,up UDP-DATAGRAM:{other}:1194,bind=:1194");
        run(lab, host, &format!("socat {tunnel} >/dev/null 2>&1 </dev/null &"));
    }
    let rules = "table inet own {
        counter calls {}
        chain in { type filter hook input priority 0; tcp dport 8080 counter name calls iifname != vpn0 reject with tcp reset; }
        chain out { type filter hook output priority 0; policy drop; oifname lo accept; ct state established,related accept; udp dport { 1194, 4789 } accept; tcp dport 2377 accept; }
    }";
    run(lab, "node01", &format!("nft '{rules}'"));
    wait_for("the refusal", || lab.sh("client", "curl -sm 2 node01:8080").code == Some(7));
    wait_for("the VPN", || reaches(lab, "100.64.0.2", "100.64.0.1:8080"));
    run(lab, "node01", "nft reset counters");
    run(lab, "client", "curl -sfm 20 100.64.0.1:8080/?size=300000 >/dev/null");
    assert_contains(&run(lab, "node01", "nft list counters"), "packets 1 ");

    // Nothing listens at this port of the task, so the sender never gets an answer.
    let received = || {
        let counters = lab.beside("node01", "who", &["cat", "/proc/net/snmp"]).stdout;
        let datagrams =
            counters.lines().rfind(|line| line.starts_with("Udp: ")).unwrap().to_owned();
        datagrams.split(' ').nth(2).unwrap().parse::<u32>().unwrap()
    };
    let send = || {
        let before = received();
        run(lab, "client", "echo | socat -u - UDP-SENDTO:node01:8082,sourceport=5140; sleep 0.2");
        received() > before
    };
    wait_for("a datagram", send);
    run(lab, "node01", "nft add rule inet own in udp dport 8082 drop");
    wait_for("the end of a sender without answers", || !send());

    run(
        lab,
        "node01",
        "nft flush chain inet own in; nft add rule inet own in tcp dport 8080 ct count over 2 drop",
    );
    await_filtered(lab, "node01", true);
    let open = Client::outside(lab, "10.20.20.110:8080").connect(2);
    assert!(!reaches(lab, CLIENT, "node01:8080"), "beside {} connections", open.len());
}
