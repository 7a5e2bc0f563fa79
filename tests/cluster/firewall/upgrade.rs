//! An upgrade neither opens nor closes a port for which a node has firewall rules.

use swarmnet_tests::harness::engine::Engine;

use super::{WHO, reaches, run};
use crate::lab::{CLIENT, HOSTS, wait_for};
use crate::support::releases::{Installation, current_program};

pub(crate) fn keeps_filtering(engine: Engine) {
    let installation = Installation::of_last_release();
    let lab = &installation.start_swarm(engine, "filter", &[]);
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
