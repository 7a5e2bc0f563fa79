//! An upgrade neither opens nor closes a port for which a node has firewall rules.

use swarmnet_tests::harness::engine::Engine;

use super::{WHO, page, reaches, run, start_whoami};
use crate::lab::{CLIENT, HOSTS, assert_contains, wait_for};
use crate::platforms::products::swarmnet;
use crate::support::releases::{Installation, Release, current_program};

pub(crate) fn keeps_filtering(engine: Engine, release: Release) {
    let installation = Installation::of(&release.program());
    let lab = &installation.start_swarm(engine, &release.lab_name("filter"), &[]);
    lab.create(WHO);
    run(lab, "node02", "iptables -I DOCKER-USER -p tcp --dport 8080 -j DROP");
    wait_for("the closed port", || !reaches(lab, CLIENT, "node02:8080"));

    installation.replace(&current_program());
    for host in HOSTS {
        lab.restart_daemon(host);
        wait_for("all nodes", || lab.ready_nodes() == HOSTS.len());
        assert!(!reaches(lab, CLIENT, "node02:8080"), "after the upgrade of {host}");
        assert!(reaches(lab, CLIENT, "node02:8081"), "after the upgrade of {host}");
    }
    run(lab, "node02", "iptables -D DOCKER-USER -p tcp --dport 8080 -j DROP");
    wait_for("the open port", || reaches(lab, CLIENT, "node02:8080"));
    lab.stop();
}

/// Upgrades from a release whose published ports bypass the firewall.
pub(crate) fn keeps_bypassing(engine: Engine, release: Release) {
    let installation = Installation::of(&release.program());
    let lab = &installation.start_swarm(engine, &release.lab_name("bypass"), &[]);
    start_whoami(lab, "client", "", 8090);
    lab.create(WHO);
    run(lab, "node02", "iptables -I DOCKER-USER -p tcp --dport 8080 -j DROP");

    installation.replace(&current_program());
    lab.restart_daemon("master");
    wait_for("all nodes", || lab.ready_nodes() == HOSTS.len());
    let long_range = "service create --detach -p 20000-23000:20000-23000/udp whoami";
    assert_contains(&lab.refused("master", long_range), "more than 2,768 published ports");
    lab.restart_daemon("node02");
    let finding =
        "! node02: firewall rules have no effect on published ports: chain DOCKER-USER of iptables";
    wait_for("the finding", || swarmnet(lab, "master", "status").contains(finding));
    wait_for("the end of the former accepts", || {
        !run(lab, "node02", "iptables -S DOCKER-USER").contains("swg+")
    });
    assert!(reaches(lab, CLIENT, "node02:8080"));
    assert_contains(&page(lab, ("node02", "who"), "10.20.20.50:8090"), "Hostname");

    lab.set_options("node02", "firewall = \"auto\"");
    wait_for("the closed port", || !reaches(lab, CLIENT, "node02:8080"));
    assert!(reaches(lab, CLIENT, "node02:8081"));
    lab.stop();
}
