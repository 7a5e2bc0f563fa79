//! A replica that fails its connections gets no new ones, is named, and returns.

use std::time::Duration;

use swarmnet_tests::harness::clients::Client;
use swarmnet_tests::harness::place::Place;

use super::status;
use crate::lab::{Lab, SLEEPER, assert_contains, wait_for};

/// Length of the load whose failures are counted.
const OBSERVED: Duration = Duration::from_secs(8);

pub(crate) fn avoids_a_resetting_replica(lab: &Lab) {
    lab.docker("network create --driver overlay back");
    lab.create("--name api --mode global --network back --publish 8080:80 whoami");
    lab.create(&format!("--name app --network back --constraint node.hostname==master {SLEEPER}"));
    let by_vip = Client::in_task(lab, "master", "app", &format!("{}:80", lab.vip("api")));
    let by_mesh = Client::outside(lab, "10.20.20.110:8080");
    let replica = Place::container(lab, "node02", "api");
    replica.sh(
        "nft 'add table inet test; add chain inet test input { type filter hook input priority 0; }; \
         add rule inet test input tcp dport 80 tcp flags & psh == psh reject with tcp reset'",
    );

    let loads = [by_vip.load(), by_mesh.load()];
    std::thread::sleep(OBSERVED);
    for outcome in loads.map(|load| load.finish()) {
        let (failed, answered) = (outcome.failures.len(), outcome.answered);
        assert!(failed > 0 && failed * 8 < answered, "{failed} failed, {answered} answered");
    }
    wait_for("the finding", || status(lab).contains("resets new connections at port 80"));
    let metrics = |host| lab.api(host, "GET /metrics", "").1;
    assert_contains(&metrics("node01"), "swarmnet_task_ejected{port=\"80\",reason=\"resets\"");
    assert_contains(&metrics("node02"), "swarmnet_task_resets_total{");
    assert_contains(&lab.sh("master", "swarmnet debug lb").text(), "is ejected from");

    replica.sh("nft delete table inet test");
    let loads = [by_vip.load(), by_mesh.load()];
    wait_for("the return", || !status(lab).contains("replica-failing"));
    for load in loads {
        load.assert_no_failure("the return");
    }
    assert_contains(&lab.sh("master", "swarmnet status api").text(), "; response time ");
}
