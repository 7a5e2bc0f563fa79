//! Network policy beside a worker with version 0.2, which has no policies.

use swarmnet_tests::harness::engine::Engine;

use super::swarmnet;
use crate::lab::{Lab, assert_contains, wait_for};
use crate::support::releases::{Installation, Release, current_program};
use crate::support::vip_client::{call, containers};

pub(crate) fn keeps_off_older_nodes(engine: Engine, release: Release) {
    let installation = Installation::of(&current_program());
    let lab = installation.start_swarm(engine, &release.lab_name("policy"), &[]);
    lab.docker("network create --driver overlay apps");
    lab.create("--name db --hostname db --network apps --mode global --label swarmnet.policy.allow=good whoami");
    for name in ["good", "bad"] {
        lab.create(&format!(
            "--name {name} --network apps --constraint node.hostname==node02 nginx"
        ));
    }
    let target = format!("{} 80", lab.vip("db"));
    installation.replace(&release.program());
    lab.restart_daemon("node02");
    wait_for("the end of the task on the older node", || {
        containers(&lab, "node02", "db").is_empty()
    });
    wait_for("the reason", || lab.docker("service ps --no-trunc db").contains("swarmnet too old"));
    assert_eq!(call(&lab, "node02", "good", &target), "db");
    assert_contains(&call(&lab, "node02", "bad", &target), "refused");
    let refusal = "runs on node02, whose swarmnet is too old for network policy";
    assert_contains(
        &lab.refused(
            "master",
            "service update --detach --label-add swarmnet.policy.egress=none bad",
        ),
        refusal,
    );
    assert_contains(&swarmnet(&lab, "policy set apps isolate=stacks"), refusal);
    assert_contains(&swarmnet(&lab, "flows"), "the flows of node02 are missing");
    newer_features_keep_off(&lab);

    let addresses = ["master", "node01"].map(|host| lab.address_in(host, "db", "eth0"));
    lab.lab_ok(&["stop", "master", "daemon"]);
    lab.lab(&["start", "master", "daemon"]);
    wait_for("the older manager's refusal", || {
        lab.lab(&["logs", "master", "daemon"]).text().contains("uses_policy")
    });
    wait_for("the older programs", || {
        lab.sh("master", "ls /sys/fs/bpf/swarmnet").stdout.lines().count() == 1
    });
    for address in addresses {
        let url = format!("http://{address}/");
        assert!(!lab.beside("node02", "bad", &["curl", "-sm3", &url]).ok(), "{address} is open");
    }
    lab.stop();
}

fn newer_features_keep_off(lab: &Lab) {
    lab.docker("exec good.1 true");
    for command in ["debug capture good", "port forward good 80"] {
        assert_contains(&swarmnet(lab, command), "node02, whose swarmnet is too old");
    }
    lab.create(
        "--detach --name reader --label swarmnet.api=read --constraint node.hostname==node02 nginx",
    );
    wait_for("the reason", || {
        lab.docker("service ps --no-trunc reader").contains("swarmnet too old")
    });
}
