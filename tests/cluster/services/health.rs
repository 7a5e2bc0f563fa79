//! Health checks of containers that exit or are paused. In both states, the engine reports `unhealthy`.

use crate::lab::{Lab, SLEEPER, wait_for};

const OPTIONS: &str = "--constraint node.hostname==master --health-interval 500ms";

/// Returns `STATE|ERROR` for each task.
fn tasks(lab: &Lab, service: &str) -> Vec<String> {
    let statuses = lab.tasks(service).into_iter().map(|task| task.status);
    statuses.map(|status| format!("{}|{}", status.state, status.err.unwrap_or_default())).collect()
}

pub(crate) fn checks_do_not_change_an_exit(lab: &Lab) {
    let cases = [
        ("job", "--mode replicated-job", 0, "complete|"),
        ("once", "--restart-condition on-failure", 0, "complete|"),
        ("crash", "--restart-condition none", 3, "failed|task: non-zero exit (3)"),
    ];
    for (name, policy, code, _) in cases {
        let create = format!(
            "docker service create --detach --name {name} {policy} {OPTIONS} --health-cmd true \
             busybox sh -c 'sleep 2; exit {code}'"
        );
        lab.ok("master", &["sh", "-c", &create]);
    }
    for (name, _, _, expected) in cases {
        wait_for("the end of the task", || {
            lab.tasks_in_state(name, "complete") + lab.tasks_in_state(name, "failed") > 0
        });
        assert_eq!(tasks(lab, name), [expected]);
    }
}

pub(crate) fn checks_spare_a_paused_task(lab: &Lab) {
    lab.create(&format!("--name app {OPTIONS} --health-cmd /bin/true {SLEEPER}"));
    let container = lab.task_containers("master").remove(0);
    lab.docker(&format!("pause {container}"));
    // A new daemon inspects each container, and has done so when it runs a further task.
    lab.restart_daemon("master");
    lab.create(&format!("--name later --constraint node.hostname==master {SLEEPER}"));
    assert_eq!(tasks(lab, "app"), ["running|"]);

    lab.docker(&format!("unpause {container}"));
    let health = format!("inspect --format {{{{.State.Health.Status}}}} {container}");
    wait_for("a passed check", || lab.docker(&health).trim() == "healthy");
    lab.docker(&format!("exec {container} rm /bin/true"));
    wait_for("failed checks end the task", || {
        lab.task_errors("app").contains("unhealthy container")
    });
}
