//! Tasks run only on nodes that meet their constraints.

use crate::lab::{Lab, wait_for};

/// Returns the host names of a service's running tasks, sorted.
pub(super) fn nodes_of(lab: &Lab, service: &str) -> Vec<String> {
    let nodes = lab.nodes_at("master");
    let running =
        lab.desired_tasks(service).into_iter().filter(|task| task.status.state == "running");
    let hosts = running.filter_map(|task| {
        let node = nodes.iter().find(|node| task.node_id.as_ref() == Some(&node.id))?;
        Some(node.hostname().to_owned())
    });
    let mut hosts: Vec<_> = hosts.collect();
    hosts.sort();
    hosts
}

fn label(lab: &Lab, host: &str, pair: &str) {
    lab.docker(&format!("node update --label-add {pair} {host}"));
}

pub(crate) fn a_changed_label_moves_tasks(lab: &Lab) {
    lab.form();
    label(lab, "node01", "disk=ssd");
    label(lab, "node02", "disk=ssd");
    lab.create("--name fast --replicas 2 --constraint node.labels.disk==ssd whoami");
    lab.create("--name every --mode global --constraint node.labels.disk==ssd whoami");
    assert_eq!(nodes_of(lab, "fast"), ["node01", "node02"]);
    label(lab, "node02", "disk=hdd");
    for service in ["fast", "every"] {
        wait_for("the rejected task", || lab.tasks_in_state(service, "rejected") > 0);
        let format = "--no-trunc --format {{.Node}}|{{.CurrentState}}|{{.Error}}";
        let tasks = lab.docker(&format!("service ps {service} {format}"));
        let is_explained = |line: &str| {
            line.starts_with("node02|Rejected")
                && line.contains("assigned node no longer meets constraints")
        };
        assert!(tasks.lines().any(is_explained), "{tasks}");
    }
    wait_for("both tasks on the node that fits", || {
        nodes_of(lab, "fast") == ["node01", "node01"] && nodes_of(lab, "every") == ["node01"]
    });
    wait_for("no running container of theirs where it does not fit", || {
        lab.containers("node02").is_empty()
    });
    label(lab, "node02", "disk=ssd");
    wait_for("the global task is back", || nodes_of(lab, "every") == ["node01", "node02"]);
    assert_eq!(nodes_of(lab, "fast"), ["node01", "node01"], "a placed task does not move");
    for host in ["node01", "node02"] {
        lab.docker(&format!("node update --label-rm disk {host}"));
    }
}
