//! `swarmnet status --wait` as the gate of a deploy.

use super::{CREATE, run};
use crate::lab::{Lab, assert_contains, wait_for};

/// Runs only with `VERSION=1`.
const APP: &str = "--label com.docker.stack.namespace=shop --env VERSION=1 --update-monitor 5s \
    busybox sh -c '[ $VERSION = 1 ] && exec sleep 9999; exit 7'";

#[track_caller]
fn failure(lab: &Lab, line: &str) -> String {
    let ran = lab.sh("master", line);
    assert!(!ran.ok() && !ran.stdout.contains('✓'), "{}", ran.text());
    ran.text()
}

pub(crate) fn gates_a_deploy(lab: &Lab) {
    lab.form();
    run(lab, &format!("{CREATE} --name shop_app --update-failure-action rollback {APP}"));
    run(lab, &format!("{CREATE} --name broken --constraint node.labels.disk==ssd whoami"));
    let said = run(lab, "swarmnet status --wait 90 shop");
    assert_contains(&said, "✓ the newest version of shop is running");
    assert_contains(&failure(lab, "swarmnet status --wait 1 shop broken"), "[tasks-failing]");
    assert_contains(&failure(lab, "swarmnet status --wait 1 shop_ap"), "did you mean shop_app?");
    lab.docker("service rm broken");

    lab.docker("service update --detach --env-add VERSION=2 shop_app");
    let said = run(lab, "swarmnet status --wait 90");
    assert_contains(&said, "service shop_app was rolled back: task shop_app.1");
    let said = failure(lab, "swarmnet status --wait 90 app");
    assert_contains(&said, "(rollback_completed): task shop_app.1: task: non-zero exit (7)");

    lab.docker(
        "service update --detach --update-failure-action pause --env-add VERSION=3 shop_app",
    );
    assert_contains(&failure(lab, "swarmnet status --wait 90 shop"), "(paused)");
    lab.docker("service update --detach --env-add VERSION=1 shop_app");
    run(lab, "swarmnet status --wait 90 shop");
    lab.docker("service rm shop_app");
}

pub(crate) fn accepts_periodic_services_and_long_jobs(lab: &Lab) {
    lab.form();
    run(lab, &format!("{CREATE} --name hourly --restart-delay 1h busybox true"));
    run(lab, &format!("{CREATE} --name batch --mode replicated-job busybox sleep 9999"));
    run(lab, "swarmnet status --wait 90 hourly");
    wait_for("only the job is in progress", || lab.sh("node01", "swarmnet status --wait 1").ok());
    assert_contains(&run(lab, "swarmnet status --wait 3"), "… service batch is a job");
    assert_contains(&failure(lab, "swarmnet status --wait 8 batch"), "waiting: service batch");
    assert_contains(&failure(lab, "swarmnet status --wait 1 batch"), "batch is not running");
    lab.docker("service rm hourly batch");
}
