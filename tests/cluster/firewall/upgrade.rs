//! An upgrade closes no port, although the node has rules for it.

use swarmnet_tests::harness::engine::Engine;

use super::{WHO, page, reaches, run, start_whoami};
use crate::lab::{CLIENT, HOSTS, Lab, assert_contains, binaries, wait_for};
use crate::platforms::swarmnet;

pub(crate) fn keeps_bypassing(engine: Engine) {
    let previous = std::env::var_os("PREVIOUS").expect("tests/run.sh names the earlier swarmnet");
    let folder = tempfile::tempdir_in(binaries()).unwrap();
    let program = folder.path().join("swarmnet");
    std::fs::copy(previous, &program).unwrap();
    let lab =
        &Lab::on_engine(engine, "bypass", &["--swarm", "--swarmnet", program.to_str().unwrap()]);
    start_whoami(lab, "client", "", 8090);
    lab.create(WHO);
    run(lab, "node02", "iptables -I DOCKER-USER -p tcp --dport 8080 -j DROP");

    std::fs::remove_file(&program).unwrap();
    std::fs::copy(binaries().join("swarmnet"), &program).unwrap();
    lab.restart_daemon("master");
    wait_for("all nodes", || lab.ready_nodes() == HOSTS.len());
    let long_range = "service create --detach -p 20000-23000:20000-23000/udp whoami";
    assert_contains(&lab.refused("master", long_range), "more than 2,768 published ports");
    lab.restart_daemon("node02");
    let alert =
        "! node02: firewall rules have no effect on published ports: chain DOCKER-USER of iptables";
    wait_for("the alert", || swarmnet(lab, "master", "status").contains(alert));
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
