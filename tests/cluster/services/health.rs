//! Health checks of containers that exit or are paused. In both states, the engine reports `unhealthy`.

use crate::lab::{Lab, SLEEPER, assert_contains, wait_for};

const OPTIONS: &str = "--constraint node.hostname==master --health-interval 500ms";

fn tasks(lab: &Lab, service: &str) -> String {
    lab.docker(&format!(
        "service ps --no-trunc --format {{{{.CurrentState}}}}|{{{{.Error}}}} {service}"
    ))
}

pub(crate) fn checks_do_not_change_an_exit(lab: &Lab) {
    let cases = [
        ("job", "--mode replicated-job", 0, "Complete "),
        ("once", "--restart-condition on-failure", 0, "Complete "),
        ("crash", "--restart-condition none", 3, r#"|"task: non-zero exit (3)""#),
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
            let listed = tasks(lab, name);
            listed.contains("Complete ") || listed.contains("Failed ")
        });
        let listed = tasks(lab, name);
        assert_contains(&listed, expected);
        assert_eq!(listed.lines().count(), 1, "{listed}");
    }
}

pub(crate) fn checks_spare_a_paused_task(lab: &Lab) {
    lab.create(&format!("--name app {OPTIONS} --health-cmd /bin/true {SLEEPER}"));
    let container = lab.task_containers("master").remove(0);
    lab.docker(&format!("pause {container}"));
    // A new daemon inspects each container, and has done so when it runs a further task.
    lab.restart_daemon("master");
    lab.create(&format!("--name later --constraint node.hostname==master {SLEEPER}"));
    let listed = tasks(lab, "app");
    assert!(listed.starts_with("Running ") && !listed.contains("unhealthy"), "{listed}");

    lab.docker(&format!("unpause {container}"));
    let health = format!("inspect --format {{{{.State.Health.Status}}}} {container}");
    wait_for("a passed check", || lab.docker(&health).trim() == "healthy");
    lab.docker(&format!("exec {container} rm /bin/true"));
    wait_for("failed checks end the task", || tasks(lab, "app").contains("unhealthy container"));
}
