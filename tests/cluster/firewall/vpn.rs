//! VPN containers as the gateways of tasks, and a swarm whose nodes talk through a VPN.

use swarmnet_tests::harness::packages;

use super::{page, reaches, run, start_whoami};
use crate::lab::{HOSTS, Lab, address, assert_contains, wait_for};
use crate::mesh::ipv6::{CLIENT6, change_addresses};
use crate::support::console;

const ROUTER: &str = "--cap-add NET_ADMIN --sysctl net.ipv4.ip_forward=1";

pub(crate) fn a_container_is_the_gateway_of_tasks(lab: &Lab) {
    start_whoami(lab, "client", "", 8090);
    lab.docker("network create -d overlay --internal --attachable --subnet 10.88.0.0/24 apps");
    lab.docker("network create -d overlay --attachable out");
    let networks = "--network apps --network out";
    lab.create("--name app --network apps --mode global whoami");
    lab.create(&format!(
        "--name vpn {networks} {ROUTER} --constraint node.hostname==node01 whoami"
    ));
    let standalone = |name: &str, options: &str| {
        run(lab, "node01", &format!("docker run -d --name {name} {networks} {options} whoami"));
        run(lab, "node01", &format!("docker inspect -f '{{{{.State.Pid}}}}' {name}"))
            .trim()
            .parse()
            .unwrap()
    };
    let large = |host| page(lab, (host, "app"), "10.20.20.50:8090/?size=300000");
    for (pid, forwards) in [
        (standalone("plain", "--sysctl net.ipv4.ip_forward=1"), false),
        (standalone("router", ROUTER), true),
        (lab.pid_of("node01", "vpn"), true),
    ] {
        let inside = |line: &str| run(lab, "node01", &format!("nsenter -t {pid} -n {line}"));
        inside("iptables -t nat -A POSTROUTING -o gw0 -j MASQUERADE");
        let gateway = inside("ip -o addr | grep -o '10\\.88\\.0\\.[0-9]*' | head -n 1");
        for host in ["node01", "node02"] {
            wait_for("the gateway itself", || !page(lab, (host, "app"), gateway.trim()).is_empty());
            assert!(
                lab.beside(
                    host,
                    "app",
                    &["ip", "route", "replace", "default", "via", gateway.trim()]
                )
                .ok()
            );
            assert_eq!(
                large(host).len(),
                if forwards { 300_000 } else { 0 },
                "{host} via {gateway}"
            );
        }
    }
    assert_contains(&large("node02"), "Remote: 10.20.20.110:");
    for (caller, is_allowed) in [("other", false), ("app", true)] {
        lab.docker(&format!(
            "service update --detach --label-add swarmnet.policy.allow={caller} vpn"
        ));
        wait_for("the policy", || {
            ["node01", "node02"].iter().all(|it| large(it).is_empty() != is_allowed)
        });
    }
}

/// The VPN is set up as Tailscale's: a tun device with an MTU of 1280, /32 addresses, routes in table 52.
pub(crate) fn carries_a_swarm(lab: &Lab) {
    let keys = tempfile::tempdir().unwrap();
    let [go, tools] =
        ["wireguard-go", "wireguard-tools"].map(|it| packages::unpacked("bookworm", it));
    let prelude = format!(
        "PATH={}/usr/bin:{}/usr/bin:$PATH; cd {}",
        go.display(),
        tools.display(),
        keys.path().display()
    );
    run(
        lab,
        "client",
        &format!("{prelude}; umask 077; for it in 100 110 120; do wg genkey >$it; done"),
    );
    let connect = |host| {
        run(lab, host, &format!("{prelude}; own={}; {}", address(host), include_str!("vpn.sh")))
    };
    for host in HOSTS {
        connect(host);
        run(lab, host, "ip rule add pref 5270 lookup 52; docker swarm leave --force");
    }
    let manual = console::read("docs/concepts/vpn.md");
    let mut commands = manual.lines().filter(|line| line.starts_with("docker swarm "));
    run(lab, "master", commands.next().unwrap());
    let join =
        commands.next().unwrap().replace("TOKEN", lab.docker("swarm join-token -q worker").trim());
    _ = ["node01", "node02"].map(|host| run(lab, host, &join));

    change_addresses(lab, "add");
    lab.docker("network create -d overlay apps");
    lab.create("--name web --network apps -p 8080:80 --constraint node.role==worker whoami --ipv6");
    lab.create("--name app --network apps --constraint node.role==manager whoami");
    traffic_passes(lab);
    run(lab, "master", "ip link del tailscale0");
    wait_for("the end of the VPN", || {
        lab.sh("master", "test ! -e /run/wireguard/tailscale0.sock").ok()
    });
    connect("master");
    traffic_passes(lab);
}

fn traffic_passes(lab: &Lab) {
    super::await_no_faults(lab);
    let by_vip = format!(
        "{}/?size=300000",
        lab.docker("exec app.1 nslookup -type=a web.").split_whitespace().last().unwrap()
    );
    wait_for("the overlay", || page(lab, ("master", "app"), &by_vip).len() == 300_000);
    wait_for("the real address of an IPv6 client", || reaches(lab, CLIENT6, "[fd20::100]:8080"));
    for (client, to) in
        [("client", "10.20.20.100"), ("client", "[fd20::100]"), ("node01", "100.64.0.100")]
    {
        let call = format!(
            "head -c 300000 /dev/zero | curl -gsfm 20 --data-binary @- 'http://{to}:8080/?size=300000'"
        );
        assert_eq!(run(lab, client, &call).len(), 300_000, "{to}");
    }
}
