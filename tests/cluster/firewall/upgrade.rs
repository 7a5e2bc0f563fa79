//! An upgrade neither opens nor closes a port for which a node has firewall rules.

use swarmnet_tests::harness::engine::Engine;
use swarmnet_tests::harness::ufw;

use super::{WHO, await_status, reaches, run};
use crate::lab::{CLIENT, HOSTS, Lab, assert_contains, wait_for};
use crate::platforms::products::swarmnet;
use crate::support::releases::{Installation, await_takeover, current_program};

/// Second address of the host `client`, outside the private ranges.
const PUBLIC: &str = "203.0.113.7";
/// Adds the rules of ufw-docker: private sources pass, and others only by `ufw route allow`.
const UFW_DOCKER: &str = "cat >>/run/ufw/etc/ufw/after.rules <<END
*filter
:ufw-user-forward - [0:0]
:DOCKER-USER - [0:0]
-A DOCKER-USER -j ufw-user-forward
-A DOCKER-USER -s 10.0.0.0/8,172.16.0.0/12,192.168.0.0/16 -j RETURN
-A DOCKER-USER -d 10.0.0.0/8,172.16.0.0/12,192.168.0.0/16 -p tcp --syn -j DROP
COMMIT
END";
/// Commands for the ports of [`WHO`], which private clients reach.
const LINES: &str = "ufw allow 8080:8081/tcp && ufw allow 8080/udp";

fn enable_ufw_docker(lab: &Lab) {
    run(lab, "client", &format!("ip addr add {PUBLIC}/32 dev eth0"));
    run(lab, "node02", &format!("ip route add {PUBLIC} via {CLIENT}"));
    ufw::install(lab, "node02");
    run(lab, "node02", UFW_DOCKER);
    for command in ["allow 4789/udp", "route allow proto tcp to any port 8080", "--force enable"] {
        ufw::run(lab, "node02", command);
    }
    wait_for("the closed port", || !reaches(lab, PUBLIC, "node02:8081"));
}

#[track_caller]
fn assert_same_reach(lab: &Lab, moment: &str) {
    assert!(reaches(lab, PUBLIC, "node02:8080"), "{moment}");
    assert!(!reaches(lab, PUBLIC, "node02:8081"), "{moment}");
    assert!(reaches(lab, CLIENT, "node02:8081"), "{moment}");
}

/// Returns the lines of the new program's check, as the installers run it.
fn check(lab: &Lab, host: &str, options: &str) -> String {
    swarmnet(lab, host, &format!("check-config --before-install {options}"))
}

pub(crate) fn keeps_filtering(engine: Engine) {
    let installation = Installation::of_last_release();
    let lab = &installation.start_swarm(engine, "filter", &[]);
    lab.create(WHO);
    enable_ufw_docker(lab);
    assert_same_reach(lab, "before the upgrade");
    wait_for("the stored ports", || check(lab, "node02", "").contains("ufw allow 8081/tcp"));
    assert_contains(
        &check(lab, "node02", ""),
        "✗ after the upgrade, the firewall would drop clients of port 8080/tcp",
    );
    assert!(!check(lab, "node02", "--firewall-chosen").contains("the upgrade"));
    assert!(!check(lab, "node01", "").contains("the upgrade"));

    installation.replace(&current_program());
    for host in HOSTS {
        lab.restart_daemon(host);
        await_takeover(lab, host);
        wait_for("all nodes", || lab.ready_nodes() == HOSTS.len());
        assert_same_reach(lab, &format!("after the upgrade of {host}"));
    }
    await_status(lab, "! node02: the input rules do not apply to published ports yet");
    await_status(lab, LINES);
    for line in LINES.split(" && ") {
        ufw::run(lab, "node02", line.strip_prefix("ufw ").unwrap());
    }
    await_status(lab, "they would close none");

    run(lab, "node02", "rm /var/lib/swarmnet/firewall-hold");
    lab.restart_daemon("node02");
    wait_for("the input rules", || lab.sh("node02", "nft list chain ip swarmnet after_input").ok());
    assert_same_reach(lab, "with the input rules");
    assert!(!swarmnet(lab, "master", "status").contains("firewall-undecided"));
    ufw::run(lab, "node02", "delete allow 8080:8081/tcp");
    wait_for("the closed port", || !reaches(lab, CLIENT, "node02:8080"));
    lab.stop();
}
