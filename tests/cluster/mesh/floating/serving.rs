//! What answers at a floating address, and how an address comes to a node.

use swarmnet_tests::harness::clients::Client;
use swarmnet_tests::harness::floating::{holder, holders};

use super::{ADDRESS, ADDRESS6, LABEL, PORT, PORT6, create, wait_until_healthy};
use crate::lab::{CLIENT, HOSTS, Lab, address, assert_contains, wait_for};
use crate::mesh::ipv6::{CLIENT6, change_addresses, seen};
use crate::platforms::products::swarmnet;

fn is_reached(lab: &Lab, address: &str) -> bool {
    lab.sh("client", &format!("ip neigh flush dev eth0; busybox ping -c 1 -W 2 {address}")).ok()
}

pub(crate) fn serves_only_the_ports_of_its_services(lab: &Lab) {
    change_addresses(lab, "add");
    let programs =
        HOSTS.map(|host| lab.spawn(host, &["busybox", "httpd", "-f", "-p", "2222", "-h", "/etc"]));
    lab.create("--detach --name other -p 8081:80 whoami");
    create(lab, &format!("{ADDRESS},{ADDRESS6}"), "--mode global -p 8080:80/udp");
    lab.create(&format!(
        "--name git -p 2222:80 --label {LABEL}={ADDRESS},{ADDRESS6} whoami --ipv6"
    ));
    for (floating, in_url, client) in
        [(ADDRESS, ADDRESS, CLIENT), (ADDRESS6, "[fd20::200]", CLIENT6)]
    {
        assert!(is_reached(lab, floating));
        for port in [8080, 2222] {
            let at = format!("{in_url}:{port}");
            assert_eq!(seen(lab, "client", &at).as_deref(), Ok(client), "{at}");
            HOSTS.iter().for_each(|host| assert!(seen(lab, host, &at).is_ok(), "{host} to {at}"));
        }
        for port in [8081, 2377] {
            assert!(
                !lab.sh("client", &format!("timeout 1 bash -c '</dev/tcp/{floating}/{port}'")).ok(),
                "{floating} {port}"
            );
        }
        let datagram =
            format!("exec 3<>/dev/udp/{floating}/8080; echo >&3; timeout 10 head -n 4 <&3");
        assert_contains(&lab.ok("client", &["bash", "-c", &datagram]), client);
    }
    let row =
        regex::Regex::new(&format!("{ADDRESS} +{} +20.*Z", holder(lab, &HOSTS, ADDRESS))).unwrap();
    for host in HOSTS {
        Client::in_task(lab, host, "web", PORT).connect(1);
        assert_contains(&lab.curl("client", &format!("http://{host}:2222/passwd")), "root:");
        assert!(!lab.sh(host, "ip address; ip route show table all").stdout.contains(ADDRESS));
        assert!(row.is_match(&swarmnet(lab, host, "debug ingress")));
    }
    assert!(row.is_match(&swarmnet(lab, "node01", "status")));
    assert_contains(
        &swarmnet(lab, "master", &format!("debug trace outside {PORT}")),
        "the reply leaves for",
    );
    for (wrong, reason) in
        [(address("node01"), "of node node01"), ("172.17.0.9", "in a subnet of any node")]
    {
        assert_contains(
            &lab.refused("master", &format!("service update --label-add {LABEL}={wrong} web")),
            reason,
        );
    }
    lab.docker("service rm git");
    lab.docker(&format!("service update --detach --label-add {LABEL}={ADDRESS6} web"));
    wait_for("the end of the address", || !is_reached(lab, ADDRESS));
    assert!(seen(lab, "client", PORT6).is_ok());
    for mut program in programs {
        program.kill().and_then(|()| program.wait()).unwrap();
    }
    change_addresses(lab, "del");
}

pub(crate) fn is_left_to_a_foreign_host(lab: &Lab) {
    let foreign = |verb: &str| {
        lab.ok("client", &["sh", "-ec", &format!("ip addr {verb} {ADDRESS}/32 dev eth0; ip addr {verb} {ADDRESS6}/128 dev eth0 nodad")])
    };
    let link = lab.ok("client", &["ip", "-brief", "link", "show", "eth0"]);
    let mac = link.split_whitespace().nth(2).unwrap();
    let is_named = || {
        let status = swarmnet(lab, "master", "status");
        [ADDRESS, ADDRESS6]
            .iter()
            .all(|it| status.contains(&format!("{mac}, answers for the floating address {it}")))
    };
    change_addresses(lab, "add");
    foreign("add");
    create(lab, "fd20::201", "--replicas 1");
    lab.converge(&format!("service update --label-add {LABEL}={ADDRESS},{ADDRESS6} web"));
    wait_for("the foreign MAC in status", is_named);
    assert!([ADDRESS, ADDRESS6].iter().all(|it| holders(lab, &HOSTS, it).is_empty()));
    foreign("del");
    wait_until_healthy(lab);
    assert!([PORT, PORT6].iter().all(|port| seen(lab, "client", port).is_ok()));
    foreign("add");
    wait_for("a host that comes later in status", is_named);
    foreign("del");
    change_addresses(lab, "del");
}
