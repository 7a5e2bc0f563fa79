//! Planned work on a holder: no request fails.

use std::thread::sleep;
use std::time::Duration;

use swarmnet_tests::harness::clients::Client;
use swarmnet_tests::harness::floating::{holder, holders};

use super::{ADDRESS, PORT, create, move_to, others, wait_until_healthy};
use crate::lab::{HOSTS, Lab, address, assert_contains};
use crate::platforms::products::swarmnet;

pub(crate) fn loses_no_request(lab: &Lab) {
    create(lab, ADDRESS, "--mode global --label swarmnet.publish.prefer=local");
    let client = Client::outside(lab, PORT);
    let under_load = |name: &str, work: &dyn Fn()| {
        let load = client.load();
        move_to(lab, "node01", &[ADDRESS]);
        work();
        load.assert_no_failure(name);
    };
    let assert_handed_over = || {
        let next = holder(lab, &others("node01"), ADDRESS);
        assert_contains(&swarmnet(lab, next, "debug ingress"), "handed over by node01");
    };
    under_load("update, crash and restart of daemons", &|| {
        lab.docker("service update --force --update-monitor 1s web");
        for verb in ["kill", "stop"] {
            _ = ["master", "node01"].map(|host| lab.lab_ok(&[verb, host, "daemon"]));
            lab.ok("client", &["busybox", "arping", "-c", "3", "-I", "eth0", ADDRESS]);
            _ = ["node01", "master"].map(|host| lab.lab_ok(&["start", host, "daemon"]));
            wait_until_healthy(lab);
            assert_eq!(holders(lab, &HOSTS, ADDRESS), ["node01"]);
        }
    });
    under_load("drain", &|| {
        lab.docker("node update --availability drain node01");
        assert_handed_over();
        lab.docker("node update --availability active node01");
        wait_until_healthy(lab);
        assert_ne!(holder(lab, &HOSTS, ADDRESS), "node01");
    });
    under_load("shutdown and boot", &|| {
        lab.lab_ok(&["stop", "node01", "host"]);
        assert_handed_over();
        lab.lab_ok(&["start", "node01", "host"]);
        wait_until_healthy(lab);
    });
    under_load("leave", &|| {
        lab.ok("node01", &["docker", "swarm", "leave"]);
        assert_handed_over();
    });
}

/// The client has just used all its ports through another node, so the tasks see substitutes.
pub(crate) fn keeps_connections_with_substitute_ports(lab: &Lab) {
    create(lab, ADDRESS, "--mode global");
    move_to(lab, "master", &[ADDRESS]);
    lab.ok("client", &["sh", "-c", "echo 40000 40059 >/proc/sys/net/ipv4/ip_local_port_range"]);
    drop(Client::outside(lab, &format!("{}:8080", address("node02"))).connect(60));
    let mut open = Client::outside(lab, PORT).connect(60);
    // `CT_IN_FLIGHT`: until then, segments through node02 belong to the closed connections.
    sleep(Duration::from_secs(3));
    for host in ["node02", "node01", "master"] {
        move_to(lab, host, &[ADDRESS]);
        for connection in &mut open {
            let answer = connection.request().map_err(|error| error.kind());
            assert_eq!(answer.as_ref(), Ok(&connection.task), "at {host}");
        }
    }
}
