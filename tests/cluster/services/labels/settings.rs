//! Settings of the swarm, and warnings that the docker CLI does not print.

use serde_json::json;
use swarmnet_tests::harness::lab::Ran;

use crate::lab::{Lab, assert_contains, binaries};

fn swarmnet(lab: &Lab, host: &str, line: &str) -> Ran {
    lab.sh(host, &format!("{} {line}", binaries().join("swarmnet").display()))
}

pub(crate) fn are_read_and_set(lab: &Lab) {
    let settings = |line: &str| swarmnet(lab, "master", &format!("settings {line}"));
    for (name, value) in
        [("registry.share-logins", "true"), ("update.deadline", "20m"), ("log-driver", "local")]
    {
        assert_eq!(settings(&format!("set {name} {value}")).text(), "");
        assert_eq!(settings(&format!("get {name}")).stdout.trim(), value);
        assert!(
            settings("").stdout.lines().any(|line| line.starts_with(name) && line.contains(value))
        );
        assert_eq!(settings(&format!("unset {name}")).text(), "");
        assert_eq!(settings(&format!("get {name}")).stdout, "\n");
    }
    assert_contains(&settings("set registry.share-logins yes").stderr, "is not true or false");
    assert_contains(
        &settings("get colour").stderr,
        "use failover.after, log-driver, network.direct-routing, network.encryption, publish.deny, rebalance",
    );
    assert_contains(&swarmnet(lab, "node01", "settings").stderr, "not a swarm manager");
}

pub(crate) fn the_status_repeats_warnings(lab: &Lab) {
    let container = json!({"Image": "whoami", "Colour": 1});
    let labels = json!({"swarmnet.vip.prefer": "node.labels.aisle"});
    let spec = json!({"Name": "admin", "Labels": labels, "Mode": {"Replicated": {"Replicas": 0}}, "TaskTemplate": {"ContainerSpec": container}});
    assert_eq!(lab.post("/services/create", &spec.to_string()).0, 201);
    lab.docker("network create --driver overlay --subnet 10.20.20.0/24 --ipam-opt a=b wide");
    let status = swarmnet(lab, "master", "status").stdout;
    for line in [
        "service admin: label swarmnet.vip.prefer has no effect: no node has the label",
        "service admin: TaskTemplate.ContainerSpec.Colour is stored but has no effect",
        "network wide: subnet 10.20.20.0/24 hides",
        "network wide: IPAM.Options.a is stored but has no effect",
    ] {
        assert_contains(&status, line);
    }
    lab.docker("network rm wide");
}
