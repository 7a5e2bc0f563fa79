//! The shipped rules in a real Prometheus.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::Value;
use swarmnet_tests::harness::packages;

use super::{force_election, promote_all, run};
use crate::lab::{HOSTS, Lab, address, wait_for, within};

const RULES: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../packaging/prometheus/swarmnet.rules.yml");
const FIRES_WITHIN: Duration = Duration::from_secs(180);

fn query(lab: &Lab, expression: &str) -> Vec<Value> {
    let line = format!("curl -s 127.0.0.1:9090/api/v1/query --data-urlencode 'query={expression}'");
    let response: Value = serde_json::from_str(&lab.sh("master", &line).stdout).unwrap_or_default();
    response["data"]["result"].as_array().cloned().unwrap_or_default()
}

/// Returns name and service of all alerts that have fired so far.
fn fired(lab: &Lab) -> BTreeSet<String> {
    let series = query(lab, r#"max_over_time(ALERTS{alertstate="firing"}[1h])"#);
    let title = |series: &Value| {
        ["alertname", "service"]
            .map(|label| series["metric"][label].as_str().unwrap_or_default())
            .join(" ")
    };
    series.iter().map(title).collect()
}

pub(crate) fn fire_in_prometheus(lab: &Lab) {
    let targets = HOSTS.map(|host| format!("{}:9324", address(host)));
    for (host, target) in HOSTS.iter().zip(&targets) {
        lab.set_options(host, &format!("metrics-addr = {target:?}"));
    }
    lab.form();
    promote_all(lab);
    let config = format!(
        "global: {{scrape_interval: 15s, evaluation_interval: 15s}}\nrule_files: [{RULES}]\n\
        scrape_configs: [{{job_name: swarmnet, static_configs: [{{targets: {targets:?}}}]}}]"
    );
    let program = packages::unpacked("bookworm", "prometheus").join("usr/bin/prometheus");
    run(
        lab,
        &format!(
            "cd /run; echo '{config}' >prometheus.yml; {} --config.file prometheus.yml --storage.tsdb.path tsdb >prometheus.log 2>&1 &",
            program.display()
        ),
    );
    lab.create("--name web --replicas 3 --update-delay 30s whoami");
    // Only a volume with files holds its task on a drained node.
    lab.ok(
        "node02",
        &["sh", "-c", "docker run --rm --network none -v db:/data busybox touch /data/row"],
    );
    lab.create(
        "--name db --constraint node.hostname==node02 --mount source=db,target=/data whoami",
    );
    lab.converge("service update --constraint-rm node.hostname==node02 db");
    wait_for("the first findings", || !query(lab, "swarmnet_alerts").is_empty());

    // These two must fire nothing while the three problems below do.
    lab.docker("service update --detach --force web");
    force_election(lab);
    lab.docker("node update --availability drain node02");
    run(lab, "docker service create --detach --name crash busybox sh -c 'sleep 8; false'");
    run(
        lab,
        "docker service create --detach --name dump --mode replicated-job --restart-condition none --label 'swarmnet.schedule=@every 20s' busybox false",
    );
    // Nor must acknowledged problems.
    run(
        lab,
        "docker service create --detach --name known --label swarmnet.status.ignore=tasks-failing busybox false",
    );
    run(
        lab,
        "docker service create --detach --name once --mode replicated-job --restart-condition none --label swarmnet.status.ignore=job-failed busybox false",
    );
    let expected = [
        "SwarmJobFailed dump",
        "SwarmServiceFault crash",
        "SwarmServiceFault db",
        "SwarmServiceRestarts crash",
    ];
    within(FIRES_WITHIN, || fired(lab).len() >= expected.len());
    assert_eq!(Vec::from_iter(fired(lab)), expected);
}
