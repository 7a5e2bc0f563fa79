//! Labels that decide when tasks start.

use super::example::{await_task, block, deploy, inside, node};
use crate::lab::{Lab, assert_contains, wait_for};

pub(crate) fn start_after_a_healthy_service(lab: &Lab) {
    lab.form();
    let on_node01 = "    deploy:\n      placement: {constraints: [node.hostname==node01]}\n      restart_policy: {delay: 1s}\n";
    let db = format!("busybox\n    command: sleep 100000\n    stop_signal: KILL\n{on_node01}");
    let own = [("    deploy:\n", on_node01), ("postgres\n", &db), ("pg_isready", "test -e /ready")];
    deploy(lab, "after.yml", &own);
    let web_follows_db = || {
        await_task(lab, "shop_web", "waits for service shop_db");
        let is_ready = "docker exec $(docker ps -qf name=shop_db) touch /ready";
        wait_for("a container of db", || lab.sh("node01", is_ready).ok());
        assert_eq!(node(lab, "shop_web"), "node01");
        assert_eq!(inside(lab, "shop_db", "ls /ready").trim(), "/ready");
    };
    web_follows_db();
    lab.lab_ok(&["kill", "node01", "host"]);
    lab.lab_ok(&["start", "node01", "host"]);
    web_follows_db();
    let circle = lab.refused("master", "service update --label-add swarmnet.after=web shop_db");
    assert_contains(&circle, "shop_db and shop_web would wait for each other");
}

pub(crate) fn run_jobs_by_the_clock(lab: &Lab) {
    lab.form();
    // A run at night must not count as one of this case.
    let example =
        block("docker service create --detach --name backup").replace("0 3 * * *", "0 3 29 2 *");
    let created = lab.sh("master", &example);
    assert_contains(&created.text(), "the job will first run at its scheduled time");
    let runs = || {
        let format = "{{.JobStatus.JobIteration.Index}}";
        lab.docker(&format!("service inspect backup --format {format}"))
            .trim()
            .parse::<usize>()
            .unwrap()
    };
    let lines = || lab.docker("service logs --raw backup");
    lab.docker("service update --detach --env-add KEEP=7 backup");
    assert_eq!((runs(), lab.docker("service ps -q backup")), (0, String::new()));
    assert_contains(&lab.docker("service update --force backup"), "job complete");
    assert_eq!((runs(), lines().trim()), (1, "saved"));

    // Each run takes longer than the time between two runs.
    let slow = "docker service update -d --label-add swarmnet.schedule='* * * * * *' \
                --args 'sh -c \"echo begin; sleep 2; echo end\"' backup";
    lab.ok("master", &["sh", "-c", slow]);
    wait_for("three further runs", || runs() > 4);
    lab.docker("service update --detach --label-add swarmnet.schedule=@yearly backup");
    let steps = lines().replace("saved\n", "").replace('\n', " ");
    assert!(steps.contains("begin end begin end begin end"), "{steps}");
    assert!(!steps.contains("begin begin"), "{steps}");
}
