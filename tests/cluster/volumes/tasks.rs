//! Steps that the cases about volumes share.

use swarmnet_docker_client::objects::Node;

use crate::lab::{Lab, SLEEPER, until};

/// Runs a shell line that must succeed, and returns its output.
#[track_caller]
pub(super) fn sh(lab: &Lab, host: &str, line: &str) -> String {
    lab.ok(host, &["sh", "-c", line]).trim().to_owned()
}

/// Returns `NAME NODE` of each replica that runs and should, sorted.
pub(super) fn running(lab: &Lab, service: &str) -> Vec<String> {
    let nodes = lab.nodes_at("master");
    let mut tasks = Vec::new();
    for task in lab.tasks_at("master", service).unwrap_or_default() {
        let node = nodes.iter().find(|node| task.node_id.as_ref() == Some(&node.id));
        if task.desired_state == "running" && task.status.state == "running" {
            tasks.push(format!("{service}.{} {}", task.slot, node.map_or("", Node::hostname)));
        }
    }
    tasks.sort();
    tasks
}

/// Waits until the only task of a service runs on a node.
#[track_caller]
pub(super) fn await_on(lab: &Lab, service: &str, node: &str) {
    let runs = until(|| running(lab, service) == [format!("{service}.1 {node}")]);
    assert!(runs, "not on {node}:\n{}", lab.docker(&format!("service ps --no-trunc {service}")));
}

/// Creates a service on node01, without a constraint, whose volume has the service's name and the file `row`.
pub(super) fn create_writer(lab: &Lab, name: &str, options: &str) {
    let pinned = "node.hostname==node01";
    lab.create(&format!("--name {name} --restart-delay 1s --constraint {pinned} --mount source={name},target=/data {options}{SLEEPER}"));
    lab.docker(&format!("service update --detach --constraint-rm {pinned} {name}"));
    sh(lab, "master", &format!("docker exec {name}.1 sh -c 'echo kept >/data/row'"));
}

/// Waits until the task of [`create_writer`] shows its file.
#[track_caller]
pub(super) fn await_row(lab: &Lab, name: &str) {
    let read = || lab.sh("master", &format!("docker exec {name}.1 cat /data/row")).text();
    assert!(
        until(|| read().trim() == "kept"),
        "{}\n{}",
        read(),
        lab.docker(&format!("service ps --no-trunc {name}"))
    );
}
