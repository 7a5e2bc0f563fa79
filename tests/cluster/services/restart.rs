//! A task whose container ends gets a successor.

use crate::lab::{Lab, assert_contains, wait_for};

pub(crate) fn a_container_removed_by_hand_is_replaced(lab: &Lab) {
    lab.form();
    lab.create("--name web --constraint node.hostname==node01 --restart-delay 1s whoami");
    let container = lab.task_containers("node01").remove(0);
    lab.ok("node01", &["docker", "rm", "-f", &container]);
    wait_for("the failed task", || lab.tasks_in_state("web", "failed") == 1);
    lab.await_replicas("web", 1);

    let listed =
        lab.docker("service ps web --format {{.DesiredState}}|{{.CurrentState}}|{{.Error}}");
    let tasks: Vec<_> = listed.lines().collect();
    let [successor, failed] = tasks[..] else { panic!("not two tasks: {listed}") };
    assert!(successor.starts_with("Running|Running "), "{listed}");
    assert!(failed.starts_with("Shutdown|Failed "), "{listed}");
    assert_contains(failed, "task: non-zero exit (137)");
}
