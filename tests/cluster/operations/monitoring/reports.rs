//! `swarmnet jobs`, `stats` and `status --since`, and what all commands have in common.

use swarmnet_model::diagnostics::usage::{NodeUsage, Usage};

use super::run;
use crate::lab::{Lab, assert_contains, wait_for};

pub(crate) fn list_jobs_usage_and_history(lab: &Lab) {
    lab.form();
    run(
        lab,
        "docker service create --detach --name dump --mode replicated-job --label 'swarmnet.schedule=@every 3s' busybox true",
    );
    lab.create("--name shop_busy --label com.docker.stack.namespace=shop --constraint node.hostname==node01 --limit-cpu 0.2 --limit-memory 64M --stop-signal KILL busybox dd if=/dev/zero of=/dev/null bs=20M");
    wait_for("the usage", || {
        let usage: Usage =
            serde_json::from_str(&run(lab, "swarmnet stats busy --format json")).unwrap();
        assert_eq!((usage.node.as_str(), usage.memory_limit_bytes), ("node01", Some(64 << 20)));
        (1.0..30.0).contains(&usage.cpu_percent) && usage.memory_bytes > 20 << 20
    });
    let nodes: Vec<NodeUsage> =
        serde_json::from_str(&run(lab, "swarmnet stats --nodes -o json")).unwrap();
    assert_eq!(nodes.len(), 3);
    for usage in nodes {
        assert!(usage.cpus > 0 && usage.cpu_percent <= 100.0 * usage.cpus as f64, "{usage:?}");
        assert!((1..usage.memory_total_bytes).contains(&usage.memory_bytes), "{usage:?}");
        assert!((1..usage.disk_total_bytes).contains(&usage.disk_bytes), "{usage:?}");
    }
    // On a busy machine, the table always shows a run in progress.
    wait_for("a run", || run(lab, "swarmnet jobs -o json").contains("succeeded"));
    assert_eq!(run(lab, "swarmnet jobs").matches(" ago").count(), 2);
    assert_eq!(run(lab, "swarmnet jobs -q").trim(), "dump");
    assert_contains(&run(lab, "swarmnet status --since 5m"), "service dump was created");

    for list in [
        "jobs",
        "stats",
        "settings",
        "flows",
        "ban ls",
        "policy ls",
        "volume ls",
        "status --since 1h",
    ] {
        run(lab, &format!("swarmnet {list} -q; swarmnet {list} -o json | jq -e ."));
        for line in run(lab, &format!("swarmnet {list} --format json")).lines() {
            assert!(serde_json::from_str::<serde_json::Value>(line).unwrap().is_object());
        }
    }
    for command in
        ["stats bussy", "debug task bussy.1", "debug trace bussy db:80", "port forward bussy 80"]
    {
        assert_contains(
            &lab.sh("master", &format!("swarmnet {command}")).text(),
            "did you mean shop_busy?",
        );
    }
    run(lab, "swarmnet debug task busy.1");
    let refusal = lab.sh("master", "swarmnet settings set rebalance perhaps").text();
    assert!(refusal.contains("perhaps") && !refusal.contains("rpc error"), "{refusal}");
    assert_contains(&run(lab, "swarmnet --help"), "Monitor and troubleshoot:\n  status");
    lab.docker("service rm dump shop_busy");
}
